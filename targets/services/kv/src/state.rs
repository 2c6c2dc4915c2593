//! The state machine: the store and its leases.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use splitbrain_consensus::{StateMachine, Version};

use crate::mutants::Mutant;
use crate::operation::{Bytes, Command, Op, Output, Put, Query, Refused, Response};
use crate::store::{Change, Store};
use crate::txn::{Decided, check_keys, deletes};

/// The maximum number of changes in one response.
const CHANGES_MAX: usize = 1000;

/// Keys, revisions and leases. Replicas that applied the same commands at the same versions are equal.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Kv {
    store: Store,
    leases: BTreeMap<u64, Lease>,
    /// Local to the node, and not replicated.
    #[serde(skip)]
    mutant: Option<Mutant>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Lease {
    ttl_s: u64,
    /// The version of the command that granted or last renewed it.
    renewed: Version,
    keys: BTreeSet<Bytes>,
}

impl Kv {
    /// An empty store with an optional mutant.
    #[must_use]
    pub fn with(mutant: Option<Mutant>) -> Self {
        Self {
            mutant,
            ..Self::default()
        }
    }

    /// The id of each lease, the version of its last renewal, and its TTL in seconds.
    pub fn leases(&self) -> impl Iterator<Item = (u64, Version, u64)> {
        let leases = self.leases.iter();
        leases.map(|(id, lease)| (*id, lease.renewed, lease.ttl_s))
    }

    /// Executes a command, as [`StateMachine::apply`] does for an encoded one.
    pub fn execute(&mut self, version: Version, command: &Command) -> Response {
        let output = match command {
            Command::Do(op) => self.write(op),
            Command::Grant { id, ttl_s } => self.grant(version, *id, *ttl_s),
            Command::KeepAlive(id) => {
                let lease = self.leases.get_mut(id);
                let ttl_s = lease.map_or(0, |lease| {
                    lease.renewed = version;
                    lease.ttl_s
                });
                Ok(Output::Renewed { id: *id, ttl_s })
            }
            Command::Revoke(id) => self.revoke(*id),
            Command::End { id, renewed } => match self.leases.get(id) {
                Some(lease) if lease.renewed == *renewed => self.revoke(*id),
                _ => Ok(Output::Done),
            },
            Command::Compact(until) => self.store.compact(*until).map(|()| Output::Done),
        };
        self.respond(output)
    }

    /// Executes a query, as [`StateMachine::query`] does for an encoded one.
    #[must_use]
    pub fn query_decoded(&self, query: &Query) -> Response {
        let output = match query {
            Query::Do(op) => self.read(op),
            Query::Changes { from: 0, .. } => Ok(Output::Changes {
                changes: Vec::new(),
                next: self.store.revision() + 1,
            }),
            Query::Changes { key, end, from } => {
                let changes = self.store.changes((key, end), *from, CHANGES_MAX);
                changes.map(|(changes, next)| Output::Changes {
                    changes: self.seen_by_watch(changes),
                    next,
                })
            }
            Query::Leases => Ok(Output::Leases(self.leases.keys().copied().collect())),
        };
        self.respond(output)
    }

    fn respond(&self, output: Result<Output, Refused>) -> Response {
        let revision = self.store.revision();
        Response { revision, output }
    }

    fn read(&self, op: &Op) -> Result<Output, Refused> {
        let mut output = Decided::by(&self.store, op, 0).read(&self.store)?;
        if let (Some(Mutant::RangeMissesLast), Op::Range(range), Output::Range(found)) =
            (self.mutant, op, &mut output)
            && !range.end.is_empty()
        {
            found.kvs.pop();
        }
        Ok(output)
    }

    fn write(&mut self, op: &Op) -> Result<Output, Refused> {
        check_keys(op)?;
        if let (Some(Mutant::EqualPutWithoutRevision), Op::Put(Put { key, value, .. })) = (self.mutant, op)
            && self.store.get(key).is_some_and(|held| held.value == *value)
        {
            return Ok(Output::Put(None));
        }
        let compared_at = match self.mutant {
            Some(Mutant::CompareOlder) => self.store.revision() - 1,
            _ => 0,
        };
        let decided = Decided::by(&self.store, op, compared_at);
        decided.check(&self.store, &|lease| self.leases.contains_key(&lease))?;
        let (leases, mutant) = (&mut self.leases, self.mutant);
        let mut writing = self.store.write();
        let output = decided.write(&mut writing, &mut |key, before, lease| {
            let had = before.and_then(|held| leases.get_mut(&held.lease));
            if let Some(had) = had.filter(|_| mutant != Some(Mutant::LeaseKeepsKey)) {
                had.keys.remove(key);
            }
            if let Some(has) = leases.get_mut(&lease) {
                has.keys.insert(key.to_owned());
            }
        });
        writing.end();
        Ok(output)
    }

    /// If no id is requested, the command's version is used. No other lease has that id, unless a client requested it
    /// explicitly.
    fn grant(&mut self, version: Version, id: u64, ttl_s: u64) -> Result<Output, Refused> {
        let id = match id {
            0 => version.0,
            id => id,
        };
        if self.leases.contains_key(&id) {
            return Err(Refused::LeaseExists(id));
        }
        let lease = Lease {
            ttl_s,
            renewed: version,
            keys: BTreeSet::new(),
        };
        self.leases.insert(id, lease);
        Ok(Output::Granted { id, ttl_s })
    }

    /// All keys of a lease are deleted at one revision.
    fn revoke(&mut self, id: u64) -> Result<Output, Refused> {
        let lease = self.leases.remove(&id).ok_or(Refused::NoLease(id))?;
        self.write(&deletes(lease.keys)).map(|_| Output::Done)
    }

    /// The changes that are reported to a watch.
    fn seen_by_watch(&self, mut changes: Vec<(u64, Change)>) -> Vec<(u64, Change)> {
        if self.mutant == Some(Mutant::WatchSkipsRevision)
            && let (Some((first, _)), Some((last, _))) = (changes.first(), changes.last())
            && first != last
        {
            let first = *first;
            changes.retain(|(revision, _)| *revision != first);
        }
        changes
    }
}

impl StateMachine for Kv {
    fn apply(&mut self, version: Version, command: &[u8]) -> Vec<u8> {
        match Command::decode(command) {
            Some(command) => self.execute(version, &command),
            None => self.respond(Err(Refused::Malformed)),
        }
        .encode()
    }

    fn query(&self, query: &[u8]) -> Vec<u8> {
        match Query::decode(query) {
            Some(query) => self.query_decoded(&query),
            None => self.respond(Err(Refused::Malformed)),
        }
        .encode()
    }

    fn snapshot(&self) -> Vec<u8> {
        postcard::to_vec(self).expect("plain data always encodes into a vector")
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), String> {
        let restored: Self = postcard::from_bytes(snapshot).map_err(
            |_| "not a kv snapshot; run the same service on all nodes, with empty data directories",
        )?;
        *self = Self {
            mutant: self.mutant,
            ..restored
        };
        Ok(())
    }
}
