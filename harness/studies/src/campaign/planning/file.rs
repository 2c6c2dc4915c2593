//! The campaign file, in TOML.
//!
//! ```toml
//! name = "nightly"
//! budget = "6h"
//!
//! [[matrix]]
//! systems = ["raft", "zab"]
//! nemeses = [["partition"], ["partition", "kill"]]
//! nodes = [3, 5]
//! first-seed = 1
//! repeats = 20
//! time-limit = "30s"
//! ```
//!
//! A matrix is the product of its lists. Several matrices are planned in order, and a unit that is in two of
//! them runs once.

use std::path::Path;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use splitbrain_runner::config::registry::Registry;
use splitbrain_systems::input_file::{self, CONFIG_MIB_MAX};

use super::comparisons;
use super::unit::product_of;
use crate::campaign::planning::hunts::Searches;
use crate::campaign::storage::database::relative;
use crate::catalog;
use crate::compare::NightlyOptions;
use crate::config;
use crate::failure::{Failure, Result};
use crate::options::Options;
use crate::units::{Span, Timing};

/// The budget of a campaign that is planned for a system.
const DEFAULT_BUDGET: Span = Span::seconds(30 * 60);

/// The whole file.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct CampaignFile {
    /// The campaign's name. Nightly runs with the same name are compared.
    pub name: String,
    /// The time limit on each machine. Without it, there is none.
    #[serde(default)]
    pub budget: Option<Span>,
    /// What the campaign must reach to pass.
    #[serde(default)]
    pub thresholds: Thresholds,
    /// What to run.
    #[serde(default)]
    pub matrix: Vec<Matrix>,
    /// Comparisons of systems and their read modes.
    #[serde(default)]
    pub compare: Vec<NightlyOptions>,
    /// Hunts for unknown bugs.
    #[serde(default)]
    pub hunt: Vec<Searches>,
}

/// What a campaign must reach to pass. No threshold excuses a violation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case", default)]
pub struct Thresholds {
    /// The percentage of finished runs without a mutant that may lack a verdict [default: 0].
    pub unknown_percent_max: u8,
    /// The percentage of units that must have run [default: 100].
    pub finished_percent_min: u8,
    /// The percentage of each mutant's runs that must detect it [default: one run].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub caught_percent_min: Option<u8>,
}

impl Thresholds {
    /// Rejects percentages above 100.
    fn check(self) -> Result<()> {
        let percents = [
            ("unknown-percent-max", Some(self.unknown_percent_max)),
            ("finished-percent-min", Some(self.finished_percent_min)),
            ("caught-percent-min", self.caught_percent_min),
        ];
        match percents
            .iter()
            .find(|(_, percent)| percent.is_some_and(|percent| percent > 100))
        {
            Some((name, _)) => Err(Failure::Usage(format!(
                "the threshold `{name}` is more than 100 percent; use a value from 0 to 100"
            ))),
            None => Ok(()),
        }
    }
}

impl Default for Thresholds {
    fn default() -> Self {
        Self {
            unknown_percent_max: 0,
            finished_percent_min: 100,
            caught_percent_min: None,
        }
    }
}

/// One product of lists. An empty list selects the default of `run`, but the systems and the seeds are required.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case", default)]
pub struct Matrix {
    /// Systems or mutants: `raft`, `raft/commit-older-term`.
    pub systems: Vec<String>,
    /// The read modes of each run, together: one cluster under one schedule serves them all.
    pub read_modes: Vec<String>,
    /// Workloads.
    pub workloads: Vec<String>,
    /// Sets of fault types; `[]` is a run without faults. A mutant defaults to its own recipe.
    pub nemeses: Option<Vec<Vec<String>>>,
    /// Numbers of voters.
    pub nodes: Vec<u16>,
    /// Numbers of observers.
    pub observers: Vec<u16>,
    /// When faults are injected.
    pub(crate) timing: Vec<Timing>,
    /// The seeds.
    pub seeds: Vec<u64>,
    /// Instead of `seeds`, the first seed.
    pub first_seed: Option<u64>,
    /// The number of consecutive seeds.
    pub repeats: Option<u64>,
    /// How long load runs in each run.
    pub time_limit: Option<Span>,
    /// Further options of `run`.
    pub run: Options,
}

