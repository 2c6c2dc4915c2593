//! The variants of `corrupt-file` that a hunt uses only if `--nemesis` names them.

use std::collections::BTreeSet;

use splitbrain_nemesis::schedule::{FaultKind, FaultSpec, Schedule};

/// The requested variants that corrupt a minority.
#[derive(Default)]
pub(super) struct Corruptions(Vec<FaultSpec>);

impl Corruptions {
    pub(super) fn new(requested: &BTreeSet<FaultSpec>) -> Self {
        Self(
            requested
                .iter()
                .copied()
                .filter(|it| it.corrupts_minority())
                .collect(),
        )
    }

    pub(super) fn contains(&self, variant: FaultSpec) -> bool {
        self.0.contains(&variant)
    }

    /// Whether they make this fault type possible without FUSE disks.
    pub(super) fn enables(&self, kind: FaultKind) -> bool {
        self.0.iter().any(|it| it.kind() == kind)
    }

    /// Replaces the variants that the strategies chose. The run selects the nodes, so that they stay a minority.
    pub(super) fn apply(&self, schedule: &mut Schedule) {
        let is_replaced = |variant: FaultSpec| !self.0.is_empty() && variant.kind() == FaultKind::CorruptFile;
        for fault in schedule
            .events
            .iter_mut()
            .filter(|fault| is_replaced(fault.variant))
        {
            if !self.contains(fault.variant) {
                fault.variant = self.0[(fault.seed % self.0.len() as u64) as usize];
            }
            fault.nodes.clear();
            fault.at.iter_mut().for_each(|at| at.target = None);
        }
    }
}

#[cfg(test)]
mod tests {
    use splitbrain_nemesis::schedule::Intervals;
    use splitbrain_runner::config::registry::Registry;

    use super::*;

    use crate::units::Span;

    #[test]
    fn a_hunt_accepts_only_these_variants() {
        let is_accepted = |name: &str| {
            crate::hunt::check(
                &Registry::default().system("galera").unwrap(),
                &[name.to_owned()],
                Span::seconds(1),
                &Registry::default(),
            )
            .is_ok()
        };
        assert!(is_accepted("corrupt-file:minority-bit-flip:*.ibd"));
        assert!(!is_accepted("corrupt-file") && !is_accepted("kill:one"));
    }

    #[test]
    fn only_a_named_variant_corrupts_a_minority() {
        let variants = |name: &str| {
            let requested = Registry::default().faults(&[name.to_owned()]).unwrap();
            let intervals = Intervals::for_time_limit(30_000);
            let mut schedule = Schedule::generate(1, &requested.kinds, 30_000, &intervals, 3).unwrap();
            Corruptions::new(&requested.variants).apply(&mut schedule);
            let names: BTreeSet<_> = schedule.events.iter().map(|it| it.variant.name()).collect();
            Vec::from_iter(names)
        };
        assert_eq!(variants("corrupt-file"), ["leader-bit-flip", "one-truncated"]);
        assert_eq!(
            variants("corrupt-file:minority-rollback:*.log"),
            ["minority-rollback:*.log"]
        );
    }
}
