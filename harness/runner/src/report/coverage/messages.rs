//! What nodes said to each other after an anchor, in sentences.

use std::collections::BTreeMap;

use splitbrain_nemesis::node::Node;

use super::anchors::Anchor;
use super::turns::{Act, Size, Turn};

/// The sentences on what was said before `end_ns`, each with its moment.
pub(super) fn tell(anchor: &Anchor, end_ns: u64, turns: &[Turn]) -> Vec<(u64, String)> {
    let first = turns.partition_point(|turn| turn.at_ns < anchor.at_ns);
    let within = turns[first..].iter().take_while(|turn| turn.at_ns < end_ns);
    // What each node was told last.
    let mut told: BTreeMap<Node, String> = BTreeMap::new();
    let sentence = |turn: &Turn| {
        let act = describe(anchor, turn);
        let cause = told.get(&turn.from).filter(|cause| **cause != act);
        // Connections come and go for reasons of their own.
        let is_message = matches!(turn.act, Act::Said(_));
        let text = match cause.filter(|_| is_message) {
            Some(cause) => format!("{}: {cause}, then {act}", anchor.text),
            None => format!("{}: {act}", anchor.text),
        };
        if is_message {
            told.insert(turn.to, act);
        }
        (turn.at_ns, text)
    };
    within.map(sentence).collect()
}

fn describe(anchor: &Anchor, turn: &Turn) -> String {
    let (from, to) = (anchor.name(turn.from), anchor.name(turn.to));
    match turn.act {
        Act::Said(Size::Small) => format!("{from} tells {to} little"),
        Act::Said(Size::Large) => format!("{from} tells {to} much"),
        Act::Connected => format!("{from} connects to {to}"),
        Act::FoundNobody => format!("{from} does not reach {to}"),
        Act::WasRefused => format!("{from} is refused by {to}"),
        Act::HungUp => format!("{from} hangs up on {to}"),
    }
}
