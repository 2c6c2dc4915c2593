//! Which findings are the same bug.

use splitbrain_reports::assessment::FindingKind;

use super::*;
use crate::samples;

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