/// Options of `run` that a campaign sets elsewhere, or that would make a plan depend on more than itself.
const ELSEWHERE: &[(&str, &str)] = &[
    ("system", "name it in `systems`"),
    ("mutant", "name it in `systems`, as SYSTEM/NAME"),
    ("read-mode", "write `read-modes`"),
    ("workload", "write `workloads`"),
    ("nemesis", "write `nemeses`"),
    ("nodes", "write `nodes` in the matrix"),
    ("observers", "write `observers` in the matrix"),
    ("timing", "write `timing` in the matrix"),
    ("seed", "write `seeds`, or `first-seed` and `repeats`"),
    ("time-limit", "write `time-limit` in the matrix"),
    (
        "schedule",
        "a plan cannot depend on a schedule file; use `nemeses`",
    ),
    ("coverage", "coverage is recorded by a [[hunt]]"),
    ("build", "give --build to `campaign nightly` or `campaign run`"),
    ("name", "the campaign names its runs"),
    ("store", "runs are stored in the campaign directory"),
];

impl CampaignFile {
    /// Gives every matrix this speed, if there is one, instead of its own.
    #[must_use]
    pub fn with_speed(mut self, speed: Option<config::Speed>) -> Self {
        for matrix in &mut self.matrix {
            matrix.run.speed = speed.or(matrix.run.speed);
        }
        self
    }

    /// Reads a file.
    ///
    /// # Errors
    /// [`Failure::Usage`] if it cannot be read or is not a campaign, with the line.
    pub fn read(path: &Path) -> Result<Self> {
        let fail = |error: &dyn std::fmt::Display| {
            Failure::Usage(format!("cannot use the campaign {}: {error}", path.display()))
        };
        let text = input_file::read(path, CONFIG_MIB_MAX).map_err(|error| fail(&error))?;
        let mut file = Self::parse(&text).map_err(|failure| fail(&failure))?;
        // The path of a system file is relative to this file.
        let directory = path.parent().unwrap_or(Path::new(""));
        let of_matrices = file.matrix.iter_mut().flat_map(|matrix| &mut matrix.systems);
        let of_searches = file.hunt.iter_mut().flat_map(|searches| &mut searches.systems);
        let compared = file.compare.iter_mut().flat_map(|it| &mut it.systems);
        for system in of_matrices.chain(of_searches).chain(compared) {
            if catalog::names_a_file(system) {
                *system = directory.join(&*system).display().to_string();
            }
        }
        Ok(file)
    }

    /// Reads a campaign file, or plans a campaign for the system that `subject` names instead.
    ///
    /// # Errors
    /// As [`Self::read`], and if the system is invalid.
    pub fn open(subject: &Path, budget: Option<Span>, registry: &Registry) -> Result<Self> {
        if !names_system(subject) {
            if !subject.exists() {
                return Err(Failure::Usage(format!(
                    "{} does not exist; give a campaign file, a system file or the name of a system",
                    subject.display()
                )));
            }
            let mut file = Self::read(subject)?;
            if file.hunt.iter().any(|it| it.budget.is_none()) {
                file.budget = file.budget.or(budget);
            }
            return Ok(file);
        }
        Self::parse(&Self::text_for(
            &subject.to_string_lossy(),
            Path::new(""),
            budget,
            registry,
        )?)
    }

