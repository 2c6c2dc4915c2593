//! Classifies the violations of one read mode by the whole history of a run.

use splitbrain_check::Naming;
use splitbrain_checker::consistency::Consistency;
use splitbrain_checker::history::{History, Op, VersionScope};

use crate::config::plan::JudgedMode;

/// What distinguishes lost writes from stale reads in the history of a run with these read modes.
#[must_use]
pub fn naming<'a>(history: &'a History, versions: Option<VersionScope>, modes: &[JudgedMode]) -> Naming<'a> {
    let is_linearizable = |mode: &JudgedMode| mode.claim == Consistency::Linearizable.name();
    Naming::new(history, versions, modes.iter().map(is_linearizable).collect())
}

/// Whether the read mode of an operation claims linearizability.
pub fn claims_the_newest(modes: &[JudgedMode], op: &Op) -> bool {
    let mode = op.read_mode.and_then(|mode| modes.get(usize::from(mode.0)));
    mode.is_some_and(|mode| mode.claim == Consistency::Linearizable.name())
}
