//! Holds a network fault until it has applied to a packet, because some systems communicate only every few seconds.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use splitbrain_nemesis::conductor::Held;
use splitbrain_nemesis::schedule::FaultKind;

use crate::config::plan::Plan;
use crate::config::time_scale::TimeScale;

/// How long a fault waits for a packet, unless the failover time is longer.
const WAIT: Duration = Duration::from_secs(15);

/// Decides which steps wait for a packet.
pub(super) struct PacketWait {
    limit: Duration,
    /// The faults whose wait has ended.
    released: BTreeSet<u32>,
    /// The faults that are waiting or have waited.
    postponed: BTreeSet<u32>,
    /// The types that have applied to a packet.
    effective: BTreeSet<FaultKind>,
    /// How often each type has waited in vain since a wait last succeeded.
    timeouts: BTreeMap<FaultKind, usize>,
}

impl PacketWait {
    pub(super) fn new(plan: &Plan, scale: &TimeScale) -> Self {
        let limit = WAIT.max(scale.failover_time.unwrap_or_default());
        let limit = match plan.load.has_derived_time_limit {
            true => limit,
            false => limit.min(plan.load.time_limit.0),
        };
        Self {
            limit,
            released: BTreeSet::new(),
            postponed: BTreeSet::new(),
            effective: BTreeSet::new(),
            timeouts: BTreeMap::new(),
        }
    }

    /// The wait `Packet`.
    pub(super) fn awaits(&mut self, held: Held<'_>, is_idle: &dyn Fn(u32) -> bool, now_ns: u64) -> bool {
        let (id, kind) = (held.event.id, held.event.variant.kind());
        if self.released.contains(&id) {
            return false;
        }
        // Some links are never used, so waits in vain are limited. A type that has had no effect gets a second one.
        let timeouts = self.timeouts.entry(kind).or_default();
        if *timeouts > usize::from(!self.effective.contains(&kind)) {
            return false;
        }
        if !is_idle(id) {
            self.effective.insert(kind);
            if self.postponed.contains(&id) {
                self.timeouts.clear();
            }
        } else if Duration::from_nanos(now_ns.saturating_sub(held.start_ns)) < self.limit {
            self.postponed.insert(id);
            return true;
        } else {
            *timeouts += 1;
        }
        self.released.insert(id);
        false
    }
}

#[cfg(test)]
mod tests {
    use crate::config::registry::Registry;
    use splitbrain_nemesis::schedule::Target;
    use splitbrain_nemesis::schedule::{FaultSpec, LossVariant, ScheduledFault};

    use super::*;
    use crate::config::configure;
    use crate::config::options::Options;

    /// For how many seconds each fault is held, if its first packet comes after these.
    fn waits(packets_s: &[u64]) -> Vec<u64> {
        let line = "splitbrain run --system etcd --nemesis loss";
        let plan = configure(Options::from_command(line).unwrap(), &Registry::default()).unwrap();
        let mut wait = PacketWait::new(&plan, &TimeScale::of(&plan).unwrap());
        let hold = |(id, packet_s): (u32, &u64)| {
            let fault = ScheduledFault {
                id,
                ..ScheduledFault::new(
                    FaultSpec::new(FaultKind::Loss, Target::Loss(LossVariant::All10Percent)),
                    0,
                    1,
                    0,
                )
            };
            let held = Held {
                event: &fault,
                nodes: &[],
                start_ns: 0,
            };
            let is_released =
                |second: &u64| !wait.awaits(held, &|_| second < packet_s, second * 1_000_000_000);
            (0..100).find(is_released).unwrap()
        };
        (0..).zip(packets_s).map(hold).collect()
    }

    #[test]
    fn a_fault_lasts_until_its_first_packet_but_unused_links_delay_a_run_only_once() {
        assert_eq!(waits(&[5, 0, 3, 99, 99]), [5, 0, 3, 15, 0]);
        assert_eq!(waits(&[99, 99, 99]), [15, 15, 0]);
        assert_eq!(waits(&[99, 5, 3]), [15, 5, 3]);
    }
}
