//! Varying the options of a system between runs. Small thresholds make rare code, such as snapshots, run often (Groce et al.,
//! "Swarm Testing", ISSTA 2012).

use std::collections::BTreeMap;

use serde::Serialize;

use super::trial::Trial;
use crate::workload::Random;
use splitbrain_systems::TestedSystem;

const FLAG: &str = "option";
const FAILED_STARTS_MAX: u32 = 2;

/// The options that vary, each with its values besides the default.
#[derive(Debug, Default)]
pub(super) struct Swarm(BTreeMap<String, Vec<String>>);

impl Swarm {
    /// The lists of a system's file, except those of the `fixed` options, which are given as `NAME=VALUE`.
    pub(super) fn new(system: &TestedSystem, fixed: &[String]) -> Self {
        let mut lists = system.spec().swarm_options();
        lists.retain(|name, _| !fixed.iter().any(|option| option.split('=').next() == Some(name)));
        Self(
            lists
                .into_iter()
                .map(|(name, values)| (name.to_owned(), values))
                .collect(),
        )
    }

    /// Gives each option one of its values or its default, all equally often.
    pub(super) fn vary(&self, trial: &mut Trial, random: &mut Random) {
        for (name, values) in &self.0 {
            let value = values.get(random.below(values.len() as u64 + 1) as usize);
            trial
                .load
                .extend(value.map(|value| (FLAG.to_owned(), setting(name, value))));
        }
    }

    /// Gives each option its first value.
    pub(super) fn choose_first(&self, trial: &mut Trial) {
        let first = self
            .0
            .iter()
            .filter_map(|(name, values)| Some(setting(name, values.first()?)));
        trial.load.extend(first.map(|text| (FLAG.to_owned(), text)));
    }

    /// Every value, as `NAME=VALUE`.
    fn settings(&self) -> impl Iterator<Item = String> {
        let lists = self.0.iter();
        lists.flat_map(|(name, values)| values.iter().map(|value| setting(name, value)))
    }
}

/// The runs with one value of an option.
#[derive(Clone, Copy, Debug, Default, Serialize)]
struct Attempts {
    started: u32,
    failed_to_start: u32,
}

/// The runs with each varied value, by `NAME=VALUE`.
#[derive(Debug, Default, Serialize)]
pub(super) struct Starts(BTreeMap<String, Attempts>);

impl Starts {
    pub(super) fn new(swarm: &Swarm) -> Self {
        Self(swarm.settings().map(|text| (text, Attempts::default())).collect())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn learn(&mut self, trial: &Trial, has_started: bool) {
        for setting in settings(trial) {
            let attempts = self.0.entry(setting.to_owned()).or_default();
            attempts.started += u32::from(has_started);
            attempts.failed_to_start += u32::from(!has_started);
        }
    }

    /// The error for the values with which the system has failed to start repeatedly, and has never started.
    pub(super) fn error(&self) -> Option<String> {
        let invalid = self.never_started(FAILED_STARTS_MAX)?;
        Some(format!(
            "the system never started with {invalid}; remove the value from [swarm], or see why with `run --option`"
        ))
    }

    /// The sentence of the summary about the values that no run has tested.
    pub(super) fn untested(&self) -> Option<String> {
        let untested = self.never_started(0)?;
        Some(match self.never_started(1) {
            Some(failed) => format!(
                "No run tested {untested}. The system failed to start with {failed}; see why with `run --option`."
            ),
            None => format!("No run tested {untested}; raise --budget, or use --option."),
        })
    }

    fn never_started(&self, failures_min: u32) -> Option<String> {
        let values = self.0.iter();
        let values = values.filter(|(_, it)| it.started == 0 && it.failed_to_start >= failures_min);
        let values: Vec<&str> = values.map(|(setting, _)| setting.as_str()).collect();
        (!values.is_empty()).then(|| values.join(" or "))
    }
}

fn setting(name: &str, value: &str) -> String {
    format!("{name}={}", value.replace(',', ",,"))
}

fn settings(trial: &Trial) -> impl Iterator<Item = &str> {
    trial
        .load
        .iter()
        .filter(|(flag, _)| flag == FLAG)
        .map(|(_, text)| text.as_str())
}

/// The workload, the size and the varied options of a run, as a clause. A finding may depend on them.
pub(super) fn cluster(trial: &Trial) -> String {
    let mut nodes = crate::output::plural(trial.nodes.into(), "node");
    if let Some(workload) = trial.workload().filter(|it| *it != "register") {
        nodes = format!("the workload {workload} on {nodes}");
    }
    match settings(trial).collect::<Vec<_>>().join(",") {
        options if options.is_empty() => format!("the run had {nodes}"),
        options => format!("the run had {nodes} and --option {options}"),
    }
}

/// Why a run failed, beginning with its varied options, which may be the cause.
pub(super) fn with_options(trial: &Trial, reason: &str) -> String {
    match settings(trial).collect::<Vec<_>>().join(",") {
        options if options.is_empty() => reason.to_owned(),
        options => format!("with --option {options}: {reason}"),
    }
}

#[cfg(test)]
mod tests {
    use splitbrain_runner::config::registry::Registry;
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn only_a_value_that_never_starts_is_an_error() {
        let with = |values: &[&str]| Trial {
            load: values
                .iter()
                .map(|it| (FLAG.to_owned(), (*it).to_owned()))
                .collect(),
            ..Trial::default()
        };
        let lists = [("size", vec!["1".to_owned()]), ("batch", vec!["0".to_owned()])];
        let mut starts = Starts::new(&Swarm(
            lists.map(|(name, values)| (name.to_owned(), values)).into(),
        ));
        assert!(starts.untested().unwrap().contains("tested batch=0 or size=1;"));
        starts.learn(&with(&["size=1"]), true);
        starts.learn(&with(&["size=1", "batch=0"]), false);
        assert_eq!(starts.error(), None);
        assert!(
            starts
                .untested()
                .unwrap()
                .contains("failed to start with batch=0;")
        );
        starts.learn(&with(&["size=1", "batch=0"]), false);
        assert!(starts.error().unwrap().contains("with batch=0;"));
    }

    #[test]
    fn every_value_and_the_default_are_drawn_unless_the_user_has_set_the_option() {
        let etcd = Registry::default().system("etcd").unwrap();
        let fixed = [
            "experimental-compaction-batch-limit=5",
            "value-bytes-max=0",
            "compaction=true",
            "progress-requests=true",
        ];
        let swarm = Swarm::new(&etcd, &fixed.map(str::to_owned));
        let mut random = Random::new(1, "swarm");
        let draw = |_| {
            let mut trial = Trial::default();
            swarm.vary(&mut trial, &mut random);
            with_options(&trial, "")
        };
        let expected = [
            "",
            "with --option snapshot-count=1000: ",
            "with --option snapshot-count=50: ",
        ];
        assert_eq!(
            (0..50).map(draw).collect::<BTreeSet<_>>(),
            expected.map(str::to_owned).into()
        );
    }
}
