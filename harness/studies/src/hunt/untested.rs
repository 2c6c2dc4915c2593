//! What no run of a hunt has tested yet. Each run tests only some of its read modes, workloads and types of fault.

use std::collections::{BTreeMap, BTreeSet};

use splitbrain_nemesis::schedule::FaultKind;
use splitbrain_reports::assessment::{Gap, Limit};
use splitbrain_reports::results::{ClaimVerdict, FaultRecord, JOINT, RunResults};

use super::field::Field;
use super::generator::DEFAULT_KINDS;
use super::record::UNFINISHED;
use super::{HuntOptions, loads};

/// The name of the limit that lists the untested types of fault.
pub(crate) const UNTESTED_FAULTS: &str = "untested-faults";

#[derive(Debug, Default)]
pub(super) struct Untested {
    /// The read modes without a decided claim in a complete run.
    pub(super) read_modes: Vec<String>,
    /// Those that no such run has tested with a fault.
    modes_without_faults: Vec<String>,
    /// Whether the hunt injects faults, so that a run without one does not test its workload.
    needs_faults: bool,
    /// The workloads without a complete run.
    pub(super) workloads: Vec<&'static str>,
    /// Whether a pass requires a complete run with the defaults of `run`, and there has been none.
    pub(super) default_run: bool,
    /// By type, why a fault had no effect.
    no_effect: BTreeMap<String, String>,
    /// The types of fault that took effect in no complete run.
    kinds: Vec<FaultKind>,
    /// Those that no run has injected at all.
    pub(super) untried_kinds: Vec<FaultKind>,
    /// Those that the user has named.
    requested: Vec<FaultKind>,
    /// Whether the user has selected strategies, which need not use every read mode and type of fault.
    is_partial: bool,
}

impl Untested {
    pub(super) fn new(field: &Field, options: &HuntOptions, needs_faults: bool) -> Self {
        let kinds = Vec::from_iter(field.kinds.iter().map(|(kind, _)| *kind));
        let is_named = |kind: &FaultKind| !options.nemesis.is_empty() || *kind == FaultKind::Upgrade;
        let requested = Vec::from_iter(kinds.iter().copied().filter(is_named));
        let read_modes = loads::read_modes(field, &requested);
        Self {
            modes_without_faults: read_modes.clone(),
            read_modes,
            needs_faults,
            workloads: field.workloads.iter().map(|it| it.name).collect(),
            untried_kinds: kinds.clone(),
            kinds,
            requested,
            is_partial: options.crash_points || !options.strategy.is_empty(),
            ..Self::default()
        }
    }

    pub(super) fn requested_kinds(&self) -> impl Iterator<Item = FaultKind> {
        self.kinds
            .iter()
            .copied()
            .filter(|kind| self.requested.contains(kind))
    }

    /// Whether a pass still requires a run of this workload.
    pub(super) fn requires(&self, workload: &str) -> bool {
        !self.is_partial && self.workloads.contains(&workload)
    }

    /// Whether a workload, or a type of fault that the user has named, is still untested.
    pub(super) fn has_requests(&self) -> bool {
        self.requested_kinds().next().is_some() || !self.workloads.is_empty()
    }

    /// Whether a pass still requires a run that upgrades every node.
    pub(super) fn awaits_upgrade(&self) -> bool {
        !self.is_partial && self.kinds.contains(&FaultKind::Upgrade)
    }

    pub(super) fn learn(&mut self, results: &RunResults, workload: Option<&str>, is_complete: bool) {
        self.untried_kinds
            .retain(|kind| results.faults.iter().all(|it| it.kind != kind.name()));
        if !is_complete {
            return;
        }
        let decided = results
            .claims
            .iter()
            .filter(|it| it.verdict != ClaimVerdict::Unknown);
        let decided = BTreeSet::from_iter(decided.flat_map(|it| it.read_mode.split(JOINT)));
        self.read_modes.retain(|mode| !decided.contains(mode.as_str()));
        let reason = |it: &FaultRecord| Some((it.kind.clone(), it.no_effect.clone()?));
        self.no_effect.extend(results.faults.iter().filter_map(reason));
        let effective = results
            .faults
            .iter()
            .filter(|it| it.took_effect() && it.rejection.is_none());
        let effective = BTreeSet::from_iter(effective.map(|it| it.kind.as_str()));
        if !self.needs_faults || !effective.is_empty() {
            self.workloads.retain(|name| Some(*name) != workload);
            self.modes_without_faults
                .retain(|mode| !decided.contains(mode.as_str()));
        }
        self.kinds.retain(|kind| {
            !effective.contains(kind.name()) || *kind == FaultKind::Upgrade && !has_upgraded_all(results)
        });
    }

