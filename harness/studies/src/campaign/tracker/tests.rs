//! Stories of several nightly runs, with recorded events instead of processes.

use serde_json::json;
use splitbrain_reports::assessment::{Finding, FindingKind};
use splitbrain_reports::results::RunVerdict;

use super::event::{Event, Found, Investigated, Replayed};
use super::replay::next_replay;
use super::reproducer::Reproducer;
use super::{Ledger, State};
use crate::bugs::{FailureRate, Faults, Occurrence, Replay, Symptom};
use crate::campaign::builds::{Builds, Target};
use crate::campaign::file::CampaignFile;
use crate::campaign::findings::{FailOn, Findings};
use crate::campaign::known_issues::KnownIssues;
use crate::campaign::night::Night;
use crate::campaign::plan::Plan;
use crate::campaign::report::{Directories, Report};
use crate::campaign::synthetic;
use crate::exit::Exit;
use crate::samples;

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

impl Story {
    /// Begins a nightly run with this build. Without one, an earlier release runs it.
    fn night(&mut self, build: Option<&str>) -> &mut Self {
        let date = format!("2026-01-{:02}", self.nights.len() + 1);
        let plan = Plan::make(&CampaignFile::parse(CAMPAIGN).unwrap(), &date, None).unwrap();
        let pass = |unit| Some(synthetic::record(&plan, unit, RunVerdict::Pass, ""));
        let records = plan.units.iter().map(pass).collect();
        let builds = build.map(|label| Event::Builds(Builds::identify(&plan, Some(label))));
        let events = builds.into_iter().flat_map(|builds| [builds, Event::Tracking]);
        self.nights.push((Night { plan, records }, events.collect()));
        self
    }

    fn on(&mut self, build: &str) -> &mut Self {
        self.night(Some(build))
    }

    /// Begins a nightly run with one unit for each target, given as the path of its program and its build.
    fn on_targets(&mut self, targets: &[(&str, &str)]) -> &mut Self {
        let (night, events) = self.night(None).nights.last_mut().unwrap();
        let test = night.plan.units[0].arguments.clone();
        night.plan.units.truncate(targets.len());
        night.records.truncate(targets.len());
        let mut builds = serde_json::Map::new();
        for (unit, (path, build)) in night.plan.units.iter_mut().zip(targets) {
            unit.arguments.clone_from(&test);
            unit.arguments.push(format!("--option=server={path}"));
            unit.nemesis = vec!["kill".to_owned()];
            builds.insert(Target::of(unit).key(), json!(["raft", {"label": build}]));
        }
        let builds = serde_json::from_value(json!({"label": null, "targets": builds, "timed": []})).unwrap();
        events.extend([Event::Builds(builds), Event::Tracking]);
        self
    }

    /// Makes a unit show a bug after the `suspects`.
    fn fail(&mut self, place: usize, symptom: &Symptom, suspects: &str) -> &mut Self {
        let (night, events) = self.nights.last_mut().unwrap();
        let unit = &night.plan.units[place];
        night.records[place] = Some(synthetic::record(&night.plan, unit, RunVerdict::Violation, "a"));
        night.records[place].as_mut().unwrap().verdict = symptom.verdict();
        if !events.is_empty() {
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
                run: Some(events.len().to_string().into()),
                occurrences: vec![occurrence],
                reproducer: Reproducer::of_unit(unit),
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
            let Some((target, reproducer)) = next_replay(&ledger.bugs[0], was_open) else {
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
                nonce,
                wall_ms: 0,
            }));
        }
        unreachable!()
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

#[test]
fn a_bug_is_fixed_only_on_another_build_and_regresses_at_once() {
    let mut story = with_loss(4, 4);
    story.expect(&[State::New], Exit::Violation);
    let bug = story.report("").bugs.remove(0);
    assert_eq!(bug.last_good_build.unwrap().label.as_deref(), Some("good"));
    assert_eq!(story.on("fix").replay(Replay::Clean), 4);
    story.expect(&[State::Fixed], Exit::Pass);
    assert!(story.report("").text(200).contains("Fixed after 4 clean replays"));
    assert_eq!(story.on("later").replay(Replay::Clean), 1);
    assert_eq!(story.on("revert").replay(Replay::Failed), 1);
    story.expect(&[State::Regressed], Exit::Violation);
    for _ in 0..5 {
        story.on("revert").replay(Replay::Clean);
        story.expect(&[State::Open], Exit::Pass);
        assert_eq!(story.report("").exit(FailOn::Violation).unwrap(), Exit::Violation);
    }
}

