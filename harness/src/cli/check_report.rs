//! The output of `check` for each file and for all together, as text and as JSON.

use std::path::{Path, PathBuf};

use serde::Serialize;
use splitbrain_check::Left;
use splitbrain_check::explanation::Explanation;
use splitbrain_check::isolation::{IsolationReport, has_transactions};
use splitbrain_checker::consistency::Consistency;
use splitbrain_isolation::Level;
use splitbrain_reports::assessment::Assessment;
use splitbrain_reports::results::{ClaimVerdict, Counterexample};

use super::check_claim::OWN_CLAIMS;
use super::check_modes::NAMELESS;
use super::witness::About;

use crate::failure::Failure;
use crate::output;
use crate::workload::ops::OWN_RULE;

/// The `--json` output for one file.
#[derive(Debug, Serialize)]
pub(super) struct FileReport {
    pub(super) file: String,
    pub(super) format: &'static str,
    pub(super) model: &'static str,
    pub(super) consistency: &'static str,
    /// The requested read mode, or else the one that the verdict is about.
    pub(super) read_mode: Option<String>,
    /// The initial value of the registers in EDN, if one was specified.
    pub(super) initial: Option<String>,
    pub(super) ops: usize,
    pub(super) verdict: ClaimVerdict,
    pub(super) reason: String,
    /// The observations from which the verdict is derived. The field `warnings` repeats its limits.
    pub(super) assessment: Assessment,
    /// The limitations of the verdict, one sentence each.
    pub(super) warnings: Vec<String>,
    /// What was not decided when a limit was reached.
    pub(super) undecided: Option<Left>,
    pub(super) parse_ms: f64,
    pub(super) check_ms: f64,
    pub(super) counterexample: Option<Counterexample>,
    /// The text that `--explain` adds.
    pub(super) explanation: Option<Explanation>,
    /// Set for transactions that were not checked against a single isolation level.
    pub(super) isolation: Option<IsolationReport>,
}

/// Summarizes several files, and names those that are not valid, because the exit code reflects only the
/// worst.
pub(super) fn summary(files: &[PathBuf], found: &[Option<ClaimVerdict>]) -> Option<String> {
    let categories = [
        (Some(ClaimVerdict::Valid), "valid"),
        (Some(ClaimVerdict::Invalid), "invalid"),
        (Some(ClaimVerdict::Unknown), "unknown"),
        (None, "that could not be checked"),
    ];
    let line = |(verdict, word): (Option<ClaimVerdict>, &str)| {
        let of = files.iter().zip(found).filter(|(_, found)| **found == verdict);
        let names: Vec<String> = of.map(|(file, _)| file.display().to_string()).collect();
        match (names.len(), verdict) {
            (0, _) => None,
            (count, Some(ClaimVerdict::Valid)) => Some(format!("{count} {word}")),
            (count, _) => Some(format!("{count} {word}: {}", names.join(", "))),
        }
    };
    let lines: Vec<String> = categories.into_iter().filter_map(line).collect();
    (files.len() > 1).then(|| format!("{} files:\n  {}", files.len(), lines.join("\n  ")))
}

/// The `--json` output for a file that could not be checked.
pub(super) fn unreadable(file: &Path, failure: &Failure) -> String {
    let line = serde_json::json!({"file": file.display().to_string(), "error": failure.to_string()});
    format!("{line}\n")
}

impl FileReport {
    pub(super) fn about(&self) -> About<'_> {
        About {
            format: self.format,
            model: self.model,
            // A violation among some reads is also one among all reads, and a witness can refer only to a
            // named mode.
            read_mode: self.read_mode.as_deref().filter(|mode| *mode != NAMELESS),
            initial: self.initial.as_deref(),
        }
    }

    /// The usual name of the model that was checked. For transactions, linearizability is called strict
    /// serializability.
    pub(super) fn held_to(&self) -> &'static str {
        let has_transactions = self.model.parse().is_ok_and(has_transactions);
        match self.consistency == Consistency::Linearizable.name() && has_transactions {
            true => Level::STRICT.name(),
            false => self.consistency,
        }
    }

    /// The same in words.
    pub(super) fn claim_in_words(&self) -> &'static str {
        match self.held_to() {
            OWN_RULE => "its own invariant",
            OWN_CLAIMS => "the claims of its read modes",
            model => model,
        }
    }

    /// Its counterexample, with the model that [`Self::held_to`] names.
    pub(super) fn shown_counterexample(&self) -> Option<Counterexample> {
        let mut example = self.counterexample.clone()?;
        if example.model == self.consistency {
            self.held_to().clone_into(&mut example.model);
        }
        Some(example)
    }
}