    /// Opens the only subject, or plans a campaign that compares several systems, and hunts with the rest of its budget.
    ///
    /// # Errors
    /// As [`Self::open`], and if the systems cannot be compared within the budget.
    pub fn open_all(subjects: &[PathBuf], budget: Option<Span>, registry: &Registry) -> Result<Self> {
        if let [subject] = subjects {
            return Self::open(subject, budget, registry);
        }
        if let Some(other) = subjects.iter().find(|it| it.is_file() && !names_system(it)) {
            return Err(Failure::Usage(format!(
                "{} is not a system file; give one campaign file, or the systems to compare",
                other.display()
            )));
        }
        let systems = Vec::from_iter(subjects.iter().map(|it| it.to_string_lossy().into_owned()));
        let product = |it: &String| Ok(product_of(registry.subject(it)?.0.name()).to_owned());
        let names: Vec<String> = systems.iter().map(product).collect::<Result<_>>()?;
        let distinct = systems
            .iter()
            .enumerate()
            .filter(|(at, it)| !systems[..*at].contains(it));
        let file = Self {
            name: config::plain_name("campaign", names.join("-vs-"))?,
            budget: Some(budget.unwrap_or(DEFAULT_BUDGET)),
            thresholds: Thresholds::default(),
            matrix: Vec::new(),
            hunt: vec![Searches {
                systems: distinct.map(|(_, it)| it.clone()).collect(),
                ..Searches::default()
            }],
            compare: vec![NightlyOptions {
                systems,
                ..NightlyOptions::default()
            }],
        };
        // An error must not create the campaign's directory.
        comparisons::units(&file, 1, registry).map(|_| file)
    }

    /// The text of the default campaign for a system, as a file in `directory`.
    ///
    /// # Errors
    /// [`Failure::Usage`] if the system is invalid.
    pub fn text_for(
        system: &str,
        directory: &Path,
        budget: Option<Span>,
        registry: &Registry,
    ) -> Result<String> {
        let known = registry.system(system)?;
        let name = product_of(known.name());
        let path = match catalog::names_a_file(system) && !directory.as_os_str().is_empty() {
            true => {
                let absolute = |path: &Path| std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
                relative(&absolute(directory), &absolute(Path::new(system)))
                    .display()
                    .to_string()
            }
            false => system.to_owned(),
        };
        let [name, budget, path] =
            [name, &budget.unwrap_or(DEFAULT_BUDGET).to_string(), &path].map(toml::Value::from);
        Ok(format!(
            "name = {name}\nbudget = {budget}\n\n\
             # This hunt takes the time that replays and shrinking leave. It uses all workloads,\n\
             # read modes and tolerable faults, unless `workloads` or `nemesis` restricts them.\n\
             [[hunt]]\nsystems = [{path}]\n"
        ))
    }

    /// The name in a file that may be invalid otherwise.
    #[must_use]
    pub fn name_in(path: &Path) -> Option<String> {
        let text = input_file::read(path, CONFIG_MIB_MAX).ok()?;
        let name = |line: &str| {
            Some(
                line.parse::<toml::Table>()
                    .ok()?
                    .get("name")?
                    .as_str()?
                    .to_owned(),
            )
        };
        config::plain_name("campaign", text.lines().find_map(name)?).ok()
    }

    /// The campaign in a text.
    ///
    /// # Errors
    /// As [`Self::read`].
    pub fn parse(text: &str) -> Result<Self> {
        let usage = |error: toml::de::Error| Failure::Usage(error.to_string().trim_end().to_owned());
        let table: toml::Table = text.parse().map_err(usage)?;
        let is_single = |name: &&str| table.get(*name).is_some_and(toml::Value::is_table);
        if let Some(name) = ["compare", "hunt", "matrix"].into_iter().find(is_single) {
            return Err(Failure::Usage(format!(
                "[{name}] is a single table, but a campaign has a list of them; write [[{name}]]"
            )));
        }
        let file: Self = toml::from_str(text).map_err(usage)?;
        for matrix in tables(&table, "matrix") {
            check_run_options(matrix)?;
        }
        config::plain_name("campaign", file.name.clone())?;
        file.thresholds.check()?;
        Ok(file)
    }
}

/// Whether an argument names a system, a system file or a compose file, and not a campaign file.
#[must_use]
pub fn names_system(path: &Path) -> bool {
    let Ok(text) = input_file::read(path, CONFIG_MIB_MAX) else {
        return !path.exists() && !catalog::names_a_file(&path.to_string_lossy());
    };
    let has = |table: toml::Table| {
        ["process", "command", "client"]
            .iter()
            .any(|key| table.contains_key(*key))
    };
    splitbrain_systems::compose::is_compose_file(path)
        || text.parse().is_ok_and(has)
        || splitbrain_systems::SystemSpec::parse(&text).is_ok()
}

