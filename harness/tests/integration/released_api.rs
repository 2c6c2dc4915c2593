//! The three examples of `docs/developers/adding.md` at 3574462, unchanged. They must keep compiling and working.
#![allow(unreachable_pub, for_loops_over_fallibles, reason = "released code")]

#[rustfmt::skip]
mod workload {
use serde_json::{Map, Value, json};
use splitbrain_workloads::ops::{Effect, Op, OpGenerator, Ops};
use splitbrain_workloads::Thread;
use splitbrain_checker::model::BuiltIn;

pub const TICKETS: Ops = Ops {
    generator: |_mix, _seed| Box::new(Tickets),
    model: BuiltIn::UniqueIds,
    claim: "own-rule",              // what is asked of a system whose file claims nothing
    effect: |_op| Effect::Both,     // it tells something, and changes something
    has_mix: false,                 // there is one kind of op
    rate: 1000.0,                   // so many a second, unless --rate says otherwise
    initial: None,
    greeting: |_nodes| None,        // a client need not introduce itself
};

struct Tickets;

impl OpGenerator for Tickets {
    fn next(&mut self, _thread: Thread, _reader: bool) -> Op {
        Op {
            f: "generate",          // as the history and the model call it
            value: Value::Null,
            request: json!({"type": "generate"}).as_object().cloned(),
            effect: Effect::Both,
            mark: None,
        }
    }

    fn complete(&mut self, _thread: Thread, _op: &Op, answer: &Map<String, Value>) -> Result<Value, String> {
        answer.get("id").cloned().ok_or_else(|| "generate_ok with an `id`".to_owned())
    }

    /// Nothing more is asked for when everything has healed.
    fn last(&mut self, _thread: Thread, _before: Option<&Value>) -> Option<Op> {
        None
    }
}

#[test]
fn works() {
let mut tickets = (TICKETS.generator)(&splitbrain_workloads::Mix::default(), 7);
let op = tickets.next(Thread(0), false);
let answer = json!({"type": "generate_ok", "id": 12});
assert_eq!(tickets.complete(Thread(0), &op, answer.as_object().unwrap()), Ok(json!(12)));
assert_eq!(TICKETS.into_operations().claims(), ["own-rule"]);
}
}

#[rustfmt::skip]
mod system {
use std::process::Command;
use splitbrain_systems::{Asked, ComingAndGoing, MutantInfo, NodeSpec, ReadModeInfo, System};

struct Toy;

impl System for Toy {
    fn name(&self) -> &'static str { "toy" }
    fn summary(&self) -> &'static str { "a server that keeps everything in memory" }
    fn read_modes(&self) -> &'static [ReadModeInfo] {
        &[ReadModeInfo {
            name: "any",
            claim: "linearizable",
            promise: "linearizable",
            how: "whoever is asked answers",
            asked: Asked::Voters,
            trusts_clocks: false,
        }]
    }
    fn mutants(&self) -> &'static [MutantInfo] { &[] }
    fn era(&self) -> &'static str { "term" }
    fn has_observers(&self) -> bool { false }
    fn coming_and_going(&self) -> ComingAndGoing { ComingAndGoing::Nobody("its members are fixed") }
    fn has_sessions(&self) -> bool { false }
    fn is_bundled(&self) -> bool { false }
    fn check_option(&self, name: &str, _value: &str) -> Result<(), String> {
        Err(format!("toy has no setting `{name}`"))
    }
    /// Runs one node in the foreground, which prints a line that begins with `listening` when clients can connect.
    fn node_command(&self, node: &NodeSpec<'_>) -> Command {
        let mut command = Command::new("toy-server");
        command.arg("--listen").arg(node.addrs().client.to_string());
        command
    }
}

#[test]
fn works() {
    assert!(matches!(Toy.coming_and_going(), ComingAndGoing::Nobody("its members are fixed")));
    assert_eq!((Toy.properties().driver.name(), Toy.is_bundled()), ("json-lines", false));
}
}

#[rustfmt::skip]
mod fault {
use splitbrain_nemesis::faults::{Arena, Evidence, Fault, FaultError};
use splitbrain_nemesis::node::Node;

struct Freeze(Option<Node>);

impl Fault for Freeze {
    fn start(&mut self, arena: Arena<'_>) -> Result<Vec<Node>, FaultError> {
        let node = arena.nodes.nodes()[0];
        arena.nodes.pause(node)?;
        self.0 = Some(node);
        Ok(vec![node])
    }

    fn evidence_during(&mut self, arena: Arena<'_>) -> Result<Evidence, FaultError> {
        let mut evidence = Evidence::default();
        for node in self.0 {
            let states = arena.nodes.thread_states(node)?;
            evidence.add(states.stopped == states.threads, format!("{} threads of {node} stood still", states.stopped));
        }
        Ok(evidence)
    }

    fn stop(&mut self, arena: Arena<'_>) -> Result<(), FaultError> {
        for node in self.0 {
            arena.nodes.resume(node)?;
        }
        Ok(())
    }

    fn evidence_after(&mut self, arena: Arena<'_>) -> Result<Evidence, FaultError> {
        let mut evidence = Evidence::default();
        for node in self.0 {
            let states = arena.nodes.thread_states(node)?;
            evidence.add(states.stopped == 0, format!("no thread of {node} stands still any more"));
        }
        Ok(evidence)
    }
}

#[test]
fn works() {
    let fault: Box<dyn Fault> = Box::new(Freeze(None));
    assert_eq!(fault.keeps_down(), []);
}
}
