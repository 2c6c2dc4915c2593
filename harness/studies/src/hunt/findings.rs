//! The distinct findings of a hunt with `--keep-going`.

use serde::Serialize;

use super::record::{Found, Record, alike};
use crate::output::{paragraph, plural, wrap};

/// The first run that failed in one way.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Finding {
    #[serde(flatten)]
    pub(super) found: Found,
    pub(super) workload: String,
    /// The types of fault that preceded it.
    pub(super) faults: Vec<String>,
    /// The real time from the start of the hunt.
    pub(super) after_seconds: f64,
    /// How many runs failed in this way.
    pub(super) runs: u64,
}

impl Finding {
    /// Whether another run probably shows the same bug: the same anomaly in the same workload, after at least the same
    /// types of fault. Crashes differ by their messages.
    pub(super) fn covers(&self, other: &Self) -> bool {
        (&self.found.what, &self.workload) == (&other.found.what, &other.workload)
            && (self.found.system_error.is_none() || alike(&self.found.reason, &other.found.reason))
            && self.faults.iter().all(|kind| other.faults.contains(kind))
    }
}

/// The summary of a hunt that has these findings.
pub(super) fn text(record: &Record, findings: &[Finding], width: usize) -> String {
    let count = plural(findings.len() as u64, "finding");
    let mut text = wrap(
        &format!("✗ {}: {count} in {}", record.subject, record.tried()),
        width,
    ) + "\n";
    for finding in findings {
        let Found {
            what, reason, again, ..
        } = &finding.found;
        let faults = match finding.faults.is_empty() {
            true => "without faults".to_owned(),
            false => format!("with {}", finding.faults.join(", ")),
        };
        let title = format!(
            "{what} in the workload {}, {faults}: {}, the first after {:.0} s",
            finding.workload,
            plural(finding.runs, "run"),
            finding.after_seconds
        );
        text += &format!(
            "\n{}\n{}  {again}\n",
            wrap(&title, width),
            paragraph(reason, 2, width)
        );
    }
    let errors = record
        .errors()
        .map(|error| format!("\n{}\n", wrap(&error, width)));
    text + &errors.collect::<String>()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn finding(workload: &str, faults: &[&str]) -> Finding {
        let found = serde_json::json!({"what": "a stale read", "reason": "", "run": null, "again": ""});
        Finding {
            found: serde_json::from_value(found).unwrap(),
            workload: workload.to_owned(),
            faults: faults.iter().map(|kind| (*kind).to_owned()).collect(),
            after_seconds: 0.0,
            runs: 1,
        }
    }

    #[test]
    fn a_failure_is_new_if_it_lacks_a_fault_of_the_known_one() {
        let known = finding("register", &["power"]);
        assert!(known.covers(&finding("register", &["pause", "power"])));
        assert!(!known.covers(&finding("register", &["pause"])));
        assert!(!known.covers(&finding("set", &["power"])));
    }
}
