//! The states of a bug, and the replays that change them.

use super::*;

#[test]
fn a_failed_replay_replaces_the_evidence_of_an_earlier_build() {
    let mut story = with_loss(5, 5);
    let last = story.nights.len();
    let id = story.ledger_of(last).bugs.remove(0).id;
    story.on("partial fix").fail(0, &Symptom::Updates, "kill");
    let Some(Event::Found(found)) = story.nights[last].1.last_mut() else {
        panic!()
    };
    (found.unit, found.replayed) = (None, Some(id));
    found.occurrences[0].summary = "a dirty read".to_owned();
    let bug = story.ledger_of(last + 1).bugs.remove(0);
    assert_eq!(bug.summary, "a dirty read");
    assert_eq!(bug.example.unwrap().night, bug.last_seen);
}

#[test]
fn the_replays_of_a_fix_suffice_to_tell_a_second_bug_from_it() {
    let mut story = with_loss(5, 5);
    story.on("fix").replay(Replay::Clean);
    story.fail(0, &Symptom::Updates, "kill");
    story.expect(&[State::Fixed, State::New], Exit::Violation);
}

#[test]
fn a_bug_is_fixed_only_on_another_build_and_regresses_at_once() {
    let mut story = with_loss(4, 4);
    story.expect(&[State::New], Exit::Violation);
    assert_eq!(story.on("fix").replay(Replay::Clean), 4);
    story.expect(&[State::Fixed], Exit::Pass);
    assert!(
        story
            .report("")
            .text(200)
            .contains("Fixed after 4 clean replays and 2 other clean runs")
    );
    assert_eq!(story.on("later").replay(Replay::Clean), 1);
    assert_eq!(story.on("revert").replay(Replay::Failed), 1);
    story.expect(&[State::Regressed], Exit::Violation);
    assert_eq!(
        story.ledger_of(5).bugs[0]
            .last_good_build
            .clone()
            .unwrap()
            .label
            .unwrap(),
        "fix"
    );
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
    let mut story = with_loss(1, 12);
    assert_eq!(story.on("a").replay(Replay::Clean), 30);
    story.expect(&[State::Open], Exit::Pass);
    let report = story.report("");
    assert_eq!(report.exit(FailOn::Violation).unwrap(), Exit::Unknown);
    assert!(report.text(200).contains("? not seen "));
    story.on("b").replay(Replay::Clean);
    story.expect(&[State::Fixed], Exit::Pass);
}

#[test]
fn planned_runs_with_the_faults_of_a_bug_count_toward_its_fix() {
    for (has_its_fault, state) in [(true, State::Fixed), (false, State::Open)] {
        let mut story = with_loss(4, 4);
        for build in ["a", "b", "c", "d"] {
            let (night, events) = story.on(build).nights.last_mut().unwrap();
            let with_kills = [0, 2].map(|at| clean_run(&night.plan.units[at]));
            events.retain(|it| has_its_fault || !with_kills.contains(it));
        }
        story.expect(&[state], Exit::Pass);
    }
}

#[test]
fn a_failed_start_is_fixed_by_a_successful_one_even_on_its_build() {
    let mut story = Story::default();
    story.on("a");
    for place in 0..3 {
        let (_, events) = story
            .fail(place, &crash("exited with status 2"), "")
            .nights
            .last_mut()
            .unwrap();
        let Some(Event::Found(found)) = events.last_mut() else {
            panic!()
        };
        found.occurrences[0].is_failed_start = true;
    }
    story.expect(&[State::New], Exit::Host);
    story.on("a").expect(&[State::Fixed], Exit::Pass);
}

#[test]
fn no_bug_is_replayed_on_a_build_that_has_never_started() {
    for (failed_starts, has_unit_started, is_replayed) in
        [(1, false, true), (2, false, false), (2, true, true)]
    {
        let mut story = with_loss(4, 4);
        let bug = story.ledger_of(2).bugs.remove(0);
        let (night, events) = story.on("broken").nights.last_mut().unwrap();
        events.retain(|it| !matches!(it, Event::Clean(_)));
        for record in night.records.iter_mut().flatten() {
            record.load_ms = has_unit_started.into();
        }
        events.extend((0..failed_starts).map(|nonce| {
            Event::Replayed(Replayed {
                bug: "another".to_owned(),
                reproducer: String::new(),
                target: bug.reproducers[0].target.key(),
                outcome: Replay::Inconclusive,
                problem: None,
                is_failed_start: true,
                nonce,
                wall_ms: 0,
            })
        }));
        let text = story.report("").text(200);
        assert!(text.contains("? not seen "), "{text}");
        assert_eq!(text.contains("because the cluster does not start"), !is_replayed);
        assert_eq!(story.replay(Replay::Clean) > 0, is_replayed);
    }
}

#[test]
fn a_closed_bug_is_not_replayed_and_regresses_when_it_is_seen() {
    let mut story = with_loss(4, 4);
    let id = story.ledger_of(2).bugs.remove(0).id;
    assert_eq!(story.close(&id, None).on("bad").replay(Replay::Clean), 0);
    story.expect(&[State::Closed], Exit::Pass);
    assert_eq!(story.report("").exit(FailOn::Unknown).unwrap(), Exit::Pass);
    story.on("bad").fail(0, &Symptom::Updates, "kill");
    story.expect(&[State::Regressed], Exit::Violation);
}

#[test]
fn a_build_is_good_only_with_enough_runs_for_the_failure_rate() {
    let good = |failed| {
        let mut story = Story::default();
        for build in ["a", "b", "c", "d"] {
            story.on(build);
        }
        story
            .on("bad")
            .fail(0, &Symptom::Updates, "kill")
            .shrink("kill", failed, 8);
        story
            .ledger_of(5)
            .bugs
            .remove(0)
            .last_good_build
            .and_then(|it| it.label)
    };
    assert_eq!(
        [8, 4, 1].map(good),
        [Some("d".to_owned()), Some("b".to_owned()), None]
    );
}

#[test]
fn the_good_build_of_a_regression_has_enough_runs_of_its_own() {
    let good = |has_replays: bool| {
        let mut story = with_loss(4, 8);
        // Each build has two clean runs with a kill, which it could also pass with the bug.
        story.on("unfixed").on("fix");
        if has_replays {
            story.replay(Replay::Clean);
        }
        for build in ["a", "b", "c", "d"] {
            story.on(build);
        }
        story.expect(&[State::Fixed], Exit::Pass);
        story.on("revert").replay(Replay::Failed);
        story.expect(&[State::Regressed], Exit::Violation);
        story
            .report("")
            .bugs
            .remove(0)
            .last_good_build
            .and_then(|it| it.label)
    };
    assert_eq!([true, false].map(good), [Some("fix".to_owned()), None]);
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
        .expect(&[State::Open], Exit::Pass);
    let mut story = Story::default();
    story.night(None).fail(0, &stale, "");
    story
        .night(None)
        .night(None)
        .night(None)
        .expect(&[State::Closed], Exit::Pass);
    story.on("a").fail(1, &stale, "partition");
    story.expect(&[State::Regressed], Exit::Violation);
}
