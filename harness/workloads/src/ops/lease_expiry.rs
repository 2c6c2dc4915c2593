//! Leases that are granted, renewed for a while or not at all, and read until they have expired. Any client may renew
//! or read any lease, so that a lease stays in use when the node that granted it fails.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};
use splitbrain_checker::model::BuiltIn;

use super::set::reads;
use super::{Effect, Mark, OWN_RULE, Op, OpGenerator, Ops, field, no_greeting, request};
use crate::{Mix, Model, Random, Thread};

/// Leases, which must expire neither early nor much too late.
pub const LEASE_EXPIRY: Ops = Ops {
    generator: |mix, seed| {
        Box::new(Leases {
            random: Random::new(seed, "workload"),
            mix: mix.clone(),
            last_key: 0,
            held: BTreeMap::new(),
            renewals: BTreeMap::new(),
        })
    },
    model: Model::BuiltIn(BuiltIn::LeaseExpiry),
    claim: OWN_RULE,
    effect: |call| effect(&call.f),
    has_mix: true,
    rate: 150.0,
    initial: None,
    greeting: no_greeting,
};

fn effect(f: &str) -> Effect {
    match f {
        "read" => Effect::Reads,
        _ => Effect::Writes,
    }
}

/// etcd's minimum TTL at its default election timeout.
const TTL_MS: u64 = 2_000;
/// One in this many updates is a grant, and the others are renewals.
const GRANT_ONE_IN: u64 = 4;
/// How many leases are being renewed at a time. They are few, so that each is renewed well within its TTL.
const RENEWED_MAX: usize = 4;
/// How often one lease is renewed, at most.
const RENEWALS_MAX: u64 = 100;
/// One in this many reads is of the oldest lease, which is the first to be late.
const OLDEST_ONE_IN: u64 = 4;
/// The other reads choose among this many leases, which bounds their cost if none expires.
const CANDIDATES_MAX: usize = 256;

struct Leases {
    random: Random,
    mix: Mix,
    last_key: u64,
    /// By key, the server's ID of each lease that has not been seen to expire.
    held: BTreeMap<u64, Value>,
    /// By key, how many more renewals a lease gets.
    renewals: BTreeMap<u64, u64>,
}

fn op(f: &'static str, key: u64, value: Value, request: Option<Map<String, Value>>) -> Op {
    Op {
        f,
        value,
        request,
        effect: effect(f),
        mark: Some(Mark::Of(key)),
    }
}

fn read(key: u64) -> Op {
    op("read", key, Value::Null, request("lookup", [("key", key.into())]))
}

fn any_key<T>(random: &mut Random, leases: &BTreeMap<u64, T>) -> Option<u64> {
    let index = random.below(leases.len().clamp(1, CANDIDATES_MAX) as u64);
    leases.keys().rev().nth(index as usize).copied()
}

impl OpGenerator for Leases {
    fn next(&mut self, _thread: Thread, reader: bool) -> Op {
        if reads(&mut self.random, &self.mix, reader) {
            let key = match self.random.below(OLDEST_ONE_IN) {
                0 => self.held.keys().next().copied(),
                _ => any_key(&mut self.random, &self.held),
            };
            // No lease has the key 0.
            return read(key.unwrap_or(0));
        }
        if self.random.below(GRANT_ONE_IN) > 0
            && let Some(key) = any_key(&mut self.random, &self.renewals)
        {
            let fields = [("key", key.into()), ("lease", self.held[&key].clone())];
            return op("renew", key, Value::Null, request("renew", fields));
        }
        self.last_key += 1;
        let fields = [("key", self.last_key.into()), ("ttl_ms", TTL_MS.into())];
        op("grant", self.last_key, TTL_MS.into(), request("grant", fields))
    }

    fn complete(&mut self, _thread: Thread, op: &Op, response: &Map<String, Value>) -> Result<Value, String> {
        let Some(Mark::Of(key)) = op.mark else {
            unreachable!("every operation has a key");
        };
        if op.f == "grant" {
            let ttl_ms = field(response, "grant_ok", "ttl_ms", "an integer", Value::is_u64)?;
            // A new leader may restart all leases, which without terms would look like a late expiry.
            let term = field(response, "grant_ok", "leader_term", "an integer", Value::is_u64)?;
            self.held
                .insert(key, response.get("lease").cloned().unwrap_or_default());
            if self.renewals.len() < RENEWED_MAX {
                self.renewals.insert(key, 1 + self.random.below(RENEWALS_MAX));
            }
            return Ok(json!({"ttl": ttl_ms, "term": term}));
        }
        let kind = if op.f == "renew" { "renew_ok" } else { "lookup_ok" };
        let is_held = field(response, kind, "held", "a boolean", Value::is_boolean)?;
        if is_held == false {
            self.held.remove(&key);
            self.renewals.remove(&key);
        } else if let Some(left) = self.renewals.get_mut(&key).filter(|_| op.f == "renew") {
            *left -= 1;
            self.renewals.retain(|_, left| *left > 0);
        }
        Ok(is_held.clone())
    }

    fn unread(&self) -> Option<String> {
        let key = self.held.keys().next()?;
        Some(format!("no read found that lease {key} had expired"))
    }

    /// Reads the remaining leases until all have expired.
    fn last(&mut self, _thread: Thread, _before: Option<&Value>) -> Option<Op> {
        any_key(&mut self.random, &self.held).map(read)
    }
}