pub(super) fn json(report: &FileReport) -> String {
    serde_json::to_string(report).expect("a report is plain data") + "\n"
}

pub(super) fn prose(report: &FileReport, explain: bool) -> String {
    let FileReport {
        file,
        model,
        ops,
        verdict,
        reason,
        parse_ms,
        check_ms,
        ..
    } = report;
    let what = match report.held_to() {
        OWN_RULE | OWN_CLAIMS => format!("{model} by {}", report.claim_in_words()),
        held_to => format!("{held_to} {model}"),
    };
    let mut text = format!(
        "{file}: {}  {what}, {}, read in {parse_ms:.0} ms, checked in {check_ms:.0} ms\n",
        output::claim_badge(*verdict),
        output::plural(*ops as u64, "op")
    );
    match report.shown_counterexample() {
        Some(example) => {
            text.push('\n');
            text.push_str(&output::counterexample(&example, output::width()));
            text.push('\n');
            if let Some(explanation) = report.explanation.as_ref().filter(|_| explain) {
                text.push_str(&explained(explanation, output::width()));
            }
        }
        None => text.push_str(&output::paragraph(reason, 2, output::width())),
    }
    let shown = report
        .counterexample
        .as_ref()
        .map_or(reason, |example| &example.reason);
    let mut others = report.assessment.clone();
    others
        .findings
        .retain(|it| it.run.is_some() || !it.summary.contains(shown.as_str()));
    text += &output::findings(&others, shown, output::width());
    if let Some(isolation) = &report.isolation {
        text.push_str(&levels(isolation, explain, output::width()));
    }
    for warning in &report.warnings {
        text.push_str(&output::paragraph(
            &format!("warning: {warning}"),
            2,
            output::width(),
        ));
    }
    text
}

/// The text that `--explain` adds.
fn explained(explanation: &Explanation, width: usize) -> String {
    let mut text = output::wrap(&explanation.certainty(), width) + "\n";
    if !explanation.counts.is_empty() {
        let counts: Vec<String> = explanation
            .counts
            .iter()
            .map(|(name, count)| format!("{name} {count}"))
            .collect();
        text.push_str(&output::paragraph(
            &format!("Counts: {}.", counts.join(", ")),
            0,
            width,
        ));
    }
    if let Some(cycle) = &explanation.cycle {
        text.push_str("\nCycle of ordering constraints:\n");
        text.push_str(&output::paragraph(cycle, 2, width));
        for step in &explanation.steps {
            let told = format!("- {}", step.text);
            text.push_str(&output::paragraph(&told, 2 * (step.depth + 1), width));
        }
    }
    if !explanation.dead.is_empty() {
        let heading = "Linearizations of the ops that completed before the one marked ✗, with the resulting \
                 states:";
        text.push_str(&format!("\n{}\n", output::wrap(heading, width)));
    }
    for dead in &explanation.dead {
        let before = if dead.earlier > 0 { "..., " } else { "" };
        let order = match dead.order.is_empty() {
            true => "before any op".to_owned(),
            false => format!("after {before}{}", dead.order.join(", ")),
        };
        text.push_str(&output::paragraph(&format!("{}, {order}", dead.state), 2, width));
    }
    text
}

/// The levels that held and were violated. With `explain`, it describes each anomaly.
fn levels(report: &IsolationReport, explain: bool, width: usize) -> String {
    let list = |names: &[&str]| {
        if names.is_empty() {
            "none".to_owned()
        } else {
            names.join(", ")
        }
    };
    let mut text = format!("isolation levels that held: {}", list(&report.held));
    if !report.broken.is_empty() {
        let names: Vec<&str> = report.anomalies.iter().map(|anomaly| &*anomaly.name).collect();
        text.push_str(&format!(
            "; violated: {}, by {}",
            list(&report.broken),
            names.join(", ")
        ));
    }
    text.extend(
        report
            .incomplete
            .then_some(" (some weaker levels were not decided, and may have held)"),
    );
    let mut text = output::paragraph(&text, 2, width);
    for anomaly in report.anomalies.iter().filter(|_| explain) {
        text.push_str(&output::paragraph(&anomaly.in_words, 4, width));
    }
    text
}
