//! The settings of a system file's test suite.

use std::path::PathBuf;
use std::time::Duration;

use regex_lite::Regex;
use splitbrain_nemesis::process::ExpectedExits;
use splitbrain_systems::SystemSpec;

use super::catalog;
use super::plan::Plan;
use super::time_scale::TimeScale;
use crate::failure::Result;
use crate::units::Span;

/// What stands for the workload in the name of a run without a driver.
pub const SUITE: &str = "suite";
const TEST_TIMEOUT: Duration = Duration::from_secs(300);

/// What a suite needs to know of its test.
pub(crate) struct Settings {
    pub(crate) seed: u64,
    pub(crate) forbidden_logs: Vec<Regex>,
    pub(crate) awaits_signal: bool,
    /// The directory of the test templates, and whether it is in the containers.
    pub(crate) templates: Option<(PathBuf, bool)>,
    pub(crate) start_timeout: Duration,
    pub(crate) test_timeout: Duration,
}

impl Settings {
    /// The settings, if the plan has a suite.
    pub(crate) fn of(plan: &Plan) -> Result<Option<Self>> {
        let file = plan.spec();
        if !file.has_suite() {
            return Ok(None);
        }
        let timeout = file.test_timeout.as_ref().map(|text| text.parse::<Span>());
        let timeout = timeout
            .transpose()
            .map_err(|error| catalog::invalid(file, &["test-timeout"], &error))?;
        Ok(Some(Self {
            seed: plan.seed,
            forbidden_logs: patterns(file, "forbidden-logs", &file.forbidden_logs)?,
            awaits_signal: file.setup_signal,
            templates: file
                .test_templates
                .as_ref()
                .map(|dir| (file.folder.join(dir), file.has_containers())),
            start_timeout: TimeScale::of(plan)?.start_timeout(),
            test_timeout: timeout.map_or(TEST_TIMEOUT, |span| span.0),
        }))
    }
}

/// Compiles the regular expressions of a `key` of the file.
fn patterns(file: &SystemSpec, key: &str, patterns: &[String]) -> Result<Vec<Regex>> {
    let compile = |(index, pattern): (usize, &String)| {
        Regex::new(pattern).map_err(|error| {
            let problem = format!(
                "`{pattern}` is not a regular expression: {error}; escape special characters with \\"
            );
            catalog::invalid(file, &[key, &index.to_string()], &problem)
        })
    };
    patterns.iter().enumerate().map(compile).collect()
}

impl Plan {
    /// The exits that its system file declares.
    pub(crate) fn expected_exits(&self) -> Result<ExpectedExits> {
        let file = self.spec();
        Ok(ExpectedExits {
            patterns: patterns(file, "expected-exits", &file.expected_exits)?,
            on_corruption: file.exits_on_corruption,
        })
    }

    /// Whether it has no clients and no history, only a suite.
    #[must_use]
    pub fn is_driverless(&self) -> bool {
        self.spec().is_driverless()
    }
}
