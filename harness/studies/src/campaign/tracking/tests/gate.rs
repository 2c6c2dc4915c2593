//! What fails the gate, and how it is reported.

use splitbrain_reports::assessment::{Gap, Limit};

use super::*;
use crate::campaign::execution::tracker::hidden_gap;
use crate::samples;
use splitbrain_runner::config::registry::Registry;

#[test]
fn a_test_that_passed_on_the_previous_build_and_now_fails_is_news() {
    let mut story = with_loss(4, 4);
    story
        .on("next")
        .fail(2, &Symptom::Updates, "kill")
        .expect(&[State::Open], Exit::Violation);
    assert!(story.report("").text(200).contains("It has spread to: "));
    story
        .on("next")
        .fail(2, &Symptom::Updates, "kill")
        .expect(&[State::Open], Exit::Pass);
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
fn an_acknowledgement_covers_a_regression_only_after_its_renewal() {
    let mut story = with_loss(4, 4);
    story.on("fix").replay(Replay::Clean);
    for _ in 0..2 {
        story.on("revert").replay(Replay::Failed);
        let report = story.report(&story.acknowledgement("renewed = 2026-01-03"));
        assert!(report.notes[0].contains("add `renewed = 2026-01-04`"));
        for gate in [FailOn::New, FailOn::Violation] {
            assert_eq!(report.exit(gate).unwrap(), Exit::Violation);
        }
    }
    let report = story.report(&story.acknowledgement("renewed = 2026-01-04"));
    assert_eq!(
        report.gate_sentence(FailOn::Violation),
        "The gate passed: this build has only 1 known issue."
    );
}

#[test]
fn a_bug_that_returns_before_its_fix_was_recognized_fails_the_gate_for_new_bugs() {
    let mut story = with_loss(1, 12);
    story.on("fix").expect(&[State::Open], Exit::Pass);
    story
        .on("revert")
        .fail(0, &Symptom::Updates, "kill")
        .expect(&[State::Open], Exit::Violation);

    // If a replay has shown the bug on the previous build, the pass of its test was chance.
    let mut story = with_loss(1, 12);
    story.on("next").replay(Replay::Failed);
    story
        .on("later")
        .fail(0, &Symptom::Updates, "kill")
        .expect(&[State::Open], Exit::Pass);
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
fn the_bug_of_an_abandoned_night_is_new_on_the_next() {
    let mut story = with_loss(4, 4);
    story.nights[1].1.push(Event::Abandoned);
    story.on("next").expect(&[State::New], Exit::Violation);
    story.on("next").expect(&[State::Open], Exit::Pass);
}

#[test]
fn junit_names_are_the_same_every_night() {
    let names = |seed| {
        let plan = Plan::make(
            &CampaignFile::parse(CAMPAIGN).unwrap(),
            "2026-01-01",
            Some(seed),
            &Registry::default(),
        )
        .unwrap();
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
fn a_run_with_a_confirmed_crash_is_listed_as_a_crash() {
    let plan = synthetic::plan("2026-01-31", 2);
    let mut crash = Finding::crash("n1", None, "n1 exited");
    let record = synthetic::record_of(&plan, &samples::run(std::slice::from_ref(&crash)));
    crash.mark_unconfirmed("the disk was full");
    let unconfirmed = synthetic::record_of(&plan, &samples::run(&[crash]));
    assert_eq!(unconfirmed.system_error(), None);
    let records = vec![Some(record), None];
    let report = Report::from(Findings::of_night(Night { plan, records }, None));
    assert!(report.markdown(10_000).contains("| node crashed |"));
}

#[test]
fn a_finding_explains_a_gap_unless_it_is_an_assertion_or_no_request_succeeded() {
    let is_hidden = |at: usize, ok| {
        let mut results = samples::run(&samples::findings()[at..=at]);
        assert!(hidden_gap(&results).is_none());
        results.ops.ok = ok;
        results
            .assessment
            .gaps
            .push(Gap::new("reads", "no read succeeded", None));
        hidden_gap(&results).is_some()
    };
    assert_eq!(
        [0, 1, 2, 3].map(|at| is_hidden(at, 9)),
        [false, true, false, false]
    );
    assert!(is_hidden(3, 0));
}

#[test]
fn a_known_issue_does_not_hide_that_its_runs_lack_evidence() {
    let line = Symptom::of_finding(&samples::findings()[1]);
    let mut story = Story::default();
    story
        .on("a")
        .fail(0, &line, "")
        .fail(1, &line, "")
        .fail(2, &line, "");
    let file = format!("[[issue]]\nid = '{}'\nlink = 'T-1'", story.report("").bugs[0].id);
    let exits = |story: &Story| {
        [FailOn::Unknown, FailOn::Violation].map(|gate| story.report(&file).exit(gate).unwrap())
    };
    assert_eq!(exits(&story), [Exit::Pass; 2]);
    for (place, exit) in [(0, Exit::Pass), (1, Exit::Unknown), (2, Exit::Unknown)] {
        let (night, events) = &mut story.nights[0];
        let (unit, detail) = (night.plan.units[place].id.clone(), "no read succeeded".to_owned());
        events.push(Event::Gap { unit, detail });
        assert_eq!(exits(&story), [Exit::Unknown, exit]);
    }
    assert!(
        story
            .report(&file)
            .notes
            .iter()
            .any(|it| it.ends_with("no read succeeded"))
    );
    let reason = story.report(&file).too_little_tested().unwrap();
    assert!(reason.ends_with("lacks evidence: no read succeeded"), "{reason}");
}

#[test]
fn limits_are_reported_and_fail_no_gate() {
    let mut story = Story::default();
    let limits = [
        Limit::of_configuration("setting", "syncs are off", None),
        Limit::of_configuration("setting", "snapshots are off", None),
        Limit::of_run("idle", "n1 was idle", None),
        Limit::of_run("idle", "n2 was idle", None),
        Limit::of_run("idle-disk", "the disk was idle", None),
    ];
    let system = || "store".to_owned();
    story.on("a").nights[0].1.extend(limits.map(|limit| Event::Limit {
        system: system(),
        limit,
    }));
    story.expect(&[], Exit::Pass);
    let text = story.report("").text(200);
    assert_eq!(text.matches("! limit of ").count(), 4, "{text}");
    assert!(text.contains("limit of store: syncs are off"), "{text}");
}
