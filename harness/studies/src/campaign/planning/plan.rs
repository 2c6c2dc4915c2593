//! The plan of a campaign run.
//!
//! `plan.jsonl` has a header line and one line per unit. The header contains a hash of the file, which detects a
//! modified or truncated plan and lets results refer to their plan.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use splitbrain_reports::migrate;
use splitbrain_runner::config::registry::Registry;

use super::comparisons;
use super::partition::Partition;
use crate::campaign::planning::file::{CampaignFile, Thresholds};
use crate::campaign::planning::hunts;
use crate::campaign::planning::matrix;
use crate::catalog;
use crate::failure::{Failure, Result};
use crate::output;
use crate::units::Span;

pub use super::unit::Unit;

/// The format name in the header.
const FORMAT: &str = "splitbrain-plan";
/// The version of the format.
const VERSION: u32 = 3;
/// The versions of plans without hunts and comparisons, and without comparisons. Later versions add only those.
const VERSION_WITHOUT_HUNTS: u32 = 1;
const VERSION_WITHOUT_COMPARISONS: u32 = 2;
/// The maximum number of units. At ten seconds each, they would take one machine eleven days.
pub(crate) const UNITS_MAX: usize = 100_000;

/// The first line of the plan file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Header {
    /// Always `splitbrain-plan`.
    pub format: String,
    /// The version of the format.
    pub version: u32,
    /// The SHA-256 of the file, with this field empty.
    pub hash: String,
    /// The campaign's name.
    pub campaign: String,
    /// The label of the campaign run, such as `2026-01-31`.
    pub night: String,
    /// The number of units in the plan.
    pub units: usize,
    /// The time budget for all runs on one machine.
    pub budget: Option<Span>,
    /// The thresholds that the campaign must meet to pass.
    pub thresholds: Thresholds,
}

/// A validated plan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    /// The first line of the plan file.
    pub header: Header,
    /// The units, in start order.
    pub units: Vec<Unit>,
}

impl Plan {
    /// Creates the plan of a campaign run. `first_seed`, if given, overrides the first seed of every matrix that uses
    /// consecutive seeds.
    ///
    /// # Errors
    /// [`Failure::Usage`] if the campaign is invalid or has no units.
    pub fn make(
        file: &CampaignFile,
        night: &str,
        first_seed: Option<u64>,
        registry: &Registry,
    ) -> Result<Self> {
        check_night(night)?;
        check_size(file, first_seed)?;
        // A hunt's corpus and a comparison's evidence gain nothing from the same runs.
        let date: String = night.chars().filter(char::is_ascii_digit).collect();
        let seed = first_seed.or(date.parse().ok()).unwrap_or(1);
        let mut units = Vec::from_iter(
            comparisons::units(file, seed, registry)?
                .into_iter()
                .map(|unit| (0, unit)),
        );
        for (number, matrix) in (1..).zip(&file.matrix) {
            let of_matrix = matrix::units(matrix, first_seed, registry)
                .map_err(|failure| Failure::Usage(format!("in matrix {number}: {failure}")))?;
            units.extend(of_matrix);
        }
        // Hunts run last and use the remaining time.
        let hunt_units = hunts::units(file, seed, registry)?;
        units.extend(hunt_units.into_iter().map(|unit| (usize::MAX, unit)));
        disambiguate_system_names(&mut units)?;
        let mut seen = BTreeSet::new();
        let all = units.len();
        units.retain(|(_, unit)| seen.insert(unit.id.clone()));
        if units.is_empty() {
            return Err(Failure::Usage(format!(
                "the campaign {} has no units; it needs a [[matrix]], a [[compare]] or a [[hunt]] with `systems`",
                file.name
            )));
        }
        if units.len() < all {
            output::note(&format!(
                "note: {} planned twice, and run once",
                output::plural((all - units.len()) as u64, "unit")
            ));
        }
        // Order by seed index, so that a run that stops early has covered all cells evenly.
        units.sort_by_key(|(repeat, _)| *repeat);
        let header = Header {
            format: FORMAT.to_owned(),
            version: match (file.compare.is_empty(), file.hunt.is_empty()) {
                (true, true) => VERSION_WITHOUT_HUNTS,
                (true, false) => VERSION_WITHOUT_COMPARISONS,
                (false, _) => VERSION,
            },
            hash: String::new(),
            campaign: file.name.clone(),
            night: night.to_owned(),
            units: units.len(),
            budget: file.budget,
            thresholds: file.thresholds,
        };
        let mut plan = Self {
            header,
            units: units.into_iter().map(|(_, unit)| unit).collect(),
        };
        plan.header.hash = plan.content_hash();
        Ok(plan)
    }

