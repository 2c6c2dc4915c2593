//! Reconfiguring a replica set. A member's address is its `host`.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use async_trait::async_trait;
use serde_json::{Map, Value, json};

use super::Config;
use super::wire::Link;
use crate::client::{unavailable, within};
use crate::driver::Endpoint;
use crate::membership::{Member, Membership};
use crate::optimistic::RequestError;
use crate::status::StatusError;

/// The entries of the removed members, by `host`. A member that returns gets its priority, votes and tags back.
#[derive(Debug, Default)]
pub(super) struct Removed(Mutex<BTreeMap<String, Value>>);

impl Removed {
    fn entries(&self) -> MutexGuard<'_, BTreeMap<String, Value>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn add(&self, members: &mut Vec<Value>, member: &Member) {
        // An earlier attempt may have succeeded.
        if members.iter().all(|it| it["host"] != member.address) {
            let entry = self.entries().get(&member.address).cloned();
            members.push(entry.unwrap_or_else(|| json!({"_id": member.id.0, "host": member.address})));
        }
    }

    fn remove(&self, members: &mut Vec<Value>, member: &Member) {
        if let Some(index) = members.iter().position(|it| it["host"] == member.address) {
            self.entries()
                .insert(member.address.clone(), members.remove(index));
        }
    }
}

/// The next version of a configuration. `replSetReconfig` resets every field that is missing to its default.
fn successor(mut config: Map<String, Value>, members: Vec<Value>) -> Map<String, Value> {
    let version = config.get("version").and_then(Value::as_i64);
    config.insert("version".to_owned(), version.map(|version| version + 1).into());
    config.insert("members".to_owned(), members.into());
    // The server sets these two itself.
    config.remove("term");
    if let Some(Value::Object(settings)) = config.get_mut("settings") {
        settings.remove("replicaSetId");
    }
    config
}

async fn configuration(link: &mut Link) -> Result<Value, RequestError> {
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
    ) -> Result<(), RequestError> {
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
        let config = successor(current.as_object().cloned().unwrap_or_default(), members);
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
        let add = |members: &mut Vec<Value>| self.removed.add(members, member);
        within(at.timeout, self.reconfigure(at, member, add)).await
    }

    async fn remove(&self, at: Endpoint, member: &Member) -> Result<(), StatusError> {
        let remove = |members: &mut Vec<Value>| self.removed.remove(members, member);
        within(at.timeout, self.reconfigure(at, member, remove)).await
    }
}

#[cfg(test)]
mod tests {
    use splitbrain_consensus::NodeId;

    use super::*;

    #[test]
    fn a_member_that_leaves_and_returns_changes_only_the_version() {
        let mut expected = json!({
            "_id": "rs",
            "version": 4,
            "writeConcernMajorityJournalDefault": false,
            "members": [
                {"_id": 0, "host": "n1:27017"},
                {"_id": 1, "host": "n2:27017", "priority": 0.5, "tags": {"zone": "b"}},
            ],
            "settings": {"chainingAllowed": false},
        });
        let mut config = expected.as_object().unwrap().clone();
        config.insert("term".to_owned(), 3.into());
        // An object ID is decoded as null.
        config["settings"]["replicaSetId"] = Value::Null;
        let (removed, member) = (Removed::default(), Member::new(NodeId(2), "n2:27017".to_owned()));
        let edits = [Removed::remove, Removed::remove, Removed::add, Removed::add];
        for (edit, count) in edits.into_iter().zip([1, 1, 2, 2]) {
            let mut members = config["members"].as_array().unwrap().clone();
            edit(&removed, &mut members, &member);
            assert_eq!(members.len(), count);
            config = successor(config, members);
        }
        expected["version"] = 8.into();
        assert_eq!(Value::from(config), expected);
    }
}
