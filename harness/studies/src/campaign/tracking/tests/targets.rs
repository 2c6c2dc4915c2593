//! Systems with several targets.

use super::*;
use crate::campaign::tracking::TargetNames;

#[test]
fn an_acknowledgement_does_not_cover_other_settings() {
    let mut story = with_two_settings();
    let known = story.acknowledgement("");
    for _ in 0..2 {
        story
            .on_targets(&[("unsafe", "a"), ("safe", "a")])
            .fail(1, &Symptom::Updates, "kill");
        assert_eq!(
            story.report(&known).exit(FailOn::Violation).unwrap(),
            Exit::Violation
        );
    }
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
        .expect(&[State::Open], Exit::Violation);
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

/// A bug on the first of two settings, which share a build.
fn with_two_settings() -> Story {
    let mut story = Story::default();
    story
        .on_targets(&[("unsafe", "a"), ("safe", "a")])
        .fail(0, &Symptom::Updates, "kill")
        .shrink("kill", 4, 4);
    story
}

#[test]
fn a_bug_is_replayed_only_with_the_settings_that_showed_it() {
    let mut story = with_two_settings();
    for build in ["a", "b"] {
        story.on_targets(&[("unsafe", build), ("safe", build)]);
        assert_eq!(story.replay(Replay::Failed), 1);
        story.expect(&[State::Open], Exit::Pass);
    }
    assert_eq!(story.report("").build_lines(), ["raft: b"]);
}

#[test]
fn a_bug_is_fixed_only_if_it_is_fixed_with_each_setting() {
    let mut story = with_two_settings();
    story.fail(1, &Symptom::Updates, "kill");
    for (build, unfixed, state) in [("b", "=safe", State::Open), ("c", "=none", State::Fixed)] {
        story
            .on_targets(&[("unsafe", build), ("safe", build)])
            .replay_by_target(|key| match key.ends_with(unfixed) {
                true => Replay::Failed,
                false => Replay::Clean,
            });
        story.expect(&[state], Exit::Pass);
    }
}

#[test]
fn a_bug_is_replayed_on_a_target_that_inherits_its_build() {
    let mut story = with_two_targets(&[1]);
    story
        .on_targets(&[("/1/lts", "d1"), ("/1/dev", "d2")])
        .replay_by_target(|key| match key.ends_with("/lts") {
            true => Replay::Failed,
            false => Replay::Clean,
        });
    story.expect(&[State::Open], Exit::Pass);
}

#[test]
fn a_reproducer_keeps_only_the_settings_that_its_target_lacks() {
    let (target, _) = Target::split(&["--system=a", "--option=tag=v2"].map(str::to_owned));
    let words = ["--system=b", "--option=tag=v1", "--option=batch=1", "--seed=1"];
    assert_eq!(target.others(&words.map(str::to_owned)), words[2..]);
}

#[test]
fn a_changed_setting_does_not_inherit_the_build_of_a_bug() {
    let mut story = with_two_settings();
    story
        .on_targets(&[("durable", "a"), ("safe", "a")])
        .fail(0, &Symptom::Updates, "kill");
    story.expect(&[State::Open], Exit::Violation);
    let mut story = with_two_settings();
    story
        .on_targets(&[("durable", "a"), ("safe", "a")])
        .replay(Replay::Clean);
    story.expect(&[State::Fixed], Exit::Pass);
    assert!(story.report("").bugs[0].status.contains("no longer tested"));
}

#[test]
fn junit_and_json_name_the_targets() {
    let report = with_two_targets(&[1]).report("");
    let (dev, xml) = ("raft (server=/1/dev)", report.junit().unwrap());
    assert!(
        xml.contains(&format!("name=\"{dev}: ")) && !xml.contains("run 2\""),
        "{xml}"
    );
    assert!(xml.contains(&format!("tracked on: {dev}.")), "{xml}");
    let json: serde_json::Value = serde_json::from_str(&report.json()).unwrap();
    assert_eq!(json["builds"][0]["targets"], json!([dev]));
    assert_eq!(json["bugs"][0]["targets"], json!([dev]));
    assert_eq!(json["units"][1]["target"], dev);
}

#[test]
fn the_dashboard_names_a_target_after_its_replacement_unless_it_is_the_only_one() {
    let oldest = |story: &Story| {
        let plans = Vec::from_iter(story.nights.iter().map(|(night, _)| &night.plan));
        let names = TargetNames::of_plans(&plans).remove(0);
        Vec::from_iter(plans[0].units.iter().map(|unit| names.of(unit)))
    };
    assert_eq!(oldest(Story::default().on_targets(&[("/1/lts", "l1")])), ["raft"]);
    let mut story = with_two_targets(&[0]);
    story.on_targets(&[("/1/lts", "l1"), ("/2/dev", "d2")]);
    assert_eq!(oldest(&story), ["raft (server=/1/lts)", "raft (server=/2/dev)"]);
}

#[test]
fn a_known_bug_fails_the_gate_once_if_a_replay_shows_it_on_a_new_target() {
    let mut story = with_two_settings();
    for exit in [Exit::Violation, Exit::Pass] {
        story
            .on_targets(&[("durable", "a"), ("safe", "a")])
            .fail(0, &Symptom::Updates, "kill");
        let (night, events) = story.nights.last_mut().unwrap();
        night.records[0] = Some(synthetic::record(
            &night.plan,
            &night.plan.units[0],
            RunVerdict::Pass,
            "",
        ));
        let Some(Event::Found(found)) = events.last_mut() else {
            panic!()
        };
        found.unit = None;
        story.expect(&[State::Open], exit);
    }
}
