//! The leases of the workload `lease-expiry`, and the defects that only it detects.

use std::collections::BTreeMap;
use std::time::{SystemTime, UNIX_EPOCH};

use serde_json::{Value, json};

use crate::store::number;

/// By key, the TTL and the expiry in milliseconds.
#[derive(Clone, Default)]
pub(crate) struct Leases(BTreeMap<i64, (i64, i64)>);

impl Leases {
    pub(crate) fn apply(&mut self, request: &Value) -> Value {
        let (key, now_ms) = (number(&request["key"]), number(&request["now_ms"]));
        if request["type"] == "grant" {
            let ttl_ms = number(&request["ttl_ms"]);
            self.0.insert(key, (ttl_ms, now_ms + ttl_ms));
            return json!({"ttl_ms": ttl_ms, "leader_term": 1});
        }
        let lease = self.0.get_mut(&key).filter(|(_, expiry_ms)| now_ms < *expiry_ms);
        let is_held = lease.is_some();
        if let Some((ttl_ms, expiry_ms)) = lease.filter(|_| request["type"] == "renew") {
            *expiry_ms = now_ms + *ttl_ms;
        }
        json!({"held": is_held})
    }
}

/// Adds the server's time to a request, so that replaying the journal does not extend a lease.
pub(crate) fn with_time(request: &Value, defect: &str) -> Value {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let rate = match defect {
        "fast-clock" => 4,
        "stopped-clock" => 0,
        _ => 1,
    };
    let mut request = request.clone();
    request["now_ms"] = (now.as_millis() as u64 * rate).into();
    request
}
