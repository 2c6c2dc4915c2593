//! Setting up a sharded cluster through a router, and migrating the chunks of the collection.

use std::sync::atomic::Ordering;

use serde_json::{Value, json};

use super::Config;
use super::wire::Link;
use crate::client::unavailable;
use crate::optimistic::RequestError;

pub(super) const MOVE_CHUNK: &str = "move-chunk";
/// The number of chunks. A range cannot return to a shard for 15 minutes, so a run needs several.
const CHUNKS: i64 = 16;

impl Config {
    fn namespace(&self) -> String {
        format!("{}.{}", self.database, self.collection)
    }

    /// Adds the shards, and distributes the collection over them by the hash of its IDs. It can be repeated.
    pub(super) async fn shard(&self, router: &mut Link) -> Result<(), RequestError> {
        for shard in &self.shards {
            router
                .succeed("addShard", &json!({"addShard": shard, "$db": "admin"}))
                .await?;
        }
        let command = json!({"shardCollection": self.namespace(), "key": {"_id": "hashed"}, "$db": "admin"});
        router.succeed("shardCollection", &command).await?;
        let bounds = Vec::from_iter(
            chunks(router)
                .await?
                .iter()
                .map(|chunk| chunk["min"]["_id"].as_i64()),
        );
        let middles = (1 - CHUNKS / 2..CHUNKS / 2).map(|index| index * (i64::MAX / (CHUNKS / 2)));
        for middle in middles.filter(|it| !bounds.contains(&Some(*it))) {
            let command = json!({"split": self.namespace(), "middle": {"_id": middle}, "$db": "admin"});
            router.succeed("split", &command).await?;
        }
        Ok(())
    }

    /// Moves the next chunk to another shard, and returns a sentence about that.
    pub(super) async fn move_chunk(&self, router: &mut Link) -> Result<String, RequestError> {
        let mut chunks = chunks(router).await?;
        // The outer bounds are not numbers.
        chunks.retain(|chunk| chunk["min"]["_id"].is_i64() && chunk["max"]["_id"].is_i64());
        chunks.sort_by_key(|chunk| chunk["min"]["_id"].as_i64());
        // Successive chunks are taken from both ends, so that no shard becomes empty.
        let turn = self.migrations.fetch_add(1, Ordering::Relaxed) % chunks.len().max(1);
        let index = if turn.is_multiple_of(2) {
            turn / 2
        } else {
            chunks.len() - 1 - turn / 2
        };
        let chunk = chunks
            .get(index)
            .ok_or_else(|| unavailable("the collection has no chunks"))?;
        let from = chunk["shard"].as_str().unwrap_or_default();
        let names = self.shards.iter().filter_map(|shard| shard.split('/').next());
        let to = names
            .clone()
            .skip_while(|name| *name != from)
            .chain(names)
            .find(|name| *name != from);
        let to = to.ok_or_else(|| unavailable("there is no other shard; add one to `shards`"))?;
        let bounds = [&chunk["min"], &chunk["max"]];
        let command = json!({"moveChunk": self.namespace(), "bounds": bounds, "to": to, "$db": "admin"});
        router.succeed("moveChunk", &command).await?;
        Ok(format!("a chunk moved from {from} to {to}"))
    }
}

/// The chunks of the hashed collections.
async fn chunks(router: &mut Link) -> Result<Vec<Value>, RequestError> {
    let filter = json!({"$or": [{"min._id": {"$type": "long"}}, {"max._id": {"$type": "long"}}]});
    let command = json!({"find": "chunks", "filter": filter, "singleBatch": true, "$db": "config"});
    let response = router.succeed("find", &command).await?;
    Ok(response["cursor"]["firstBatch"]
        .as_array()
        .cloned()
        .unwrap_or_default())
}
