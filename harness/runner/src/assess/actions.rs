//! Describes the actions that a system rejected.

use splitbrain_nemesis::schedule::FaultKind;
use splitbrain_reports::results::FaultRecord;

/// A note for each action that the system rejected.
pub(super) fn rejections(faults: &[FaultRecord]) -> Vec<String> {
    let actions = || {
        faults
            .iter()
            .filter(|fault| fault.kind == FaultKind::Action.name())
    };
    let mut names: Vec<&String> = actions().map(|fault| &fault.variant).collect();
    names.sort_unstable();
    names.dedup();
    let note = |name: &String| {
        let attempts = || actions().filter(|fault| fault.variant == *name);
        let reasons: Vec<&str> = attempts().filter_map(|it| it.rejection.as_deref()).collect();
        let (last, rejected, all) = (reasons.last()?, reasons.len(), attempts().count());
        // A request also fails if its node crashes while performing it.
        let is_interrupted = |action: &FaultRecord| {
            let active = action.start_ns..action.stop_ns.unwrap_or(u64::MAX);
            let crashes = [FaultKind::Kill, FaultKind::Power, FaultKind::TornWrite].map(FaultKind::name);
            let interrupts = |it: &FaultRecord| {
                crashes.contains(&it.kind.as_str())
                    && active.contains(&it.start_ns)
                    && it.nodes.iter().any(|node| action.nodes.contains(node))
            };
            action.rejection.is_some() && faults.iter().any(interrupts)
        };
        let (outcome, untested) = match attempts().any(is_interrupted) {
            true => ("rejected or interrupted", ""),
            false if rejected == all => ("rejected", ", so it is untested"),
            false => ("rejected", ""),
        };
        Some(format!(
            "the action {name} was {outcome} in {rejected} of {all} attempts{untested}: {last}"
        ))
    };
    names.into_iter().filter_map(note).collect()
}

#[cfg(test)]
mod tests {

    use super::*;

    #[test]
    fn only_a_crash_of_its_node_interrupts_an_action() {
        let fault = |kind: &str, node: &str| {
            let json = serde_json::json!({
                "id": 0, "kind": kind, "variant": "x", "nodes": [node], "start_ns": 0, "proven": true, "evidence": [], "rejection": "no",
            });
            serde_json::from_value(json).unwrap()
        };
        for (kind, node, note) in [
            ("kill", "n1", "interrupted"),
            ("kill", "n2", "untested"),
            ("delay", "n1", "untested"),
        ] {
            let notes = rejections(&[fault("action", "n1"), fault(kind, node)]);
            assert!(notes[0].contains(note), "{notes:?}");
        }
    }
}
