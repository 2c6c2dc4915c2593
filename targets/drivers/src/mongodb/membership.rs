//! Reconfiguring a replica set. A member's address is its `host`.

use async_trait::async_trait;
use serde_json::{Value, json};

use super::Config;
use super::wire::Link;
use crate::client::{unavailable, within};
use crate::driver::Endpoint;
use crate::membership::{Member, Membership};
use crate::optimistic::Lost;
use crate::status::StatusError;

async fn configuration(link: &mut Link) -> Result<Value, Lost> {
    let command = json!({"replSetGetConfig": 1, "$db": "admin"});
    Ok(link.succeed("replSetGetConfig", &command).await?["config"].take())
}

impl Config {
    /// Edits the entry of `member` at the primary, as `rs.add` and `rs.remove` do.
    async fn reconfigure(
        &self,
        at: Endpoint,
        member: &Member,
        edit: impl FnOnce(&mut Vec<Value>),
    ) -> Result<(), Lost> {
        let (primary, addr) = self.locate(&mut self.open(at.addr).await?, at).await?;
        let mut link = self.open(addr).await?;
        let current = configuration(&mut link).await?;
        let mut members = current["members"].as_array().cloned().unwrap_or_default();
        edit(&mut members);
        if primary == member.id && members.iter().all(|it| it["host"] != member.address) {
            let command = json!({"replSetStepDown": 10, "secondaryCatchUpPeriodSecs": 2, "$db": "admin"});
            link.succeed("replSetStepDown", &command).await?;
            return Err(unavailable(
                "the primary cannot remove itself, and has stepped down",
            ));
        }
        let config = json!({
            "_id": current["_id"],
            "version": current["version"].as_i64().map(|version| version + 1),
            "members": members,
            "settings": self.replica_set,
        });
        let command = json!({"replSetReconfig": config, "$db": "admin"});
        link.succeed("replSetReconfig", &command).await.map(drop)
    }
}

#[async_trait]
impl Membership for Config {
    async fn list(&self, at: Endpoint) -> Result<Vec<String>, StatusError> {
        within(at.timeout, async {
            let mut link = self.open(at.addr).await?;
            let hello = link.hello().await?;
            if hello["ismaster"] != true && hello["secondary"] != true {
                return Err(unavailable("it is neither primary nor secondary"));
            }
            let config = configuration(&mut link).await?;
            let members = config["members"].as_array().into_iter().flatten();
            Ok(members
                .filter_map(|it| Some(it["host"].as_str()?.to_owned()))
                .collect())
        })
        .await
    }

    async fn add(&self, at: Endpoint, member: &Member) -> Result<(), StatusError> {
        // An earlier attempt may have succeeded.
        let add = |members: &mut Vec<Value>| {
            if members.iter().all(|it| it["host"] != member.address) {
                members.push(json!({"_id": member.id.0, "host": member.address}));
            }
        };
        within(at.timeout, self.reconfigure(at, member, add)).await
    }

    async fn remove(&self, at: Endpoint, member: &Member) -> Result<(), StatusError> {
        let remove = |members: &mut Vec<Value>| members.retain(|it| it["host"] != member.address);
        within(at.timeout, self.reconfigure(at, member, remove)).await
    }
}
