//! The released forms of the options of runs and comparisons.

use std::path::PathBuf;

use serde::{Deserialize, Deserializer};
use splitbrain_runner::released_options;

use crate::campaign::file::Matrix;
use crate::compare::{ComparisonOptions, Scenario, run_comparison};
use crate::config::Speed;
use crate::controls::run_controls;
use crate::exit::Exit;
use crate::failure::Result;
use crate::options::{RunOptions, TestOptions};
use crate::units::{Concurrency, Span};
use crate::workload::{KeyDistribution, Weights};

released_options! {
    /// The [`ComparisonOptions`] of release 6a9949f.
    #[derive(Clone, Debug)]
    CompareOptions of ComparisonOptions {
        optional {
            concurrency: Concurrency,
            rate: f64,
            mix: Weights,
            readers: u8,
            writers: usize,
            keys: usize,
            key_distribution: KeyDistribution,
            op_timeout: Span,
            schedule: PathBuf,
            failover_time: Span,
            time_limit: Span,
            seed: u64,
            name: String,
        }
        lists {
            named: String,
            systems: String,
            read_modes: String,
            nodes: u16,
            observers: u16,
            nemesis: String,
        }
        required {
            workload: String,
            repeat: u32,
            store: PathBuf,
            json: bool,
        }
    }
}

released_options! {
    /// The [`ComparisonOptions`] that release ee5fc29 added.
    #[derive(Clone, Debug, Default)]
    #[non_exhaustive]
    ScenarioOptions of ComparisonOptions {
        optional {
            speed: Speed,
        }
        lists {
            scenarios: Scenario,
        }
        required {
            no_scenarios: bool,
        }
    }
}

/// See [`run_comparison`].
pub fn compare(options: &CompareOptions) -> Result<Exit> {
    run_comparison(&options.clone().into())
}

/// See [`run_comparison`].
pub fn compare_with(options: &CompareOptions, scenarios: &ScenarioOptions) -> Result<Exit> {
    run_comparison(&options.clone().applied_to(scenarios.clone().into()))
}

/// See [`run_controls`].
pub fn run(options: &RunOptions, json: bool) -> Result<Exit> {
    run_controls(&options.clone().into(), json)
}

impl<'de> Deserialize<'de> for Matrix {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> std::result::Result<Self, D::Error> {
        // The inherent function is the derived one.
        let mut matrix = Self::deserialize(deserializer)?;
        matrix.run = matrix.table.clone().into();
        Ok(matrix)
    }
}

impl Matrix {
    /// The options of its runs.
    pub(crate) fn options(&self) -> TestOptions {
        self.run.clone().applied_to(self.table.clone())
    }
}
