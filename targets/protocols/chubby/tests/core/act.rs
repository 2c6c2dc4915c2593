//! The test adapter for Chubby. Files are registers named by one letter. Traces omit Paxos messages.

use splitbrain_chubby::message::{Call, Event, Message};
use splitbrain_chubby::{Chubby, File};
use splitbrain_consensus::{NodeId, Role, Status, Version};
use splitbrain_service::objects::{Content, Kind, Object, Refused, Step};
use splitbrain_service::{Command, Query, Registers, Response};
use splitbrain_stage::{MessageFilter, Node, TestAdapter, TestCluster};

pub(crate) type Cell = TestCluster<ChubbyAct>;

pub(crate) struct ChubbyAct;

/// Script commands specific to Chubby.
#[derive(goldenscript::Command)]
pub(crate) enum ScriptCommand {
    /// Expires this node's election timeout and delivers all messages.
    Elect(Node),
    /// Acquires the lock, optionally reporting the token of a failed holder: `acquire n2 failed=7`.
    Acquire {
        node: Node,
        #[arg(key)]
        failed: Option<i64>,
    },
}

fn key(name: &str) -> u64 {
    u64::from(name.bytes().next().expect("a letter"))
}

fn letter(key: u64) -> char {
    u8::try_from(key).map_or('?', char::from)
}

impl TestAdapter for ChubbyAct {
    type Core = Chubby;
    type Machine = Registers;
    type ScriptCommand = ScriptCommand;

    fn message(message: &Message) -> Option<String> {
        match message {
            Message::KeepAlive { session: None, .. } => Some("KeepAlive without a session".into()),
            Message::Kept { events, .. } if !events.is_empty() => {
                let events: Vec<_> = events.iter().map(event).collect();
                Some(format!("Kept [{}]", events.join(", ")))
            }
            Message::Ended { .. } => Some("Ended".into()),
            Message::Call { call, .. } => Some(format!("Call {}", format_call(call))),
            Message::Answer { result, grant, .. } => {
                let keep = if grant.is_some() { ", to keep" } else { "" };
                Some(format!("Answer {}{keep}", Self::result(result)))
            }
            Message::Cell(_)
            | Message::AskLease { .. }
            | Message::LendLease { .. }
            | Message::KeepAlive { .. }
            | Message::Kept { .. } => None,
        }
    }

    fn command(assignment: &str) -> Vec<u8> {
        let (name, value) = assignment.split_once('=').expect("an assignment");
        let (key, value) = (key(name), value.parse().expect("an integer"));
        Command::Write { key, value }.encode()
    }

    fn query(name: &str) -> Vec<u8> {
        Query::Read { key: key(name) }.encode()
    }

    fn applied(command: &[u8]) -> String {
        match Command::decode(command).expect("a command of a test") {
            Command::Write { key, value } => format!("{}={value}", letter(key)),
            Command::Steps(steps) => match &steps[..] {
                [Step::Acquire { ended: None, .. }] => "acquire".into(),
                [
                    Step::Acquire {
                        ended: Some(token), ..
                    },
                ] => format!("acquire, {token} has failed"),
                steps => format!("{steps:?}"),
            },
            other => format!("{other:?}"),
        }
    }

    fn result(result: &[u8]) -> String {
        match Response::decode(result).expect("an answer of the service") {
            Response::Value { value: None, .. } => "none".into(),
            Response::Value {
                value: Some(value), ..
            } => value.to_string(),
            Response::Written { .. } => "ok".into(),
            Response::Refused(Refused::Held(token)) => format!("held by {token}"),
            Response::Steps(contents) => match contents[..] {
                [Content::Number(token)] => format!("token {token}"),
                _ => format!("{contents:?}"),
            },
            other => format!("{other:?}"),
        }
    }

    fn format_position(version: Version) -> String {
        format!("slot {}", version.0)
    }

    fn format_role(status: &Status) -> String {
        match (status.role, status.leader) {
            (Role::Leader, _) => format!("master of epoch {}", status.term),
            (_, Some(leader)) => format!("replica of {leader} in epoch {}", status.term),
            (_, None) => "without a master".into(),
        }
    }

    fn execute(cell: &mut Cell, order: &ScriptCommand) {
        match order {
            ScriptCommand::Elect(node) => elect(cell, node.0),
            ScriptCommand::Acquire { node, failed } => {
                acquire(cell, node.0, *failed);
            }
        }
    }
}

fn event(event: &Event) -> String {
    match event {
        Event::FailOver => "fail-over".into(),
        Event::Invalid(File::Register(key)) => format!("{} is invalid", letter(*key)),
        Event::Invalid(File::Object(object)) => format!("{:?} is invalid", object.kind),
    }
}

fn format_call(call: &Call) -> String {
    match call {
        Call::Write(command) => ChubbyAct::applied(command),
        Call::Read { query, .. } => match Query::decode(query).expect("a query of a test") {
            Query::Read { key } => format!("read {}", letter(key)),
            Query::Steps(steps) => format!("{steps:?}"),
        },
    }
}

/// Advances all clocks so that no node has a recent leader, expires this node's election timeout, and delivers all
/// messages.
pub(crate) fn elect(cell: &mut Cell, id: NodeId) {
    let timeout_ms = cell.options().cell.election_timeout_us / 1_000;
    for other in cell.ids() {
        cell.pass_ms(timeout_ms, other);
    }
    cell.advance_ms(2 * timeout_ms, &[id]);
    cell.deliver(&MessageFilter::default());
}

/// Submits a request to acquire the lock. Returns the request's number.
pub(crate) fn acquire(cell: &mut Cell, node: NodeId, failed: Option<i64>) -> u64 {
    let lock = Object {
        kind: Kind::Lock,
        key: String::new(),
    };
    let acquire = Step::Acquire {
        lock,
        lease_ms: 1_000,
        ended: failed,
    };
    cell.propose(node, vec![Command::Steps(vec![acquire]).encode()])
}