/// The tables of this name: `[[matrix]]`.
fn tables<'a>(table: &'a toml::Table, name: &str) -> impl Iterator<Item = &'a toml::Table> {
    let tables = table.get(name).and_then(toml::Value::as_array);
    tables.into_iter().flatten().filter_map(toml::Value::as_table)
}

fn check_run_options(matrix: &toml::Table) -> Result<()> {
    let Some(run) = matrix.get("run").and_then(toml::Value::as_table) else {
        return Ok(());
    };
    match ELSEWHERE.iter().find(|(name, _)| run.contains_key(*name)) {
        Some((name, fix)) => Err(Failure::Usage(format!(
            "`{name}` is not allowed in a matrix's run: {fix}"
        ))),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rejected(text: &str) -> String {
        CampaignFile::parse(text).unwrap_err().to_string()
    }

    #[test]
    fn each_matrix_has_its_own_options() {
        let text = "name = 'x'\n[[matrix]]\n[[matrix]]\nrun = { writes-avoid-faults = true, keys = 2 }";
        let matrices = CampaignFile::parse(text).unwrap().matrix;
        let options = |matrix: &Matrix| (matrix.run.clone().writes_avoid_faults, matrix.run.keys);
        assert_eq!(options(&matrices[0]), (None, None));
        assert_eq!(options(&matrices[1]), (Some(true), Some(2)));
        assert!(rejected(&text.replace("true", "3")).contains("line 4"));
        assert!(rejected(&text.replace("keys", "kyes")).contains("`kyes`"));
    }

    #[test]
    fn an_unknown_key_is_named_with_its_line_and_the_nearest_known_one() {
        let cases = [
            (
                "name = \"x\"\nbugdet = \"1h\"",
                "line 2",
                "unknown field `bugdet`, expected",
            ),
            (
                "name = \"x\"\n[[matrix]]\nsystms = [\"raft\"]",
                "line 3",
                "unknown field `systms`, expected",
            ),
            (
                "name = \"x\"\n[thresholds]\nunknown-percent = 3",
                "line 3",
                "unknown field `unknown-percent`, expected",
            ),
            (
                "name = \"x\"\n[[matrix]]\n[matrix.run]\nrat = 3.0",
                "line 4",
                "unknown field `rat`, expected",
            ),
        ];
        for (text, line, hint) in cases {
            let message = rejected(text);
            assert!(
                message.contains(line) && message.contains(hint),
                "{text}: {message}"
            );
        }
    }

    #[test]
    fn an_option_that_belongs_elsewhere_is_rejected_with_its_place() {
        for (name, fix) in ELSEWHERE {
            let value = if *name == "read-mode" || *name == "nemesis" {
                "[\"x\"]"
            } else if ["nodes", "observers", "seed"].contains(name) {
                "3"
            } else if *name == "timing" {
                "\"targeted\""
            } else if *name == "coverage" {
                "true"
            } else {
                "\"3s\""
            };
            let message = rejected(&format!(
                "name = \"x\"\n[[matrix]]\n[matrix.run]\n{name} = {value}"
            ));
            assert!(message.contains(fix), "{name}: {message}");
        }
    }

    #[test]
    fn wrong_values_are_rejected_with_their_line() {
        let cases = [
            ("name = \"x\"\nbudget = \"soon\"", "line 2"),
            ("name = \"../x\"", "cannot name a campaign"),
            ("name = ", "line 1"),
            (
                "name = \"x\"\n[thresholds]\nunknown-percent-max = 101",
                "`unknown-percent-max` is more than 100",
            ),
            (
                "name = \"x\"\n[thresholds]\nfinished-percent-min = 200",
                "from 0 to 100",
            ),
            (
                "name = \"x\"\n[thresholds]\ncaught-percent-min = 101",
                "`caught-percent-min` is more than 100",
            ),
            ("budget = \"3m\"", "missing field `name`"),
        ];
        for (text, expected) in cases {
            let message = rejected(text);
            assert!(message.contains(expected), "{text}: {message}");
        }
    }

    #[test]
    fn a_single_table_is_rejected_with_its_fix() {
        assert!(rejected("name = 'x'\n[compare]\nsystems = ['raft']").ends_with("write [[compare]]"));
    }
}
