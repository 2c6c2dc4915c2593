//! The assertions of a run: those of Antithesis SDKs, its test commands, and its forbidden log patterns.

use serde::{Deserialize, Serialize};

/// The name of the claims that stand for assertions among a run's other claims.
pub const SATISFIED: &str = "satisfied";

/// One assertion, over a whole run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Assertion {
    /// `always`, `always-or-unreachable`, `sometimes`, `reachable`, `unreachable`, `command` or `forbidden-log`.
    pub kind: String,
    /// Its message, the name of the command, or the pattern.
    pub name: String,
    /// Its outcome.
    pub status: Status,
    /// How often it was reported to hold. An SDK reports that once per process.
    pub passes: u64,
    /// How often it was reported not to hold.
    pub failures: u64,
    /// Its file and line, if the SDK reported them.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub location: String,
    /// Its first violation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub violation: Option<Violation>,
}

/// The outcome of an assertion.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Status {
    /// It held.
    Passed,
    /// It was violated.
    Failed,
    /// A `sometimes` assertion was evaluated, but was never true.
    Unsatisfied,
    /// It was never evaluated, or the command never completed.
    #[default]
    Unreached,
}

/// The circumstances of a violation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Violation {
    /// When the harness saw it, in nanoseconds on the history's clock.
    pub at_ns: u64,
    /// Where it happened: a node, or the clients' side.
    pub place: String,
    /// The details of the assertion, how the command ended, or the matching line.
    pub details: String,
    /// The last lines of output of the command or the node.
    pub log: Vec<String>,
    /// The last faults that began before it, a line each.
    pub faults: Vec<String>,
}

impl Status {
    /// Its name in reports.
    #[must_use]
    pub fn label(self) -> &'static str {
        match self {
            Self::Passed => "passed",
            Self::Failed => "failed",
            Self::Unsatisfied => "never true",
            Self::Unreached => "never reached",
        }
    }
}

impl Assertion {
    /// Its kind and its name.
    #[must_use]
    pub fn title(&self) -> String {
        format!("{} `{}`", self.kind, self.name)
    }

    /// Its status in reports. A command may have started without counting.
    #[must_use]
    pub fn outcome(&self) -> &'static str {
        match (self.status, self.kind.as_str()) {
            (Status::Unreached, "command") => "never completed",
            (status, _) => status.label(),
        }
    }

    /// Its violation in several lines; empty if there is none.
    #[must_use]
    pub fn explanation(&self) -> String {
        let Some(Violation {
            at_ns,
            place,
            details,
            log,
            faults,
        }) = &self.violation
        else {
            return String::new();
        };
        let mut text = format!("At {:.1} s, {place}: {details}\n", *at_ns as f64 / 1e9);
        if !self.location.is_empty() {
            text += &format!("Location: {}\n", self.location);
        }
        for (heading, lines) in [("Preceding faults", faults), ("Last log lines", log)] {
            if !lines.is_empty() {
                text += &format!("{heading}:\n  {}\n", lines.join("\n  "));
            }
        }
        text
    }
}
