//! `seq-kv`: sequentially consistent, and not linearizable.
//!
//! Every change creates a new state. A request that changes a value is applied to the newest state, and any other may
//! be served from an older one. No client is served a state older than one it has seen, so all requests have a total
//! order that respects each client's order.

use std::collections::{BTreeMap, VecDeque};

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};
use serde_json::Value;

use super::request::Request;

/// The number of recent states that can be read, including the newest. Maelstrom uses the same number.
const STATES: u64 = 32;

/// The service.
pub(super) struct Sequential {
    /// The number of the newest state. The first one is 0, and empty.
    newest: u64,
    /// The values of each key, each with the first state that had it, as far back as the readable states need.
    keys: BTreeMap<String, VecDeque<(u64, Value)>>,
    /// The last state that each client has seen.
    seen: BTreeMap<String, u64>,
    rng: ChaCha8Rng,
}

impl Sequential {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            newest: 0,
            keys: BTreeMap::new(),
            seen: BTreeMap::new(),
            rng: ChaCha8Rng::seed_from_u64(seed),
        }
    }

    fn oldest(&self) -> u64 {
        (self.newest + 1).saturating_sub(STATES)
    }

    /// The value of a key in a state.
    fn held(&self, key: &str, state: u64) -> Option<&Value> {
        let values = self.keys.get(key)?;
        let (_, value) = values.iter().rfind(|(since, _)| *since <= state)?;
        Some(value)
    }

    /// Responds to a client's request.
    pub(super) fn respond(&mut self, client: &str, request: &Request) -> Value {
        let seen = self.seen.get(client).copied().unwrap_or(0).max(self.oldest());
        let mut state = seen + self.rng.next_u64() % (self.newest - seen + 1);
        let mut done = request.act(self.held(&request.key, state));
        if done.change.is_some() {
            // An update must apply to the newest state, because other clients have seen the older ones.
            done = request.act(self.held(&request.key, self.newest));
            if let Some(value) = done.change {
                self.change(&request.key, value);
            }
            state = self.newest;
        }
        self.seen.insert(client.to_owned(), state);
        done.response
    }

    fn change(&mut self, key: &str, value: Value) {
        self.newest += 1;
        let oldest = self.oldest();
        let values = self.keys.entry(key.to_owned()).or_default();
        values.push_back((self.newest, value));
        while values.get(1).is_some_and(|(since, _)| *since <= oldest) {
            values.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::request::tests::request;
    use super::*;

    fn write(service: &mut Sequential, client: &str, value: u64) {
        let response = service.respond(
            client,
            &request(json!({"type": "write", "key": "x", "value": value})),
        );
        assert_eq!(response["type"], "write_ok");
    }

    fn read(service: &mut Sequential, client: &str) -> Option<u64> {
        let response = service.respond(client, &request(json!({"type": "read", "key": "x"})));
        response["value"].as_u64()
    }

    #[test]
    fn reads_are_stale_but_monotonic_and_bounded() {
        let mut service = Sequential::new(7);
        let (mut stale, mut last) = (0, 0);
        for value in 1..=500 {
            write(&mut service, "n1", value);
            assert_eq!(read(&mut service, "n1"), Some(value), "who wrote it has seen it");
            if value % 10 == 0 {
                let seen = read(&mut service, "n2").unwrap_or(0);
                assert!(
                    seen >= last && seen + STATES > value && seen <= value,
                    "{seen} after {last}"
                );
                stale += u32::from(seen < value);
                last = seen;
            }
        }
        assert!(stale > 25, "{stale} of 50");
        let values = &service.keys["\"x\""];
        assert_eq!(values.len(), STATES as usize, "no more is kept");
    }

    /// An equivalent definition of sequential consistency: each client moves through the states monotonically.
    #[test]
    fn every_response_matches_a_state_no_older_than_the_client_has_seen() {
        for seed in 0..20 {
            let (mut service, mut rng) = (Sequential::new(seed), ChaCha8Rng::seed_from_u64(seed));
            let (mut states, mut at) = (vec![BTreeMap::<u64, u64>::new()], [0; 3]);
            for value in 1..400 {
                let mut sample = |count| rng.next_u64() % count;
                let (client, key) = (sample(3) as usize, sample(4));
                let (name, is_write) = (format!("n{client}"), sample(3) == 0);
                if is_write {
                    let write = json!({"type": "write", "key": key, "value": value});
                    service.respond(&name, &request(write));
                    let mut next = states.last().unwrap().clone();
                    next.insert(key, value);
                    states.push(next);
                    at[client] = states.len() - 1;
                } else {
                    let response = service.respond(&name, &request(json!({"type": "read", "key": key})));
                    let fits =
                        |state: &usize| states[*state].get(&key).copied() == response["value"].as_u64();
                    let earliest = at[client].max(states.len().saturating_sub(STATES as usize));
                    at[client] = (earliest..states.len()).find(fits).expect("a state fits");
                }
            }
        }
    }

    #[test]
    fn a_compare_and_set_never_changes_the_past() {
        for seed in 0..50 {
            let mut service = Sequential::new(seed);
            write(&mut service, "n1", 1);
            write(&mut service, "n1", 2);
            let cas = |from| request(json!({"type": "cas", "key": "x", "from": from, "to": 3}));
            assert_eq!(service.respond("n2", &cas(1))["type"], "error");
            write(&mut service, "n2", 2);
            // An older state may refuse it, as long as this client has not seen a newer one.
            while service.respond("n3", &cas(2))["type"] != "cas_ok" {}
            assert_eq!(service.held("\"x\"", service.newest), Some(&json!(3)));
        }
    }

    /// This is how a program obtains the newest value.
    #[test]
    fn an_update_observes_all_earlier_updates() {
        let mut service = Sequential::new(1);
        for value in 1..=100 {
            write(&mut service, "n1", value);
            let own = request(json!({"type": "write", "key": "n2", "value": value}));
            service.respond("n2", &own);
            assert_eq!(read(&mut service, "n2"), Some(value));
        }
    }

    #[test]
    fn responses_are_deterministic_for_a_seed() {
        let run = || {
            let mut service = Sequential::new(3);
            let step = |value| {
                write(&mut service, "n1", value);
                read(&mut service, "n2")
            };
            (1..50).map(step).collect::<Vec<_>>()
        };
        assert_eq!(run(), run());
    }
}