#[test]
fn returning_to_a_build_that_had_a_bug_is_a_regression() {
    let mut story = with_loss(4, 4);
    story.on("fix").replay(Replay::Clean);
    story.on("bad").expect(&[State::Regressed], Exit::Violation);
}

#[test]
fn the_clean_replays_of_a_rare_bug_add_up_over_nights() {
    let mut story = with_loss(1, 8);
    assert_eq!(story.on("a").replay(Replay::Clean), 30);
    story.expect(&[State::Open], Exit::Pass);
    assert_eq!(story.report("").exit(FailOn::Violation).unwrap(), Exit::Unknown);
    story.on("b").replay(Replay::Clean);
    story.on("c").replay(Replay::Clean);
    story.expect(&[State::Fixed], Exit::Pass);
}

#[test]
fn a_reproducer_that_no_longer_runs_leaves_its_bug_open() {
    let mut story = with_loss(4, 4);
    assert_eq!(story.on("fix").replay(Replay::Inconclusive), 2);
    story.expect(&[State::Open], Exit::Pass);
    assert!(
        story
            .report("")
            .text(200)
            .contains("inconclusive: unknown read mode")
    );
}

#[test]
fn the_same_symptom_after_another_fault_is_new_until_shrinking_shows_otherwise() {
    let mut story = with_loss(4, 4);
    story
        .on("bad")
        .fail(2, &Symptom::Updates, "kill")
        .expect(&[State::Open], Exit::Pass);
    story.on("bad").fail(2, &Symptom::Updates, "partition");
    story.expect(&[State::Open, State::New], Exit::Violation);
    story.shrink("kill", 4, 4).expect(&[State::Open], Exit::Pass);
    story
        .on("bad")
        .fail(2, &Symptom::Updates, "partition")
        .expect(&[State::Open], Exit::Pass);
    story
        .on("next")
        .fail(2, &Symptom::Updates, "partition")
        .shrink("partition", 4, 4);
    story.expect(&[State::Open, State::New], Exit::Violation);
}

#[test]
fn a_test_that_passed_on_the_previous_build_and_now_fails_is_news() {
    let mut story = with_loss(4, 4);
    story
        .on("next")
        .fail(2, &Symptom::Updates, "kill")
        .expect(&[State::Open], Exit::Violation);
    assert!(story.report("").text(200).contains("now also fails"));
    story
        .on("next")
        .fail(2, &Symptom::Updates, "kill")
        .expect(&[State::Open], Exit::Pass);
}

#[test]
fn every_kind_of_finding_is_a_bug_beside_a_known_one() {
    for finding in samples::findings().iter().filter(|it| it.confirmed) {
        let mut story = with_loss(4, 4);
        story
            .on("next")
            .fail(0, &Symptom::Updates, "kill")
            .fail(0, &Symptom::of_finding(finding), "kill");
        let is_violation = !matches!(finding.kind, FindingKind::Crash | FindingKind::CorruptResponse);
        story.expect(
            &[State::Open, State::New],
            if is_violation { Exit::Violation } else { Exit::Host },
        );
    }
    let mut story = Story::default();
    story
        .on("a")
        .fail(0, &crash("panicked: a"), "")
        .on("a")
        .fail(0, &crash("panicked: a"), "");
    story.expect(&[State::Open], Exit::Pass);
    story
        .fail(1, &crash("panicked: b"), "")
        .expect(&[State::Open, State::New], Exit::Host);
}

#[test]
fn a_known_issue_passes_every_gate_until_it_expires_or_is_fixed() {
    let mut story = with_loss(4, 4);
    let id = story.report("").bugs[0].id.clone();
    let file = format!(
        "[[issue]]\nid = '{id}'\nlink = 'T-1'\nexpires = 2026-01-02\n[[issue]]\nid = 'f00'\nlink = 'T-2'"
    );
    let report = story.report(&file);
    for gate in [FailOn::New, FailOn::Violation, FailOn::Unknown] {
        assert_eq!(report.exit(gate).unwrap(), Exit::Pass);
    }
    assert_eq!(report.verdict(), RunVerdict::Violation);
    assert!(report.text(200).contains("Known issue: T-1") && report.notes[0].contains("f00 is not a bug"));
    let report = story.on("bad").report(&file);
    assert!(
        report.exit(FailOn::New).unwrap() == Exit::Violation
            && report.notes[0].contains("expired on 2026-01-02")
    );
    story.on("fix").replay(Replay::Clean);
    assert!(story.report(&file).notes[0].contains("is no longer open"));
}

