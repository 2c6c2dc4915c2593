//! The episode of a combination: it provokes a state, injects a fault, and then makes the cluster depend on the target.

mod probes;
mod states;

use splitbrain_nemesis::node::NodeSet;
use splitbrain_nemesis::schedule::{FaultKind, FaultSpec, Schedule, Trigger};

use self::states::Provoked;
use super::{Episodes, IMPOSSIBLE_MAX, SETTLE_MS, aimed, now};
use crate::hunt::combinations::{Combination, Participant, State};
use crate::workload::Random;

/// The place of an episode in its schedule.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::hunt) struct Planned {
    pub(in crate::hunt) combination: Combination,
    /// The id of its first fault.
    pub(in crate::hunt) first: usize,
    /// The id of the combination's fault.
    pub(in crate::hunt) disturbance: usize,
    /// The id of the probe's first fault.
    pub(in crate::hunt) probe: usize,
}

impl Episodes<'_> {
    /// As [`generate`](Self::generate), with an episode for each combination.
    pub(in crate::hunt) fn compose(
        mut self,
        mut next: impl FnMut(&mut Random) -> Option<Combination>,
        load_ms: u64,
        may_change_members: bool,
    ) -> Option<(Schedule, u64, Vec<Planned>)> {
        self.may_change_members = may_change_members;
        let (mut planned, mut impossible) = (Vec::new(), 0);
        while planned.is_empty() || self.script.expected_ms() < load_ms {
            let (before, combination) = (self.script.clone(), next(self.random)?);
            if let Some(episode) = self.combination(combination) {
                planned.push(episode);
                self.script.end_episode();
                impossible = 0;
            } else {
                (self.script, impossible) = (before, impossible + 1);
                (impossible < IMPOSSIBLE_MAX).then_some(())?;
            }
        }
        let (schedule, load_ms) = self.script.finish();
        Some((schedule, load_ms, planned))
    }

    fn combination(&mut self, combination: Combination) -> Option<Planned> {
        let first = self.script.next_id();
        let variants = combination.variants(self.field, self.nodes);
        let variant = (!variants.is_empty()).then(|| self.random.choose(&variants))?;
        // If the uninvolved nodes are out, the target is the only node that the quorums before and after the probe share.
        let removes_uninvolved = !self.one_in(if combination.is_crash() { 4 } else { 2 });
        let provoked = self.provoke(combination, removes_uninvolved)?;
        let performer = provoked.performer;
        let at = match combination.is_during {
            true => self.during(combination, performer),
            false => self.after(combination, performer),
        };
        let mut fault = self.inject(&[variant], at)?;
        if combination.is_crash()
            && combination.is_during
            && combination.participant == Participant::Node
            && self.one_in(3)
            && combination.state != State::Compaction
        {
            // The node resumes the step from what it has recovered, and crashes in it again.
            self.script.heal(Some(fault));
            let at = self.during(combination, Some(fault));
            fault = self.inject(&[variant], at)?;
        }
        Some(Planned {
            combination,
            first,
            disturbance: fault,
            probe: self.depend_on(fault, combination, provoked)?,
        })
    }

    /// Heals a fault, and makes the cluster depend on its target. Returns the id of the probe's first fault.
    fn depend_on(&mut self, fault: usize, combination: Combination, provoked: Provoked) -> Option<usize> {
        let Provoked {
            performer,
            mut out,
            has_other_members,
        } = provoked;
        let is_crash = combination.is_crash();
        let (target, at) = if combination.participant == Participant::Cluster {
            self.script.wait(if is_crash {
                0
            } else {
                self.script.times.failover_ms
            });
            self.script.heal(Some(fault));
            (
                performer,
                if self.one_in(2) {
                    now("any")
                } else {
                    self.recovered()
                },
            )
        } else if is_crash && !self.one_in(3) {
            out.push(fault);
            (Some(fault), now("any"))
        } else {
            // The others continue without the target, which then returns with an outdated state and late messages.
            self.heal_all(&std::mem::replace(&mut out, vec![fault]));
            self.script.wait(SETTLE_MS);
            let mut at = self.served();
            if !self.one_in(3) {
                // The election in a probe could rescue a target that is unable to rejoin.
                self.script.heal_at(out.pop(), at);
                at = self.recovered();
                if self.one_in(2) {
                    // The probe then depends on what the node has stored, and not on its memory.
                    let node = self.script.selector("previous", performer.unwrap_or(fault));
                    self.restart(NodeSet::One, aimed(at.clone(), &node));
                }
            }
            (Some(fault), at)
        };
        let probe = self.script.next_id();
        match target.filter(|_| has_other_members && !self.one_in(3)) {
            Some(target) if self.kinds.contains(&FaultKind::Hold) => {
                // The node that missed the change has the outdated membership, even if the fault was at its peer.
                self.probe_without_quorum(performer.unwrap_or(target), at, &out)
            }
            _ => self.probe(target, at, &out),
        }?;
        Some(probe)
    }

    /// Removes one node at this event, and the others at once.
    fn remove_several(
        &mut self,
        count: u16,
        outages: &[FaultSpec],
        at: Trigger,
        target: impl Fn(&Self) -> String,
    ) -> Vec<usize> {
        let triggers = std::iter::once(at)
            .chain(std::iter::repeat(now("any")))
            .take(count.into());
        triggers
            .map_while(|at| self.inject(outages, aimed(at, &target(self))))
            .collect()
    }

    fn heal_all(&mut self, faults: &[usize]) {
        for fault in faults {
            self.script.heal(Some(*fault));
        }
    }

    fn recovered(&mut self) -> Trigger {
        match self.field.is_driverless() {
            true => self.served(),
            false => Trigger::ack_of_each("healthy"),
        }
    }

    fn minority(&self) -> u16 {
        (self.nodes - self.leaving - 1) / 2
    }
}
