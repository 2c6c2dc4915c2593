//! The history of changes for the workloads `watch` and `mvcc-watch`, and the defects that only the latter detects.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::store::number;

#[derive(Clone, Default)]
pub(crate) struct Watches {
    /// The revision of a change is its position, counted from 1.
    changes: Vec<Value>,
    keys: BTreeSet<i64>,
    compacted: i64,
}

impl Watches {
    pub(crate) fn apply(&mut self, request: &Value) -> Value {
        let key = number(&request["key"]);
        match request["type"].as_str() {
            Some("put") => _ = self.keys.insert(key),
            Some("delete") if self.keys.remove(&key) => {}
            Some("delete") => return json!({"revision": null}),
            Some("compact") => {
                self.compacted = self.compacted.max(number(&request["revision"]));
                return json!({});
            }
            _ => return json!({"events": self.events(request)}),
        }
        let revision = self.changes.len() + 1;
        self.changes.push(json!([revision, key, request["value"]]));
        json!({"revision": revision})
    }

    fn events(&self, request: &Value) -> Vec<Value> {
        let from = number(&request["from"]).max(1);
        if from < self.compacted {
            return vec![json!(["compacted", self.compacted])];
        }
        let progress = (request["workload"] == "mvcc-watch").then(|| json!(["progress", self.changes.len()]));
        let events = self
            .changes
            .iter()
            .skip(from as usize - 1)
            .cloned()
            .chain(progress);
        let limit = request["limit"]
            .as_u64()
            .map_or(usize::MAX, |limit| limit as usize);
        events.take(limit).collect()
    }
}

/// Applies a defect to the response of a watch.
pub(crate) fn corrupt(response: &mut Value, defect: &str) {
    let Some(events) = response.get_mut("events").and_then(Value::as_array_mut) else {
        return;
    };
    match defect {
        "hides-deletes" => events.retain(|event| event.get(2) != Some(&Value::Null)),
        "premature-progress" => events.sort_by_key(|event| event[0] != "progress"),
        // A watcher behind the compaction continues as if nothing were missing.
        "hides-compaction" => {
            for event in events.iter_mut().filter(|event| event[0] == "compacted") {
                event[0] = "progress".into();
            }
        }
        _ => {}
    }
}
