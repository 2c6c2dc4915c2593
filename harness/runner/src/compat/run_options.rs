//! The two released parts of [`TestOptions`].

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use serde::Deserialize;
use toml::Spanned;
use toml::de::DeTable;

use crate::config::availability::Availability;
use crate::config::control::Control;
use crate::config::fault_weights::FaultWeights;
use crate::config::options::{TestOptions, parse_command, weights};
use crate::config::test_file::Test;
use crate::config::{Speed, configure};
use crate::failure::Result;
use crate::released_options;
use crate::run::diagnosis::{doctor, workload_tests};
use crate::units::{Concurrency, Span, SpanRange, Timing};
use crate::workload::{KeyDistribution, Spacing, Weights};

released_options! {
    /// The [`TestOptions`] of release 6a9949f. New code should use that type.
    #[derive(Clone, Debug, Default, Deserialize)]
    #[serde(deny_unknown_fields, rename_all = "kebab-case", default)]
    RunOptions of TestOptions {
        optional {
            system: String,
            mutant: String,
            nodes: u16,
            observers: u16,
            #[serde(alias = "consistency")]
            claim: String,
            availability: Availability,
            workload: String,
            concurrency: Concurrency,
            rate: f64,
            arrivals: Spacing,
            #[serde(deserialize_with = "weights")]
            mix: Weights,
            readers: u8,
            writers: usize,
            reader_interval: Span,
            keys: usize,
            ops_per_key: u64,
            key_distribution: KeyDistribution,
            move_every: Span,
            op_timeout: Span,
            fault_time: SpanRange,
            fault_gap: SpanRange,
            failover_time: Span,
            fault_weights: FaultWeights,
            fault_overlap: u16,
            timing: Timing,
            upgrade_to: String,
            schedule: PathBuf,
            time_limit: Span,
            stop_on_violation: bool,
            check_time_limit: Span,
            seed: u64,
            name: String,
            store: PathBuf,
        }
        lists {
            option: String,
            read_mode: String,
            nemesis: String,
        }
        required {
            #[serde(alias = "coverage")]
            sights: bool,
        }
    }
}

released_options! {
    /// The [`TestOptions`] that release ee5fc29 added. New code should use that type.
    #[derive(Clone, Debug, Default, Deserialize)]
    #[serde(rename_all = "kebab-case", default)]
    #[non_exhaustive]
    ExtraRunOptions of TestOptions {
        optional {
            writes_avoid_faults: bool,
            speed: Speed,
            control: Control,
        }
        lists {}
        required {
            #[serde(skip)]
            allow_external: bool,
        }
    }
}

impl RunOptions {
    /// See [`TestOptions::from_file`].
    pub fn from_file(path: &Path) -> Result<Self> {
        TestOptions::from_file(path).map(Self::from)
    }

    /// See [`TestOptions::from_file`].
    pub fn from_file_with_extra(path: &Path) -> Result<(Self, ExtraRunOptions)> {
        TestOptions::from_file(path).map(|options| (options.clone().into(), options.into()))
    }

    /// See [`TestOptions::from_command`]. It rejects the options that this type lacks.
    pub fn from_command(line: &str) -> Result<Self> {
        parse_command(line.split_whitespace()).map(Self::with_literal_commas)
    }

    /// See [`TestOptions::with_literal_commas`].
    pub fn with_literal_commas(self) -> Self {
        TestOptions::from(self).with_literal_commas().into()
    }

    /// See [`TestOptions::or`].
    pub fn or(self, lower: Self) -> Self {
        TestOptions::from(self).or(lower.into()).into()
    }
}

impl ExtraRunOptions {
    /// Their keys in a file.
    pub const KEYS: &[&str] = &["writes-avoid-faults", "speed", "control"];

    /// Removes these options from a table of `run` options. `#[serde(flatten)]` would lose the lines of errors.
    ///
    /// # Errors
    /// If a value is invalid.
    pub fn take(table: &mut DeTable<'_>) -> std::result::Result<Self, toml::de::Error> {
        let taken: DeTable<'_> = Self::KEYS
            .iter()
            .filter_map(|key| table.remove_entry(*key))
            .collect();
        Self::deserialize(toml::Deserializer::from(Spanned::new(0..0, taken)))
    }

    /// See [`TestOptions::or`].
    pub fn or(self, lower: &Self) -> Self {
        TestOptions::from(self).or(lower.clone().into()).into()
    }
}

/// See [`configure`].
pub fn resolve(options: RunOptions) -> Result<Test> {
    configure(options.into())
}

/// See [`configure`].
pub fn resolve_with(options: RunOptions, extra: &ExtraRunOptions) -> Result<Test> {
    configure(options.applied_to(extra.clone().into()))
}

/// See [`workload_tests`].
pub fn tests(options: &RunOptions, store: &Path) -> Result<Vec<Test>> {
    workload_tests(&options.clone().into(), store)
}

/// See [`doctor`].
pub fn diagnose(options: &RunOptions, json: bool) -> Result<ExitCode> {
    doctor(&options.clone().into(), json)
}

/// See [`doctor`].
pub fn diagnose_with(options: &RunOptions, extra: &ExtraRunOptions, json: bool) -> Result<ExitCode> {
    doctor(&options.clone().applied_to(extra.clone().into()), json)
}

#[cfg(test)]
mod adapter_tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        options: RunOptions,
        #[command(flatten)]
        extra: ExtraRunOptions,
    }

    #[test]
    fn both_parts_give_the_same_test_as_the_whole() {
        let line = "splitbrain run --nodes 3 --nemesis kill,pause --coverage --writes-avoid-faults --seed 1";
        let Line { options, extra } = Line::parse_from(line.split(' ').skip(1));
        let test = resolve_with(options, &extra).unwrap();
        assert!(test.sights && test.writes_avoid_faults);
        assert_eq!(
            test.command,
            configure(TestOptions::from_command(line).unwrap())
                .unwrap()
                .command
        );
        assert!(RunOptions::from_command(line).is_err());
    }
}
