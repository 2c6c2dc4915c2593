//! Making the cluster depend on the target of a fault.

use splitbrain_nemesis::schedule::{EventKind, Trigger};

use crate::hunt::episodes::{Episodes, ISOLATE, OUTAGES, SETTLE_MS, aimed, nth};

/// The acknowledgements that a probe waits for.
const PROBE_ACKS: u64 = 12;

impl Episodes<'_> {
    /// Replaces the nodes that are `out` by others, so that the target of a fault completes the only quorum. If the
    /// remaining nodes are then replaced too, only the target has the latest writes, and must lead.
    pub(super) fn probe(&mut self, target: Option<usize>, mut at: Trigger, out: &[usize]) -> Option<()> {
        let mut out = out.to_vec();
        for _ in 0..=self.random.below(2) {
            let others = |this: &Self| match target {
                Some(fault) => this.script.selector("others", fault) + " healthy",
                None => "healthy".to_owned(),
            };
            // Of two members, one must then stop serving, although the node that has left is still running.
            let removed = self.remove_several(self.minority().max(1), &OUTAGES, at, others);
            (!removed.is_empty()).then_some(())?;
            self.heal_all(&std::mem::replace(&mut out, removed));
            self.script.wait(SETTLE_MS);
            at = nth(PROBE_ACKS, self.served().event, "healthy");
        }
        self.script.heal_at(out.first().copied(), at);
        Some(())
    }

    /// Leaves the node of the fault `target` alone with the nodes that are not members. Only an outdated membership makes them a quorum.
    pub(super) fn probe_without_quorum(
        &mut self,
        target: usize,
        mut at: Trigger,
        out: &[usize],
    ) -> Option<()> {
        if let Some(&first) = out.first() {
            if at.event != EventKind::Now {
                self.script.heal_at(Some(first), at);
            }
            self.heal_all(out);
            at = self.served();
        }
        // The target must first receive what it has missed.
        self.script.wait(self.script.times.start_ms);
        let others = self.script.selector("others", target);
        let members = self.inject(&[ISOLATE], aimed(at, &others))?;
        self.script.wait(3 * self.script.times.failover_ms);
        self.script.heal(Some(members));
        Some(())
    }
}