#[test]
fn a_night_that_lost_a_shard_or_had_time_for_at_most_half_of_its_plan_passes_no_gate() {
    let mut story = Story::default();
    let (night, _) = &mut story.on("a").nights[0];
    night.records[2] = None;
    let skipped = Event::OverBudget(night.plan.units[1..].iter().map(|it| it.id.clone()).collect());

    story.expect(&[], Exit::Unknown);
    story.nights[0].1.push(skipped);
    story.expect(&[], Exit::Pass);
    story.nights[0].0.records[1] = None;
    story.expect(&[], Exit::Unknown);
}

#[test]
fn the_failures_of_an_earlier_release_become_bugs() {
    let stale = Symptom::StaleReads {
        subject: "log".to_owned(),
        rule: "linearizable".to_owned(),
    };
    let mut story = Story::default();
    story.night(None).fail(0, &stale, "").fail(1, &stale, "");
    for _ in 0..3 {
        story.night(None).fail(0, &stale, "");
    }
    story
        .on("a")
        .fail(0, &stale, "kill")
        .expect(&[State::Open, State::Quiet], Exit::Pass);
    story
        .on("b")
        .fail(1, &stale, "partition")
        .expect(&[State::Open, State::Regressed], Exit::Violation);
}

#[test]
fn shrinking_a_known_bug_later_corrects_its_faults() {
    let mut story = Story::default();
    story.on("a").fail(2, &Symptom::Updates, "kill partition");
    story
        .on("a")
        .fail(2, &Symptom::Updates, "partition")
        .shrink("kill", 4, 4)
        .expect(&[State::Open], Exit::Pass);
    assert_eq!(story.report("").bugs[0].faults, faults("kill"));
}

#[test]
fn a_known_bug_hides_neither_an_error_nor_the_lack_of_its_replays() {
    let mut story = with_loss(4, 4);
    assert_eq!(
        story.on("next").report("").exit(FailOn::Unknown).unwrap(),
        Exit::Unknown
    );
    story
        .fail(0, &Symptom::Updates, "kill")
        .expect(&[State::Open], Exit::Pass);
    story.nights[2]
        .1
        .push(Event::Error("the disk is full".to_owned()));
    story.expect(&[State::Open], Exit::Host);
}

#[test]
fn the_symptom_of_a_known_bug_under_untested_settings_is_another_bug() {
    let mut story = with_loss(4, 4);
    for (state, exit) in [(State::New, Exit::Violation), (State::Open, Exit::Pass)] {
        let (night, _) = story.on("bad").nights.last_mut().unwrap();
        night.plan.units[2]
            .arguments
            .push("--option=election-timeout-ms=900".to_owned());
        story
            .fail(2, &Symptom::Updates, "kill")
            .expect(&[State::Open, state], exit);
    }
    let bugs = story.ledger_of(4).bugs;
    assert!(bugs[0].id != bugs[1].id && (bugs[0].runs, bugs[1].runs) == (1, 2));
}

#[test]
fn on_its_first_build_a_bug_that_was_not_shrunk_may_need_any_of_its_suspects() {
    let mut story = Story::default();
    story.on("a").fail(2, &Symptom::Updates, "kill partition");
    story
        .on("a")
        .fail(1, &Symptom::Updates, "partition")
        .expect(&[State::Open], Exit::Pass);
    story
        .on("b")
        .fail(0, &Symptom::Updates, "kill")
        .expect(&[State::Open, State::New], Exit::Violation);
}

#[test]
fn the_bug_of_an_abandoned_night_is_new_on_the_next() {
    let mut story = with_loss(4, 4);
    story.nights[1].1.push(Event::Abandoned);
    story.on("next").expect(&[State::New], Exit::Violation);
    story.on("next").expect(&[State::Open], Exit::Pass);
}

#[test]
fn the_anomalies_of_one_claim_are_one_bug_only_if_its_first_build_showed_them() {
    let anomaly = |name: &str| {
        let mut finding = Finding::new(FindingKind::Violation, "log", "serializable", "");
        finding.anomaly = Some(name.to_owned());
        Symptom::of_finding(&finding)
    };
    let mut story = Story::default();
    story.on("a").fail(0, &anomaly("G2-item"), "kill");
    for build in ["a", "b"] {
        story
            .on(build)
            .fail(0, &anomaly("G-single"), "kill")
            .expect(&[State::Open], Exit::Pass);
    }
    story
        .on("b")
        .fail(0, &anomaly("G0"), "kill")
        .expect(&[State::Open, State::New], Exit::Violation);
}

