//! A correct store for every workload of docs/reference/protocol.md.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use serde_json::{Map, Value, json};

use crate::leases::Leases;
use crate::watches::Watches;

/// The state of all objects. Keys are the JSON text of those in the requests.
#[derive(Clone, Default)]
pub(crate) struct Store {
    values: BTreeMap<String, Value>,
    elements: Vec<Value>,
    total: i64,
    logs: BTreeMap<String, Vec<Value>>,
    committed: Map<String, Value>,
    queue: VecDeque<Value>,
    balances: BTreeMap<String, i64>,
    /// The token and the expiry of each lock that is held.
    locks: BTreeMap<String, (u64, Instant)>,
    watches: Watches,
    leases: Leases,
    /// The source of IDs and tokens.
    sequence: u64,
}

/// Whether a request can change the store.
pub(crate) fn is_update(request: &Value) -> bool {
    let steps = || request["txn"].as_array().into_iter().flatten();
    match request["type"].as_str().unwrap_or_default() {
        "txn" => steps().any(|step| step[0] != "r"),
        kind => ![
            "read",
            "poll",
            "watch",
            "lookup",
            "get",
            "echo",
            "list_committed_offsets",
        ]
        .contains(&kind),
    }
}

fn error(code: u16) -> Value {
    json!({"type": "error", "code": code, "text": "rejected"})
}

fn name(key: &Value) -> String {
    key.as_str().map_or_else(|| key.to_string(), str::to_owned)
}

pub(crate) fn number(value: &Value) -> i64 {
    value.as_i64().unwrap_or_default()
}

impl Store {
    /// Executes a request, and returns the fields of its response.
    pub(crate) fn apply(&mut self, request: &Value) -> Value {
        let key = name(&request["key"]);
        match request["type"].as_str().unwrap_or_default() {
            "read" => return self.read(request),
            "cas" if self.values.get(&key) != Some(&request["from"]) => return error(22),
            "cas" => drop(self.values.insert(key, request["to"].clone())),
            "get" => return json!({"value": self.values.get(&key)}),
            "unset" => drop(self.values.remove(&key)),
            "write" | "set" => drop(self.values.insert(key, request["value"].clone())),
            "add" if request["delta"].is_i64() => self.total += number(&request["delta"]),
            "add" => self.elements.push(request["element"].clone()),
            "broadcast" => self.elements.push(request["message"].clone()),
            "enqueue" => self.queue.push_back(request["value"].clone()),
            "dequeue" => return json!({"value": self.queue.pop_front()}),
            "echo" => return json!({"echo": request["echo"]}),
            "generate" => return json!({"id": self.next()}),
            "txn" => return self.transact(request),
            "send" | "poll" | "commit_offsets" | "list_committed_offsets" => return self.log(request, key),
            "acquire" | "release" => return self.lock(request, key),
            "transfer" => {
                *self.balances.entry(name(&request["from"])).or_default() -= number(&request["amount"]);
                *self.balances.entry(name(&request["to"])).or_default() += number(&request["amount"]);
            }
            "put" | "delete" | "compact" | "watch" => return self.watches.apply(request),
            "grant" | "renew" | "lookup" => return self.leases.apply(request),
            _ => return error(10),
        }
        json!({"version": 0})
    }

    /// Repeats a request that succeeded. An earlier lease on its key had therefore expired, although replaying it has just renewed it.
    pub(crate) fn replay(&mut self, request: &Value) {
        if request["type"] == "acquire" {
            self.locks.remove(&name(&request["key"]));
        }
        self.apply(request);
    }

    fn next(&mut self) -> u64 {
        self.sequence += 1;
        self.sequence
    }

    fn read(&self, request: &Value) -> Value {
        match request["workload"].as_str() {
            None => json!({"value": self.values.get(&name(&request["key"])), "version": 0}),
            Some("set") => json!({"value": self.elements}),
            Some("broadcast") => json!({"messages": self.elements}),
            Some("bank") => {
                let accounts = request["accounts"].as_array().into_iter().flatten().map(name);
                let balance = |account: String| {
                    let balance = self.balances.get(&account).copied().unwrap_or_default();
                    (account, Value::from(balance))
                };
                json!({"value": accounts.map(balance).collect::<Map<_, _>>()})
            }
            Some(_) => json!({"value": self.total}),
        }
    }

    fn transact(&mut self, request: &Value) -> Value {
        let mut steps = request["txn"].as_array().cloned().unwrap_or_default();
        for step in &mut steps {
            let object = self.values.entry(name(&step[1])).or_default();
            match (step[0].as_str(), object) {
                (Some("r"), object) => step[2] = object.clone(),
                (Some("append"), Value::Array(list)) => list.push(step[2].clone()),
                (Some("append"), object) => *object = json!([step[2]]),
                (_, object) => *object = step[2].clone(),
            }
        }
        json!({"txn": steps})
    }

    fn log(&mut self, request: &Value, key: String) -> Value {
        let offsets = request["offsets"].as_object().into_iter().flatten();
        match request["type"].as_str() {
            Some("send") => {
                let log = self.logs.entry(key).or_default();
                log.push(json!([log.len(), request["msg"]]));
                json!({"offset": log.len() - 1})
            }
            Some("poll") => {
                let poll = |(key, from): (&String, &Value)| {
                    let log = self.logs.get(key).into_iter().flatten();
                    (key.clone(), log.skip(number(from) as usize).cloned().collect())
                };
                json!({"msgs": offsets.map(poll).collect::<Map<_, _>>()})
            }
            Some("commit_offsets") => {
                for (key, offset) in offsets {
                    let known = self.committed.entry(key).or_insert(0.into());
                    *known = number(known).max(number(offset)).into();
                }
                json!({})
            }
            _ => json!({"offsets": self.committed}),
        }
    }

    fn lock(&mut self, request: &Value, key: String) -> Value {
        let holder = self
            .locks
            .get(&key)
            .filter(|(_, expiry)| Instant::now() < *expiry);
        match (request["type"] == "acquire", holder) {
            (true, None) => {
                let lease = Duration::from_millis(number(&request["lease_ms"]) as u64);
                let token = self.next();
                self.locks.insert(key, (token, Instant::now() + lease));
                json!({"token": token})
            }
            (false, Some((token, _))) if request["token"] == *token => {
                self.locks.remove(&key);
                json!({})
            }
            _ => error(22),
        }
    }
}
