//! `lww-kv`: eventually consistent. Of two writes the one with the later timestamp wins, which need not be the later write.
//!
//! Each request is served by a single, arbitrary replica. The replicas take turns to gossip their state. Each has a
//! logical clock, which counts its changes and advances to the latest timestamp received (Lamport, CACM 1978), so the
//! clocks of busy replicas run ahead.

use std::collections::{BTreeMap, BTreeSet};

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};
use serde_json::Value;

use super::request::Request;

/// The number of replicas, as in Maelstrom's documentation.
const REPLICAS: usize = 5;

/// A value with its timestamp: the logical time and the index of the replica that accepted the write.
type Stamped = ((u64, usize), Value);

/// The service.
pub(super) struct LastWriteWins {
    clocks: [u64; REPLICAS],
    /// The value of each key at each replica.
    keys: BTreeMap<String, [Option<Stamped>; REPLICAS]>,
    /// The keys on which the replicas differ.
    apart: BTreeSet<String>,
    /// The replica that gossips next.
    next_sender: usize,
    rng: ChaCha8Rng,
}

impl LastWriteWins {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            clocks: [0; REPLICAS],
            keys: BTreeMap::new(),
            apart: BTreeSet::new(),
            next_sender: 0,
            rng: ChaCha8Rng::seed_from_u64(seed),
        }
    }

    /// Responds to a request from any client.
    pub(super) fn respond(&mut self, request: &Request) -> Value {
        let at = (self.rng.next_u64() % REPLICAS as u64) as usize;
        self.respond_at(at, request)
    }

    fn respond_at(&mut self, at: usize, request: &Request) -> Value {
        let held = self.keys.get(&request.key).and_then(|held| held[at].as_ref());
        let done = request.act(held.map(|(_, value)| value));
        if let Some(value) = done.change {
            self.clocks[at] += 1;
            let held = self.keys.entry(request.key.clone()).or_default();
            held[at] = Some(((self.clocks[at], at), value));
            self.apart.insert(request.key.clone());
        }
        done.response
    }

    /// Sends one replica's state to another. Without new writes, all replicas converge after twice as many calls as
    /// there are replicas.
    pub(super) fn gossip(&mut self) {
        let from = self.next_sender;
        let to = (from + 1) % REPLICAS;
        self.next_sender = to;
        self.clocks[to] = self.clocks[to].max(self.clocks[from]);
        let keys = &mut self.keys;
        self.apart.retain(|key| {
            let Some(held) = keys.get_mut(key) else {
                return false;
            };
            let stamp = |held: &Option<Stamped>| held.as_ref().map(|(stamp, _)| *stamp);
            if stamp(&held[from]) > stamp(&held[to]) {
                held[to] = held[from].clone();
            }
            held.iter().any(|other| stamp(other) != stamp(&held[0]))
        });
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::request::tests::request;
    use super::*;

    fn write(value: u64) -> Request {
        request(json!({"type": "write", "key": "x", "value": value}))
    }

    fn all(service: &mut LastWriteWins) -> Vec<Option<u64>> {
        let read = request(json!({"type": "read", "key": "x"}));
        let mut at = |at| service.respond_at(at, &read)["value"].as_u64();
        (0..REPLICAS).map(&mut at).collect()
    }

    #[test]
    fn replicas_differ_until_they_gossip() {
        let mut service = LastWriteWins::new(1);
        service.respond_at(3, &write(7));
        assert_eq!(all(&mut service), [None, None, None, Some(7), None]);
        (0..2 * REPLICAS).for_each(|_| service.gossip());
        assert_eq!(all(&mut service), [Some(7); REPLICAS]);
        assert!(service.apart.is_empty());
    }

    #[test]
    fn a_later_write_at_a_lagging_replica_is_lost() {
        let mut service = LastWriteWins::new(1);
        service.respond_at(0, &write(1));
        service.respond_at(0, &write(2));
        service.respond_at(4, &write(3));
        (0..2 * REPLICAS).for_each(|_| service.gossip());
        assert_eq!(all(&mut service), [Some(2); REPLICAS]);
        // The clocks of all replicas have now converged.
        service.respond_at(4, &write(4));
        (0..2 * REPLICAS).for_each(|_| service.gossip());
        assert_eq!(all(&mut service), [Some(4); REPLICAS]);
    }
}