#[test]
fn junit_names_are_the_same_every_night() {
    let names = |seed| {
        let plan = Plan::make(&CampaignFile::parse(CAMPAIGN).unwrap(), "2026-01-01", Some(seed)).unwrap();
        let night = Night {
            records: vec![None; plan.units.len()],
            plan,
        };
        let xml = Report::from(Findings::of_night(night, None)).junit().unwrap();
        Vec::from_iter(
            xml.lines()
                .filter(|line| line.contains("<testcase"))
                .map(str::to_owned),
        )
    };
    assert!(names(1).len() == 4 && names(1) == names(2));
}

#[test]
fn the_unconfirmed_findings_of_an_abandoned_night_are_reported_once_by_the_next() {
    let mut story = Story::default();
    let (night, events) = &mut story.on("a").nights[0];
    let unconfirmed = samples::run(&samples::findings()[5..6]);
    night.records[0] = Some(synthetic::record_of(&night.plan, &unconfirmed));
    let (summary, run) = ("n1 crashed".to_owned(), "runs/1".into());
    events.extend([Event::Unconfirmed { summary, run }, Event::Abandoned]);
    story.on("b").expect(&[], Exit::Unknown);
    let text = story.report("").text(200);
    assert!(
        text.contains("n1 crashed") && text.contains("double-cas"),
        "{text}"
    );
    story.on("b").expect(&[], Exit::Pass);
}

#[test]
fn a_crash_is_not_called_a_harness_error_unless_there_is_one() {
    let mut story = Story::default();
    story.on("a").fail(0, &crash("panicked: a"), "");
    assert!(story.report("").text(80).contains("⊘ node crashed"));
    story.nights[0]
        .1
        .push(Event::Error("the disk is full".to_owned()));
    assert!(story.report("").text(80).contains("⊘ harness error"));
}

#[test]
fn a_test_loses_only_the_faults_of_its_bugs() {
    let mut test = Reproducer::of_unit(&Story::default().on("a").nights[0].0.plan.units[0]);
    test.arguments = [
        "--nemesis=kill:one,pause,kill:all",
        "--fault-weights=kill=3",
        "--seed=1",
    ]
    .map(str::to_owned)
    .into();
    assert_eq!(
        test.without(&faults("kill")).unwrap().arguments,
        ["--nemesis=pause", "--seed=1"]
    );
    assert!(
        ["", "loss", "kill pause"]
            .iter()
            .all(|it| test.without(&faults(it)).is_none())
    );
}

#[test]
fn a_bug_that_its_first_build_also_shows_without_faults_stays_one_entry() {
    let mut story = with_loss(4, 4);
    story
        .on("bad")
        .fail(1, &Symptom::Updates, "")
        .expect(&[State::Open], Exit::Pass);
    let bug = story.ledger_of(3).bugs.remove(0);
    assert!(bug.identity.faults.is_empty() && bug.needs_investigation());
    story
        .on("next")
        .fail(0, &Symptom::Updates, "kill")
        .expect(&[State::Open], Exit::Pass);
    story.shrink("kill", 4, 4).expect(&[State::Open], Exit::Pass);
    with_loss(4, 4)
        .on("next")
        .fail(1, &Symptom::Updates, "")
        .expect(&[State::Open, State::New], Exit::Violation);
}

#[test]
fn a_bug_that_returns_to_one_of_its_read_modes_is_news() {
    let stale = |story: &mut Story, (build, tested): (&str, &str), read_modes: &[&str]| {
        let symptoms = Vec::from_iter(read_modes.iter().map(|mode| Symptom::StaleReads {
            subject: (*mode).to_owned(),
            rule: "linearizable".to_owned(),
        }));
        story.on(build);
        for place in [0, 2] {
            let (_, events) = story.fail(place, &symptoms[0], "kill").nights.last_mut().unwrap();
            let Some(Event::Found(found)) = events.last_mut() else {
                panic!()
            };
            let occurrence = |symptom: &Symptom| Occurrence {
                symptom: symptom.clone(),
                companions: symptoms.iter().filter(|it| *it != symptom).cloned().collect(),
                ..found.occurrences[0].clone()
            };
            found.occurrences = symptoms.iter().map(occurrence).collect();
            found.reproducer.arguments = vec![format!("--read-mode={tested}")];
        }
    };
    let both = "lease,read-index";
    for (partial_fix, exit) in [
        (("a", both), Exit::Pass),
        (("b", "read-index"), Exit::Pass),
        (("b", both), Exit::Violation),
    ] {
        let mut story = Story::default();
        stale(&mut story, ("a", both), &["lease", "read-index"]);
        stale(&mut story, partial_fix, &["read-index"]);
        story.expect(&[State::Open], Exit::Pass);
        stale(&mut story, ("c", both), &["lease", "read-index"]);
        story.expect(&[State::Open], exit);
        stale(&mut story, ("d", both), &["lease", "read-index"]);
        story.expect(&[State::Open], Exit::Pass);
    }
}

