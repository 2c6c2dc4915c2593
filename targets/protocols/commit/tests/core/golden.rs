//! Golden scripts in `tests/scripts`, named after scenarios in the literature. To see the effect of a change to the
//! core, run them with `UPDATE_GOLDENFILES=1` and read the diff.

use std::error::Error;
use std::path::Path;

use goldenscript::{Context, Runner};
use splitbrain_commit::{Mutant, Options, ReadMode};
use splitbrain_stage::{Node, scripts};

use crate::cluster::{Cluster, ScriptTarget};

/// A script command.
#[derive(goldenscript::Command)]
enum Command {
    /// Starts a new three-node cluster that commits in `count` phases.
    Phases {
        count: u8,
        #[arg(key)]
        mutant: Option<Mutant>,
    },
    /// Submits these writes as one transaction.
    Write {
        node: Node,
        #[arg(key, many)]
        writes: Vec<(String, String)>,
    },
    /// Submits a read of these keys.
    Read {
        node: Node,
        keys: Vec<String>,
        #[arg(key)]
        mode: Option<String>,
    },
    /// Runs for this many milliseconds.
    Run(u64),
    /// Drops all messages of this kind from now on.
    Lose(String),
    /// Stops dropping messages.
    LoseNone,
    /// Partitions these nodes from the others.
    Partition(Vec<Node>),
    /// Heals all links.
    Heal,
    /// Crashes a node.
    Crash(Node),
    /// Starts a node that crashed.
    Start(Node),
}

/// Runs one golden script.
#[derive(Default)]
struct ScriptRunner {
    cluster: Option<Box<dyn ScriptTarget>>,
}

impl Runner for ScriptRunner {
    type Command = Command;

    fn run(&mut self, command: &Command, _context: &Context) -> Result<String, Box<dyn Error>> {
        if let Command::Phases { count, mutant } = command {
            let options = Options {
                mutant: *mutant,
                ..Options::default()
            };
            self.cluster = Some(match count {
                2 => Box::new(Cluster::<2>::new(3, options)),
                3 => Box::new(Cluster::<3>::new(3, options)),
                _ => return Err("there are two phases, or three".into()),
            });
        }
        let cluster = self.cluster.as_mut().ok_or("there is no cluster yet")?;
        match command {
            Command::Phases { .. } => {}
            Command::Write { node, writes } => {
                let writes = writes
                    .iter()
                    .map(|(key, value)| Ok((key.clone(), value.parse()?)));
                cluster.write(
                    node.0,
                    &writes.collect::<Result<Vec<_>, std::num::ParseIntError>>()?,
                );
            }
            Command::Read { node, keys, mode } => {
                let mode: Option<ReadMode> = mode.as_deref().map(str::parse).transpose()?;
                cluster.read(node.0, keys, mode.unwrap_or(ReadMode::Locked));
            }
            Command::Run(ms) => cluster.run(*ms),
            Command::Lose(kind) => cluster.lose(Some(kind)),
            Command::LoseNone => cluster.lose(None),
            Command::Partition(nodes) => {
                cluster.partition(&nodes.iter().map(|name| name.0).collect::<Vec<_>>());
            }
            Command::Heal => cluster.partition(&[]),
            Command::Crash(node) => cluster.crash(node.0),
            Command::Start(node) => cluster.start(node.0),
        }
        Ok(cluster.take_trace())
    }
}

fn run_script(script: &Path) {
    if let Err(error) = goldenscript::run(&mut ScriptRunner::default(), script) {
        panic!("{error}");
    }
}

scripts! { fn run_script:
    three_phases_commit
    three_phases_coordinator_dies_and_the_others_commit
    three_phases_coordinator_dies_and_the_others_abort
    three_phases_partition_splits_the_decision
    two_phases_commit
    two_phases_coordinator_dies_and_its_participants_are_blocked
    two_phases_decision_survives_its_coordinator
    two_phases_participant_in_doubt_is_helped_by_another
    two_phases_read_without_locks_misses_what_was_acknowledged
    two_phases_younger_transaction_gives_way_and_tries_again
}
