//! Golden script commands and their runner.

use std::error::Error;
use std::path::Path;
use std::str::FromStr;

use goldenscript::{Command, Context, Runner};
use splitbrain_consensus::{NodeId, Protocol as _};

use crate::{MessageFilter, TestAdapter, TestCluster};

/// A node as scripts write it: `n1`.
#[derive(Clone, Copy, Debug)]
pub struct Node(pub NodeId);

impl FromStr for Node {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        let number = name.strip_prefix('n').and_then(|number| number.parse().ok());
        number
            .map(|number| Self(NodeId(number)))
            .ok_or_else(|| format!("`{name}` is no node"))
    }
}

/// The commands available in every script.
#[derive(goldenscript::Command)]
enum ScriptCommand {
    /// Starts a new cluster. `joiners` start as non-members. Any option of the protocol may follow.
    Cluster {
        voters: u16,
        #[arg(key)]
        observers: Option<u16>,
        #[arg(key)]
        joiners: Option<u16>,
        #[arg(key)]
        mutant: Option<String>,
        #[arg(key, many, optional)]
        options: Vec<(String, String)>,
    },
    /// Runs all nodes for this many milliseconds, delivering messages immediately.
    Run(u64),
    /// Like `run`, but omits messages from the trace.
    Quiet(u64),
    /// Advances the clocks of these nodes, or of all nodes, and ticks each once.
    Advance {
        ms: u64,
        #[arg(optional)]
        nodes: Vec<Node>,
    },
    /// Advances this node's clock to its next deadline.
    Timeout(Node),
    /// Delivers matching messages, including those sent in response, until none is left.
    Deliver {
        #[arg(key)]
        from: Option<Node>,
        #[arg(key)]
        to: Option<Node>,
        #[arg(key)]
        kind: Option<String>,
        #[arg(key)]
        count: Option<usize>,
    },
    /// Drops messages.
    Lose {
        #[arg(key)]
        from: Option<Node>,
        #[arg(key)]
        to: Option<Node>,
        #[arg(key)]
        kind: Option<String>,
    },
    /// Duplicates messages.
    Duplicate {
        #[arg(key)]
        from: Option<Node>,
        #[arg(key)]
        to: Option<Node>,
        #[arg(key)]
        kind: Option<String>,
    },
    /// Partitions these nodes from the others.
    Partition(Vec<Node>),
    /// Cuts one direction of a link.
    Cut { from: Node, to: Node },
    /// Heals all links.
    Heal,
    /// Crashes a node. Only the first `torn` of its unsynced records survive.
    Crash {
        node: Node,
        #[arg(key)]
        torn: Option<usize>,
    },
    /// Starts a node that crashed.
    Start(Node),
    /// Disables automatic syncing: records stay unsynced until `sync`.
    DisksByHand,
    /// Syncs what the nodes have written.
    Sync(Vec<Node>),
    /// Submits a batch of writes to a node: `write n1 x=1`.
    Write {
        node: Node,
        #[arg(key, many)]
        assignments: Vec<(String, String)>,
    },
    /// Submits a read to a node: `read n1 x mode=local`.
    Read {
        node: Node,
        name: String,
        #[arg(key)]
        mode: String,
    },
    /// Prints the status of every node.
    Status,
    /// Prints the contents of every state machine.
    State,
}

const COMMANDS: &[&str] = &[
    "cluster",
    "run",
    "quiet",
    "advance",
    "timeout",
    "deliver",
    "lose",
    "duplicate",
    "partition",
    "cut",
    "heal",
    "crash",
    "start",
    "disks_by_hand",
    "sync",
    "write",
    "read",
    "status",
    "state",
];

/// Runs one golden script.
pub struct ScriptRunner<A: TestAdapter> {
    stage: Option<TestCluster<A>>,
}

impl<A: TestAdapter> ScriptRunner<A> {
    /// Runs a script and compares its trace with the expected output in the file.
    ///
    /// # Panics
    /// If they differ.
    pub fn run_script(script: &Path) {
        let mut runner = Self { stage: None };
        if let Err(error) = goldenscript::run(&mut runner, script) {
            panic!("{error}");
        }
    }
}

impl<A: TestAdapter> Runner for ScriptRunner<A> {
    type Command = Command;

