//! Compares online checking with the check of the full history. A violation that is reported early must also be
//! reported at the end.

use std::collections::BTreeMap;

use super::generate::{Choices, Shape, corrupt, linearizable};
use super::replicated::{Faults, history};
use super::{cases, coverage, show};
use crate::consistency::{Consistency, Models};
use crate::history::{
    CompletionDetails, Event, EventKind, Header, History, HistoryBuilder, Outcome, ProcessId, VersionScope,
};
use crate::linearizable::Options;
use crate::ongoing::{Capacity, Ongoing};

/// So little room that short histories do not fit.
const NARROW: Capacity = Capacity {
    context: 1,
    ops: 3,
    writes: 2,
    events: 9,
    idle_ns: 4,
};

/// The events that a recorder would have written for a history.
fn events(history: &History) -> Vec<Event> {
    let mut events: Vec<(u64, usize, bool, Event)> = Vec::new();
    for (at, op) in history.ops.iter().enumerate() {
        let event = |time_ns, kind| Event {
            time_ns,
            process: op.process,
            key: op.key,
            action: op.action,
            kind,
        };
        let (read_mode, node) = (op.read_mode, op.node);
        let invoked = event(op.invoked_ns, EventKind::Invoke { read_mode, node });
        events.push((op.invoked_ns, at, false, invoked));
        let response = CompletionDetails {
            observed: op.observed,
            version: op.version,
            served_by: op.served_by,
            term: op.term,
            error: op.error,
        };
        let kind = match op.outcome {
            Outcome::Ok => EventKind::Ok(response),
            Outcome::Fail => EventKind::Fail(response),
            Outcome::Info => EventKind::Info(response),
        };
        if let Some(end_ns) = op.completed_ns {
            events.push((end_ns, at, true, event(end_ns, kind)));
        }
    }
    // Of one moment, too, a process ends an op before it begins the next.
    events.sort_by_key(|(time_ns, at, is_end, _)| (*time_ns, *at, *is_end));
    events.into_iter().map(|(.., event)| event).collect()
}

/// The history of these events.
fn history_of(events: &[Event]) -> History {
    let mut builder = HistoryBuilder::new(&Header::default());
    for event in events {
        builder.push(event).unwrap();
    }
    builder.finish()
}

/// A history of registers whose values are written once, and the events of it.
fn random(seed: u64) -> (History, Vec<Event>) {
    let mut choices = Choices::new(seed + (1 << 50));
    let mut history = match seed % 3 {
        0 => {
            let shape = Shape {
                ops: 4 + choices.below(16) as usize,
                unique: true,
                ..Shape::any(&mut choices)
            };
            let mut history = linearizable(&mut choices, shape);
            if choices.percent(60) {
                corrupt(&mut choices, &mut history);
            }
            history
        }
        _ => {
            let faults = Faults::any(&mut choices);
            let (ops, threads) = (4 + choices.below(30) as usize, 2 + choices.below(3) as usize);
            history(&mut choices, faults, ops, threads)
        }
    };
    // Here a process goes on after an op of unknown outcome.
    if seed.is_multiple_of(3) {
        for (at, op) in (0..).zip(&mut history.ops) {
            op.process = ProcessId(at);
        }
    }
    let events = events(&history);
    (history_of(&events), events)
}

/// The models that a history breaks, each with versions counted in these ways.
fn violated_models(history: &History) -> Vec<(Consistency, VersionScope)> {
    let mut violated = Vec::new();
    for scope in [VersionScope::AllKeys, VersionScope::PerKey] {
        let models = Models::new(history, scope, &Options::default());
        let all = Consistency::ALL.into_iter();
        violated.extend(
            all.filter(|model| models.holds(*model) == Some(false))
                .map(|model| (model, scope)),
        );
    }
    violated
}

#[test]
fn a_violation_in_a_prefix_persists() {
    let (mut violated, mut early) = (0, 0);
    for seed in 0..cases(6_000) {
        let (original, events) = random(seed);
        let in_the_end = violated_models(&original);
        violated += u64::from(!in_the_end.is_empty());
        let mut choices = Choices::new(seed);
        for _ in 0..4 {
            let beginning = history_of(&events[..choices.below(events.len() as u64 + 1) as usize]);
            let found = violated_models(&beginning);
            early += u64::from(!found.is_empty());
            let spurious = found.iter().find(|model| !in_the_end.contains(model));
            assert_eq!(
                spurious,
                None,
                "seed {seed}: {}\nthe whole: {}",
                show(&beginning),
                show(&original)
            );
        }
    }
    assert!(
        violated > coverage(1_000) && early > coverage(1_000),
        "{violated} violated, {early} of them early"
    );
}

#[test]
fn a_violation_in_a_window_is_one_in_the_full_history() {
    let mut found_of: BTreeMap<Consistency, [u64; 2]> = BTreeMap::new();
    for seed in 0..cases(900) {
        let (original, events) = random(seed);
        let in_the_end = violated_models(&original);
        let mut choices = Choices::new(seed);
        let mut ongoing = match choices.percent(70) {
            true => Ongoing::with_capacity(NARROW),
            false => Ongoing::default(),
        };
        let mut early = Vec::new();
        for (at, event) in (1..).zip(&events) {
            ongoing.push(event);
            if at < events.len() && !choices.percent(20) {
                continue;
            }
            let part = ongoing.part();
            for model in violated_models(&part) {
                assert!(
                    in_the_end.contains(&model),
                    "seed {seed}, {model:?}: {}\nthe whole: {}",
                    show(&part),
                    show(&original)
                );
                early.push(model);
            }
        }
        for model in in_the_end {
            let found = found_of.entry(model.0).or_default();
            found[0] += 1;
            found[1] += u64::from(early.contains(&model));
        }
    }
    // Little room hides some, but most are found before the end.
    for (model, [violated, early]) in found_of {
        assert!(
            violated > coverage(100) && early * 2 > violated,
            "{model:?}: {early} of {violated}"
        );
    }
}
