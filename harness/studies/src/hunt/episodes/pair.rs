//! The episode of a pair: it provokes a log message, and injects a fault at it.

use splitbrain_nemesis::node::NodeSet;
use splitbrain_nemesis::schedule::{EventKind, FaultKind, Schedule, Trigger};

use super::{
    Episodes, HOLD_INCOMING, HOLD_OUTGOING, IMPOSSIBLE_MAX, ISOLATE, KILL, OUTAGES, PAUSE, SETTLE_MS, aimed,
    now,
};
use crate::hunt::pairs::{Interruption, Pair};
use crate::workload::Random;

impl Episodes<'_> {
    /// As [`generate`](Self::generate), with an episode for each pair.
    pub(in crate::hunt) fn pairs(
        mut self,
        mut next: impl FnMut(&mut Random) -> Option<Pair>,
        load_ms: u64,
    ) -> Option<(Schedule, u64)> {
        if !self.fails_over() {
            return None;
        }
        let mut impossible = 0;
        while self.script.expected_ms() < load_ms {
            let pair = next(self.random)?;
            impossible = self.pair(pair).map_or(impossible + 1, |()| 0);
            self.script.end_episode();
            if impossible == IMPOSSIBLE_MAX {
                return None;
            }
        }
        Some(self.script.finish())
    }

    fn pair(
        &mut self,
        Pair {
            cause,
            text,
            interruption,
        }: Pair,
    ) -> Option<()> {
        let at = self.served_by(cause.at_leader);
        let mut provocation = Some(self.inject(&[cause.variant], at)?);
        let is_change = [FaultKind::Action, FaultKind::Membership].contains(&cause.variant.kind());
        if let Some(outage_ms) = cause.outage_ms.filter(|_| !is_change) {
            self.script.wait(outage_ms);
            self.script.heal(provocation.take());
        }
        let on = match (is_change, cause.at_target) {
            (true, _) => "any",
            (false, true) => "previous",
            (false, false) => "others",
        };
        let at = Trigger {
            text: Some(text),
            ..Trigger::new(EventKind::Log, on)
        };
        let out = match interruption {
            Interruption::HoldOutgoing => self.inject(&[&[HOLD_OUTGOING], &OUTAGES[..]].concat(), at),
            Interruption::HoldIncoming => self.inject(&[&[HOLD_INCOMING], &OUTAGES[..]].concat(), at),
            Interruption::Pause => self.inject(&[PAUSE, KILL], at),
            Interruption::RemovePeer => self.inject(&OUTAGES, aimed(at, self.leader())),
            Interruption::CrashAll => self.restart(NodeSet::All, at).and(None),
            Interruption::Crash => {
                self.restart(NodeSet::One, at);
                // The node must form a quorum with what it has recovered.
                self.remove(ISOLATE, now("others"))
            }
        };
        self.script.heal(provocation.filter(|_| !is_change));
        match out {
            Some(out) => self.conclude(out),
            None => {
                self.script.wait(SETTLE_MS);
                Some(())
            }
        }
    }
}
