//! Classifies the violations of one read mode by the whole history of a run.

use std::cell::OnceCell;

use splitbrain_checker::history::History;
use splitbrain_checker::linearizable::Verdict;
use splitbrain_checker::lost_writes::{Circumstances, LostWrites};

/// Recognizes the violations that miss a lost write. The reads of one mode do not show whether the others observed it.
pub struct Naming<'a> {
    history: &'a History,
    run: Circumstances,
    /// Computed on first use, because most runs violate no claim.
    lost: OnceCell<LostWrites<'a>>,
}

impl<'a> Naming<'a> {
    /// Prepares for the history of a run.
    pub fn new(history: &'a History, run: Circumstances) -> Self {
        let lost = OnceCell::new();
        Self { history, run, lost }
    }

    /// The verdict, reclassified if its counterexample misses a write that was lost.
    pub fn name(&self, mut verdict: Verdict) -> Verdict {
        if let Verdict::Invalid(found) = &mut verdict {
            let find = || LostWrites::find(self.history, &self.run);
            self.lost.get_or_init(find).classify(found);
        }
        verdict
    }
}
