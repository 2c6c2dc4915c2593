//! What clients heard after an anchor: whether writes were served, at the nodes that it struck and at the others.
//!
//! Reads tell less: most systems have some that any node answers at any time.

use splitbrain_check::{OpKind, Operation, Operations};
use splitbrain_checker::history::Outcome;
use splitbrain_nemesis::node::Node;

use super::anchors::Anchor;

/// The sentence, if anybody wrote before `end_ns`.
pub(super) fn tell(anchor: &Anchor, end_ns: u64, history: &Operations) -> Option<(u64, String)> {
    let ops = &history.ops;
    let first = ops.partition_point(|op| op.invoked_ns < anchor.at_ns);
    let within = ops[first..].iter().take_while(|op| op.invoked_ns < end_ns);
    // The best that happened to writes at nodes that were struck, and to all others.
    let mut best: [Option<Outcome>; 2] = [None; 2];
    for op in within.filter(|op| op.kind == OpKind::Write) {
        let name = op.node.and_then(|node| history.nodes.get(usize::from(node.0)));
        let Some(node) = name.and_then(|name| name.parse::<Node>().ok()) else {
            continue;
        };
        let outcome = outcome_by(op, end_ns);
        // In the order of the outcomes the first is the best.
        let best = &mut best[usize::from(!anchor.struck.contains(&node))];
        *best = Some(best.map_or(outcome, |best| best.min(outcome)));
    }
    let describe = |outcome| match outcome {
        Outcome::Ok => "served",
        Outcome::Fail => "refused",
        Outcome::Info => "not answered",
    };
    let text = match best.map(|best| best.map(describe)) {
        [None, None] => return None,
        [Some(struck), None] => format!("writes at struck nodes are {struck}"),
        [None, Some(others)] => format!("writes at other nodes are {others}"),
        [Some(struck), Some(others)] => {
            format!("writes at struck nodes are {struck}, at other nodes {others}")
        }
    };
    Some((anchor.at_ns, format!("{}: {text}", anchor.text)))
}

/// What the client had heard by then.
fn outcome_by(op: &Operation, end_ns: u64) -> Outcome {
    match op.completed_ns {
        Some(completed_ns) if completed_ns < end_ns => op.outcome,
        _ => Outcome::Info,
    }
}
