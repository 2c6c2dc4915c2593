//! Classifies the violations of one read mode by the whole history of a run.

use std::cell::OnceCell;

use splitbrain_checker::history::{History, Op, VersionScope};
use splitbrain_checker::linearizable::Verdict;
use splitbrain_checker::lost_writes::LostWrites;

/// Distinguishes lost writes from stale reads. The reads of one mode do not show whether the others observed a write.
pub struct Naming<'a> {
    history: &'a History,
    versions: Option<VersionScope>,
    /// Whether each read mode claims linearizability.
    is_linearizable: Vec<bool>,
    /// Computed on first use, because most runs violate no claim.
    lost: OnceCell<LostWrites<'a>>,
}

impl<'a> Naming<'a> {
    /// Prepares for the history of a run. Without any read modes, no violation is reclassified.
    pub fn new(history: &'a History, versions: Option<VersionScope>, is_linearizable: Vec<bool>) -> Self {
        Self {
            history,
            versions,
            is_linearizable,
            lost: OnceCell::new(),
        }
    }

    /// The verdict, reclassified if its counterexample misses a write that was lost.
    pub fn name(&self, mut verdict: Verdict) -> Verdict {
        if let Verdict::Invalid(found) = &mut verdict
            && !self.is_linearizable.is_empty()
            && LostWrites::can_explain(found.class)
        {
            let versions = self.versions.unwrap_or(VersionScope::None);
            let is_witness = |op: &Op| {
                op.read_mode
                    .is_some_and(|mode| self.is_linearizable.get(usize::from(mode.0)) == Some(&true))
            };
            let find = || LostWrites::find(self.history, versions, is_witness);
            self.lost.get_or_init(find).classify(found);
        }
        verdict
    }
}
