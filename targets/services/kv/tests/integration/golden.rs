//! Runs the golden scripts in `tests/scripts` on one store. They cover the guarantees of etcd's API for
//! revisions, transactions, leases and watches. To update them, run with `UPDATE_GOLDENFILES=1` and review
//! the diff.

use std::error::Error;
use std::fs;

use goldenscript::{Context, Runner};
use splitbrain_consensus::Version;
use splitbrain_kv::{Change, Command, Compare, Condition, Field, Kv, Op, Output, Put, Query, Range, Txn};

/// What a client does.
#[derive(goldenscript::Command)]
enum ScriptCommand {
    /// Stores a value; with `guard`, only while that key was last put at `revision`, which is 0 where it is not there.
    Put {
        key: String,
        value: String,
        #[arg(key)]
        lease: Option<u64>,
        #[arg(key)]
        guard: Option<String>,
        #[arg(key)]
        revision: Option<u64>,
    },
    /// Reads a key, now or at a revision.
    Get {
        key: String,
        #[arg(key)]
        revision: Option<u64>,
    },
    /// All changes from this revision on.
    Watch(u64),
    Compact(u64),
    Grant(u64),
    Revoke(u64),
}

#[derive(Default)]
struct ScriptRunner {
    kv: Kv,
    version: u64,
}

impl ScriptRunner {
    fn execute(&mut self, command: &Command) -> splitbrain_kv::Response {
        self.version += 1;
        self.kv.execute(Version(self.version), command)
    }
}

impl Runner for ScriptRunner {
    type Command = ScriptCommand;

    fn run(&mut self, script_command: &ScriptCommand, _context: &Context) -> Result<String, Box<dyn Error>> {
        let response = match script_command {
            ScriptCommand::Put {
                key,
                value,
                lease,
                guard,
                revision,
            } => {
                let is_unchanged = |guard: &String| Compare {
                    key: guard.clone().into(),
                    end: Vec::new(),
                    field: Field::Mod(revision.unwrap_or(0)),
                    condition: Condition::Equal,
                };
                self.execute(&Command::Do(Op::Txn(Txn {
                    compare: guard.iter().map(is_unchanged).collect(),
                    success: vec![Op::Put(Put {
                        key: key.clone().into(),
                        value: value.clone().into(),
                        lease: lease.unwrap_or(0),
                        prev_kv: false,
                    })],
                    failure: Vec::new(),
                })))
            }
            ScriptCommand::Get { key, revision } => self.kv.query_decoded(&Query::Do(Op::Range(Range {
                key: key.clone().into(),
                revision: revision.unwrap_or(0),
                ..Range::default()
            }))),
            ScriptCommand::Watch(from) => self.kv.query_decoded(&Query::Changes {
                key: vec![0],
                end: vec![0],
                from: *from,
            }),
            ScriptCommand::Compact(revision) => self.execute(&Command::Compact(*revision)),
            ScriptCommand::Grant(id) => self.execute(&Command::Grant { id: *id, ttl_s: 1 }),
            ScriptCommand::Revoke(id) => self.execute(&Command::Revoke(*id)),
        };
        let text = String::from_utf8_lossy;
        let output = match &response.output {
            Ok(Output::Txn { succeeded: true, .. }) => "stored".to_owned(),
            Ok(Output::Txn { .. }) => "not stored".to_owned(),
            Ok(Output::Range(found)) => match found.kvs.first() {
                Some((key, held)) => {
                    format!("{}={} since {}", text(key), text(&held.value), held.mod_revision)
                }
                None => "nothing".to_owned(),
            },
            Ok(Output::Changes { changes, .. }) => {
                let describe = |(revision, Change { key, now }): &(u64, Change)| {
                    let (key, now) = (String::from_utf8_lossy(key), now.as_ref());
                    let now = now.map_or("deleted".into(), |held| String::from_utf8_lossy(&held.value));
                    format!("{key} {now} at {revision}")
                };
                changes.iter().map(describe).collect::<Vec<_>>().join(", ")
            }
            Ok(other) => format!("{other:?}"),
            Err(refused) => refused.to_string(),
        };
        Ok(format!("revision {}: {output}", response.revision))
    }
}

#[test]
fn golden_scripts_match() {
    for script in fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/scripts")).unwrap() {
        goldenscript::run(&mut ScriptRunner::default(), script.unwrap().path()).unwrap();
    }
}
