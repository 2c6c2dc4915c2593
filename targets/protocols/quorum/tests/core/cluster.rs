//! The test adapter for the quorum stores. `7=2` writes 2 to register 7.

use std::error::Error;

use splitbrain_consensus::Version;
use splitbrain_quorum::message::{Cell, Message};
use splitbrain_quorum::{Options, Quorum};
use splitbrain_service::{Command, Query, Response};
use splitbrain_stage::{NoMachine, NoScriptCommand, TestAdapter};

pub(crate) struct QuorumAct;

impl TestAdapter for QuorumAct {
    type Core = Quorum;
    type Machine = NoMachine;
    type ScriptCommand = NoScriptCommand;

    /// The setting `store=waro` makes it a store that writes all and reads one.
    fn options(mutant: Option<&str>, settings: &[(String, String)]) -> Result<Options, Box<dyn Error>> {
        let mut options = Options::default();
        for (name, value) in settings {
            match (name.as_str(), value.as_str()) {
                ("store", "waro") => options = Options::write_all_read_one(),
                _ => options.set(name, value)?,
            }
        }
        options.mutant = mutant.map(str::parse).transpose()?;
        Ok(options)
    }

    fn command(assignment: &str) -> Vec<u8> {
        let (key, value) = assignment.split_once('=').expect("an assignment");
        let (key, value) = (register(key), value.parse().expect("an integer"));
        Command::Write { key, value }.encode()
    }

    fn query(name: &str) -> Vec<u8> {
        Query::Read { key: register(name) }.encode()
    }

    fn result(result: &[u8]) -> String {
        match Response::decode(result).expect("an answer") {
            Response::Value { value: None, .. } => "nil".to_owned(),
            Response::Value {
                value: Some(value),
                version,
            } => format!("{value} at version {}", version.0),
            Response::Written {
                version: Version(version),
            } => format!("written as version {version}"),
            other => format!("{other:?}"),
        }
    }

    fn message(message: &Message) -> Option<String> {
        let value = |cell: &Cell| format!("{} {}", cell.value, cell.stamp);
        Some(match message {
            Message::Ask { id, key, home } => format!("Ask #{} {key} for {home}", id.seq),
            Message::Held { id, home, cell } => {
                let held = cell.as_ref().map_or("nil".to_owned(), value);
                format!("Held #{} {held} for {home}", id.seq)
            }
            Message::Store { id, key, cell, home } => {
                format!("Store #{} {key}={} for {home}", id.seq, value(cell))
            }
            Message::Stored { id, home } => format!("Stored #{} for {home}", id.seq),
            Message::HandOff { key, cell } => format!("HandOff {key}={}", value(cell)),
            Message::HandedOff { key, stamp } => format!("HandedOff {key} {stamp}"),
        })
    }
}

fn register(name: &str) -> u64 {
    name.parse().expect("the number of a register")
}
