//! The faults of a run with triggers, in one sentence.

use splitbrain_nemesis::schedule::FaultKind;
use splitbrain_reports::results::Fault;

/// More faults make no readable sentence. `shrink` removes those that do not matter.
const FAULTS_MAX: usize = 8;

/// What happened, such as "n2 lost power after it synced `epoch` and before it synced `log`"; `None` if no trigger fired.
#[must_use]
pub fn scenario(faults: &[Fault]) -> Option<String> {
    if faults.len() > FAULTS_MAX || faults.iter().all(|fault| fault.trigger.is_none()) {
        return None;
    }
    let clause = |fault: &Fault| match &fault.trigger {
        Some(trigger) => format!("{} {trigger}", what(fault)),
        None => what(fault),
    };
    Some(faults.iter().map(clause).collect::<Vec<_>>().join("; then "))
}

fn what(fault: &Fault) -> String {
    let (nodes, variant) = (fault.nodes.join(", "), &fault.variant);
    let was = if fault.nodes.len() == 1 { "was" } else { "were" };
    match (fault.kind.parse(), &fault.nodes[..]) {
        (Ok(FaultKind::Kill), [_, ..]) => format!("{nodes} {was} killed"),
        (Ok(FaultKind::Terminate), [_, ..]) => format!("{nodes} {was} terminated"),
        (Ok(FaultKind::Pause), [_, ..]) => format!("{nodes} {was} paused"),
        (Ok(FaultKind::Power | FaultKind::TornWrite), [_, ..]) => format!("{nodes} lost power"),
        (Ok(FaultKind::Partition), [_]) if variant == "one" || variant == "isolated-leader" => {
            format!("{nodes} was isolated")
        }
        (Ok(FaultKind::Action), [_]) => format!("{nodes} began the action {variant}"),
        (Ok(FaultKind::Hold), [from, to]) if variant == "connection" || variant == "link" => {
            format!("the messages on a {variant} from {from} to {to} were held")
        }
        (Ok(FaultKind::Hold), [_, ..]) => {
            format!(
                "the messages {} {nodes} were held",
                variant
                    .split_once('-')
                    .map_or("from and to", |(direction, _)| direction)
            )
        }
        (_, []) => format!("{} {variant} was injected", fault.kind),
        _ => format!("{} {variant} was injected at {nodes}", fault.kind),
    }
}
