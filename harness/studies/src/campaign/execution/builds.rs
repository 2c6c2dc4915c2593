//! The builds that a nightly run tests. They are identified before its first run, and must not change afterward.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use splitbrain_reports::build::Build;
use splitbrain_runner::build::identify;
use splitbrain_runner::config::registry::Registry;

use crate::campaign::planning::plan::{Plan, Unit};
use crate::campaign::storage::directory::CampaignDirectory;
use crate::campaign::storage::event::Event;
use crate::failure::{Failure, Result};
use crate::options::Options;

/// A version command that prints the time changes its output within this period.
const CLOCK_TICK: Duration = Duration::from_millis(1100);

/// A compared mutant is a target. Other mutants are expected to fail, and have no bugs.
const MUTANT: &str = "--mutant=";

/// The options of a run that select its programs and their settings. Any setting may select a program, as an image tag does.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Target(Vec<String>);

impl Target {
    pub(crate) fn of(unit: &Unit) -> Self {
        let mut target = Self::split(&unit.arguments).0;
        target
            .0
            .retain(|word| unit.mutant.is_none() || !word.starts_with(MUTANT));
        target
    }

    /// Separates the target from the other arguments.
    pub(crate) fn split(arguments: &[String]) -> (Self, Vec<String>) {
        let selects = |word: &String| {
            let prefixes = ["--system=", MUTANT, "--upgrade-to=", "--option="];
            prefixes.iter().any(|it| word.starts_with(it))
        };
        let (target, others) = arguments.iter().cloned().partition(selects);
        (Self(target), others)
    }

    /// The arguments that it does not set itself. They include the settings that a hunt has chosen.
    pub(crate) fn others(&self, arguments: &[String]) -> Vec<String> {
        let is_set = |word: &&String| self.0.iter().any(|own| name_of(own) == name_of(word));
        arguments.iter().filter(|word| !is_set(word)).cloned().collect()
    }

    pub(crate) fn arguments(&self) -> &[String] {
        &self.0
    }

    pub(crate) fn key(&self) -> String {
        self.0.join(" ")
    }

    /// The distinct targets of the units without a mutant, each with its system.
    pub(crate) fn all(plan: &Plan) -> Vec<(&str, Self)> {
        let (mut cells, mut all) = (BTreeSet::new(), Vec::new());
        for unit in plan
            .units
            .iter()
            .filter(|unit| unit.mutant.is_none() && cells.insert(&unit.cell))
        {
            let target = (unit.product(), Self::of(unit));
            all.extend(Some(target).filter(|it| !all.contains(it)));
        }
        all
    }

    /// Its options, except those that name a program or a path.
    pub(crate) fn settings(&self) -> impl Iterator<Item = &String> {
        let is_setting = |it: &&String| {
            it.starts_with("--option=") && !it.starts_with("--option=program=") && !it.contains('/')
        };
        self.0.iter().filter(is_setting)
    }

    /// What reports append to the name of its system.
    pub(crate) fn suffix(&self) -> String {
        suffix_of(&self.key())
    }

    /// Its system with the release, if it has one, and its options.
    pub(crate) fn name(&self, product: &str) -> String {
        let mut systems = self.0.iter().filter_map(|word| word.strip_prefix("--system="));
        let release = systems.find(|it| it.split_once('@').is_some_and(|(name, _)| name == product));
        format!("{}{}", release.unwrap_or(product), self.suffix())
    }

    pub(crate) fn is_upgrade(&self) -> bool {
        self.0.iter().any(|word| word.starts_with("--upgrade-to="))
    }
}

/// The flag of an argument, or the name of the setting that it gives.
fn name_of(word: &str) -> &str {
    let word = word.strip_prefix("--option=").unwrap_or(word);
    word.split_once('=').map_or(word, |(name, _)| name)
}

/// The options in the key of a target, in parentheses, or nothing if it has none.
fn suffix_of(key: &str) -> String {
    let key = format!(" {key}");
    let options = key.split(" --").skip(1).filter(|it| !it.starts_with("system="));
    let options = Vec::from_iter(options.map(|it| it.strip_prefix("option=").unwrap_or(it)));
    match options.is_empty() {
        true => String::new(),
        false => format!(" ({})", options.join(", ")),
    }
}

/// The builds of a nightly run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Builds {
    label: Option<String>,
    /// By the key of a target, its system and its build.
    targets: BTreeMap<String, (String, Build)>,
    /// The keys of the targets whose version command prints the time. Its output cannot identify their builds.
    timed: BTreeSet<String>,
}

impl Builds {
    /// Identifies the programs that a plan would run now.
    pub(crate) fn identify(plan: &Plan, label: Option<&str>, registry: &Registry) -> Self {
        let mut builds = Self {
            label: label.map(str::to_owned),
            ..Self::default()
        };
        let mut versioned = Vec::new();
        for unit in &plan.units {
            if let Entry::Vacant(entry) = builds.targets.entry(Target::of(unit).key()) {
                // On a busy host, the version command can time out.
                let first = Some(current(unit, label, registry)).filter(|it| it.version.is_some());
                let build = first.unwrap_or_else(|| current(unit, label, registry));
                let (_, build) = entry.insert((unit.system.clone(), build));
                versioned.extend(build.version.is_some().then_some(unit));
            }
        }
        if !versioned.is_empty() {
            std::thread::sleep(CLOCK_TICK);
        }
        for unit in versioned {
            let (key, now) = (Target::of(unit).key(), current(unit, label, registry));
            if let Some((_, build)) = builds
                .targets
                .get_mut(&key)
                .filter(|(_, it)| now.version.is_some() && it.version != now.version)
            {
                build.version = None;
                builds.timed.insert(key);
            }
        }
        builds
    }

