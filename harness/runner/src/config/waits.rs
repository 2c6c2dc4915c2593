//! The waits that a schedule gets from its system and its options. The default episodes also have their own.

use std::collections::BTreeSet;

use splitbrain_nemesis::schedule::{Schedule, Wait};

use super::plan::Plan;
use super::time_scale::TimeScale;

/// The schedule with those waits.
pub(super) fn added(mut schedule: Schedule, plan: &Plan, scale: &TimeScale) -> Schedule {
    let (options, has_fixed_times) = (&plan.options, !plan.faults.is_paced);
    // Bundled nodes always communicate and recover at once, and a user who has set the times gets them.
    let follows_system = !plan.has_own_timing() && !scale.is_base;
    let awaits_failover = has_fixed_times && schedule.failover_wait_ms.is_some();
    let is_stretched = awaits_failover && scale.adapts() && options.schedule.is_none();
    let restarts = schedule.events.iter().filter(|it| it.variant.kind().restarts());
    let restarts_ms = BTreeSet::from_iter(restarts.map(|it| it.start_ms));
    let first_wipe_ms = schedule
        .events
        .iter()
        .filter(|it| it.variant.erases_data())
        .map(|it| it.stop_ms)
        .min();
    let mut kinds = BTreeSet::from_iter(schedule.kinds());
    for fault in &mut schedule.events {
        let precedes_restart = restarts_ms.range(fault.start_ms..=fault.stop_ms).next().is_some();
        // Maelstrom programs need not communicate.
        let needs_packet = fault.variant.kind().strikes_the_network() && plan.maelstrom().is_none();
        let inject = [
            (
                Wait::Restored,
                first_wipe_ms.is_some_and(|ms| ms <= fault.start_ms),
            ),
            (
                Wait::Service,
                has_fixed_times && follows_system && precedes_restart,
            ),
            (Wait::Stretch, is_stretched && options.fault_gap.is_none()),
        ];
        let heal = [
            (Wait::Packet, follows_system && needs_packet),
            (Wait::FirstFailover, awaits_failover && fault.removes_own_leader()),
            (Wait::Stretch, is_stretched),
        ];
        let applying = |waits: [(Wait, bool); 3]| {
            waits
                .into_iter()
                .filter(|(_, applies)| *applies)
                .map(|(wait, _)| wait)
        };
        fault.inject_after.extend(applying(inject));
        fault.heal_after.extend(applying(heal));
        fault.is_optional |= is_stretched && kinds.is_empty();
        kinds.remove(&fault.variant.kind());
    }
    schedule
}
