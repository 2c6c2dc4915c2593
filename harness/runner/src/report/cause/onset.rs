//! Where the data of a counterexample went wrong. A final read may detect a loss long after the fault that caused it.

use std::collections::BTreeMap;

use splitbrain_checker::model::BuiltIn;
use splitbrain_reports::event_log::Entry;
use splitbrain_reports::results::{Counterexample, JOINT};

use crate::logs::operations::{self, Completed};
use crate::logs::source;
use crate::store::RunDirectory;
use crate::workload::observations::{Completion, Subject};

/// An operation that saw the data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Observation {
    pub(super) start_ns: u64,
    pub(super) end_ns: u64,
    pub(super) process: u64,
}

/// The last right observation at a node, and the wrong one that followed it.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Onset {
    node: Option<String>,
    pub(super) right: Observation,
    pub(super) wrong: Observation,
}

impl Onset {
    pub(super) fn entries(&self, right: &str, wrong: &str) -> [Entry; 2] {
        let entry = |op: Observation, source, text: &str| {
            Entry::new(
                op.end_ns,
                self.node.as_deref(),
                source,
                format!("{text} (process {})", op.process),
            )
        };
        [
            entry(self.right, source::OPERATION, right),
            entry(self.wrong, source::VIOLATION, &format!("✗ {wrong}")),
        ]
    }
}

/// By node, its last right observation and the first wrong one since. A node that only lags has never been right.
#[derive(Default)]
pub(super) struct Transitions(BTreeMap<Option<String>, (Observation, Option<Observation>)>);

impl Transitions {
    /// Observations must be added in the order of their completions.
    pub(super) fn add(&mut self, node: Option<&str>, op: Observation, is_right: bool) {
        let node = node.map(str::to_owned);
        if is_right {
            self.0.insert(node, (op, None));
        } else if let Some((right, wrong)) = self.0.get_mut(&node)
            && right.end_ns < op.start_ns
        {
            wrong.get_or_insert(op);
        }
    }

    /// The earliest one that no right observation at its node has followed. The others may have copied it.
    pub(super) fn first(self) -> Option<Onset> {
        let onsets = self.0.into_iter().filter_map(|(node, (right, wrong))| {
            Some(Onset {
                node,
                right,
                wrong: wrong?,
            })
        });
        onsets.min_by_key(|it| it.wrong.end_ns)
    }
}

/// The onset in a history of this model, with its two events.
pub(super) fn find(
    run: &RunDirectory,
    model: BuiltIn,
    found: &Counterexample,
) -> Option<(Onset, [Entry; 2])> {
    let culprit = found.ops.iter().find(|op| op.culprit)?;
    let end_ns = culprit.end_ns?;
    let history = || operations::completed(run).take_while(|op| op.time <= end_ns);
    let is_shown = |op: &Completed| {
        found
            .ops
            .iter()
            .any(|it| (it.process, it.end_ns) == (op.process, Some(op.time)))
    };
    let (culprit, others): (Vec<_>, Vec<_>) = history().filter(is_shown).partition(|op| op.time == end_ns);
    let pass = |each: &mut dyn FnMut(&Completion<'_>)| {
        operations::completed(run).for_each(|op| each(&op.completion()));
    };
    let others = Vec::from_iter(others.iter().map(Completed::completion));
    let subject = Subject::of(model, &culprit.first()?.completion(), &others, &pass)?;
    let mut transitions = Transitions::default();
    for op in history() {
        // Another read mode may be allowed to return stale data.
        let is_checked = op
            .read_mode
            .as_ref()
            .is_none_or(|mode| found.read_mode.split(JOINT).any(|it| it == mode));
        if let Some(is_right) =
            (subject.observer)(&op.completion()).filter(|is_right| *is_right || is_checked)
        {
            let (start_ns, end_ns, process) = (op.start_ns, op.time, op.process);
            transitions.add(
                op.receiver(),
                Observation {
                    start_ns,
                    end_ns,
                    process,
                },
                is_right,
            );
        }
    }
    let onset = transitions.first()?;
    let entries = onset.entries(&subject.right, &subject.wrong);
    Some((onset, entries))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The positions of the onset. Each word has a node and its observation.
    fn onset(observations: &str) -> Option<(u64, u64)> {
        let mut transitions = Transitions::default();
        for (process, word) in (0..).zip(observations.split(' ')) {
            let (start_ns, end_ns) = (2 * process, 2 * process + 1);
            transitions.add(
                Some(&word[..1]),
                Observation {
                    start_ns,
                    end_ns,
                    process,
                },
                &word[1..] == "r",
            );
        }
        transitions.first().map(|it| (it.right.process, it.wrong.process))
    }

    #[test]
    fn the_onset_is_the_first_lasting_change_from_right_to_wrong_at_one_node() {
        assert_eq!(onset("1r 1r 1w 1w"), Some((1, 2)));
        assert_eq!(onset("1r 1w 1r 1w"), Some((2, 3)));
        assert_eq!(onset("1r 2w 2r 2w 1r 1w"), Some((2, 3)));
        assert_eq!(onset("1r 2w 1r 2w"), None);
    }
}
