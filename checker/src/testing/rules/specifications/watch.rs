//! A store gives each change a greater revision, and a watch returns a gapless run of the changes from its revision on.

use std::cell::Cell;

use super::super::name;
use super::*;
use crate::Verdict;

/// The changes, each as `[revision key value]`, and the current revision.
#[derive(Clone, Default)]
struct Store {
    changes: Vec<Datum>,
    revision: i64,
}

impl Store {
    fn has(&self, key: &Datum) -> bool {
        let last = self.changes.iter().map(items).rfind(|change| change[1] == *key);
        last.is_some_and(|change| change[2] != Datum::Nil)
    }

    fn since(&self, from: i64) -> impl Iterator<Item = &Datum> {
        self.changes
            .iter()
            .filter(move |change| int(&items(change)[0]) >= from)
    }

    fn with(&self, revision: i64, update: &[Datum]) -> Self {
        let change = list([Datum::Int(revision), update[1].clone(), update[2].clone()]);
        let changes = [&self.changes[..], &[change]].concat();
        Self { changes, revision }
    }

    fn step(&self, call: &Call) -> Vec<Self> {
        if &*call.f == "watch" {
            let events = call.answer.as_ref().map(items);
            return Vec::from_iter(events.and_then(|events| self.watch(int(&call.argument), events)));
        }
        let update = items(&call.argument);
        let is_change = &*call.f == "put" || self.has(&update[1]);
        match call.answer.as_ref().map(|result| items(result)[0].as_int()) {
            Some(Some(revision)) if is_change && revision > self.revision => {
                vec![self.with(revision, update)]
            }
            Some(None) if !is_change => vec![self.clone()],
            None if is_change => (1..=REVISION_MAX - self.revision)
                .map(|gap| self.with(self.revision + gap, update))
                .collect(),
            _ => Vec::new(),
        }
    }

    fn watch(&self, from: i64, events: &[Datum]) -> Option<Self> {
        let (mut due, mut last, mut after) = (self.since(from).peekable(), 0, self.clone());
        for event in events {
            if let [_, progress] = items(event) {
                let next = due.peek().map_or(i64::MAX, |change| int(&items(change)[0]));
                last = Some(int(progress)).filter(|progress| (last..next).contains(progress))?;
                after.revision = after.revision.max(if last >= from { last } else { 0 });
            } else {
                last = int(&items(due.next().filter(|change| *change == event)?)[0]);
            }
        }
        Some(after)
    }
}

/// It exceeds every revision of a history by more than its number of updates.
const REVISION_MAX: i64 = 24;

fn perform(choices: &mut Choices, store: &mut Store, now: u64) -> Performed {
    let (key, value) = (Datum::Int(choices.below(5) as i64 / 4), Datum::Int(now as i64));
    let (f, value) = match choices.below(10) {
        0..3 => ("put", value),
        3..7 => ("delete", Datum::Nil),
        _ => {
            let (from, mut events) = (1 + choices.below(3) as i64, Vec::new());
            for change in store.since(from).take(choices.below(8) as usize) {
                let progress = list([name("progress"), items(change)[0].clone()]);
                events.extend(
                    [change.clone()]
                        .into_iter()
                        .chain(choices.percent(25).then_some(progress)),
                );
            }
            return ("watch", Datum::Int(from), list(events));
        }
    };
    let update = [Datum::Nil, key, value];
    if f == "delete" && !store.has(&update[1]) {
        return (f, list(update.clone()), list(update));
    }
    *store = store.with(store.revision + 1 + i64::from(choices.percent(15)), &update);
    (f, list(update), store.changes.last().unwrap().clone())
}

fn corrupt(choices: &mut Choices, f: &str, result: &mut Datum) {
    let revision = Datum::Int(1 + choices.below(6) as i64);
    match result {
        Datum::Vector(events) if f == "watch" && choices.percent(50) => {
            events.push(match choices.percent(50) {
                true => list([name("progress"), revision]),
                false => list([revision, Datum::Int(0), Datum::Nil]),
            });
        }
        Datum::Vector(change) if f != "watch" => {
            change[0] = if f == "delete" && change[0] != Datum::Nil && choices.percent(70) {
                Datum::Nil
            } else {
                revision
            };
        }
        _ => corrupt_list(choices, result),
    }
}

#[test]
fn the_rule_agrees_with_a_store() {
    let is_allowed = |calls: &[&Call]| has_order(calls, &Store::default(), &Store::step);
    let undecided = Cell::new(0);
    compare(
        |choices| generate(choices, Store::default(), perform),
        corrupt,
        is_allowed,
        |calls| match super::super::run_rule(calls, BuiltIn::Watch).verdict {
            Verdict::Unknown(why) if why.contains("that no watcher received") => {
                undecided.set(undecided.get() + 1);
                is_allowed(&Vec::from_iter(&calls.calls))
            }
            verdict => !matches!(verdict, Verdict::Invalid(_)),
        },
    );
    println!("{} undecided", undecided.get());
    assert!(undecided.get() < cases(HISTORIES) / 100);
}
