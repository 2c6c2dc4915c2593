//! What a violation is called: a stale read, or a lost write.

use std::cell::OnceCell;

use splitbrain_checker::consistency::Consistency;
use splitbrain_checker::counterexample::{AnomalyClass, Counterexample};
use splitbrain_checker::history::{History, Op, VersionScope};
use splitbrain_checker::linearizable::Verdict;

use super::lost::{Gone, gone};
use crate::config::test_file::JudgedMode;

/// Names violations by the whole history of a run. Each read mode is judged by its own reads, which do not tell whether the others
/// still saw what it misses.
pub struct Naming<'a> {
    history: &'a History,
    versions: Option<VersionScope>,
    modes: &'a [JudgedMode],
    /// Looked for when it is first asked for: most runs break no claim.
    gone: OnceCell<Vec<Gone<'a>>>,
}

impl<'a> Naming<'a> {
    /// For the whole history of a run of these read modes, whose system counts its `versions` so, if it says how. Without read
    /// modes nobody claims to see the newest value, and no write is called lost here.
    pub fn new(history: &'a History, versions: Option<VersionScope>, modes: &'a [JudgedMode]) -> Self {
        Self {
            history,
            versions,
            modes,
            gone: OnceCell::new(),
        }
    }

    /// The same verdict; a write that the culprit misses is called lost if it is gone for good.
    pub fn name(&self, mut verdict: Verdict) -> Verdict {
        if let Verdict::Invalid(found) = &mut verdict
            && let Some(lost) = self.lost(found)
        {
            let write = lost.action.to_string();
            let told = found.reason.strip_suffix(&format!(": {write} was lost"));
            found.reason = format!("{write} was lost: {}", told.unwrap_or(&found.reason));
            found.class = AnomalyClass::LostWrite;
        }
        verdict
    }

    fn lost(&self, found: &Counterexample) -> Option<&'a Op> {
        use AnomalyClass as A;
        let misses = [
            A::StaleRead,
            A::LostWrite,
            A::NonMonotonicReads,
            A::ConflictingOrder,
        ];
        if self.modes.is_empty() || !misses.contains(&found.class) {
            return None;
        }
        let recorded = |index: usize| self.history.ops.get(index);
        let culprit = recorded(found.culprit.0 as usize)?;
        let missed = (found.ops.iter()).filter_map(|evidence| recorded(evidence.index.0 as usize));
        let missed: Vec<&Op> = missed.filter(|op| op.key == culprit.key).collect();
        let gone = self.gone.get_or_init(|| {
            let versions = self.versions.unwrap_or(VersionScope::None);
            gone(self.history, versions, |op| claims_the_newest(self.modes, op))
        });
        let is_missed = |gone: &&Gone<'a>| {
            let is_shown = missed.iter().any(|op| std::ptr::eq(*op, gone.update.op));
            is_shown && gone.update.known_ns < culprit.invoked_ns
        };
        gone.iter().find(is_missed).map(|gone| gone.update.op)
    }
}

/// Whether an op is of a read mode that claims to see the newest value.
pub fn claims_the_newest(modes: &[JudgedMode], op: &Op) -> bool {
    let mode = op.read_mode.and_then(|mode| modes.get(usize::from(mode.0)));
    mode.is_some_and(|mode| mode.claim == Consistency::Linearizable.name())
}
