//! Starting and stopping faults. Most take effect and heal immediately. Those that need the cluster's agreement are
//! polled while the schedule continues.

use std::thread;
use std::time::{Duration, Instant};

use splitbrain_clock::real;

use super::{
    ConductError, Conductor, Event, Part, PartState, WATCH_INTERVAL, failed, least_ns, weigh_duration,
};
use crate::faults::{Arena, Evidence};
use crate::node::Node;
use crate::schedule::FaultKind;

/// How long a stopped fault may take to end once all others are healed. A healthy cluster elects a leader and reaches
/// agreement within a second or two.
const OVER_LIMIT: Duration = Duration::from_secs(10);
/// The same for a membership change after a crash. It may need the crashed node, which is not restarted.
const OVER_LIMIT_AFTER_CRASH: Duration = Duration::from_secs(2);
/// The polling interval during that wait.
const OVER_POLL: Duration = Duration::from_millis(20);

impl Conductor<'_> {
    /// Starts a fault, or defers it until an earlier fault of its type has ended.
    pub(super) fn start_fault(&mut self, index: usize) -> Result<(), ConductError> {
        let events = self.arena.network.events();
        events.set_injecting(true);
        let started = self.inject(index);
        events.set_injecting(false);
        started
    }

    fn inject(&mut self, index: usize) -> Result<(), ConductError> {
        let kind = self.parts[index].event.variant.kind();
        let is_busy = |part: &Part<'_>| {
            let at_work = match part.state {
                PartState::Coming { .. } | PartState::InForce { .. } => true,
                // Such a fault is no longer in effect, and only watches its nodes.
                PartState::Going { .. } => !matches!(
                    kind,
                    FaultKind::Memory | FaultKind::DiskFull | FaultKind::DiskError
                ),
                _ => false,
            };
            at_work && part.event.variant.kind() == kind
        };
        if !kind.may_overlap(self.parts[index].event.at.is_some()) && self.parts.iter().any(is_busy) {
            let part = &mut self.parts[index];
            let was_due = std::mem::replace(&mut part.state, PartState::Due) == PartState::Due;
            if let (Some(moment), false) = (&mut part.moment, was_due) {
                moment.push_str(", delayed until an earlier fault of the same type had ended");
            }
            return Ok(());
        }
        let cut_off = self.cut_off();
        let part = &mut self.parts[index];
        part.state = PartState::Broken;
        let start_asked_ns = self.clock.now_ns();
        let arena = Arena {
            cut_off: &cut_off,
            ..self.arena
        };
        arena.network.events().begin_window(part.event.id, false);
        part.nodes = part.fault.start(arena).map_err(failed("starting", part.event))?;
        self.previous = Some(part.nodes.clone());
        part.state = PartState::Coming { start_asked_ns };
        self.advance(index)
    }

    /// The nodes that active partitions have isolated and that other faults must avoid.
    fn cut_off(&self) -> Vec<Node> {
        let leaves_alone = |part: &&Part<'_>| {
            part.event.alone && matches!(part.state, PartState::Coming { .. } | PartState::InForce { .. })
        };
        let parts = self.parts.iter().filter(leaves_alone);
        parts.flat_map(|part| part.nodes.iter().copied()).collect()
    }

    /// Collects the evidence that a fault took effect, and stops it.
    pub(super) fn stop_fault(&mut self, index: usize) -> Result<(), ConductError> {
        let part = &mut self.parts[index];
        let PartState::InForce { start_ns } = part.state else {
            return Ok(());
        };
        part.during = Some(part.fault.evidence_during(self.arena));
        self.arena.network.events().begin_window(part.event.id, true);
        // The end of these faults is probed through the disk, where a held operation would block the probe.
        let probes_disk = matches!(
            part.event.variant.kind(),
            FaultKind::SlowDisk | FaultKind::DiskFull | FaultKind::DiskError
        );
        if let Some(trigger) = self
            .upcoming
            .take()
            .filter(|it| !(probes_disk && it.event.is_file()))
        {
            self.arm_trigger(trigger)?;
        }
        let (part, stop_asked_ns) = (&mut self.parts[index], self.clock.now_ns());
        part.fault
            .stop(self.arena)
            .map_err(failed("stopping", part.event))?;
        part.state = PartState::Going {
            start_ns,
            stop_asked_ns,
        };
        self.advance(index)
    }

    /// Advances every fault that is due to start or end.
    pub(super) fn settle(&mut self) -> Result<(), ConductError> {
        for index in 0..self.parts.len() {
            match self.parts[index].state {
                PartState::Due => self.start_fault(index)?,
                PartState::Coming { .. } | PartState::Going { .. } => self.advance(index)?,
                PartState::InForce { .. } => self.stop_where_overdue(index)?,
                PartState::Waiting | PartState::Armed { .. } | PartState::Broken | PartState::Healed => {}
            }
        }
        Ok(())
    }

    /// Stops an overdue fault once it has had half of its duration.
    pub(super) fn stop_where_overdue(&mut self, index: usize) -> Result<(), ConductError> {
        let Part {
            event,
            overdue,
            state,
            ..
        } = &self.parts[index];
        match *state {
            PartState::InForce { start_ns }
                if *overdue && self.clock.now_ns() >= start_ns.saturating_add(least_ns(event)) =>
            {
                self.stop_fault(index)
            }
            _ => Ok(()),
        }
    }

    /// Waits, after the end of the schedule, until every fault is healed. Returns whether a stop was requested.
    pub(super) fn wait_until_settled(&mut self) -> Result<bool, ConductError> {
        while self.parts.iter().any(|part| part.state != PartState::Healed) {
            let soon_ns = self
                .clock
                .now_ns()
                .saturating_add(WATCH_INTERVAL.as_nanos() as u64);
            if self.wait_until(soon_ns)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Waits until all stopped faults are healed, or the limit expires. A fault that is not healed by then shows that
    /// in its evidence.
    pub(super) fn wait_until_over(&mut self) -> Result<(), ConductError> {
        let began = Instant::now();
        loop {
            let going = |part: &Part<'_>| matches!(part.state, PartState::Going { .. });
            let left: Vec<usize> = (0..self.parts.len())
                .filter(|index| going(&self.parts[*index]))
                .collect();
            if left.is_empty() {
                return Ok(());
            }
            let is_change = |index: &usize| self.parts[*index].event.variant.kind() == FaultKind::Membership;
            let limit = match !self.deaths.is_empty() && left.iter().all(is_change) {
                true => OVER_LIMIT_AFTER_CRASH,
                false => OVER_LIMIT,
            };
            if began.elapsed() >= real(limit) {
                return left.into_iter().try_for_each(|index| self.tell_stop(index));
            }
            left.into_iter().try_for_each(|index| self.advance(index))?;
            thread::sleep(OVER_POLL);
        }
    }

    /// Reports a fault that has now taken effect or been healed.
    fn advance(&mut self, index: usize) -> Result<(), ConductError> {
        let part = &mut self.parts[index];
        let settled = part
            .fault
            .is_settled(self.arena)
            .map_err(failed("observing", part.event))?;
        match part.state {
            PartState::Coming { start_asked_ns } if settled => self.tell_start(index, start_asked_ns),
            PartState::Going { .. } if settled => return self.tell_stop(index),
            _ => {}
        }
        Ok(())
    }

    /// Marks a fault as active, and reports that.
    pub(super) fn tell_start(&mut self, index: usize, start_asked_ns: u64) {
        let start_ns = self.clock.now_ns();
        let part = &mut self.parts[index];
        part.state = PartState::InForce { start_ns };
        (self.sink)(Event::Started {
            id: part.event.id,
            variant: part.event.variant.into(),
            nodes: part.nodes.clone(),
            start_asked_ns,
            start_ns,
            trigger: part.fired.as_ref().map(|fired| fired.clause(&part.nodes)),
        });
    }

    /// Reports that a stopped fault is healed or has timed out, even if no evidence can be collected.
    fn tell_stop(&mut self, index: usize) -> Result<(), ConductError> {
        let stop_ns = self.clock.now_ns();
        let part = &mut self.parts[index];
        let PartState::Going {
            start_ns,
            stop_asked_ns,
        } = part.state
        else {
            return Ok(());
        };
        let mut evidence = Evidence::default();
        part.state = PartState::Healed;
        let mut observed = Ok(());
        let after = part.fault.evidence_after(self.arena);
        for seen in part.during.take().into_iter().chain([after]) {
            match seen {
                // A fault from another crate must show both that it took effect and that it ended.
                Ok(seen)
                    if seen == Evidence::default()
                        && matches!(part.event.variant.kind(), FaultKind::Custom(_)) =>
                {
                    let missing =
                        "it reported no evidence; add some in both `evidence_during` and `evidence_after`";
                    evidence.add(false, missing.to_owned());
                }
                Ok(seen) => evidence.extend(seen),
                Err(error) => {
                    evidence.add(false, format!("it could not be observed: {error}"));
                    observed = observed.and(Err(failed("observing", part.event)(error)));
                }
            }
        }
        // The time spent healing does not count, because the fault was only partly in effect then.
        weigh_duration(stop_asked_ns.saturating_sub(start_ns), part.event, &mut evidence);
        let proven = evidence.is_proof();
        let injected = part
            .fired
            .take()
            .map(|fired| format!("injected {}", fired.clause(&part.nodes)));
        evidence.sentences.extend(
            [injected, part.moment.take(), part.healed_at.take()]
                .into_iter()
                .flatten(),
        );
        let Evidence {
            sentences,
            objections,
        } = evidence;
        self.arena
            .network
            .events()
            .record_effects(part.event.id, part.fault.take_effects());
        (self.sink)(Event::Stopped {
            id: part.event.id,
            stop_asked_ns,
            stop_ns,
            proven,
            evidence: objections.into_iter().chain(sentences).collect(),
        });
        observed
    }
}
