//! A key-value state machine with a text encoding, versioned values and multi-key writes.

use std::collections::BTreeMap;

use splitbrain_consensus::{StateMachine, Version};
use splitbrain_stage::text;

/// The command `x=1,y=2` sets two keys, the query `x` returns `x=1@7`, and a snapshot is `x=1@7 y=2@7`.
#[derive(Clone, Debug, Default)]
pub(crate) struct Cells(BTreeMap<String, String>);

impl StateMachine for Cells {
    fn apply(&mut self, version: Version, command: &[u8]) -> Vec<u8> {
        for assignment in text(command).split(',') {
            let (name, value) = assignment.split_once('=').expect("an assignment");
            self.0.insert(name.into(), format!("{value}@{}", version.0));
        }
        b"ok".to_vec()
    }

    fn query(&self, query: &[u8]) -> Vec<u8> {
        let name = text(query);
        let value = self.0.get(&name).map_or("none", String::as_str);
        format!("{name}={value}").into_bytes()
    }

    fn snapshot(&self) -> Vec<u8> {
        let values = self.0.iter().map(|(name, value)| format!("{name}={value}"));
        values.collect::<Vec<_>>().join(" ").into_bytes()
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), String> {
        let snapshot = text(snapshot);
        let values = snapshot
            .split_whitespace()
            .filter_map(|held| held.split_once('='));
        self.0 = values.map(|(name, value)| (name.into(), value.into())).collect();
        Ok(())
    }
}

/// The keys of a command or query.
pub(crate) fn keys_of(request: &[u8]) -> Vec<u64> {
    let request = text(request);
    let names = request
        .split(',')
        .map(|part| part.split('=').next().unwrap_or_default());
    let number = |name: &str| {
        name.bytes()
            .fold(0, |number, byte| number * 256 + u64::from(byte))
    };
    names.map(number).collect()
}
