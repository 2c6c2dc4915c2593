//! Stories of several nightly runs, with recorded events instead of processes.

mod gate;
mod identity;
mod states;
mod targets;

use serde_json::json;
use splitbrain_reports::assessment::Finding;
use splitbrain_reports::results::RunVerdict;
use splitbrain_runner::config::registry::Registry;

use super::reproducer::Reproducer;
use super::{Bug, Ledger, State};
use crate::bugs::{Checks, FailureRate, Faults, Occurrence, Replay, Symptom};
use crate::campaign::execution::builds::{Builds, Target};
use crate::campaign::execution::replay::next_replay;
use crate::campaign::output::report::{Directories, Report};
use crate::campaign::output::summary::{FailOn, Findings};
use crate::campaign::planning::file::CampaignFile;
use crate::campaign::planning::plan::{Plan, Unit};
use crate::campaign::storage::event::{CleanRuns, Event, Found, Investigated, Replayed};
use crate::campaign::storage::results::Night;
use crate::campaign::synthetic;
use crate::campaign::tracking::known_issues::KnownIssues;
use crate::exit::Exit;

const CAMPAIGN: &str = "name = 'story'\n[[matrix]]\nsystems = ['raft']\nread-modes = ['log']\n\
                        nemeses = [['kill'], ['partition'], ['kill', 'partition']]\ntime-limit = '9s'";

/// The nightly runs so far. All units of the latest one pass, until they are made to fail.
#[derive(Default)]
struct Story {
    nights: Vec<(Night, Vec<Event>)>,
}

fn faults(kinds: &str) -> Faults {
    kinds.split_whitespace().map(str::to_owned).collect()
}

fn crash(message: &str) -> Symptom {
    Symptom::of_finding(&Finding::crash("n1", Some(message.to_owned()), ""))
}

fn clean_run(unit: &Unit) -> Event {
    let checks = Checks {
        faults: unit.nemesis.iter().cloned().collect(),
        claims: [("log".to_owned(), "linearizable".to_owned())].into(),
        ..Checks::default()
    };
    Event::Clean(CleanRuns {
        unit: unit.id.clone(),
        nonce: 0,
        runs: vec![(checks, 1)],
    })
}

impl Story {
    /// Begins a nightly run with this build. Without one, an earlier release runs it.
    fn night(&mut self, build: Option<&str>) -> &mut Self {
        let date = format!("2026-01-{:02}", self.nights.len() + 1);
        let plan = Plan::make(
            &CampaignFile::parse(CAMPAIGN).unwrap(),
            &date,
            None,
            &Registry::default(),
        )
        .unwrap();
        let pass = |unit| Some(synthetic::record(&plan, unit, RunVerdict::Pass, ""));
        let records = plan.units.iter().map(pass).collect();
        let builds =
            build.map(|label| Event::Builds(Builds::identify(&plan, Some(label), &Registry::default())));
        let events = builds.into_iter().flat_map(|builds| {
            [
                builds,
                Event::Tracking,
                Event::IdentityBySymptom,
                Event::KnownIssuesByReproducer,
            ]
        });
        let clean = plan.units.iter().filter(|_| build.is_some()).map(clean_run);
        let events = events.chain(clean).collect();
        self.nights.push((Night { plan, records }, events));
        self
    }

    fn on(&mut self, build: &str) -> &mut Self {
        self.night(Some(build))
    }

    /// Begins a nightly run with one unit for each target, given as the value of a setting and its build.
    fn on_targets(&mut self, targets: &[(&str, &str)]) -> &mut Self {
        let (night, events) = self.night(None).nights.last_mut().unwrap();
        let test = night.plan.units[0].arguments.clone();
        night.plan.units.truncate(targets.len());
        night.records.truncate(targets.len());
        let mut builds = serde_json::Map::new();
        for (unit, (value, build)) in night.plan.units.iter_mut().zip(targets) {
            unit.arguments.clone_from(&test);
            unit.arguments.push(format!("--option=server={value}"));
            unit.nemesis = vec!["kill".to_owned()];
            builds.insert(Target::of(unit).key(), json!(["raft", {"label": build}]));
        }
        let builds = serde_json::from_value(json!({"label": null, "targets": builds, "timed": []})).unwrap();
        events.extend([
            Event::Builds(builds),
            Event::Tracking,
            Event::IdentityBySymptom,
            Event::KnownIssuesByReproducer,
        ]);
        self
    }

