//! The result of a check.

use std::path::Path;
use std::{fmt, fs, io};

use crate::counterexample::Counterexample;
use crate::html;

/// Whether a history is linearizable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Some order of the operations respects their intervals, and gives each its result.
    Valid,
    /// No such order exists.
    Invalid,
    /// A limit was reached, an operation panicked, or the history could not have failed: a variant of the request never
    /// succeeded, or no result depends on an update.
    Unknown,
}

/// A verdict with its reason. It displays as text, with the counterexample if there is one.
#[derive(Clone, Debug)]
#[must_use = "a violation goes unnoticed unless you call `assert_valid` or look at the verdict"]
pub struct Report {
    verdict: Verdict,
    reason: String,
    counterexample: Option<Counterexample>,
}

impl Report {
    pub(crate) fn valid(operations: usize, objects: usize) -> Self {
        let plural =
            |count: usize, noun: &str| format!("{count} {noun}{}", if count == 1 { "" } else { "s" });
        let reason = format!(
            "{} on {}",
            plural(operations, "operation"),
            plural(objects, "object")
        );
        Self {
            verdict: Verdict::Valid,
            reason,
            counterexample: None,
        }
    }

    pub(crate) fn invalid(counterexample: Counterexample) -> Self {
        Self {
            verdict: Verdict::Invalid,
            reason: counterexample.reason.clone(),
            counterexample: Some(counterexample),
        }
    }

    pub(crate) fn unknown(reason: String) -> Self {
        Self {
            verdict: Verdict::Unknown,
            reason,
            counterexample: None,
        }
    }

    /// The verdict.
    #[must_use]
    pub fn verdict(&self) -> Verdict {
        self.verdict
    }

    /// Fails a test unless the history is linearizable.
    ///
    /// # Panics
    /// With the counterexample, or with the reason why the verdict is unknown.
    #[track_caller]
    pub fn assert_valid(&self) {
        assert!(self.verdict == Verdict::Valid, "{self}");
    }

    /// Writes a self-contained page with the verdict, and a timeline of the counterexample.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn write_html(&self, path: impl AsRef<Path>) -> io::Result<()> {
        let rows = self.counterexample.as_ref().map_or(&[][..], |it| &it.rows);
        fs::write(path, html::page(self.headline(), &self.reason, rows))
    }

    fn headline(&self) -> &'static str {
        match self.verdict {
            Verdict::Valid => "linearizable",
            Verdict::Invalid => "not linearizable",
            Verdict::Unknown => "unknown",
        }
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.headline(), self.reason)?;
        self.counterexample
            .iter()
            .try_for_each(|table| write!(f, "\n\n{table}"))
    }
}
