//! Adjusting independently generated faults, so that none is left without a target.

use std::collections::BTreeSet;

use super::{ClockVariant, DriftVariant, FaultKind, FaultSpec, ScheduledFault};
use crate::node::NodeSet;
use crate::schedule::Target;

/// A pause that starts while every node is down has no target, and cannot be confirmed. Such a kill is reduced to fewer
/// nodes. In a cluster of one node, the pause is dropped instead.
pub(super) fn leave_someone_to_pause(events: &mut Vec<ScheduledFault>, count: usize) {
    let pauses: BTreeSet<u64> = events
        .iter()
        .filter(|fault| fault.variant.kind() == FaultKind::Pause)
        .map(|fault| fault.start_ms)
        .collect();
    let mut dropped: BTreeSet<u64> = BTreeSet::new();
    for fault in events.iter_mut() {
        let (FaultKind::Kill, Target::Nodes(set)) = (fault.variant.kind(), fault.variant.target()) else {
            continue;
        };
        let in_force = fault.start_ms..fault.stop_ms;
        if set.size(count) < count || pauses.range(in_force.clone()).next().is_none() {
            continue;
        }
        let smaller = [NodeSet::Majority, NodeSet::One]
            .into_iter()
            .find(|set| set.size(count) < count);
        match smaller {
            Some(smaller) => fault.variant = fault.variant.with_set(smaller),
            None => dropped.extend(pauses.range(in_force)),
        }
    }
    events.retain(|fault| fault.variant.kind() != FaultKind::Pause || !dropped.contains(&fault.start_ms));
}

/// How late a fault can start, in milliseconds. Collecting the evidence of another fault can take that long.
const LATE_MS: u64 = 250;

/// Faults such as clock skew, throttling and termination need a running process. If other faults would leave none at
/// any possible start of such a fault, the largest of them is reduced to fewer nodes, or dropped if the cluster is too
/// small. Later fault types yield before the first six.
pub(super) fn leave_someone_alive(events: &mut Vec<ScheduledFault>, count: usize) {
    let stops_anew =
        |fault: &ScheduledFault| fault.variant.stops().is_some() && !fault.variant.kind().is_of_old();
    // The function above handles kills and pauses that do not wait for a moment.
    let all = events
        .iter()
        .any(|fault| stops_anew(fault) || fault.when.is_some());
    let needs =
        |kind: FaultKind| kind.strikes_clocks() || kind.needs_a_process() && (all || !kind.is_of_old());
    let neighbors = Neighbors::of(events);
    let mut is_dropped = vec![false; events.len()];
    for needy in 0..events.len() {
        if !needs(events[needy].variant.kind()) {
            continue;
        }
        let (start_ms, latest_ms) = (events[needy].start_ms, events[needy].latest_start_ms());
        let near = neighbors.active_between(start_ms.saturating_sub(LATE_MS), latest_ms + LATE_MS);
        while !is_dropped[needy] {
            let stopped = |index: &usize| {
                let fault = &events[*index];
                let set = fault
                    .variant
                    .stops()
                    .filter(|_| *index != needy && !is_dropped[*index])?;
                (start_ms < fault.stop_ms + LATE_MS).then(|| (*index, set.size(count)))
            };
            let sizes: Vec<(usize, usize)> = near.iter().filter_map(stopped).collect();
            if sizes.iter().map(|(_, size)| size).sum::<usize>() < count {
                break;
            }
            let (greatest, size) = sizes
                .into_iter()
                .max_by_key(|(index, size)| (!events[*index].variant.kind().is_of_old(), *size, *index))
                .expect("a sum that is not 0 has a greatest part");
            let smaller = [NodeSet::Majority, NodeSet::One]
                .into_iter()
                .find(|set| set.size(count) < size);
            match smaller {
                Some(smaller) => {
                    let variant = &mut events[greatest].variant;
                    *variant = variant.with_set(smaller);
                }
                None => is_dropped[greatest] = true,
            }
        }
    }
    let mut is_dropped = is_dropped.into_iter();
    events.retain(|_| is_dropped.next() == Some(false));
}

/// Only one fault can skew a clock at a time. If two would target the leader's, one targets another node instead.
pub(super) fn leave_the_leaders_clock(events: &mut [ScheduledFault]) {
    let back = FaultSpec::new(FaultKind::Clock, Target::Clock(ClockVariant::LeaderBack));
    let neighbors = Neighbors::of(events);
    for index in 0..events.len() {
        let ScheduledFault {
            variant,
            start_ms,
            stop_ms,
            ..
        } = events[index];
        if variant != FaultSpec::new(FaultKind::Drift, Target::Drift(DriftVariant::LeaderSlow)) {
            continue;
        }
        let is_taken = |other: &usize| {
            let other = &events[*other];
            other.variant == back && start_ms < other.stop_ms + LATE_MS && other.start_ms < stop_ms + LATE_MS
        };
        let near = neighbors.active_between(start_ms.saturating_sub(LATE_MS), stop_ms + LATE_MS);
        if near.iter().any(is_taken) {
            events[index].variant = FaultSpec::new(FaultKind::Drift, Target::Drift(DriftVariant::OneFast));
        }
    }
}

/// An index of faults by time. A run of two days has over 100,000 faults, too many to compare in pairs.
pub(super) struct Neighbors {
    /// The start times, ascending, and the position of each fault in the schedule.
    starts_ms: Vec<u64>,
    positions: Vec<usize>,
    longest_ms: u64,
}

impl Neighbors {
    pub(super) fn of(events: &[ScheduledFault]) -> Self {
        let mut positions: Vec<usize> = (0..events.len()).collect();
        positions.sort_by_key(|index| events[*index].start_ms);
        let lengths = events
            .iter()
            .map(|fault| fault.stop_ms.saturating_sub(fault.start_ms));
        Self {
            starts_ms: positions.iter().map(|index| events[*index].start_ms).collect(),
            positions,
            longest_ms: lengths.max().unwrap_or(0),
        }
    }

    /// The positions of the faults that start no later than `to_ms`, except those that have certainly stopped before `from_ms`.
    pub(super) fn active_between(&self, from_ms: u64, to_ms: u64) -> &[usize] {
        let earliest_ms = from_ms.saturating_sub(self.longest_ms);
        let first = self.starts_ms.partition_point(|ms| *ms < earliest_ms);
        &self.positions[first..self.starts_ms.partition_point(|ms| *ms <= to_ms)]
    }
}
