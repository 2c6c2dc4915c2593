//! Golden scripts: storyboards of a cluster, in `tests/scripts`, named after the situations in the literature. To see what a change of the
//! core changes, run them with `UPDATE_GOLDENFILES=1` and read the difference.

use std::error::Error;
use std::path::PathBuf;
use std::str::FromStr;

use goldenscript::{Context, Runner};
use splitbrain_commit::{Mutant, Options, ReadMode};
use splitbrain_consensus::NodeId;

use crate::cluster::{Cluster, Stage};

/// A node as scripts write it: `n1`.
#[derive(Clone, Copy, Debug)]
struct Name(NodeId);

impl FromStr for Name {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        let number = name.strip_prefix('n').and_then(|number| number.parse().ok());
        number
            .map(|number| Self(NodeId(number)))
            .ok_or_else(|| format!("`{name}` is no node"))
    }
}

/// Something that a script lets happen.
#[derive(goldenscript::Command)]
enum Command {
    /// Starts a new cluster of three nodes that commits in so many phases.
    Phases {
        count: u8,
        #[arg(key)]
        mutant: Option<Mutant>,
    },
    /// A client of the node asks for these writes in one transaction.
    Write {
        node: Name,
        #[arg(key, many)]
        writes: Vec<(String, String)>,
    },
    /// A client of the node asks for what these keys hold.
    Read {
        node: Name,
        keys: Vec<String>,
        #[arg(key)]
        mode: Option<String>,
    },
    /// So many milliseconds pass.
    Run(u64),
    /// Messages of this kind are lost from now on.
    Lose(String),
    /// No more messages are.
    LoseNone,
    /// Cuts these nodes off from the others.
    Partition(Vec<Name>),
    /// Heals all links.
    Heal,
    /// The node loses its memory.
    Crash(Name),
    /// Starts a node that crashed.
    Start(Name),
}

/// The cluster of one script.
#[derive(Default)]
struct Storyboard {
    stage: Option<Box<dyn Stage>>,
}

impl Runner for Storyboard {
    type Command = Command;

    fn run(&mut self, command: &Command, _context: &Context) -> Result<String, Box<dyn Error>> {
        if let Command::Phases { count, mutant } = command {
            let options = Options {
                mutant: *mutant,
                ..Options::default()
            };
            self.stage = Some(match count {
                2 => Box::new(Cluster::<2>::new(3, options)),
                3 => Box::new(Cluster::<3>::new(3, options)),
                _ => return Err("there are two phases, or three".into()),
            });
        }
        let stage = self.stage.as_mut().ok_or("there is no cluster yet")?;
        match command {
            Command::Phases { .. } => {}
            Command::Write { node, writes } => {
                let writes = writes
                    .iter()
                    .map(|(key, value)| Ok((key.clone(), value.parse()?)));
                stage.write(
                    node.0,
                    &writes.collect::<Result<Vec<_>, std::num::ParseIntError>>()?,
                );
            }
            Command::Read { node, keys, mode } => {
                let mode: Option<ReadMode> = mode.as_deref().map(str::parse).transpose()?;
                stage.read(node.0, keys, mode.unwrap_or(ReadMode::Locked));
            }
            Command::Run(ms) => stage.run(*ms),
            Command::Lose(kind) => stage.lose(Some(kind)),
            Command::LoseNone => stage.lose(None),
            Command::Partition(nodes) => {
                stage.cut_off(&nodes.iter().map(|name| name.0).collect::<Vec<_>>());
            }
            Command::Heal => stage.cut_off(&[]),
            Command::Crash(node) => stage.crash(node.0),
            Command::Start(node) => stage.start(node.0),
        }
        Ok(stage.take_story())
    }
}

fn folder() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/scripts")
}

/// A test for each script, and one that no script is forgotten.
macro_rules! scripts {
    ($($name:ident)*) => {
        $(
            #[test]
            fn $name() {
                let path = folder().join(stringify!($name));
                if let Err(error) = goldenscript::run(&mut Storyboard::default(), path) {
                    panic!("{error}");
                }
            }
        )*

        #[test]
        fn every_script_is_run() {
            let files = std::fs::read_dir(folder()).expect("the folder of the scripts");
            let name = |file: std::fs::DirEntry| file.file_name().to_string_lossy().into_owned();
            let mut found: Vec<_> = files.map(|file| name(file.expect("a readable folder"))).collect();
            found.sort_unstable();
            let mut run: Vec<&str> = vec![$(stringify!($name)),*];
            run.sort_unstable();
            assert_eq!(found, run);
        }
    };
}

scripts! {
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
