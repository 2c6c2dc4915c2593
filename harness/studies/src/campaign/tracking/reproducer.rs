//! A test that shows a bug. It is stored in the database, so it does not depend on any run directory.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::bugs::{FailureRate, Faults};
use crate::campaign::execution::builds::Target;
use crate::campaign::planning::plan::{Unit, sha256};
use crate::executor::run_command;
use crate::failure::{Failure, Result};
use crate::store::RunFolder;
use crate::test_file::Test;
use crate::{rerun, schedule_file};

/// The options that say where a run's files are, and not what it tests.
const LOCATIONS: [&str; 3] = ["--store=", "--name=", "--schedule="];
/// What a run takes beyond its load, roughly.
const OVERHEAD: Duration = Duration::from_secs(3);

const FAULT_OPTIONS: [&str; 4] = ["--nemesis=", "--fault-", "--timing=", "--writes-avoid-faults="];

/// The options of `run` and the fault schedule of a test, with its record of failing.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct Reproducer {
    /// The target that it was found with.
    pub(crate) target: Target,
    /// The other options.
    pub(crate) arguments: Vec<String>,
    /// The text of its schedule file, unless the seed determines its faults.
    pub(crate) schedule: Option<String>,
    pub(crate) load_ms: u64,
    pub(crate) rate: FailureRate,
    /// False if release 4c60f84 stored it, whose arguments omit that release's defaults.
    #[serde(default)]
    pub(super) has_current_defaults: bool,
}

impl Reproducer {
    /// The test of a unit that is not a hunt.
    pub(crate) fn of_unit(unit: &Unit) -> Self {
        let (target, arguments) = Target::split(&unit.arguments);
        Self {
            target,
            arguments,
            schedule: None,
            load_ms: unit.time_limit.as_millis(),
            has_current_defaults: true,
            rate: FailureRate::default(),
        }
    }

    /// The test of a stored run. The run may name a copy of the system file, so the caller knows the `target` better.
    pub(super) fn of_run(directory: &Path, target: &Target) -> Result<Self> {
        let mut test = Test::read(&RunFolder::open(directory)?.test_json())?;
        // Another known bug could end each replay early.
        (test.stop_on_violation, test.stops_when_decided) = (false, false);
        let mut words = rerun::words(&test, test.has_all_read_modes);
        words.retain(|word| !LOCATIONS.iter().any(|it| word.starts_with(it)));
        let schedule = || schedule_file::to_toml(&test.schedule, &[], test.first_node());
        Ok(Self {
            target: target.clone(),
            arguments: target.others(&words),
            schedule: test.schedule_file.is_some().then(schedule),
            load_ms: test.time_limit.as_millis(),
            has_current_defaults: true,
            rate: FailureRate::default(),
        })
    }

    /// The same test without any fault.
    pub(super) fn without_faults(&self) -> Self {
        let is_of_faults = |word: &&String| FAULT_OPTIONS.iter().any(|it| word.starts_with(it));
        Self {
            arguments: self
                .arguments
                .iter()
                .filter(|word| !is_of_faults(word))
                .cloned()
                .collect(),
            schedule: None,
            rate: FailureRate::default(),
            ..self.clone()
        }
    }

    /// The same test without these types of fault, if it has some of them and also others.
    pub(super) fn without(&self, faults: &Faults) -> Option<Self> {
        let is_kept = |item: &&str| !faults.contains(item.split([':', '=']).next().unwrap_or_default());
        let kept = |list: &str| Vec::from_iter(list.split(',').filter(is_kept)).join(",");
        let nemesis = self
            .arguments
            .iter()
            .find_map(|it| it.strip_prefix("--nemesis="))?;
        if kept(nemesis).is_empty() || kept(nemesis) == nemesis {
            return None;
        }
        let arguments = self
            .arguments
            .iter()
            .filter_map(|word| match word.split_once('=') {
                Some((flag @ ("--nemesis" | "--fault-weights"), list)) => Some(kept(list))
                    .filter(|it| !it.is_empty())
                    .map(|it| format!("{flag}={it}")),
                _ => Some(word.clone()),
            });
        Some(Self {
            arguments: arguments.collect(),
            rate: FailureRate::default(),
            ..self.clone()
        })
    }

    /// Whether its clients use this read mode. A test that names none has all.
    pub(super) fn has_read_mode(&self, name: &str) -> bool {
        let named = self
            .arguments
            .iter()
            .find_map(|it| it.strip_prefix("--read-mode="));
        named.is_none_or(|list| list.split(',').any(|it| it == name))
    }

    /// Identifies the test, whatever its target and its rate.
    pub(super) fn id(&self) -> String {
        let text = serde_json::to_string(&(&self.arguments, &self.schedule)).expect("they are strings");
        format!("{:.16}", sha256(text.as_bytes()))
    }

    pub(super) fn duration(&self) -> Duration {
        Duration::from_millis(self.load_ms)
    }

    /// How long a run of it takes, roughly.
    pub(super) fn wall_time(&self) -> Duration {
        self.duration() + OVERHEAD
    }

    /// The arguments that give it its original load and faults.
    fn options(&self) -> Vec<String> {
        let has = |prefix: &str| self.arguments.iter().any(|word| word.starts_with(prefix));
        let is_register = self.arguments.iter().any(|word| word == "--workload=register");
        let former_defaults = [
            (
                "--key-distribution=hot-and-cold",
                is_register && !has("--key-distribution="),
            ),
            ("--timing=scheduled", has("--nemesis=") && !has("--timing=")),
        ];
        let added = former_defaults
            .iter()
            .filter(|(_, applies)| *applies && !self.has_current_defaults);
        let added = added.map(|(word, _)| (*word).to_owned());
        self.arguments.iter().cloned().chain(added).collect()
    }

    /// The command that runs it against `target`, in `store`.
    pub(super) fn command(&self, target: &Target, store: &Path) -> Result<Command> {
        let mut command = run_command()?;
        command
            .args(target.arguments())
            .args(target.others(&self.options()))
            .arg("--store")
            .arg(store);
        if let Some(schedule) = &self.schedule {
            let path = store.join(format!("{}.toml", self.id()));
            std::fs::create_dir_all(store).map_err(|error| Failure::not_writable(store, &error))?;
            RunFolder::write(&path, schedule.as_bytes())?;
            command.arg("--schedule").arg(path);
        }
        Ok(command)
    }

    /// The same as a line for a shell, unless it needs a schedule file.
    pub(crate) fn command_line(&self) -> Option<String> {
        let options = self.options();
        let words = self.target.arguments().iter().chain(&options);
        let words: Vec<String> = words.map(|word| rerun::quoted(word)).collect();
        self.schedule
            .is_none()
            .then(|| format!("{} run {}", rerun::program(), words.join(" ")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_released_reproducer_keeps_its_load_and_its_faults() {
        let words = ["--system=raft", "--workload=register", "--nemesis=kill"].map(str::to_owned);
        let (target, arguments) = Target::split(&words);
        let current = Reproducer {
            target,
            arguments,
            schedule: None,
            load_ms: 30_000,
            rate: FailureRate::default(),
            has_current_defaults: true,
        };
        assert_eq!(current.options(), words[1..]);
        let mut stored = serde_json::to_value(&current).unwrap();
        stored
            .as_object_mut()
            .unwrap()
            .remove("has-current-defaults")
            .unwrap();
        let released: Reproducer = serde_json::from_value(stored).unwrap();
        assert_eq!(
            released.options()[2..],
            ["--key-distribution=hot-and-cold", "--timing=scheduled"]
        );
        assert_eq!(released.id(), current.id());
    }
}
