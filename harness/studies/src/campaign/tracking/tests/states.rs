//! The states of a bug, and the replays that change them.

use super::*;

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
