//! Which findings are the same bug.

use splitbrain_reports::assessment::FindingKind;

use super::*;
use crate::samples;

fn stale() -> Symptom {
    Symptom::StaleReads {
        subject: "log".to_owned(),
        rule: "linearizable".to_owned(),
    }
}

#[test]
fn one_symptom_of_one_build_is_one_bug_with_all_its_faults() {
    let mut story = with_loss(4, 4);
    story.on("bad").fail(1, &Symptom::Updates, "partition");
    // The gate fails once, because the bug was thought to need a kill.
    story.expect(&[State::Open], Exit::Violation);
    assert_eq!(story.report("").bugs[0].faults, faults("kill partition"));
    story.fail(2, &Symptom::Updates, "");
    assert!(story.report("").bugs[0].faults.is_empty());
}

#[test]
fn on_a_later_build_a_symptom_is_new_where_the_earlier_builds_passed() {
    for (place, suspects) in [(1, "partition"), (2, "")] {
        let mut story = with_loss(4, 4);
        let known = story.acknowledgement("");
        story.on("next").fail(0, &Symptom::Updates, "kill");
        assert_eq!(story.report(&known).exit(FailOn::Violation).unwrap(), Exit::Pass);
        story.fail(place, &Symptom::Updates, suspects);
        story.expect(&[State::Open, State::New], Exit::Violation);
        assert_eq!(
            story.report(&known).exit(FailOn::Violation).unwrap(),
            Exit::Violation
        );
    }
}

#[test]
fn on_a_later_build_a_symptom_is_new_if_the_old_reproducer_is_clean() {
    let mut story = with_loss(4, 4);
    story.on("next").fail(0, &Symptom::Updates, "kill");
    story.expect(&[State::Open], Exit::Pass);
    assert_eq!(story.replay(Replay::Clean), 4);
    story.expect(&[State::Fixed, State::New], Exit::Violation);

    // A reproducer that seldom fails proves no fix, but it does not show the old bug either.
    let mut story = with_loss(1, 4);
    story
        .on("next")
        .fail(0, &Symptom::Updates, "kill")
        .replay(Replay::Clean);
    story.expect(&[State::Open], Exit::Violation);
}

#[test]
fn a_crash_is_one_bug_whatever_its_faults_and_its_reproducer() {
    let (mut story, panic) = (Story::default(), crash("exited with status 2: panic: a"));
    story.on("a").fail(0, &panic, "kill").shrink("kill", 4, 4);
    story.on("b").fail(1, &panic, "partition").replay(Replay::Clean);
    story.expect(&[State::Open], Exit::Host);
    story.fail(0, &crash("exited with status 2: panic: b"), "kill");
    story.expect(&[State::Open, State::New], Exit::Host);

    let mut other = Story::default();
    other.on("x").fail(1, &panic, "partition");
    assert_eq!(other.ledger_of(1).bugs[0].id, story.ledger_of(1).bugs[0].id);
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
}

#[test]
fn violations_are_one_bug_only_if_they_begin_in_the_same_build() {
    let mut story = with_loss(4, 4);
    story
        .fail(1, &stale(), "partition")
        .expect(&[State::New], Exit::Violation);
    story
        .on("next")
        .fail(1, &stale(), "partition")
        .expect(&[State::Open], Exit::Pass);

    let mut story = with_loss(4, 4);
    story.on("next").fail(0, &stale(), "kill");
    story.expect(&[State::Open, State::New], Exit::Violation);
}

#[test]
fn an_acknowledgement_does_not_cover_an_anomaly_that_its_report_lacked() {
    let mut story = with_loss(4, 4);
    let known = story.acknowledgement("");
    story
        .on("bad")
        .fail(0, &stale(), "kill")
        .expect(&[State::Open], Exit::Violation);
    assert_eq!(
        story.on("bad").report(&known).exit(FailOn::Violation).unwrap(),
        Exit::Violation
    );
}

#[test]
fn a_duplicate_and_its_id_become_a_part_of_the_original() {
    let mut story = with_loss(4, 4);
    story.on("next").fail(0, &stale(), "kill");
    let [original, duplicate] = [0, 1].map(|at| story.ledger_of(3).bugs[at].id.clone());
    story.close(&duplicate, Some(&original));
    story
        .on("later")
        .fail(0, &stale(), "kill")
        .expect(&[State::Open], Exit::Pass);
    let known = format!("[[issue]]\nid = '{duplicate}'\nlink = 'T-1'");
    assert_eq!(story.report(&known).exit(FailOn::Violation).unwrap(), Exit::Pass);
}

