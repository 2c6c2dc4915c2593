//! Runs in which threads are stalled throughout, for races inside a server.
//!
//! Some races show at once, in a request that overlaps the stall. Others only damage a file, or acknowledge a write too early,
//! and need a crash afterwards.

use splitbrain_nemesis::node::NodeSet;
use splitbrain_nemesis::schedule::{FaultKind, Schedule, ScheduledFault};

use super::crashes;
use super::field::Field;
use super::loads::Load;
use super::pacing::Times;
use super::trial::Trial;
use crate::workload::Random;

/// The load runs this long before and after the stalls.
const MARGIN_MS: u64 = 500;
/// A few times the duration of a transaction. A longer stall soon blocks all others on the locks of its own.
const TRANSACTION_MS: u64 = 5;
/// After a series of crashes, some are omitted. A periodic task, such as a snapshot, runs only if a node stays up for seconds.
const SERIES: usize = 3;
const OMITTED: usize = 5;

/// Stalls under many requests, most of them for a few keys. `turn` counts these runs.
pub(super) fn contended(field: &Field, turn: u64, load_ms: u64, random: &mut Random) -> Trial {
    let cycle = super::loads::contended(field);
    // The first is the strongest level of the main workload.
    let index = if turn % 3 == 2 {
        random.below(cycle.len().max(1) as u64)
    } else {
        0
    };
    let (workload, level) = cycle
        .get(index as usize)
        .copied()
        .unwrap_or_else(|| (field.workload(random), None));
    let has_transactions = workload.ops.is_some() && level.is_some();
    let kinds = [FaultKind::Stall];
    let load = match has_transactions {
        true => Load::LongReads.flags_in_mode(field, (workload, level), &kinds, 0, random),
        false => Load::Races.flags(field, workload, &kinds, 0, random),
    };
    let mut stall = stall(load_ms, random);
    stall.stalls.time_ms = (has_transactions && turn % 4 != 3).then_some(TRANSACTION_MS);
    trial(field, load, load_ms, vec![stall])
}

/// Stalls, and series of crashes of all nodes. `None` if nothing may crash.
pub(super) fn with_crashes(field: &Field, times: Times, load_ms: u64, random: &mut Random) -> Option<Trial> {
    let crash = [FaultKind::Power, FaultKind::Kill]
        .into_iter()
        .find(|it| field.has_kind(*it))?;
    let nodes = field.sizes[0].into();
    let in_a_row = crashes::draw(crash.at(NodeSet::All), nodes, times.start_ms, load_ms, random).events;
    let series = in_a_row
        .chunks(SERIES + OMITTED)
        .flat_map(|it| it.iter().take(SERIES));
    let mut faults = Vec::from_iter(series.cloned());
    faults.insert(0, stall(load_ms, random));
    let load = Load::RacesToDisk.flags(
        field,
        field.registers_or_any(random),
        &[FaultKind::Stall, crash],
        0,
        random,
    );
    Some(trial(field, load, load_ms, faults))
}

fn stall(load_ms: u64, random: &mut Random) -> ScheduledFault {
    ScheduledFault::new(
        FaultKind::Stall.at(NodeSet::All),
        MARGIN_MS,
        load_ms - MARGIN_MS,
        random.below(u64::MAX),
    )
}

fn trial(field: &Field, load: Vec<(String, String)>, load_ms: u64, mut events: Vec<ScheduledFault>) -> Trial {
    (0..).zip(&mut events).for_each(|(id, fault)| fault.id = id);
    Trial {
        nodes: field.sizes[0],
        load,
        load_ms,
        schedule: Schedule {
            events,
            ..Schedule::default()
        },
        ..Trial::default()
    }
}
