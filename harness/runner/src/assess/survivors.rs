//! Which violations are stale reads, because a write that they missed has survived.

use std::collections::BTreeMap;

use splitbrain_check::RunTimes;
use splitbrain_checker::consistency::Consistency;
use splitbrain_checker::history::Op;
use splitbrain_checker::lost_writes;
use splitbrain_checker::versions::Ordered;
use splitbrain_reports::results::{Claim, JOINT};

use crate::check::RunHistory;
use crate::check::claims::context;
use crate::config::plan::{JudgedMode, Plan};

/// The missed writes of a run that survived.
#[derive(Default)]
pub(super) struct Survivors {
    /// For each read mode, those that its operations missed: their invocation times, and their witnesses.
    by_mode: BTreeMap<String, BTreeMap<u64, String>>,
    /// Whether another write may be lost. No violation is then attributed to stale reads.
    has_doubt: bool,
}

impl Survivors {
    /// Adds those of a history, or of some of its keys, for the selected read modes.
    pub(super) fn add(
        &mut self,
        plan: &Plan,
        run: &RunHistory<'_>,
        times: &RunTimes,
        is_selected: fn(&JudgedMode) -> bool,
    ) {
        let (Some(history), Ok(context)) = (run.registers(), context(plan)) else {
            return;
        };
        let Ordered {
            history, versions, ..
        } = Ordered::new(history, context.versions, !context.is_user_system);
        let circumstances = context.circumstances(versions, times);
        let survivors = lost_writes::Survivors::new(&history, &circumstances);
        self.has_doubt |= survivors.has_doubt();
        for (mode, JudgedMode { name, .. }) in plan
            .read_modes
            .iter()
            .enumerate()
            .filter(|(_, it)| is_selected(it))
        {
            let is_of_mode = |op: &Op| op.read_mode.is_some_and(|it| usize::from(it.0) == mode);
            let found = survivors.missed_by(is_of_mode).into_iter();
            self.by_mode
                .entry(name.clone())
                .or_default()
                .extend(found.map(|it| (it.invoked_ns, it.reason)));
        }
    }

    /// The witness for a violated claim. A weak claim allows some reads to be stale, so only a write of its counterexample counts.
    pub(super) fn witness(&self, claim: &Claim) -> Option<String> {
        let of_modes = || {
            claim
                .read_mode
                .split(JOINT)
                .filter_map(|mode| self.by_mode.get(mode))
                .filter(|_| !self.has_doubt)
        };
        let forbids_all = claim
            .claim
            .parse()
            .is_ok_and(|it: Consistency| it.implies(Consistency::Regular));
        let own = of_modes().find_map(|writes| {
            claim
                .shown_by
                .iter()
                .rev()
                .find_map(|op| writes.get(&op.start_ns))
        });
        let other = of_modes()
            .find_map(|writes| writes.values().next())
            .filter(|_| forbids_all);
        own.cloned()
            .or(other.map(|it| format!("what became of that write is unknown, but {it}")))
    }
}