    /// The units that are executed together with the one at this position: those of its comparison, or itself.
    pub(crate) fn group(&self, place: usize) -> std::ops::Range<usize> {
        match &self.units[place].compared {
            Some(it) => place - it.position..place - it.position + it.options.systems.len(),
            None => place..place + 1,
        }
    }

    /// Whether the unit at this position belongs to a shard.
    pub(crate) fn is_in_shard(&self, place: usize, partition: Partition) -> bool {
        partition.has(self.group(place).start)
    }

    /// The file's text.
    #[must_use]
    pub fn text(&self) -> String {
        let mut text = line(&self.header);
        for unit in &self.units {
            text += &line(unit);
        }
        text
    }

    /// Reads a plan from a file.
    ///
    /// # Errors
    /// [`Failure::Input`] if it is unreadable, not a plan, modified, truncated, or from a newer version.
    pub fn read(path: &Path) -> Result<Self> {
        let fail = |error: &dyn std::fmt::Display| Failure::Input(format!("{}: {error}", path.display()));
        let text = fs::read_to_string(path).map_err(|error| fail(&error))?;
        Self::parse(&text).map_err(|problem| fail(&problem))
    }

    /// Parses a plan.
    ///
    /// # Errors
    /// A message that states why the plan is invalid.
    pub fn parse(text: &str) -> std::result::Result<Self, String> {
        #[derive(Deserialize)]
        struct Kind {
            format: String,
            version: u32,
        }
        let mut lines = (1..).zip(text.lines());
        let first = lines.next().map_or("", |(_, first)| first);
        let kind: Kind = serde_json::from_str(first).map_err(|_| "this is not a campaign plan".to_owned())?;
        if kind.format != FORMAT {
            return Err("this is not a campaign plan".to_owned());
        }
        if kind.version > VERSION {
            return Err(format!(
                "the plan has version {}, but this program supports only up to {VERSION}; upgrade Splitbrain",
                kind.version
            ));
        }
        let header: Header =
            serde_json::from_str(first).map_err(|error| format!("line 1 is not a valid header: {error}"))?;
        let units = lines
            .map(|(number, text)| {
                serde_json::from_str(text)
                    .map_err(|error| format!("line {number} is not a valid unit: {error}"))
            })
            .collect::<std::result::Result<Vec<Unit>, String>>()?;
        let mut plan = Self { header, units };
        if plan.units.len() != plan.header.units || plan.content_hash() != plan.header.hash {
            return Err(
                "the plan was changed or truncated: its hash does not match; recreate it with `splitbrain campaign plan`"
                    .to_owned(),
            );
        }
        for word in plan.units.iter_mut().flat_map(|unit| &mut unit.arguments) {
            *word = migrate::argument(word);
        }
        Ok(plan)
    }

    /// The hash of the plan, excluding the hash field.
    pub(super) fn content_hash(&self) -> String {
        let mut unhashed = self.clone();
        unhashed.header.hash = String::new();
        for word in unhashed.units.iter_mut().flat_map(|unit| &mut unit.arguments) {
            *word = migrate::hashed_argument(word);
        }
        sha256(unhashed.text().as_bytes())
    }
}

/// The SHA-256 in hexadecimal digits.
pub(crate) fn sha256(bytes: &[u8]) -> String {
    hex::encode(Sha256::digest(bytes))
}

fn line(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("a plan is plain data") + "\n"
}

/// Results and signatures are grouped by system name, so different systems need different names. A file that shares its
/// name with a built-in system of the same campaign gets a suffix.
fn disambiguate_system_names(units: &mut [(usize, Unit)]) -> Result<()> {
    let built_in = units.iter().filter(|(_, unit)| unit.described_by.is_none());
    let built_in: BTreeSet<String> = built_in.map(|(_, unit)| unit.system.clone()).collect();
    let mut files = BTreeMap::new();
    for (_, unit) in units {
        let Some(file) = &unit.described_by else { continue };
        let first = files
            .entry(unit.system.clone())
            .or_insert_with(|| file.path.clone());
        if *first != file.path {
            return Err(catalog::duplicate_name(
                &unit.system,
                &first.to_string_lossy(),
                &file.path.to_string_lossy(),
            ));
        }
        if built_in.contains(&unit.system) {
            unit.system += catalog::FILE_SUFFIX;
        }
    }
    Ok(())
}

