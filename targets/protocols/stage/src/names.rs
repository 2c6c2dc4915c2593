//! State machines for tests: a key-value store with a text encoding, and a placeholder.

use std::collections::BTreeMap;

use splitbrain_consensus::{StateMachine, Version};

/// A key-value store. The command `x=1` sets a key, the query `x` returns `x=1` or `x=none`, and a snapshot is
/// `x=1 y=2`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TextStore {
    values: BTreeMap<String, String>,
}

impl StateMachine for TextStore {
    fn apply(&mut self, _version: Version, command: &[u8]) -> Vec<u8> {
        match text(command).split_once('=') {
            Some((name, value)) => {
                self.values.insert(name.into(), value.into());
                b"ok".to_vec()
            }
            None => b"malformed".to_vec(),
        }
    }

    fn query(&self, query: &[u8]) -> Vec<u8> {
        let name = text(query);
        let value = self.values.get(&name).map_or("none", String::as_str);
        format!("{name}={value}").into_bytes()
    }

    fn snapshot(&self) -> Vec<u8> {
        let values = self.values.iter().map(|(name, value)| format!("{name}={value}"));
        values.collect::<Vec<_>>().join(" ").into_bytes()
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), String> {
        self.values.clear();
        for assignment in text(snapshot).split_whitespace() {
            let (name, value) = assignment.split_once('=').ok_or("not an assignment")?;
            self.values.insert(name.into(), value.into());
        }
        Ok(())
    }
}

/// A placeholder for cores that store their own data and never call the state machine.
#[derive(Clone, Copy, Debug, Default)]
pub struct NoMachine;

impl StateMachine for NoMachine {
    fn apply(&mut self, _version: Version, _command: &[u8]) -> Vec<u8> {
        unreachable!("the core keeps its data itself")
    }

    fn query(&self, _query: &[u8]) -> Vec<u8> {
        unreachable!("the core keeps its data itself")
    }

    fn snapshot(&self) -> Vec<u8> {
        Vec::new()
    }

    fn restore(&mut self, _snapshot: &[u8]) -> Result<(), String> {
        Err("the core keeps its data itself".to_owned())
    }
}

/// Decodes bytes as UTF-8, lossily.
#[must_use]
pub fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}