    /// The builds of a nightly run, which are recorded now unless it has begun before. Without a `label`, the recorded
    /// one stays.
    pub(crate) fn record(
        directory: &CampaignDirectory,
        plan: &Plan,
        label: Option<&str>,
        registry: &Registry,
    ) -> Result<Self> {
        let Some(recorded) = Self::recorded(directory)? else {
            let builds = Self::identify(plan, label, registry);
            return Event::Builds(builds.clone()).store(directory).map(|()| builds);
        };
        match recorded.change(plan, label.or(recorded.label.as_deref()), registry) {
            Some(change) => Err(mixed(&change)),
            None => Ok(recorded),
        }
    }

    /// The builds with which a nightly run has begun.
    pub(crate) fn recorded(directory: &CampaignDirectory) -> Result<Option<Self>> {
        Ok(Event::builds(&Event::all(directory)?).next().cloned())
    }

    /// How the programs of the plan differ from these builds now, if they do.
    pub(crate) fn change(&self, plan: &Plan, label: Option<&str>, registry: &Registry) -> Option<String> {
        self.targets
            .keys()
            .find_map(|key| self.change_of(key, plan, label, registry))
    }

    /// Fails if the programs of a target have changed.
    pub(crate) fn verify(&self, target: &Target, plan: &Plan, registry: &Registry) -> Result<()> {
        self.change_of(&target.key(), plan, self.label.as_deref(), registry)
            .map_or(Ok(()), |change| Err(mixed(&change)))
    }

    fn change_of(&self, key: &str, plan: &Plan, label: Option<&str>, registry: &Registry) -> Option<String> {
        let (system, before) = self.targets.get(key)?;
        let unit = plan.units.iter().find(|unit| Target::of(unit).key() == key)?;
        let mut now = current(unit, label, registry);
        // On a busy host, the version command can time out.
        if self.timed.contains(key) || now.version.is_none() || before.version.is_none() {
            now.version.clone_from(&before.version);
        }
        (now != *before).then(|| format!("the build of {system} has changed from `{before}` to `{now}`"))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.targets.is_empty()
    }

    pub(crate) fn of(&self, target: &Target) -> Build {
        self.by_key(&target.key())
    }

    pub(crate) fn by_key(&self, key: &str) -> Build {
        self.targets
            .get(key)
            .map(|(_, build)| build.clone())
            .unwrap_or_default()
    }

    /// The names of the targets of a system that have this build.
    pub(crate) fn targets_with(&self, system: &str, build: &Build) -> Vec<String> {
        let targets = self
            .targets
            .iter()
            .filter(|(_, it)| it.0 == system && it.1 == *build);
        targets
            .map(|(key, _)| format!("{system}{}", suffix_of(key)))
            .collect()
    }

    /// Each system with its build.
    pub(crate) fn all(&self) -> Vec<&(String, Build)> {
        let mut all: Vec<_> = self.targets.values().collect();
        all.sort_by_key(|(system, _)| system);
        all.dedup();
        all
    }

    /// The name of each target with its build. A system whose targets share one build is named once.
    pub(crate) fn named(&self) -> Vec<(String, &Build)> {
        let mut named = Vec::new();
        for (key, (system, build)) in &self.targets {
            let is_shared = self.targets.values().all(|it| it.0 != *system || it.1 == *build);
            let suffix = if is_shared { String::new() } else { suffix_of(key) };
            named.push((format!("{system}{suffix}"), build));
        }
        named.sort_by(|one, other| one.0.cmp(&other.0));
        named.dedup();
        named
    }

    /// The label that the user has given them.
    pub(crate) fn label(&self) -> Option<String> {
        self.label.clone()
    }
}

/// The build that a unit would test now. If it cannot be identified, the unit's run reports why.
fn current(unit: &Unit, label: Option<&str>, registry: &Registry) -> Build {
    let target = Target::of(unit);
    let arguments = if unit.is_run() {
        &unit.arguments
    } else {
        target.arguments()
    };
    let mut build = Options::from_arguments(arguments)
        .and_then(|options| identify(options, registry))
        .unwrap_or_default();
    build.label = label.map(str::to_owned);
    // It is a part of the same program as its system.
    if let Some(mutant) = target.0.iter().find_map(|word| word.strip_prefix(MUTANT)) {
        build.version = Some(format!("mutant {}", mutant.rsplit('/').next().unwrap_or(mutant)));
    }
    build
}

fn mixed(change: &str) -> Failure {
    Failure::Host {
        problem: format!("{change}, and one nightly run cannot test two builds"),
        fix: Some(
            "restore that build, or start another run with `campaign nightly` or `campaign plan`; if the version \
             command prints the current time, remove that from its output".to_owned(),
        ),
    }
}
