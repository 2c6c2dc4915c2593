//! The store with a journal and a defect. Defects begin after a number of requests, so that they do not depend on the host's speed.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::leases;
use crate::store::{Store, is_update};
use crate::watches;

/// How many requests are served correctly.
const HEALTHY_REQUESTS: u64 = 30;
/// The duration of the load in the tests. The server starts before the load, so it has run this long before the final reads.
const LOAD: Duration = Duration::from_secs(2);
/// Stale reads are behind by between one and two times this many updates, of which some have changed the store.
const STALE_UPDATES: u64 = 40;
/// An unreliable server executes one in this many requests without responding, and takes `DELAY` for each.
const TIMEOUT_ONE_IN: u64 = 37;
const DELAY: Duration = Duration::from_millis(2);
/// `publishes-late` shows its updates after this time, which exceeds the load and the least wait for convergence.
const PUBLICATION_DELAY: Duration = Duration::from_secs(16);
const REQUESTS_UNTIL_CRASH: u64 = 200;

pub(crate) struct Server {
    defect: String,
    is_unreliable: bool,
    store: Store,
    /// An earlier state, for stale reads.
    replica: Store,
    next_replica: Store,
    /// What `loses-data` keeps.
    survivors: Store,
    /// The keys that were not written since the restart. `damages-values` cannot read them.
    recovered_keys: BTreeSet<u64>,
    journal: File,
    requests: u64,
    updates: u64,
    started: Instant,
    first_update: Option<Instant>,
    has_lost_data: bool,
    has_restarted: bool,
    crashes: bool,
}

impl Server {
    /// Recovers the store from its journal. `settings` is a defect, optionally followed by `+unreliable` or `+crashes`.
    pub(crate) fn open(settings: &str, data: &Path) -> io::Result<Self> {
        let (mut defect, addition) = settings.split_once('+').unwrap_or((settings, ""));
        // Only the first run that shares this file has the defect.
        if defect == "loses-data-once" {
            let marker = std::env::var_os("MARKER").ok_or_else(|| io::Error::other("set MARKER"))?;
            defect = File::create_new(marker).map_or("correct", |_| "loses-data");
        }
        let path = data.join("journal");
        let has_restarted = path.exists();
        if defect == "never-restarts" && has_restarted {
            loop {
                thread::park();
            }
        }
        fs::create_dir_all(data)?;
        if defect == "read-only-once" && has_restarted {
            defect = File::create_new(data.join("marker")).map_or("correct", |_| "becomes-read-only");
        }
        let journal = File::options().create(true).append(true).open(&path)?;
        let (mut store, mut recovered_keys) = (Store::default(), BTreeSet::new());
        for line in fs::read_to_string(&path)?.lines() {
            let update: Value = serde_json::from_str(line)?;
            store.replay(&update);
            recovered_keys.extend(update["key"].as_u64());
        }
        Ok(Self {
            defect: defect.to_owned(),
            is_unreliable: addition == "unreliable",
            crashes: addition == "crashes",
            has_restarted,
            replica: store.clone(),
            next_replica: store.clone(),
            store,
            survivors: Store::default(),
            recovered_keys,
            journal,
            requests: 0,
            updates: 0,
            started: Instant::now(),
            first_update: None,
            has_lost_data: false,
        })
    }