    pub(super) fn gaps(&self) -> Vec<Gap> {
        let kinds = Vec::from_iter(self.requested_kinds().map(FaultKind::name));
        let of_names = [
            (
                "read mode",
                &Vec::from_iter(self.read_modes.iter().map(String::as_str)),
                "read-mode",
            ),
            ("fault", &kinds, "nemesis"),
            ("workload", &self.workloads, "workload"),
        ];
        let of_names = of_names
            .into_iter()
            .filter(|(_, names, _)| !self.is_partial && !names.is_empty());
        let of_names = of_names.map(|(what, names, flag)| {
            let fix = format!("raise --budget, or see why with `run --{flag} {}`", names[0]);
            let scope = match flag {
                "nemesis" if self.awaits_upgrade() => " An upgrade counts only if it reaches every node.",
                "workload" if self.needs_faults => " A run counts only if a fault took effect.",
                _ => "",
            };
            Gap::new(
                UNFINISHED,
                format!(
                    "No complete run tested the {what} {}; {fix}.{scope}",
                    names.join(" or ")
                ),
                Some(fix),
            )
        });
        // This gap does not depend on the strategies, because the fault was injected.
        let without_effect = kinds.iter().filter_map(|kind| {
            let detail = format!(
                "In a run, {kind} had no effect, because {}.",
                self.no_effect.get(*kind)?
            );
            Some(Gap::new(UNFINISHED, detail, None))
        });
        let default_run = self.default_run.then(|| {
            let fix = format!(
                "raise --budget, or see why with `run --nemesis {}`",
                DEFAULT_KINDS.map(FaultKind::name).join(",")
            );
            Gap::new(
                UNFINISHED,
                format!("The default run was not completed; {fix}."),
                Some(fix),
            )
        });
        without_effect.chain(default_run).chain(of_names).collect()
    }

    /// The untested types of fault that a pass does not require. As a limit, they reach the report of a campaign too.
    pub(super) fn limit(&self) -> Option<Limit> {
        let is_optional = |kind: &&FaultKind| self.is_partial || !self.requested.contains(kind);
        let names = Vec::from_iter(self.kinds.iter().filter(is_optional).map(|kind| kind.name()));
        let detail = format!("no complete run tested these faults: {}", names.join(", "));
        (!names.is_empty()).then(|| Limit::of_run(UNTESTED_FAULTS, detail, None))
    }

    /// Sentences about the read modes and workloads that do not prevent a pass.
    pub(super) fn omissions(&self) -> Vec<String> {
        let others = (self.is_partial && !self.read_modes.is_empty()).then(|| {
            format!(
                "Read modes that no complete run tested: {}.",
                self.read_modes.join(", ")
            )
        });
        let scope = if self.needs_faults { " with a fault" } else { "" };
        let workloads = (self.is_partial && !self.workloads.is_empty()).then(|| {
            format!(
                "Workloads without a complete run{scope}: {}. Select one with --workload.",
                self.workloads.join(", ")
            )
        });
        let mut modes = self.modes_without_faults.clone();
        modes.retain(|mode| !self.read_modes.contains(mode));
        let modes = (!modes.is_empty()).then(|| {
            format!(
                "Read modes that were tested only without faults: {}.",
                modes.join(", ")
            )
        });
        workloads.into_iter().chain(others).chain(modes).collect()
    }
}

/// An upgrade changes the version of its node even if another fault prevents the proof of the restart.
fn has_upgraded_all(results: &RunResults) -> bool {
    let upgrades = results
        .faults
        .iter()
        .filter(|it| it.kind == FaultKind::Upgrade.name());
    BTreeSet::from_iter(upgrades.flat_map(|it| &it.nodes)).len() >= results.nodes.len()
}

#[cfg(test)]
mod tests {
    use splitbrain_reports::assessment::{Finding, FindingKind};

    use super::*;
    use crate::samples;

    fn run(read_mode: &str, kind: FaultKind) -> RunResults {
        let mut results = samples::run(&[Finding::new(FindingKind::Violation, read_mode, "", "")]);
        results.claims[0].verdict = ClaimVerdict::Valid;
        results.faults = vec![FaultRecord {
            kind: kind.name().to_owned(),
            proven: true,
            ..FaultRecord::default()
        }];
        results
    }

