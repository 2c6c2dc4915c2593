//! The released interface of campaigns, which knows no builds and no bugs.

use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::campaign::file::CampaignFile;
use crate::campaign::findings::{FailOn, Findings};
use crate::campaign::folder::CampaignFolder;
use crate::campaign::night::Night;
use crate::campaign::nightly::Nightly;
use crate::campaign::page::Dashboards;
use crate::campaign::partition::Partition;
use crate::campaign::plan::Plan;
use crate::campaign::report::{NO_HISTORY, Report};
use crate::campaign::run::{Execution, execute};
use crate::exit::Exit;
use crate::failure::{Failure, Result};
use crate::store::compaction::Keep;

/// An [`Execution`] without a build label.
#[derive(Clone, Copy, Debug)]
pub struct RunOptions {
    /// See [`Execution::partition`].
    pub partition: Partition,
    /// See [`Execution::jobs`].
    pub jobs: usize,
    /// See [`Execution::budget`].
    pub budget: Option<Duration>,
    /// See [`Execution::keep`].
    pub keep: Keep,
    /// See [`Execution::retries_harness_errors`].
    pub retries_harness_errors: bool,
}

/// See [`execute`].
///
/// # Errors
/// As that.
pub fn run(folder: &CampaignFolder, plan: &Plan, options: &RunOptions) -> Result<Option<Exit>> {
    let RunOptions {
        partition,
        jobs,
        budget,
        keep,
        retries_harness_errors,
    } = *options;
    let execution = Execution {
        partition,
        jobs,
        budget,
        keep,
        retries_harness_errors,
        build: None,
    };
    execute(folder, plan, &execution)
}

impl Nightly {
    /// See [`Self::for_build`].
    ///
    /// # Errors
    /// As that.
    pub fn tonight(&self, file: &CampaignFile, is_extra: bool) -> Result<(CampaignFolder, Plan)> {
        self.for_build(file, None, is_extra)
    }
}

impl Findings {
    /// The results of the nightly run with this name, or of the last one, among all of a campaign, oldest first.
    ///
    /// # Errors
    /// [`Failure::Usage`] if there is no such run, or the baseline is not before it.
    #[expect(clippy::needless_pass_by_value, reason = "the signature is released")]
    pub fn of_nights(nights: Vec<Night>, night: Option<&str>, baseline: Option<&str>) -> Result<Self> {
        Self::among(&nights, night, baseline)
    }

    /// The exit code by signatures. [`Report::exit`] uses bugs instead.
    ///
    /// # Errors
    /// [`Failure::Usage`] if the gate needs earlier nightly runs, and none are known.
    pub fn exit(&self, fail_on: FailOn) -> Result<Exit> {
        let (night, exit) = (&self.night, self.night.exit());
        let is_selected = match (fail_on, &self.new) {
            (FailOn::Unknown, _) => return Ok(exit),
            (FailOn::Violation, _) => true,
            (FailOn::New, None) => return Err(Failure::Usage(NO_HISTORY.to_owned())),
            // A violation without a signature cannot be recognized.
            (FailOn::New, Some(new)) => {
                !new.is_empty()
                    || night
                        .violations()
                        .any(|(_, record)| record.failures().next().is_none())
            }
        };
        Ok(if exit == Exit::Violation && is_selected {
            exit
        } else if night.clean().harness_error > 0 {
            Exit::Host
        } else if night.unconfirmed() > 0 || night.untested().iter().any(|subject| !subject.planted) {
            Exit::Unknown
        } else {
            Exit::Pass
        })
    }

    /// See [`Report::json`].
    #[must_use]
    pub fn json(&self) -> String {
        Report::from(self.clone()).json()
    }
}

/// See [`Dashboards::write`].
///
/// # Errors
/// As that.
pub fn of_nights(path: &Path) -> Result<Vec<PathBuf>> {
    Dashboards::default().write(path)
}

/// See [`Report::text`].
#[must_use]
pub fn text(findings: &Findings, width: usize) -> String {
    Report::from(findings.clone()).text(width)
}

/// See [`Report::markdown`].
#[must_use]
pub fn markdown(findings: &Findings, max: usize) -> String {
    Report::from(findings.clone()).markdown(max)
}

/// See [`Report::junit`].
///
/// # Errors
/// As that.
pub fn junit(findings: &Findings) -> Result<String> {
    Report::from(findings.clone()).junit()
}

/// See [`Report::prometheus`].
#[must_use]
pub fn prometheus(findings: &Findings) -> String {
    Report::from(findings.clone()).prometheus()
}
