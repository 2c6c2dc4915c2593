//! The findings of a rule: counts, violations by type with one example each, and reasons for an unknown
//! verdict.

use super::{RuleReport, Violation};
use crate::Verdict;
use crate::call::Datum;
use crate::model::{BuiltIn, CallsCounterexample};

/// An example of a violation.
pub(in crate::model) struct Example {
    /// The object, where there are several.
    pub(in crate::model) object: Option<String>,
    /// The explanation, as a sentence without a full stop.
    pub(in crate::model) reason: String,
    /// The calls that show it.
    pub(in crate::model) calls: Vec<u32>,
    /// The call with the wrong response.
    pub(in crate::model) culprit: u32,
    /// The model that allows it.
    pub(in crate::model) allowed_by: Option<BuiltIn>,
}

impl Example {
    /// An example whose culprit is the last of these calls.
    pub(in crate::model) fn new(calls: impl Into<Vec<u32>>, reason: String) -> Self {
        let calls = calls.into();
        Self {
            object: None,
            reason,
            culprit: *calls.last().expect("an example has a call"),
            calls,
            allowed_by: None,
        }
    }

    /// The same example, on the object with this key.
    pub(in crate::model) fn on(self, key: Option<&Datum>) -> Self {
        Self {
            object: key.map(ToString::to_string),
            ..self
        }
    }
}

/// What was found so far.
pub(in crate::model) struct Findings {
    figures: Vec<(&'static str, u64)>,
    /// The worst first.
    kinds: Vec<(&'static str, u64, Option<Example>)>,
    inconclusive: Option<String>,
    warnings: Vec<String>,
}

impl Findings {
    /// Starts with these counters and violation types, most severe first.
    pub(in crate::model) fn new(figures: &[&'static str], kinds: &[&'static str]) -> Self {
        Self {
            figures: figures.iter().map(|name| (*name, 0)).collect(),
            kinds: kinds.iter().map(|name| (*name, 0, None)).collect(),
            inconclusive: None,
            warnings: Vec::new(),
        }
    }

    /// Adds to a figure.
    pub(in crate::model) fn count(&mut self, figure: &str, more: u64) {
        let found = self.figures.iter_mut().find(|(name, _)| *name == figure);
        found.expect("the rule named its figures").1 += more;
    }

    /// Counts a violation. An example is built only for the first one of the most severe type so far.
    pub(in crate::model) fn found(&mut self, kind: &str, example: impl FnOnce() -> Example) {
        self.found_many(kind, 1, example);
    }

    /// Counts several violations of one type.
    pub(in crate::model) fn found_many(&mut self, kind: &str, count: u64, example: impl FnOnce() -> Example) {
        if let Some(slot) = self.add_violations(kind, count) {
            *slot = Some(example());
        }
    }

    /// Returns the slot for an example, if one is needed. Separate from `found_many`, which is compiled for each caller.
    fn add_violations(&mut self, kind: &str, count: u64) -> Option<&mut Option<Example>> {
        let rank = self.kinds.iter().position(|(name, ..)| *name == kind);
        let rank = rank.expect("the rule named its kinds");
        self.kinds[rank].1 += count;
        let is_needed = self.kinds[..=rank].iter().all(|(.., example)| example.is_none());
        is_needed.then_some(&mut self.kinds[rank].2)
    }

    /// Makes the verdict unknown unless there is a violation. The first reason is reported.
    pub(in crate::model) fn inconclusive(&mut self, why: impl FnOnce() -> String) {
        self.inconclusive.get_or_insert_with(why);
    }

    /// Adds a caveat to a valid verdict.
    pub(in crate::model) fn warn(&mut self, why: &'static str) {
        if !self.warnings.iter().any(|known| known == why) {
            self.warnings.push(why.to_owned());
        }
    }

    /// The verdict.
    pub(in crate::model) fn report(self, objects: usize) -> RuleReport {
        let kinds = self.kinds.iter().map(|(name, count, _)| (*name, *count));
        let counts = self.figures.into_iter().chain(kinds.clone()).collect();
        let found: Vec<String> = kinds
            .filter(|(_, count)| *count > 0)
            .map(|(name, count)| format!("{name} {count}"))
            .collect();
        let is_one = self.kinds.iter().map(|(_, count, _)| count).sum::<u64>() == 1;
        let worst = self
            .kinds
            .into_iter()
            .find_map(|(kind, _, example)| Some((kind, example?)));
        let verdict = match (worst, self.inconclusive) {
            (Some((kind, example)), _) => {
                let all = match is_one {
                    true => String::new(),
                    false => format!("; in total: {}", found.join(", ")),
                };
                let mut calls = example.calls;
                calls.sort_unstable();
                calls.dedup();
                Verdict::Invalid(Box::new(Violation {
                    kind,
                    allowed_by: example.allowed_by,
                    counterexample: CallsCounterexample {
                        object: example.object,
                        culprit: example.culprit,
                        reason: example.reason + &all,
                        calls,
                        minimal: true,
                        verified: false,
                        dead: Vec::new(),
                    },
                }))
            }
            (None, Some(why)) => Verdict::Unknown(why),
            (None, None) => Verdict::Valid,
        };
        RuleReport {
            verdict,
            objects,
            counts,
            warnings: self.warnings,
        }
    }
}
