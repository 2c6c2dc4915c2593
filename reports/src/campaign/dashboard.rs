//! The top of a campaign's page: the tested builds and the state of the bugs.

use super::results::Campaign;
use crate::comparison::Trend;
use crate::report::ReportLink;
use crate::results::{RunVerdict, SystemError};

/// Everything that the page of a campaign shows.
#[derive(Clone, Debug, PartialEq)]
pub struct Dashboard {
    /// The results of its nightly runs.
    pub campaign: Campaign,
    /// The builds of the latest nightly run, a line each.
    pub builds: Vec<String>,
    /// The open bugs and those that the latest nightly run found fixed, the most important first.
    pub bugs: Vec<Bug>,
    /// The open bugs that the latest build has not shown.
    pub unseen: Vec<Bug>,
    /// The result of the gate, with which the page begins.
    pub gate: Option<Gate>,
    /// The bugs that were fixed earlier.
    pub fixed: Vec<Bug>,
    /// What the system did, if that caused the verdict of an error.
    pub system_error: Option<SystemError>,
    /// What the latest nightly run did not test, a sentence each. This does not affect the verdict.
    pub limits: Vec<String>,
    /// The comparisons of the latest nightly run, with their earlier results.
    pub comparisons: Vec<Trend>,
}

/// Whether a nightly run passes, and why.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Gate {
    /// The worst result that the gate selects.
    pub verdict: RunVerdict,
    /// The outcome and its reason.
    pub sentence: String,
    /// The campaign and its nightly run.
    pub title: String,
}

/// A bug on the page.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Bug {
    /// Its ID.
    pub id: String,
    /// `new`, `regressed`, `open`, `not seen`, `fixed`, `closed`, or `found` if there is only one nightly
    /// run.
    pub state: &'static str,
    /// Its system, faults and symptom.
    pub headline: String,
    /// The finding of its example, or else of its first run.
    pub summary: String,
    /// Its first bad build, and the evidence for its state.
    pub details: String,
    /// The commands that reproduce and bisect it.
    pub commands: Vec<String>,
    /// Its place in the report of its example.
    pub report: Option<ReportLink>,
}

impl From<Campaign> for Dashboard {
    fn from(campaign: Campaign) -> Self {
        Self {
            campaign,
            builds: Vec::new(),
            bugs: Vec::new(),
            unseen: Vec::new(),
            gate: None,
            fixed: Vec::new(),
            system_error: None,
            limits: Vec::new(),
            comparisons: Vec::new(),
        }
    }
}

impl Bug {
    pub(super) fn class(&self) -> &'static str {
        match self.state {
            "new" | "regressed" => self.state,
            "fixed" | "closed" | "not seen" => "quiet",
            _ => "ongoing",
        }
    }

    pub(super) fn href(&self) -> Option<String> {
        self.report.as_ref().map(ReportLink::href)
    }
}