#[test]
fn the_ids_that_depended_on_faults_name_the_one_bug() {
    let (mut story, panic) = (Story::default(), crash("exited with status 2: panic: a"));
    story.on("a").fail(0, &panic, "kill").fail(1, &panic, "partition");
    story.nights[0].1.retain(|it| *it != Event::IdentityBySymptom);
    story
        .on("b")
        .fail(0, &panic, "kill")
        .expect(&[State::Open], Exit::Pass);
    for fault in ["kill", "partition"] {
        let id = Bug::id_of(&serde_json::to_string(&("raft", &panic, [fault])).unwrap());
        let report = story.report(&format!("[[issue]]\nid = '{id}'\nlink = 'T-1'"));
        assert_eq!(report.exit(FailOn::Violation).unwrap(), Exit::Pass);
    }
}

#[test]
fn violations_that_one_test_shows_in_turn_are_one_bug_until_the_first_is_fixed() {
    let mut story = with_loss(4, 4);
    let (_, events) = story
        .on("next")
        .fail(0, &stale(), "kill")
        .shrink("kill", 1, 1)
        .nights
        .last_mut()
        .unwrap();
    let Some(Event::Investigated(it)) = events.last_mut() else {
        panic!()
    };
    it.alternates.push(Occurrence::new(
        Symptom::Updates,
        "",
        faults("kill"),
        faults("kill"),
    ));
    story.expect(&[State::Open], Exit::Violation);
    story.on("fix").fail(0, &stale(), "kill").replay(Replay::Clean);
    story.expect(&[State::Fixed, State::New], Exit::Violation);
}

#[test]
fn an_acknowledgement_does_not_cover_its_symptom_once_its_bug_seems_fixed() {
    let mut story = with_loss(4, 8);
    let known = story.acknowledgement("");
    story.on("next").replay(Replay::Clean);
    story.fail(0, &Symptom::Updates, "kill");
    let replay = story.nights[2]
        .1
        .iter()
        .find(|it| matches!(it, Event::Replayed(_)))
        .cloned()
        .unwrap();
    let events = &mut story.nights[2].1;
    events.retain(|it| !matches!(it, Event::Replayed(_)));
    events.extend(vec![replay; 9]);
    story.expect(&[State::Open], Exit::Violation);
    assert_eq!(
        story.report(&known).exit(FailOn::Violation).unwrap(),
        Exit::Violation
    );
}

#[test]
fn an_ambiguous_symptom_counts_for_the_bug_that_the_build_has_shown() {
    let ambiguous = Symptom::MissedWrites {
        subject: "log".to_owned(),
        rule: "linearizable".to_owned(),
    };
    for (shown, seen) in [(Symptom::Updates, [true, false]), (stale(), [false, true])] {
        let mut story = with_loss(4, 4);
        story.on("both").fail(0, &stale(), "kill");
        story
            .on("one")
            .fail(0, &ambiguous, "kill")
            .fail(2, &shown, "kill");
        let bugs = story.ledger_of(4).bugs;
        assert_eq!(
            Vec::from_iter(bugs.iter().map(|it| it.tonight.is_present())),
            seen
        );
    }
}

#[test]
fn lost_updates_define_their_bug_and_its_other_anomaly_belongs_first_to_the_bug_with_that_symptom() {
    let mut story = Story::default();
    story.on("stale").fail(0, &stale(), "kill").shrink("kill", 4, 4);
    story
        .on("both")
        .fail(0, &stale(), "")
        .fail(2, &Symptom::Updates, "kill");
    let second = story.ledger_of(2).bugs.remove(1);
    assert_eq!(Vec::from_iter(second.faults), ["kill"]);
    assert_eq!(
        (second.identity.symptom, second.identity.variants),
        (Symptom::Updates, vec![stale()])
    );

    story.on("next").fail(2, &stale(), "kill");
    let bugs = story.ledger_of(3).bugs;
    assert_eq!(
        Vec::from_iter(bugs.iter().map(|it| it.tonight.is_present())),
        [true, false]
    );
}

