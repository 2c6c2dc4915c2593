//! The findings and counterexamples of a run's page. Each sentence appears once, and other pages can link to each finding.

use std::collections::BTreeSet;

use splitbrain_check::OWN_RULE;

use crate::assessment::Finding;
use crate::counterexample::CounterexampleView;
use crate::report::RunData;
use crate::results::{Claim, ClaimVerdict, Counterexample, CounterexampleOp, RunResults};

impl RunResults {
    /// The violated claims that have operations to show, beginning with that of [`Self::counterexample`].
    pub(crate) fn shown_claims(&self) -> Vec<&Claim> {
        let is_shown = |claim: &&Claim| {
            claim.verdict == ClaimVerdict::Invalid && (self.is_main(claim) || !claim.shown_by.is_empty())
        };
        let mut claims = Vec::from_iter(self.claims.iter().filter(is_shown));
        claims.sort_by_key(|claim| !self.is_main(claim));
        claims
    }

    fn is_main(&self, claim: &Claim) -> bool {
        self.counterexample
            .as_ref()
            .is_some_and(|it| it.read_mode == claim.read_mode)
    }

    /// The ID of the counterexample of a claim on the run's page.
    pub(crate) fn anchor_of_claim(&self, claim: &Claim) -> Option<String> {
        self.shown_claims().contains(&claim).then(|| {
            let at = self.claims.iter().position(|it| it == claim).unwrap_or(0);
            format!("counterexample-{}", at + 1)
        })
    }

    /// The claim whose counterexample shows the finding at this position. That is the first finding of the claim.
    fn claim_of(&self, at: usize) -> Option<&Claim> {
        let findings = &self.assessment.findings;
        let is_first = |claim: &&Claim| findings.iter().position(|it| it.is_about(claim)) == Some(at);
        self.shown_claims().into_iter().find(is_first)
    }

    /// The ID of the element of the run's page that shows the first finding that `text` quotes.
    #[must_use]
    pub fn anchor_of(&self, text: &str) -> Option<String> {
        let findings = self.assessment.findings.iter().enumerate();
        let (_, at) = findings
            .filter_map(|(at, it)| Some((text.find(&it.summary)?, at)))
            .min()?;
        let counterexample = self.claim_of(at).and_then(|claim| self.anchor_of_claim(claim));
        Some(counterexample.unwrap_or_else(|| format!("finding-{}", at + 1)))
    }

    /// Whether the page has evidence to list. What prevents a pass is listed as a gap.
    pub(crate) fn has_evidence(&self) -> bool {
        self.evidence.iter().any(|it| !it.prevents_pass()) || self.failovers_in_words().is_some()
    }

    /// Whether the page lists anything as not tested.
    pub(crate) fn has_untested(&self) -> bool {
        !(self.untested.is_empty() && self.assessment.gaps.is_empty() && self.assessment.limits.is_empty())
    }

    /// Whether the verdict's reason or a finding has this text.
    pub(crate) fn states(&self, text: &str) -> bool {
        self.reason.contains(text)
            || self
                .assessment
                .findings
                .iter()
                .any(|it| it.summary.contains(text))
    }
}

/// A finding in the list below the verdict.
pub(crate) struct FindingView<'a> {
    pub(crate) finding: &'a Finding,
    pub(crate) id: String,
    /// Its summary, or the part of it that its counterexample does not repeat. `None` if the verdict's reason has it.
    pub(crate) text: Option<&'a str>,
    /// The ID of its counterexample.
    pub(crate) counterexample: Option<String>,
}

pub(crate) fn findings(results: &RunResults) -> Vec<FindingView<'_>> {
    let all = results.assessment.findings.iter().enumerate();
    all.map(|(at, finding)| {
        let (claim, summary) = (results.claim_of(at), finding.summary.as_str());
        let headline = claim.and_then(|claim| summary.strip_suffix(&claim.reason)?.strip_suffix(": "));
        FindingView {
            finding,
            id: format!("finding-{}", at + 1),
            text: (!results.reason.contains(summary)).then(|| headline.unwrap_or(summary)),
            counterexample: claim.and_then(|claim| results.anchor_of_claim(claim)),
        }
    })
    .collect()
}

/// The counterexamples of a run, each with the ID of its element.
pub(crate) fn counterexamples(report: &RunData<'_>) -> Vec<(String, Counterexample)> {
    let results = report.results;
    let of_claim = |claim: &Claim| {
        let key_of =
            |op: &CounterexampleOp| Some(report.history.ops[report.history.position(op.index)?].key.0);
        let keys = BTreeSet::from_iter(claim.shown_by.iter().map(key_of));
        // Only the key of a register is its name.
        let key = keys
            .first()
            .copied()
            .flatten()
            .filter(|_| keys.len() == 1 && report.texts.is_empty());
        Counterexample {
            read_mode: claim.read_mode.clone(),
            model: claim.claim.clone(),
            key: key.unwrap_or(0),
            key_name: key.is_none().then(String::new),
            untimed: false,
            reason: claim.reason.clone(),
            ops: claim.shown_by.clone(),
            answered: Vec::new(),
            cycle: Vec::new(),
        }
    };
    let mut main = results.counterexample.clone();
    let mut all = Vec::from_iter(results.shown_claims().into_iter().filter_map(|claim| {
        let found = main
            .take_if(|_| results.is_main(claim))
            .unwrap_or_else(|| of_claim(claim));
        Some((results.anchor_of_claim(claim)?, found))
    }));
    all.splice(..0, main.map(|found| ("counterexample-0".to_owned(), found)));
    all
}

/// The name of a claim on a page.
pub(crate) fn model_name(model: &str) -> &str {
    if model == OWN_RULE {
        "the workload's invariant"
    } else {
        model
    }
}

/// A counterexample on the page.
pub(crate) struct Block<'a> {
    pub(crate) id: &'a str,
    pub(crate) heading: String,
    pub(crate) view: CounterexampleView<'a>,
    /// Its explanation, unless the verdict's reason has that.
    pub(crate) reason: Option<&'a str>,
}

impl<'a> Block<'a> {
    pub(crate) fn new(report: &RunData<'_>, (id, found): &'a (String, Counterexample)) -> Self {
        let key = found
            .shown_key()
            .map(|key| format!(", {} {key}", if key.contains(' ') { "keys" } else { "key" }));
        Self {
            id,
            heading: format!(
                "{}{}, checked against: {}",
                found.read_mode,
                key.unwrap_or_default(),
                model_name(&found.model)
            ),
            view: CounterexampleView::new(found, report.span()),
            reason: (!report.results.reason.contains(&found.reason)).then_some(&found.reason),
        }
    }
}