/// Rejects a campaign with too many units before building them exhausts memory.
fn check_size(file: &CampaignFile, first_seed: Option<u64>) -> Result<()> {
    let mut units = 0_usize;
    for (number, matrix) in (1..).zip(&file.matrix) {
        let of_matrix = matrix::count(matrix, first_seed)
            .map_err(|failure| Failure::Usage(format!("in matrix {number}: {failure}")))?;
        units = units.saturating_add(of_matrix);
    }
    if units <= UNITS_MAX {
        return Ok(());
    }
    Err(Failure::Usage(format!(
        "the campaign {} has {units} units, and the limit is {UNITS_MAX}; lower `repeats`, or split the campaign",
        file.name
    )))
}

/// Whether this is a valid calendar date.
fn is_valid_date(year: &str, month: &str, day: &str) -> bool {
    let number = |text: &str| text.parse::<u32>().unwrap_or_default();
    let (year, month, day) = (number(year), number(month), number(day));
    let is_leap_year = year.is_multiple_of(4) && (!year.is_multiple_of(100) || year.is_multiple_of(400));
    let days = match month {
        2 if is_leap_year => 29,
        2 => 28,
        4 | 6 | 9 | 11 => 30,
        1..=12 => 31,
        _ => 0,
    };
    (1..=days).contains(&day)
}