    /// Makes a unit show a bug after the `suspects`.
    fn fail(&mut self, place: usize, symptom: &Symptom, suspects: &str) -> &mut Self {
        let (night, events) = self.nights.last_mut().unwrap();
        let unit = &night.plan.units[place];
        night.records[place] = Some(synthetic::record(&night.plan, unit, RunVerdict::Violation, "a"));
        night.records[place].as_mut().unwrap().verdict = symptom.verdict();
        if !events.is_empty() {
            events.retain(|it| *it != clean_run(unit));
            let preceding = unit
                .nemesis
                .iter()
                .filter(|_| !suspects.is_empty())
                .cloned()
                .collect();
            let occurrence = Occurrence::new(symptom.clone(), "a summary", preceding, faults(suspects));
            events.push(Event::Found(Found {
                system: unit.subject(),
                unit: Some(unit.id.clone()),
                run: Some(format!("{place} {symptom}").into()),
                occurrences: vec![occurrence],
                reproducer: Reproducer::of_unit(unit),
                replayed: None,
            }));
        }
        self
    }

    /// Investigates the latest failure.
    fn shrink(&mut self, needs: &str, failed: u32, runs: u32) -> &mut Self {
        let (_, events) = self.nights.last_mut().unwrap();
        let Some(Event::Found(mut found)) = events.last().cloned() else {
            panic!()
        };
        found.reproducer.rate = FailureRate { failed, runs };
        events.push(Event::Investigated(Investigated {
            location: None,
            example: None,
            alternates: Vec::new(),
            run: found.run.unwrap(),
            symptom: found.occurrences.remove(0).symptom,
            shrunk: Some((faults(needs), "shrunk".into())),
            reproducers: vec![found.reproducer],
        }));
        self
    }

    /// Replays the first bug with this outcome for as long as a nightly run would, and returns the number of replays.
    fn replay(&mut self, outcome: Replay) -> u64 {
        self.replay_by_target(|_| outcome)
    }

    /// The same with an outcome that depends on the key of the target.
    fn replay_by_target(&mut self, outcome_of: impl Fn(&str) -> Replay) -> u64 {
        let was_open = self.ledger_of(self.nights.len() - 1).bugs[0].is_open();
        for nonce in 0.. {
            let ledger = self.ledger_of(self.nights.len());
            let Some((target, reproducer)) = next_replay(&ledger.bugs[0], was_open, &[]) else {
                return nonce;
            };
            let target = ledger.targets.target(target).key();
            let outcome = outcome_of(&target);
            let (_, events) = self.nights.last_mut().unwrap();
            events.push(Event::Replayed(Replayed {
                bug: ledger.bugs[0].id.clone(),
                reproducer: reproducer.id(),
                target,
                outcome,
                problem: (outcome == Replay::Inconclusive).then(|| "unknown read mode".to_owned()),
                is_failed_start: false,
                nonce,
                wall_ms: 0,
            }));
        }
        unreachable!()
    }

    fn close(&mut self, bug: &str, duplicate_of: Option<&str>) -> &mut Self {
        self.nights.last_mut().unwrap().1.push(Event::Closed {
            number: 0,
            bug: bug.to_owned(),
            duplicate_of: duplicate_of.map(str::to_owned),
        });
        self
    }

    /// A file of known issues with the first bug, and these further keys.
    fn acknowledgement(&self, keys: &str) -> String {
        let id = self.ledger_of(self.nights.len()).bugs.remove(0).id;
        format!("[[issue]]\nid = '{id}'\nlink = 'T-1'\n{keys}")
    }

    fn ledger_of(&self, nights: usize) -> Ledger {
        let mut ledger = Ledger::default();
        self.nights[..nights]
            .iter()
            .for_each(|(night, events)| ledger.add(night, events));
        ledger
    }

    fn report(&self, known_issues: &str) -> Report {
        let nights: Vec<Night> = self.nights.iter().map(|(night, _)| night.clone()).collect();
        let mut report = Report::from(Findings::among(&nights, None, None).unwrap());
        let (ledger, known) = (
            self.ledger_of(nights.len()),
            KnownIssues::parse(known_issues).unwrap(),
        );
        report.add_bugs(
            (&ledger, &self.nights.last().unwrap().1),
            &Directories::new(),
            &known,
            None,
        );
        report
    }

    /// Asserts the states of the bugs in the order of their discovery, and the exit code of `--fail-on new`.
    #[track_caller]
    fn expect(&self, states: &[State], exit: Exit) {
        let bugs = self.ledger_of(self.nights.len()).bugs;
        assert_eq!(Vec::from_iter(bugs.iter().map(|bug| bug.state)), states);
        assert_eq!(self.report("").exit(FailOn::New).unwrap(), exit);
    }
}

fn with_loss(failed: u32, runs: u32) -> Story {
    let mut story = Story::default();
    story
        .on("good")
        .on("bad")
        .fail(0, &Symptom::Updates, "kill")
        .shrink("kill", failed, runs);
    story
}