#[test]
fn the_spread_of_a_bug_in_an_abandoned_night_is_news_on_the_next() {
    let mut story = with_loss(4, 4);
    story.on("next").fail(2, &Symptom::Updates, "kill").nights[2]
        .1
        .push(Event::Abandoned);
    for exit in [Exit::Violation, Exit::Pass] {
        story
            .on("next")
            .fail(2, &Symptom::Updates, "kill")
            .expect(&[State::Open], exit);
    }
}

#[test]
fn a_bug_that_only_a_repetition_shows_can_be_bisected_from_the_previous_build() {
    let mut story = with_loss(4, 4);
    let (_, events) = story
        .on("next")
        .fail(0, &crash("panicked: a"), "kill")
        .nights
        .last_mut()
        .unwrap();
    let Some(Event::Found(found)) = events.last_mut() else {
        panic!()
    };
    found.unit = None;
    let bug = story.ledger_of(3).bugs.remove(1);
    assert_eq!(
        (bug.last_good_build, bug.previous_build.unwrap().label.as_deref()),
        (None, Some("bad"))
    );
}

/// A bug on these units, of which the first tests `/1/lts` and the second `/1/dev`.
fn with_two_targets(failing: &[usize]) -> Story {
    let mut story = Story::default();
    story.on_targets(&[("/1/lts", "l1"), ("/1/dev", "d1")]);
    for place in failing {
        story.fail(*place, &Symptom::Updates, "kill");
    }
    story.shrink("kill", 4, 4).expect(&[State::New], Exit::Violation);
    story
}

#[test]
fn a_known_bug_fails_the_gate_once_on_another_target() {
    let mut story = with_two_targets(&[0]);
    for exit in [Exit::Violation, Exit::Pass] {
        story
            .on_targets(&[("/1/lts", "l1"), ("/2/dev", "d2")])
            .fail(1, &Symptom::Updates, "kill")
            .expect(&[State::Open], exit);
    }
    story
        .on_targets(&[("/1/lts", "l1"), ("/2/dev", "d2"), ("/2/fork", "f1")])
        .fail(2, &Symptom::Updates, "kill")
        .expect(&[State::Open, State::New], Exit::Violation);
}

#[test]
fn a_bug_is_fixed_only_if_it_is_fixed_on_each_of_its_targets() {
    for (failing, unfixed, state) in [
        (&[1][..], "/dev", State::Open),
        (&[1][..], "/lts", State::Fixed),
        (&[0, 1][..], "/lts", State::Open),
        (&[0, 1][..], "/none", State::Fixed),
    ] {
        let mut story = with_two_targets(failing);
        story
            .on_targets(&[("/2/lts", "l2"), ("/2/dev", "d2")])
            .replay_by_target(|key| match key.ends_with(unfixed) {
                true => Replay::Failed,
                false => Replay::Clean,
            });
        story.expect(&[state], Exit::Pass);
    }
}

#[test]
fn a_bug_that_one_target_keeps_open_can_return_to_another() {
    let mut story = with_two_targets(&[0, 1]);
    story
        .on_targets(&[("/1/lts", "l1"), ("/1/dev", "d2")])
        .replay_by_target(|key| match key.ends_with("/lts") {
            true => Replay::Failed,
            false => Replay::Clean,
        });
    story.expect(&[State::Open], Exit::Pass);
    story
        .on_targets(&[("/1/lts", "l1"), ("/1/dev", "d3")])
        .fail(1, &Symptom::Updates, "kill")
        .expect(&[State::Open], Exit::Violation);
}

#[test]
fn the_report_names_the_target_of_each_build() {
    assert_eq!(
        with_two_targets(&[0]).report("").build_lines(),
        ["raft (server=/1/dev): d1", "raft (server=/1/lts): l1"]
    );
}
