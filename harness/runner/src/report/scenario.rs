//! The faults of a run, in one sentence.

use splitbrain_nemesis::schedule::{FaultKind, FaultSpec, Schedule, Scope};
use splitbrain_reports::event_log::Cause;
use splitbrain_reports::results::{FaultRecord, RunResults};

use super::cause::{named_faults, stalls};

/// More faults make no readable sentence. `shrink` removes those that do not matter.
const FAULTS_MAX: usize = 12;

/// What happened, such as "n2 lost power after it synced `epoch` and before it synced `log`"; `None` if no trigger fired.
/// Of a repeated schedule, it describes the last repetition whose faults were all injected before the counterexample ended, or the first.
#[must_use]
pub fn describe_faults(results: &RunResults, schedule: &Schedule) -> Option<String> {
    if schedule.repeat.is_none() {
        return sentence(results, &results.faults);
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
        sentence(results, &faults)?
    ))
}

/// The last fault whose injection began before the counterexample ended, or else before the run did.
#[must_use]
pub fn preceding_fault(results: &RunResults) -> Option<&FaultRecord> {
    let ops = results.counterexample.iter().flat_map(|found| &found.ops);
    let end_ns = ops.map(|op| op.end_ns.unwrap_or(op.start_ns)).max();
    let earlier = results
        .faults
        .iter()
        .filter(|fault| end_ns.is_none_or(|end_ns| fault.felt_ns().start <= end_ns));
    earlier.max_by_key(|fault| fault.start_ns)
}

fn sentence(results: &RunResults, faults: &[FaultRecord]) -> Option<String> {
    if faults.len() > FAULTS_MAX || faults.iter().all(|fault| fault.trigger.is_none()) {
        return None;
    }
    Some(clauses(results, faults))
}

/// The faults that the explanation of a run names, if it names any.
#[must_use]
pub fn describe_named_faults(results: &RunResults, cause: &Cause) -> Option<String> {
    let named = named_faults(cause, results);
    let share = match named.len() {
        0 => return None,
        count if count == results.faults.len() => String::new(),
        count => format!(" ({count} of the run's {} faults)", results.faults.len()),
    };
    let suspects = stalls::suspects(results, cause.anomaly_ns);
    let clause = |fault: &FaultRecord| match suspects.iter().find(|it| fault.stalls.contains(it)) {
        Some(stall) if suspects.len() > 1 => format!(
            "{stall} (the most suspect of {} places; `shrink` tests them)",
            suspects.len()
        ),
        Some(stall) => stall.to_string(),
        None => clauses(results, [fault]),
    };
    Some(Vec::from_iter(named.into_iter().map(clause)).join("; then ") + &share)
}

fn clauses<'a>(results: &RunResults, faults: impl IntoIterator<Item = &'a FaultRecord>) -> String {
    let clause = |fault: &FaultRecord| match &fault.trigger {
        Some(trigger) => format!("{} {trigger}", what(results, fault)),
        None => what(results, fault),
    };
    Vec::from_iter(faults.into_iter().map(clause)).join("; then ")
}

/// What a fault did, as a clause with the names of the groups.
pub(super) fn what(results: &RunResults, fault: &FaultRecord) -> String {
    let parsed = (fault.kind.parse().ok()).and_then(|kind| FaultSpec::named(kind, &fault.variant));
    let (scope, variant) = (parsed.and_then(FaultSpec::scope), parsed.map(FaultSpec::unscoped));
    let name = &variant.map_or_else(|| fault.variant.clone(), FaultSpec::name);
    let group = fault.nodes.first().and_then(|node| results.group_of(node));
    let is_singular = fault.nodes.len() == 1 || group.is_some_and(|it| it.nodes == fault.nodes);
    let (nodes, was) = (
        results.node_names(&fault.nodes),
        if is_singular { "was" } else { "were" },
    );
    let peers = match scope {
        Some(Scope::Links(first, second)) if group.is_some_and(|it| *it.name == *second) => {
            Some(first.to_string())
        }
        Some(Scope::Links(_, second)) => Some(second.to_string()),
        Some(Scope::Clients(_)) => Some("the clients".to_owned()),
        Some(Scope::Group(own)) if group.is_some_and(|it| it.nodes != fault.nodes) => {
            Some(format!("the rest of {own}"))
        }
        _ => None,
    };
    let stopped = |how: &str| match scope {
        Some(Scope::Process(_, process)) => format!("`{process}` on {nodes} was {how}"),
        _ => format!("{nodes} {was} {how}"),
    };
    match (fault.kind.parse(), &fault.nodes[..], peers) {
        (Ok(FaultKind::Kill), [_], _) if variant.is_some_and(FaultSpec::erases_data) => {
            format!("{nodes} was killed and lost its data")
        }
        (Ok(FaultKind::Kill), [_, ..], _) => stopped("killed"),
        (Ok(FaultKind::Terminate), [_, ..], _) => stopped("terminated"),
        (Ok(FaultKind::Pause), [_, ..], _) => stopped("paused"),
        (Ok(FaultKind::Power | FaultKind::TornWrite), [_, ..], _) => format!("{nodes} lost power"),
        (Ok(FaultKind::Partition), [_, ..], Some(peers)) if name == "one-way" => match scope {
            Some(Scope::Clients(_)) => format!("the responses of {nodes} to the clients were lost"),
            Some(Scope::Links(..)) => format!("{nodes} received nothing from {peers}"),
            _ => format!("{nodes} had a one-way partition from {peers}"),
        },
        (Ok(FaultKind::Partition), [_, ..], Some(peers)) => format!("{nodes} {was} cut off from {peers}"),
        (Ok(FaultKind::Partition), [_], _) if name == "one" || name == "isolated-leader" => {
            format!("{nodes} was isolated")
        }
        (Ok(FaultKind::Stall), [_, ..], _) => format!("threads of {nodes} were stalled"),
        (Ok(FaultKind::Action), [_], _) => format!("{nodes} began the action {name}"),
        (Ok(FaultKind::Hold), [from, to], _) if name == "connection" || name == "link" => {
            let [from, to] = [from, to].map(|node| results.node_names(std::slice::from_ref(node)));
            format!("the messages on a {name} from {from} to {to} were held")
        }
        (Ok(FaultKind::Hold), [_, ..], _) => {
            let direction = name
                .split_once('-')
                .map_or("from and to", |(direction, _)| direction);
            format!("the messages {direction} {nodes} were held")
        }
        (_, [], _) => format!("{} {} was injected", fault.kind, fault.variant),
        _ => format!("{} {} was injected at {nodes}", fault.kind, fault.variant),
    }
}

#[cfg(test)]
mod tests {
    use splitbrain_nemesis::schedule::{FaultSpec, HoldVariant, ScheduledFault};

    use super::*;

    #[test]
    fn an_unfinished_repetition_is_not_described() {
        let hold = |at| ScheduledFault::new(FaultSpec::hold(HoldVariant::One), at, at + 1, 0);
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