    fn run(&mut self, command: &Command, _context: &Context) -> Result<String, Box<dyn Error>> {
        if !COMMANDS.contains(&command.name.as_str()) {
            let order = A::ScriptCommand::try_from(command)?;
            let stage = self.stage.as_mut().ok_or("there is no cluster yet")?;
            A::execute(stage, &order);
            return Ok(stage.take_trace().join("\n"));
        }
        let order = ScriptCommand::try_from(command)?;
        if let ScriptCommand::Cluster {
            voters,
            observers,
            joiners,
            mutant,
            options,
        } = &order
        {
            let options = A::options(mutant.as_deref(), options)?;
            let mut stage = TestCluster::new(*voters, observers.unwrap_or(0), options);
            let members = voters + observers.unwrap_or(0);
            (1..=joiners.unwrap_or(0)).for_each(|joiner| stage.add(NodeId(members + joiner)));
            self.stage = Some(stage);
        }
        let stage = self.stage.as_mut().ok_or("there is no cluster yet")?;
        execute(stage, &order)?;
        Ok(stage.take_trace().join("\n"))
    }
}

/// The messages that the arguments of a command select.
#[must_use]
pub fn message_filter(
    from: Option<Node>,
    to: Option<Node>,
    kind: Option<&String>,
    count: Option<usize>,
) -> MessageFilter {
    MessageFilter {
        from: from.map(|node| node.0),
        to: to.map(|node| node.0),
        kind: kind.cloned(),
        count,
    }
}

fn ids(nodes: &[Node]) -> Vec<NodeId> {
    nodes.iter().map(|node| node.0).collect()
}

fn execute<A: TestAdapter>(stage: &mut TestCluster<A>, order: &ScriptCommand) -> Result<(), Box<dyn Error>> {
    match order {
        ScriptCommand::Cluster { .. } => {}
        ScriptCommand::Run(ms) => stage.run_ms(*ms),
        ScriptCommand::Quiet(ms) => {
            stage.traces_messages = false;
            stage.run_ms(*ms);
            stage.traces_messages = true;
        }
        ScriptCommand::Advance { ms, nodes } if nodes.is_empty() => stage.advance_ms(*ms, &stage.ids()),
        ScriptCommand::Advance { ms, nodes } => stage.advance_ms(*ms, &ids(nodes)),
        ScriptCommand::Timeout(node) => stage.time_out(node.0),
        ScriptCommand::Deliver {
            from,
            to,
            kind,
            count,
        } => stage.deliver(&message_filter(*from, *to, kind.as_ref(), *count)),
        ScriptCommand::Lose { from, to, kind } => {
            stage.lose(&message_filter(*from, *to, kind.as_ref(), None));
        }
        ScriptCommand::Duplicate { from, to, kind } => {
            stage.duplicate(&message_filter(*from, *to, kind.as_ref(), None));
        }
        ScriptCommand::Partition(side) => stage.partition(&ids(side)),
        ScriptCommand::Cut { from, to } => stage.cut(from.0, to.0),
        ScriptCommand::Heal => stage.heal(),
        ScriptCommand::Crash { node, torn } => stage.crash(node.0, torn.unwrap_or(0)),
        ScriptCommand::Start(node) => stage.start(node.0),
        ScriptCommand::DisksByHand => stage.manual_sync = true,
        ScriptCommand::Sync(nodes) => ids(nodes).into_iter().for_each(|id| stage.sync(id)),
        ScriptCommand::Write { node, assignments } => {
            let assignments = assignments.iter().map(|(name, value)| format!("{name}={value}"));
            let assignments: Vec<_> = assignments.collect();
            stage.write_all(
                node.0,
                &assignments.iter().map(String::as_str).collect::<Vec<_>>(),
            );
        }
        ScriptCommand::Read { node, name, mode } => {
            let mode = A::Core::read_mode(mode).ok_or_else(|| format!("there is no read mode `{mode}`"))?;
            stage.read(node.0, mode, name);
        }
        ScriptCommand::Status | ScriptCommand::State => show(stage, order),
    }
    Ok(())
}

fn show<A: TestAdapter>(stage: &mut TestCluster<A>, order: &ScriptCommand) {
    for id in stage.ids() {
        let line = if stage.core(id).is_none() {
            "down".to_owned()
        } else if matches!(order, ScriptCommand::State) {
            stage.state(id)
        } else {
            let status = stage.status(id);
            let [last, committed, applied] =
                [status.last, status.committed, status.applied].map(|version| A::format_position(version));
            let role = A::format_role(&status);
            format!("{role}; last {last}, committed {committed}, applied {applied}")
        };
        stage.trace(format!("{id}: {line}"));
    }
}