    #[test]
    fn a_pass_requires_the_default_run_and_every_workload_unless_strategies_are_selected() {
        let mut untested = Untested {
            workloads: vec!["set"],
            default_run: true,
            ..Untested::default()
        };
        let gaps = untested.gaps();
        assert!(gaps[0].detail.contains("default run") && gaps[1].detail.contains("workload set"));
        (untested.is_partial, untested.default_run) = (true, false);
        assert!(untested.gaps().is_empty());
        assert!(untested.omissions()[0].contains("complete run: set."));
    }

    #[test]
    fn a_gap_stays_open_until_a_complete_run_closes_it() {
        use FaultKind::{Kill, Pause, Power};
        let mut untested = Untested {
            read_modes: vec!["a".to_string(), "b".to_string()],
            workloads: vec!["set"],
            kinds: vec![Kill, Pause, Power],
            requested: vec![Kill, Power],
            ..Untested::default()
        };
        let mut gaps_after = |results: RunResults, is_complete| {
            untested.learn(&results, Some("set"), is_complete);
            Vec::from_iter(untested.gaps().into_iter().map(|it| it.detail)).join(" ")
        };
        let gaps = gaps_after(run("a", Kill), false);
        assert!(gaps.contains("a or b") && gaps.contains("workload set"), "{gaps}");
        let gaps = gaps_after(run("a", Kill), true);
        assert!(
            ["mode b;", "fault power;"].iter().all(|it| gaps.contains(it)),
            "{gaps}"
        );
        let mut idle = run("b", Power);
        idle.faults[0].no_effect = Some("n1 has no files".to_owned());
        let gaps = gaps_after(idle, true);
        assert!(
            gaps.contains("fault power;") && gaps.contains("because n1 has no files"),
            "{gaps}"
        );
        let mut rejected = run("b", Power);
        rejected.faults[0].rejection = Some(String::new());
        assert!(gaps_after(rejected, true).contains("fault power;"));
        assert_eq!(gaps_after(run("b", Power), true), "");
        assert_eq!(
            untested.limit().unwrap().detail,
            "no complete run tested these faults: pause"
        );
    }

    #[test]
    fn without_episodes_most_bursts_take_a_fault_until_it_is_tried() {
        let mut field = Field::unrestricted("raft");
        field.untested.untried_kinds = vec![FaultKind::Terminate];
        let count = |field: &Field, has_episodes| {
            let mut random = crate::workload::Random::new(1, "test");
            let swarms = (0..100).map(|_| field.swarm(has_episodes, &mut random));
            swarms.filter(|it| it.contains(&FaultKind::Terminate)).count()
        };
        assert!(count(&field, false) > 60 && count(&field, true) < 30);
        let mut idle = run("a", FaultKind::Terminate);
        idle.faults[0].no_effect = Some("n1 was down".to_owned());
        field.untested.learn(&idle, None, true);
        assert!(count(&field, false) < 30);
    }

    #[test]
    fn an_upgrade_is_tested_only_if_one_run_upgrades_every_node() {
        let mut untested = Untested {
            kinds: vec![FaultKind::Upgrade],
            ..Untested::default()
        };
        let mut awaits_after = |nodes: [&str; 2]| {
            let mut results = run("a", FaultKind::Upgrade);
            let upgrade = |node: &str| FaultRecord {
                nodes: vec![node.to_owned()],
                ..results.faults[0].clone()
            };
            let faults = nodes.map(upgrade);
            results.faults = faults.into();
            results.nodes = vec!["n1".to_owned(), "n2".to_owned()];
            untested.learn(&results, None, true);
            untested.awaits_upgrade()
        };
        assert!(awaits_after(["n1", "n1"]) && awaits_after(["n2", "n2"]));
        assert!(!awaits_after(["n1", "n2"]));
    }

    #[test]
    fn a_run_without_faults_does_not_test_a_workload() {
        let mut untested = Untested {
            modes_without_faults: vec!["a".to_string()],
            needs_faults: true,
            workloads: vec!["set"],
            ..Untested::default()
        };
        assert!(
            untested
                .gaps()
                .iter()
                .any(|it| it.detail.contains("workload set"))
        );
        let mut results = run("a", FaultKind::Kill);
        for (proven, open) in [(false, (1, 1)), (true, (0, 0))] {
            results.faults[0].proven = proven;
            untested.learn(&results, Some("set"), true);
            assert_eq!((untested.gaps().len(), untested.omissions().len()), open);
        }
    }
}