/// Campaign runs are ordered by label, so labels must be dates. Several runs on one day add a counter, `2026-01-31.2`,
/// or their start time, `2026-01-31.0117`.
pub(crate) fn check_night(night: &str) -> Result<()> {
    let date = night.split('.').next().unwrap_or_default();
    let parts: Vec<&str> = date.split('-').collect();
    let digits = |part: &str, count| part.len() == count && part.bytes().all(|byte| byte.is_ascii_digit());
    let is_date = matches!(parts[..], [year, month, day]
        if digits(year, 4) && digits(month, 2) && digits(day, 2) && is_valid_date(year, month, day));
    let rest = night.get(date.len()..).unwrap_or_default();
    let has_valid_suffix = match rest.strip_prefix('.') {
        Some(count) => digits(count, 1) || digits(count, 4),
        None => true,
    };
    if is_date && has_valid_suffix {
        return Ok(());
    }
    Err(Failure::Usage(format!(
        "`{night}` is not a valid date: write 2026-01-31, or 2026-01-31.2 or 2026-01-31.0117 for several runs on one day"
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = "name = \"x\"\nbudget = \"1h\"\n[[matrix]]\nsystems = [\"raft\", \"zab\"]\n\
                        nemeses = [[\"partition\"], []]\nnodes = [3, 5]\nfirst-seed = 1\nrepeats = 3\n\
                        time-limit = \"5s\"\n";

    fn plan(text: &str) -> Result<Plan> {
        Plan::make(
            &CampaignFile::parse(text).unwrap(),
            "2026-01-31",
            None,
            &Registry::default(),
        )
    }

    #[test]
    fn a_stored_plan_with_a_former_option_name_is_the_same_plan() {
        let text = "name = 'x'\n[[matrix]]\nsystems = ['raft']\nrun.consistency = 'legal'";
        let plan = Plan::make(
            &CampaignFile::parse(text).unwrap(),
            "2026-01-31",
            None,
            &Registry::default(),
        )
        .unwrap();
        let stored = plan.text().replace("--consistency=", "--claim=");
        assert_ne!(stored, plan.text());
        assert_eq!(
            sha256(stored.replace(&plan.header.hash, "").as_bytes()),
            plan.header.hash
        );
        assert_eq!(Plan::parse(&stored).unwrap(), plan);
    }

    #[test]
    fn a_plan_round_trips_and_is_deterministic() {
        let original = plan(FILE).unwrap();
        assert_eq!(original.units.len(), 2 * 2 * 2 * 3);
        assert_eq!(Plan::parse(&original.text()).unwrap(), original);
        assert_eq!(plan(FILE).unwrap().text(), original.text());
        let ids: BTreeSet<_> = original.units.iter().map(|unit| &unit.id).collect();
        assert_eq!(ids.len(), original.units.len());
        let cells: BTreeSet<_> = original.units.iter().map(|unit| &unit.cell).collect();
        assert_eq!(cells.len(), 8);
    }

    #[test]
    fn unit_ids_are_stable_across_dates_and_campaigns() {
        let original = plan(FILE).unwrap();
        let smaller = FILE
            .replace("name = \"x\"", "name = \"y\"")
            .replace("nodes = [3, 5]", "nodes = [5]");
        let other = Plan::make(
            &CampaignFile::parse(&smaller).unwrap(),
            "2026-02-01",
            None,
            &Registry::default(),
        )
        .unwrap();
        assert_ne!(original.header.hash, other.header.hash);
        assert!(other.units.iter().all(|unit| original.units.contains(unit)));
    }

    #[test]
    fn every_cell_is_tried_once_before_any_is_tried_twice() {
        let original = plan(FILE).unwrap();
        let first: BTreeSet<_> = original.units[..8].iter().map(|unit| &unit.cell).collect();
        assert_eq!(first.len(), 8);
        assert!(original.units[..8].iter().all(|unit| unit.seed == 1));
    }

    #[test]
    fn a_modified_or_truncated_plan_is_detected() {
        let text = plan(FILE).unwrap().text();
        let changed = text.replacen("\"seed\":2", "\"seed\":9", 1);
        let truncated = &text[..text.trim_end().rfind('\n').unwrap() + 1];
        for bad in [changed.as_str(), truncated] {
            assert!(Plan::parse(bad).unwrap_err().contains("changed or truncated"));
        }
        assert!(
            Plan::parse(&text[..text.len() - 5])
                .unwrap_err()
                .contains("line 25")
        );
        let newer = text.replacen("\"version\":1", "\"version\":4", 1);
        assert!(Plan::parse(&newer).unwrap_err().contains("upgrade Splitbrain"));
        for other in ["", "{}", "hello", "{\"format\":\"x\",\"version\":1}"] {
            assert!(
                Plan::parse(other).unwrap_err().contains("not a campaign plan"),
                "{other}"
            );
        }
    }

    #[test]
    fn the_bundled_campaigns_can_be_planned() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        for (path, name, units) in [
            ("campaigns/smoke.toml", "smoke", 12..=12),
            ("campaigns/nightly.toml", "nightly", 200..=1_000),
            ("deploy/kubernetes/nightly.toml", "nightly", 200..=1_000),
        ] {
            let file = CampaignFile::read(&root.join(path)).unwrap();
            let plan = Plan::make(&file, "2026-01-31", None, &Registry::default()).unwrap();
            assert_eq!(plan.header.campaign, name);
            assert!(units.contains(&plan.units.len()), "{path}: {}", plan.units.len());
        }
    }

    #[test]
    fn a_plan_of_released_systems_names_their_versions() {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../campaigns/released.toml");
        let mut text = fs::read_to_string(path).unwrap();
        // Resolving `@newest` requires network access.
        for named in ["etcd@3.5.1", "zookeeper@3.9.5", "nats@2.15.1"] {
            let (system, _) = named.split_once('@').unwrap();
            text = text.replace(&format!("{system}@newest"), named);
        }
        let plan = plan(&text).unwrap();
        assert_eq!(plan.units.len(), 18 + 3);
        let is_named = |unit: &Unit| unit.arguments.contains(&format!("--system={}", unit.system));
        assert!(plan.units.iter().all(is_named), "{:?}", plan.units[0]);
        assert!(plan.units.iter().all(|unit| unit.system.contains('@')));
    }

    #[test]
    fn too_many_units_are_rejected_before_they_are_built() {
        let matrix = |nodes, repeats| {
            format!("[[matrix]]\nsystems = [\"raft\"]\nnodes = {nodes}\nrepeats = {repeats}\n")
        };
        for (matrices, expected) in [
            (matrix("[3]", "99999999999"), "`repeats` is 99999999999"),
            (matrix("[3, 5]", "60000"), "has 120000 units"),
            (
                matrix("[3]", "60000") + &matrix("[5]", "60000"),
                "has 120000 units",
            ),
        ] {
            let message = plan(&format!("name = \"x\"\n{matrices}"))
                .unwrap_err()
                .to_string();
            assert!(
                message.contains(expected) && message.contains("100000"),
                "{message}"
            );
        }
    }

    #[test]
    fn labels_must_be_dates() {
        for good in [
            "2026-01-31",
            "2026-12-01.2",
            "2026-12-01.0117",
            "2028-02-29",
            "2000-02-29",
        ] {
            assert!(check_night(good).is_ok(), "{good}");
        }
        for bad in [
            "",
            "today",
            "2026-1-31",
            "2026-13-01",
            "2026-01-32",
            "2026-02-29",
            "1900-02-29",
            "2026-04-31",
            "2026-00-10",
            "2026-01-00",
            "2026-01-31.10",
            "31.01.2026",
            "2026-01-31/..",
        ] {
            assert!(check_night(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn a_campaign_without_units_is_rejected() {
        for text in ["name = \"x\"", "name = \"x\"\n[[matrix]]\nseeds = [1]"] {
            assert!(
                plan(text).unwrap_err().to_string().contains("`systems`"),
                "{text}"
            );
        }
    }
}
