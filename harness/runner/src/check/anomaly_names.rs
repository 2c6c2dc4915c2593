//! Classifies the violations of one read mode by the whole history of a run.

use std::cell::OnceCell;

use splitbrain_checker::consistency::Consistency;
use splitbrain_checker::history::{History, Op, VersionScope};
use splitbrain_checker::linearizable::Verdict;
use splitbrain_checker::lost_writes::LostWrites;

use crate::config::test_file::JudgedMode;

/// Distinguishes lost writes from stale reads. The reads of one mode do not show whether the others observed a write.
pub struct Naming<'a> {
    history: &'a History,
    versions: Option<VersionScope>,
    modes: &'a [JudgedMode],
    /// Computed on first use, because most runs violate no claim.
    lost: OnceCell<LostWrites<'a>>,
}

impl<'a> Naming<'a> {
    /// Prepares for the history of a run with these read modes. Without any, no violation is reclassified.
    pub fn new(history: &'a History, versions: Option<VersionScope>, modes: &'a [JudgedMode]) -> Self {
        Self {
            history,
            versions,
            modes,
            lost: OnceCell::new(),
        }
    }

    /// The verdict, reclassified if its counterexample misses a write that was lost.
    pub fn name(&self, mut verdict: Verdict) -> Verdict {
        if let Verdict::Invalid(found) = &mut verdict
            && !self.modes.is_empty()
            && LostWrites::can_explain(found.class)
        {
            let versions = self.versions.unwrap_or(VersionScope::None);
            let find = || LostWrites::find(self.history, versions, |op| claims_the_newest(self.modes, op));
            self.lost.get_or_init(find).classify(found);
        }
        verdict
    }
}

/// Whether the read mode of an operation claims linearizability.
pub fn claims_the_newest(modes: &[JudgedMode], op: &Op) -> bool {
    let mode = op.read_mode.and_then(|mode| modes.get(usize::from(mode.0)));
    mode.is_some_and(|mode| mode.claim == Consistency::Linearizable.name())
}
