//! Runs the golden scripts in `tests/scripts` on one tree. They cover the recipes of the ZooKeeper paper
//! (Hunt et al., USENIX ATC 2010, §2.3 and §2.4). To update them, run with `UPDATE_GOLDENFILES=1` and review
//! the diff.

use std::collections::BTreeMap;
use std::error::Error;
use std::fs;

use goldenscript::{Context, Runner};
use splitbrain_consensus::Version;
use splitbrain_znodes::{ANY_VERSION, Command, Create, Output, Query, Step, Watches, Znodes};

/// What a client does. It has a session from its first order on.
#[derive(goldenscript::Command)]
enum ScriptCommand {
    /// `create a /lock/n- ephemeral sequential`.
    Create {
        client: String,
        path: String,
        #[arg(optional)]
        flags: Vec<String>,
    },
    /// Replaces a node's data, if it is of this version.
    Set {
        client: String,
        path: String,
        data: String,
        #[arg(key)]
        version: Option<i32>,
    },
    Delete {
        client: String,
        path: String,
    },
    Get {
        client: String,
        path: String,
    },
    /// Asks whether there is a node, and watches it.
    Exists {
        client: String,
        path: String,
    },
    /// Lists the children of a node, and watches them.
    Children {
        client: String,
        path: String,
    },
    /// Its session ends.
    Close(String),
}

#[derive(Default)]
struct ScriptRunner {
    tree: Znodes,
    zxid: u64,
    clients: BTreeMap<String, (u64, Watches)>,
}

impl ScriptRunner {
    fn execute(&mut self, command: &Command) -> Result<Output, splitbrain_znodes::Error> {
        self.zxid += 1;
        self.tree.execute(Version(self.zxid), command).output
    }

    fn client(&mut self, name: &str) -> &mut (u64, Watches) {
        if !self.clients.contains_key(name) {
            self.execute(&Command::Begin { timeout_ms: 1 }).unwrap();
            let mut watches = Watches::default();
            watches.advance(&[], Version(self.zxid));
            self.clients.insert(name.to_owned(), (self.zxid, watches));
        }
        self.clients.get_mut(name).unwrap()
    }

    fn step(&mut self, client: &str, step: Step) -> Result<Output, splitbrain_znodes::Error> {
        let command = Command::Do {
            session: self.client(client).0,
            at_ms: 0,
            steps: vec![step],
        };
        match self.execute(&command)? {
            Output::All(mut all) => all.remove(0),
            other => panic!("{other:?}"),
        }
    }

    /// The watch events of the last command.
    fn notices(&mut self) -> Vec<String> {
        let mut notices = Vec::new();
        for (name, (_, watches)) in &mut self.clients {
            let Ok(Output::Changes(changes)) =
                self.tree.query_decoded(&Query::Changes(watches.seen())).output
            else {
                panic!("{name} lost touch");
            };
            let output = watches.advance(&changes, Version(self.zxid)).into_iter();
            notices.extend(output.map(|(event, path)| format!("  {name} is told: {event:?} {path}")));
        }
        notices
    }
}

impl Runner for ScriptRunner {
    type Command = ScriptCommand;

    fn run(&mut self, script_command: &ScriptCommand, _context: &Context) -> Result<String, Box<dyn Error>> {
        let (client, output) = match script_command {
            ScriptCommand::Create { client, path, flags } => {
                let create = Create {
                    path: path.clone(),
                    data: Vec::new(),
                    is_ephemeral: flags.iter().any(|flag| flag == "ephemeral"),
                    is_sequential: flags.iter().any(|flag| flag == "sequential"),
                };
                (client, self.step(client, Step::Create(create)))
            }
            ScriptCommand::Set {
                client,
                path,
                data,
                version,
            } => {
                let (path, data) = (path.clone(), data.clone().into());
                let version = version.unwrap_or(ANY_VERSION);
                (client, self.step(client, Step::Set { path, data, version }))
            }
            ScriptCommand::Delete { client, path } => {
                let (path, version) = (path.clone(), ANY_VERSION);
                (client, self.step(client, Step::Delete { path, version }))
            }
            ScriptCommand::Get { client, path } => {
                (client, self.tree.query_decoded(&Query::Data(path.clone())).output)
            }
            ScriptCommand::Exists { client, path } => {
                self.client(client).1.watch_data(path);
                (
                    client,
                    self.tree.query_decoded(&Query::Exists(path.clone())).output,
                )
            }
            ScriptCommand::Children { client, path } => {
                self.client(client).1.watch_children(path);
                (
                    client,
                    self.tree.query_decoded(&Query::Children(path.clone())).output,
                )
            }
            ScriptCommand::Close(client) => {
                let (session, _) = self.clients.remove(client).ok_or("there is no such client")?;
                (client, self.execute(&Command::Close(session)))
            }
        };
        let response = match output {
            Ok(Output::Created(path, _)) => format!("created {path}"),
            Ok(Output::Stat(stat)) => format!("version {}", stat.version),
            Ok(Output::Data(data, stat)) => {
                format!("{:?}, version {}", String::from_utf8(data)?, stat.version)
            }
            Ok(Output::Children(names, _)) => format!("children {}", names.join(" ")),
            Ok(other) => format!("{other:?}"),
            Err(error) => format!("refused, {error:?}"),
        };
        Ok([vec![format!("{client}: {response}")], self.notices()]
            .concat()
            .join("\n"))
    }
}

#[test]
fn golden_scripts_match() {
    for script in fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/scripts")).unwrap() {
        goldenscript::run(&mut ScriptRunner::default(), script.unwrap().path()).unwrap();
    }
}