#[test]
fn the_report_links_to_the_published_bug_that_a_finding_fits() {
    let link = "this fits a known problem of raft: it loses writes; see https://example.com/1";
    let mut finding = Finding::crash("n1", None, "");
    finding.evidence = vec!["another sentence".to_owned()];
    finding.known_bugs = vec![link.to_owned()];
    let mut story = Story::default();
    story.on("bad").fail(0, &Symptom::Updates, "kill");
    for event in &mut story.nights[0].1 {
        if let Event::Found(found) = event {
            found.occurrences = Occurrence::all(&samples::run(std::slice::from_ref(&finding)));
        }
    }
    let details = story.report("").bugs[0].details();
    assert!(
        details.ends_with(link) && !details.contains("another sentence"),
        "{details}"
    );
}

fn with_known_issue(story: &Story, issue: &str) -> Exit {
    story.report(issue).exit(FailOn::Violation).unwrap()
}

#[test]
fn a_known_issue_does_not_cover_its_symptom_while_its_reproducer_passes() {
    let recurrence = |outcome| {
        let mut story = with_loss(1, 4);
        let issue = story.acknowledgement("");
        story
            .on("later")
            .fail(0, &Symptom::Updates, "kill")
            .replay(outcome);
        with_known_issue(&story, &issue)
    };
    assert_eq!(
        [Replay::Failed, Replay::Clean].map(recurrence),
        [Exit::Pass, Exit::Violation]
    );
}

#[test]
fn a_known_issue_does_not_cover_its_symptom_without_the_faults_that_it_needs() {
    let mut story = Story::default();
    story
        .on("bad")
        .fail(2, &Symptom::Updates, "kill")
        .shrink("kill partition", 4, 4);
    let issue = story.acknowledgement("");
    story.on("bad").fail(2, &Symptom::Updates, "kill");
    assert_eq!(with_known_issue(&story, &issue), Exit::Pass);
    story.on("bad").fail(0, &Symptom::Updates, "kill");
    story.expect(&[State::Open], Exit::Violation);
    assert_eq!(with_known_issue(&story, &issue), Exit::Violation);
    assert!(
        story
            .report(&issue)
            .text(200)
            .contains("without the faults of its earlier runs")
    );
    story.on("bad").fail(0, &Symptom::Updates, "kill");
    assert_eq!(with_known_issue(&story, &issue), Exit::Violation);
    assert_eq!(
        with_known_issue(&story, &format!("{issue}renewed = 2026-01-03")),
        Exit::Pass
    );
}

#[test]
fn a_fixed_bug_regresses_only_if_its_reproducer_fails_again() {
    let recurrence = |outcome| {
        let mut story = with_loss(2, 4);
        story.on("fixed").replay(Replay::Clean);
        story
            .on("later")
            .fail(0, &Symptom::Updates, "kill")
            .replay(outcome);
        story
    };
    recurrence(Replay::Failed).expect(&[State::Regressed], Exit::Violation);
    recurrence(Replay::Clean).expect(&[State::Fixed, State::New], Exit::Violation);
}

#[test]
fn an_ambiguous_symptom_belongs_to_an_open_bug_that_hides_the_reproducer_of_a_fixed_one() {
    let missed = Symptom::MissedWrites {
        subject: "log".to_owned(),
        rule: "linearizable".to_owned(),
    };
    let mut story = with_loss(4, 4);
    story.on("fixed").replay(Replay::Clean);
    story
        .on("other")
        .fail(1, &stale(), "partition")
        .shrink("partition", 4, 4);
    story
        .on("other")
        .fail(0, &missed, "kill")
        .replay(Replay::Inconclusive);
    story.expect(&[State::Fixed, State::Open], Exit::Violation);
}

fn rule(name: Option<&str>) -> Symptom {
    let mut finding = Finding::new(FindingKind::Violation, "default", "own-rule", "");
    finding.message = name.map(str::to_owned);
    Symptom::of_finding(&finding)
}

#[test]
fn each_rule_of_a_workload_is_a_bug_and_one_without_a_name_covers_none() {
    let mut story = Story::default();
    story.on("bad").fail(0, &rule(Some("shipped once")), "kill").fail(
        1,
        &rule(Some("oversold")),
        "partition",
    );
    story.expect(&[State::New, State::New], Exit::Violation);

    let mut story = Story::default();
    let issue = story.on("bad").fail(0, &rule(None), "kill").acknowledgement("");
    story.on("bad").fail(0, &rule(Some("oversold")), "kill");
    assert_eq!(with_known_issue(&story, &issue), Exit::Violation);
}
