//! Prints a small simulated run event by event.

use splitbrain_check::{OpKind, Operation, Operations};
use splitbrain_checker::history::Outcome;
use splitbrain_consensus::NodeId;
use splitbrain_consensus::sim::ScriptedFault;

use super::report::{anomaly, what};
use super::scenario::{Replayer, Scenario};
use super::seeds::{RunResult, SeedFailure};
use crate::output::{self, Table};

/// One row of the timeline.
struct TimelineEvent {
    from_us: u64,
    to_us: Option<u64>,
    who: String,
    what: String,
    is_culprit: bool,
}

/// The failure of a scenario's run, and the events that led to it.
pub(super) fn timeline(
    replayer: &Replayer<'_>,
    scenario: &Scenario,
    run_result: &RunResult,
    width: usize,
) -> String {
    let failure = match &run_result.failure {
        Ok(Some(failure)) => format!("{}\n{}\n", anomaly(failure), output::wrap(&what(failure), width)),
        Ok(None) => "nothing failed\n".to_owned(),
        Err(reason) => output::wrap(&format!("the result is unknown: {reason}"), width) + "\n",
    };
    let mut table = Table::new()
        .text("")
        .number("from ms")
        .number("to ms")
        .text("who")
        .text("what");
    for event in events(replayer, scenario, run_result) {
        let ms = |us: u64| format!("{:.3}", us as f64 / 1e3);
        let mark = if event.is_culprit { "✗" } else { "" };
        let to = event.to_us.map_or_else(String::new, ms);
        table.row(vec![
            mark.to_owned(),
            ms(event.from_us),
            to,
            event.who,
            event.what,
        ]);
    }
    format!("{failure}\n{}", table.render(width))
}

fn events(replayer: &Replayer<'_>, scenario: &Scenario, run_result: &RunResult) -> Vec<TimelineEvent> {
    let outcome = &run_result.outcome;
    let new_event = |from_us, who: String, what: String| TimelineEvent {
        from_us,
        to_us: None,
        who,
        what,
        is_culprit: false,
    };
    let nodes = names((1..=scenario.nodes + scenario.observers).map(NodeId));
    let mut events = vec![new_event(0, nodes, "start".to_owned())];
    let era = replayer.campaign.system.system.properties().era;
    let elections = outcome.elections.iter();
    events.extend(elections.map(|election| {
        new_event(
            election.at_us,
            election.node.to_string(),
            format!("leads {era} {}", election.term),
        )
    }));
    for fault in scenario
        .faults
        .iter()
        .filter(|fault| fault.at_us <= outcome.at_us)
    {
        let (who, what) = describe_fault(&fault.fault);
        events.push(TimelineEvent {
            to_us: (fault.lasts_us > 0).then_some(fault.at_us + fault.lasts_us),
            ..new_event(fault.at_us, who, what)
        });
    }
    if scenario.heal_us <= outcome.at_us && !scenario.faults.is_empty() {
        events.push(new_event(
            scenario.heal_us,
            "all".to_owned(),
            "faults end".to_owned(),
        ));
    }
    let culprit = match &run_result.failure {
        Ok(Some(SeedFailure::Claim(example))) => example.ops.iter().find(|op| op.culprit).map(|op| op.index),
        _ => None,
    };
    for (index, op) in run_result.history.ops.iter().enumerate() {
        events.push(TimelineEvent {
            to_us: op.completed_ns.map(|ns| ns / 1_000),
            is_culprit: culprit == Some(index as u64),
            ..new_event(
                op.invoked_ns / 1_000,
                format!("client {}", op.process.0),
                describe_op(&run_result.history, op, run_result.texts.get(index)),
            )
        });
    }
    if let Ok(Some(failure @ SeedFailure::Protocol(_))) = &run_result.failure {
        events.push(TimelineEvent {
            is_culprit: true,
            ..new_event(outcome.at_us, String::new(), anomaly(failure))
        });
    }
    events.sort_by_key(|event| event.from_us);
    events
}

/// Describes an operation, its node and its outcome. `text` is its description for workloads other than registers.
fn describe_op(history: &Operations, op: &Operation, text: Option<&String>) -> String {
    let node = op
        .node
        .map_or_else(String::new, |node| history.nodes[usize::from(node.0)].clone());
    let mode = match (op.kind, op.read_mode) {
        (OpKind::Read, Some(mode)) => {
            format!(" by {}", history.read_modes[usize::from(mode.0)])
        }
        _ => String::new(),
    };
    let outcome = match op.outcome {
        Outcome::Ok => "",
        Outcome::Fail => " (refused)",
        Outcome::Info => " (no response)",
    };
    match op.to_register() {
        Some(op) => format!("to {node}{mode}, key {}: {}{outcome}", op.key.0, op.describe()),
        None => format!("to {node}{mode}: {}{outcome}", text.map_or("", String::as_str)),
    }
}

/// The target of a fault, and its effect.
fn describe_fault(fault: &ScriptedFault) -> (String, String) {
    match fault {
        ScriptedFault::Crash(node) => (node.to_string(), "loses power".to_owned()),
        ScriptedFault::Pause(node) => (node.to_string(), "is paused".to_owned()),
        ScriptedFault::Hold(node) => (node.to_string(), "has its messages held back".to_owned()),
        ScriptedFault::Lie(node) => (
            node.to_string(),
            "sends conflicting messages to other nodes".to_owned(),
        ),
        ScriptedFault::Transfer(node) => (
            "leader".to_owned(),
            format!("is asked to transfer leadership to {node}"),
        ),
        ScriptedFault::Members(nodes) => (
            "leader".to_owned(),
            format!(
                "is asked to change the membership to {}",
                names(nodes.iter().copied())
            ),
        ),
        ScriptedFault::Cut(pairs) => ("network".to_owned(), describe_partition(pairs)),
    }
}

/// Describes the blocked links, such as `n1 drops messages from n2 n3`.
fn describe_partition(pairs: &[(NodeId, NodeId)]) -> String {
    let mut receivers: Vec<NodeId> = pairs.iter().map(|(_, to)| *to).collect();
    receivers.sort_unstable();
    receivers.dedup();
    let of = |receiver: NodeId| {
        let mut senders: Vec<NodeId> = pairs
            .iter()
            .filter(|(_, to)| *to == receiver)
            .map(|(from, _)| *from)
            .collect();
        senders.sort_unstable();
        format!("{receiver} drops messages from {}", names(senders.into_iter()))
    };
    let all: Vec<String> = receivers.into_iter().map(of).collect();
    all.join(", ")
}

fn names(nodes: impl Iterator<Item = NodeId>) -> String {
    let names: Vec<String> = nodes.map(|node| node.to_string()).collect();
    names.join(" ")
}
