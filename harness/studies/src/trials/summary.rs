//! What remains of a run of a hunt or a comparison, whose directory is usually removed.

use std::collections::BTreeSet;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use splitbrain_reports::results::{RunResults, RunVerdict};

use crate::config::plan::Plan;
use crate::output;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RunSummary {
    /// Its strategy or its scenario.
    pub(crate) test: String,
    pub(crate) seed: u64,
    pub(crate) verdict: RunVerdict,
    /// Empty for a pass.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) reason: String,
    pub(crate) workload: String,
    pub(crate) nodes: u64,
    pub(crate) read_modes: Vec<String>,
    /// The types of fault that took effect. After a finding, all that were injected, because any may be the cause.
    pub(crate) faults: BTreeSet<String>,
    pub(crate) check_ms: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) wall_ms: Option<u64>,
    /// Its directory if that was kept, relative to the nightly run's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) run: Option<PathBuf>,
}

impl RunSummary {
    pub(crate) fn new(test: &str, plan: &Plan, results: &RunResults) -> Self {
        let has_failed = !results.assessment.findings.is_empty();
        let effective = results.faults.iter().filter(|it| it.took_effect() || has_failed);
        Self {
            test: test.to_owned(),
            seed: results.seed,
            verdict: results.verdict,
            reason: match results.verdict {
                RunVerdict::Pass => String::new(),
                _ => output::shortened(&results.reason),
            },
            workload: plan.load.workload.clone(),
            nodes: plan.cluster.nodes.len() as u64,
            read_modes: plan.read_mode_names(),
            faults: effective.map(|it| it.kind.clone()).collect(),
            check_ms: results.check_ms as u64,
            wall_ms: None,
            run: None,
        }
    }
}