    /// The fields of the response to a request, if it gets one.
    pub(crate) fn respond(&mut self, request: &Value) -> io::Result<Option<Value>> {
        match request["type"].as_str() {
            Some("init" | "topology") => return Ok(Some(json!({}))),
            Some("status") => {
                return Ok(Some(
                    json!({"role": "leader", "term": 1, "committed": 0, "applied": 0, "last": 0}),
                ));
            }
            _ => self.requests += 1,
        }
        let request = &leases::with_time(request, &self.defect);
        let is_healthy = self.requests <= HEALTHY_REQUESTS;
        if self.crashes && self.requests > REQUESTS_UNTIL_CRASH {
            eprintln!("panic: the batch is empty");
            std::process::exit(2);
        }
        let key = request["key"].as_u64();
        if let (Some(key), true) = (key, request["type"] == "write") {
            self.recovered_keys.remove(&key);
        }
        let mut response = match (self.defect.as_str(), is_update(request)) {
            ("never-serves-again", _) | ("becomes-read-only", true) if self.has_restarted => {
                json!({"type": "error", "code": 11, "text": "the store is frozen"})
            }
            ("freezes-odd-keys", true) if self.has_restarted && key.is_some_and(|key| key % 2 == 1) => {
                json!({"type": "error", "code": 11, "text": "the shard is frozen"})
            }
            ("damages-values", false) if key.is_some_and(|key| self.recovered_keys.contains(&key)) => {
                json!({"type": "error", "code": 11, "text": "the value has a wrong checksum"})
            }
            ("publishes-late", is_update)
                if (!is_update || request["type"] == "dequeue")
                    && self
                        .first_update
                        .is_some_and(|at| at.elapsed() < PUBLICATION_DELAY) =>
            {
                Store::default().apply(request)
            }
            ("hangs", _) if !is_healthy => return Ok(None),
            ("drops-writes", true) if !is_healthy => self.store.clone().apply(request),
            ("keeps-deleted-keys", _) if request["type"] == "unset" => json!({}),
            ("stale-reads", false) if !is_healthy => self.replica.apply(request),
            ("applies-twice", true) if !is_healthy => {
                let response = self.update(request)?;
                self.update(request)?;
                response
            }
            ("loses-data", _) if self.is_loss_due(request) => {
                (self.store, self.has_lost_data) = (std::mem::take(&mut self.survivors), true);
                self.store.apply(request)
            }
            (_, true) => self.update(request)?,
            (_, false) => self.store.apply(request),
        };
        watches::corrupt(&mut response, &self.defect);
        if self.defect == "corrupts-values" && !is_healthy {
            garble(&mut response);
        }
        if !self.is_unreliable {
            return Ok(Some(response));
        }
        thread::sleep(DELAY);
        Ok((!self.requests.is_multiple_of(TIMEOUT_ONE_IN)).then_some(response))
    }

    fn is_loss_due(&self, request: &Value) -> bool {
        // A consumer cannot distinguish a loss from a delay until a later update reuses a position.
        let is_stream = matches!(request["type"].as_str(), Some("put" | "send"));
        // `unique-ids` has no final reads. A suite, whose elements are strings, starts its load late.
        let is_early = is_stream || request["type"] == "generate" || request["element"].is_string();
        let has_data = self.first_update.is_some_and(|at| at.elapsed() >= LOAD / 2);
        !self.has_lost_data && has_data && (is_early || self.started.elapsed() >= LOAD)
    }

    fn update(&mut self, request: &Value) -> io::Result<Value> {
        self.first_update.get_or_insert_with(Instant::now);
        if self.updates.is_multiple_of(STALE_UPDATES) {
            self.replica = std::mem::replace(&mut self.next_replica, self.store.clone());
        }
        self.updates += 1;
        let response = self.store.apply(request);
        // Decrements are never lost, because they could cancel out the lost increments.
        let survives = request["delta"].as_i64().is_some_and(|delta| delta < 0);
        if survives {
            self.survivors.apply(request);
        }
        // The tests kill the process, which the page cache survives. Without the write, nothing does.
        if (survives || self.defect != "no-sync") && response["type"] != "error" {
            self.journal.write_all(format!("{request}\n").as_bytes())?;
        }
        Ok(response)
    }
}

/// Replaces every value that a successful response returns.
fn garble(response: &mut Value) {
    match response {
        Value::Number(_) | Value::String(_) => *response = "garbage".into(),
        Value::Array(elements) => elements.iter_mut().for_each(garble),
        Value::Object(fields) if !fields.contains_key("code") => {
            let values = fields.iter_mut().filter(|(name, _)| *name != "version");
            values.for_each(|(_, value)| garble(value));
        }
        _ => {}
    }
}
