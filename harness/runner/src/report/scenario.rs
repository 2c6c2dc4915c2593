//! The faults of a run with triggers, in one sentence.

use splitbrain_nemesis::schedule::{FaultKind, Schedule};
use splitbrain_reports::results::{FaultRecord, RunResults};

pub use crate::compat::results::{last_fault_before_failure, scenario};

/// More faults make no readable sentence. `shrink` removes those that do not matter.
const FAULTS_MAX: usize = 12;

/// What happened, such as "n2 lost power after it synced `epoch` and before it synced `log`"; `None` if no trigger fired.
/// Of a repeated schedule, it describes the last repetition whose faults were all injected before the counterexample ended, or the first.
#[must_use]
pub fn describe_faults(results: &RunResults, schedule: &Schedule) -> Option<String> {
    if schedule.repeat.is_none() {
        return sentence(&results.faults);
    }
    let len = schedule.once().events.len().max(1) as u32;
    let last = preceding_fault(results)?.id;
    let round = ((last + 1) / len).saturating_sub(1);
    let later = if last / len > round {
        "; the failure appeared during the next repetition"
    } else {
        ""
    };
    let mut faults = results.faults.clone();
    faults.retain(|fault| fault.id / len == round);
    Some(format!(
        "in repetition {}, {}{later}",
        round + 1,
        sentence(&faults)?
    ))
}

/// The last fault that was injected before the counterexample ended, or else before the run did.
#[must_use]
pub fn preceding_fault(results: &RunResults) -> Option<&FaultRecord> {
    let ops = results.counterexample.iter().flat_map(|found| &found.ops);
    let end_ns = ops.map(|op| op.end_ns.unwrap_or(op.start_ns)).max();
    let earlier = results
        .faults
        .iter()
        .filter(|fault| end_ns.is_none_or(|end_ns| fault.start_ns <= end_ns));
    earlier.max_by_key(|fault| fault.start_ns)
}

fn sentence(faults: &[FaultRecord]) -> Option<String> {
    if faults.len() > FAULTS_MAX || faults.iter().all(|fault| fault.trigger.is_none()) {
        return None;
    }
    let clause = |fault: &FaultRecord| match &fault.trigger {
        Some(trigger) => format!("{} {trigger}", what(fault)),
        None => what(fault),
    };
    Some(faults.iter().map(clause).collect::<Vec<_>>().join("; then "))
}

fn what(fault: &FaultRecord) -> String {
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

#[cfg(test)]
mod tests {
    use splitbrain_nemesis::schedule::{FaultVariant, HoldVariant, ScheduledFault};

    use super::*;

    #[test]
    fn an_unfinished_repetition_is_not_described() {
        let hold = |at| ScheduledFault::new(FaultVariant::Hold(HoldVariant::One), at, at + 1, 0);
        let once = Schedule {
            events: vec![hold(1), hold(2)],
            ..Schedule::default()
        };
        let fault = |id: u32| FaultRecord {
            id,
            start_ns: id.into(),
            trigger: Some("at once".to_owned()),
            ..FaultRecord::default()
        };
        for (injected, round) in [(1, 1), (3, 1), (4, 2), (5, 2)] {
            let results = RunResults {
                faults: (0..injected).map(fault).collect(),
                ..RunResults::default()
            };
            let text = describe_faults(&results, &once.repeated(3.try_into().unwrap())).unwrap();
            assert!(text.starts_with(&format!("in repetition {round},")), "{text}");
            assert_eq!(text.ends_with("next repetition"), injected > 2 * round);
        }
    }
}
