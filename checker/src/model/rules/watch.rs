//! Watches on changes. `put [nil key value]` completes with the revision of the change in place of nil. `watch from`
//! completes with the changes `[revision key value]` that the watcher received, starting at that revision.
//!
//! The rule checks etcd's watch guarantees: ordered, unique, atomic, reliable and resumable. Timely delivery is not
//! guaranteed and is not checked.

use rustc_hash::FxHashMap;

use super::growing::{Given, went_back};
use super::{Example, Findings, RuleReport, Stop, Whole};
use crate::call::{Call, Datum};
use crate::history::Outcome;
use crate::model::lower::{BadCall, answer, int, no_such, wrong_value};

/// A change: the revision, the key and the value.
type Change = (i64, i64, i64);

/// An upper bound on the memory per change: entries in three tables.
const BYTES_PER_CHANGE: usize = 160;

pub(in crate::model) fn check(whole: &Whole<'_>) -> Result<RuleReport, Stop> {
    let mut findings = Findings::new(
        &["changes", "watches"],
        &[
            "missed-change",
            "unexpected-change",
            "contradicting-changes",
            "repeated-change",
            "disordered-changes",
            "shared-revision",
            "revision-went-back",
        ],
    );
    let mut watched = Watched::default();
    watched.read(whole)?;
    watched.learn_unanswered(&whole.calls.calls);
    findings.count("changes", watched.known.len() as u64);
    findings.count("watches", watched.answers.len() as u64);
    watched.compare_sources(whole, &mut findings);
    let revisions: Vec<i64> = watched.revisions();
    for (at, from, changes) in &watched.answers {
        whole.budget.spend(0)?;
        watched.judge(whole, *at, *from, changes, &revisions, &mut findings);
    }
    let mut puts: FxHashMap<i64, u32> = FxHashMap::default();
    for put in &watched.given {
        if let Some(first) = puts.insert(put.number, put.at) {
            findings.found("shared-revision", || {
                let [one, other] = [first, put.at].map(|at| &whole.calls.calls[at as usize]);
                let reason = format!("`{one}` and `{other}` got the same revision");
                Example::new([first, put.at], reason)
            });
        }
    }
    for (before, at) in went_back(&watched.given, &whole.budget)? {
        findings.found("revision-went-back", || {
            let [earlier, later] = [before, at].map(|at| &whole.calls.calls[at as usize]);
            let reason =
                format!("`{later}` got no greater revision than `{earlier}`, which had returned before");
            Example::new([before, at], reason)
        });
    }
    if let Some(revision) = watched.undelivered(whole) {
        findings.doubt(|| {
            format!("no final watch returned the acknowledged revision {revision}, so the last changes may be lost")
        });
    }
    Ok(findings.report(1))
}

/// The information about changes in the history.
#[derive(Default)]
struct Watched {
    /// How often each value may have been put under its key, and when the first such put was invoked.
    asked: FxHashMap<(i64, i64), (usize, u64)>,
    /// The indeterminate puts.
    unknown: Vec<((i64, i64), u32)>,
    /// The reported changes by revision and key, each with its value and the first call that reported it.
    known: FxHashMap<(i64, i64), (i64, u32)>,
    /// The changes that contradict a known change.
    others: Vec<(Change, u32)>,
    /// The revisions that puts returned.
    given: Vec<Given>,
    /// The changes that each watcher received, with its start revision.
    answers: Vec<(u32, i64, Vec<Change>)>,
}

impl Watched {
    fn read(&mut self, whole: &Whole<'_>) -> Result<(), Stop> {
        for (at, call) in (0..).zip(&whole.calls.calls) {
            whole.budget.spend(self.known.len() * BYTES_PER_CHANGE)?;
            let bad = |why| BadCall::of(at, call, why);
            match &*call.f {
                "put" => {
                    let [_, key, value] = triple(call, &call.argument).map_err(bad)?;
                    let (key, value) = (int(call, key).map_err(bad)?, int(call, value).map_err(bad)?);
                    if call.outcome != Outcome::Fail {
                        let known = self.asked.entry((key, value)).or_insert((0, call.invoked_ns));
                        *known = (known.0 + 1, known.1.min(call.invoked_ns));
                    }
                    if call.outcome == Outcome::Info {
                        self.unknown.push(((key, value), at));
                    }
                    if let Some(answer) = answer(call) {
                        let change = change(call, answer).map_err(bad)?;
                        self.given.push(Given::to(at, call, change.0));
                        self.note(change, at);
                    }
                }
                "watch" => {
                    let from = int(call, &call.argument).map_err(bad)?;
                    let Some(answer) = answer(call) else { continue };
                    let expected = "a list of [revision key value]";
                    let changes = answer
                        .elements()
                        .ok_or_else(|| wrong_value(call, expected, answer));
                    let changes = changes.map_err(bad)?.into_iter().map(|told| change(call, told));
                    let changes: Vec<Change> = changes.collect::<Result<_, _>>().map_err(bad)?;
                    changes.iter().for_each(|change| self.note(*change, at));
                    self.answers.push((at, from, changes));
                }
                _ => return Err(bad(no_such("watch", call, "put and watch")).into()),
            }
        }
        Ok(())
    }

    fn note(&mut self, change: Change, at: u32) {
        let (revision, key, value) = change;
        let known = self.known.entry((revision, key)).or_insert((value, at));
        if known.0 != value {
            self.others.push((change, at));
        }
    }

    /// The greatest acknowledged revision, if the history has final watches and none of them reached it.
    fn undelivered(&self, whole: &Whole<'_>) -> Option<i64> {
        let call = |at: u32| &whole.calls.calls[at as usize];
        let acknowledged = self
            .given
            .iter()
            .filter(|put| call(put.at).outcome == Outcome::Ok);
        let greatest = acknowledged.map(|put| put.number).max()?;
        let finals = self
            .answers
            .iter()
            .filter(|(at, ..)| whole.marks.is_final(call(*at)));
        let mut delivered = finals.flat_map(|(.., changes)| changes);
        (whole.marks.has_finals() && !delivered.any(|(revision, ..)| *revision >= greatest))
            .then_some(greatest)
    }

    /// The revisions of all changes, in order. A revision appears once for each of its changes.
    fn revisions(&self) -> Vec<i64> {
        let mut revisions: Vec<i64> = self.known.keys().map(|(revision, _)| *revision).collect();
        revisions.sort();
        revisions
    }

    /// Checks that all reports of a change agree, and that no put took effect more often than it was requested.
    fn compare_sources(&self, whole: &Whole<'_>, findings: &mut Findings) {
        let text = |at: u32| format!("process {}", whole.calls.calls[at as usize].process);
        for ((revision, key, value), at) in &self.others {
            findings.found("contradicting-changes", || {
                let (other, first) = self.known[&(*revision, *key)];
                let reason = format!(
                    "{} was notified that revision {revision} put {value} under {key}, but {} that it put \
                     {other}",
                    text(*at),
                    text(first)
                );
                Example::new([first, *at], reason)
            });
        }
        let mut changes: Vec<(Change, u32)> = self
            .known
            .iter()
            .map(|((revision, key), (value, at))| ((*revision, *key, *value), *at))
            .collect();
        changes.sort();
        let mut times: FxHashMap<(i64, i64), (usize, i64, u32)> = FxHashMap::default();
        for ((revision, key, value), at) in changes {
            let (before, last, first) = times.get(&(key, value)).copied().unwrap_or((0, 0, at));
            times.insert((key, value), (before + 1, revision, at));
            let asked = self.asked.get(&(key, value)).map_or(0, |(times, _)| *times);
            // A change that was never requested is detected when its watch is checked.
            if before >= asked.max(1) {
                findings.found("repeated-change", || {
                    let reason = format!(
                        "{} was notified that revision {revision} put {value} under {key}, as revision \
                         {last} had done, but that put was not requested so many times",
                        text(at)
                    );
                    Example::new([first, at], reason)
                });
            }
        }
    }

    /// Infers the revisions of puts without a response from the changes that watchers received.
    fn learn_unanswered(&mut self, calls: &[Call]) {
        let revisions: FxHashMap<(i64, i64), i64> = self
            .known
            .iter()
            .map(|((revision, key), (value, _))| ((*key, *value), *revision))
            .collect();
        for (put, at) in &self.unknown {
            let is_only_one = self.asked.get(put).is_some_and(|(times, _)| *times == 1);
            if let Some(revision) = revisions.get(put).filter(|_| is_only_one) {
                self.given.push(Given::to(*at, &calls[*at as usize], *revision));
            }
        }
    }

    /// Checks that a watcher received all changes in order, from its start revision to the last revision that it
    /// received.
    fn judge(
        &self,
        whole: &Whole<'_>,
        at: u32,
        from: i64,
        changes: &[Change],
        revisions: &[i64],
        findings: &mut Findings,
    ) {
        let who = || {
            format!(
                "process {}, which watched from revision {from},",
                whole.calls.calls[at as usize].process
            )
        };
        let end = whole.calls.calls[at as usize].end_ns().unwrap_or(u64::MAX);
        let is_asked = |(_, key, value): &Change| {
            let asked = self.asked.get(&(*key, *value));
            asked.is_some_and(|(_, start)| *start <= end)
        };
        if let Some((_, key, value)) = changes.iter().find(|change| !is_asked(change)) {
            findings.found("unexpected-change", || {
                let reason = format!(
                    "{} was notified that {value} was put under {key}, which no op could have done by then",
                    who()
                );
                Example::new([at], reason)
            });
        }
        let is_ordered = changes.is_sorted_by_key(|(revision, ..)| *revision);
        let Some(last) = changes.iter().map(|(revision, ..)| *revision).max() else {
            return;
        };
        if !is_ordered || changes.iter().any(|(revision, ..)| *revision < from) {
            findings.found("disordered-changes", || {
                let reason = format!(
                    "{} received changes from an earlier revision after later ones",
                    who()
                );
                Example::new([at], reason)
            });
        }
        let mut told: Vec<(i64, i64)> = changes
            .iter()
            .map(|(revision, key, _)| (*revision, *key))
            .collect();
        told.sort();
        if let Some(twice) = told.windows(2).find(|two| two[0] == two[1]) {
            findings.found("repeated-change", || {
                let reason = format!("{} received the change at revision {} twice", who(), twice[0].0);
                Example::new([at], reason)
            });
        }
        told.dedup();
        told.retain(|(revision, _)| *revision >= from);
        let place = |revision: i64| revisions.partition_point(|known| *known < revision);
        let due = place(last.saturating_add(1)).saturating_sub(place(from));
        if told.len() < due {
            findings.found("missed-change", || self.missed(&who(), at, (from, last), &told));
        }
    }

    /// The first change between two revisions that a watcher missed.
    fn missed(&self, who: &str, at: u32, (from, last): (i64, i64), told: &[(i64, i64)]) -> Example {
        let lacks = |(change, _): &(&(i64, i64), _)| {
            (from..=last).contains(&change.0) && told.binary_search(change).is_err()
        };
        let missed = self.known.iter().filter(lacks).min_by_key(|(change, _)| **change);
        let ((revision, key), (value, first)) = missed.expect("it was told fewer than there are");
        let reason = match told.iter().any(|(received, _)| received == revision) {
            true => {
                format!("{who} received revision {revision} without its change that put {value} under {key}")
            }
            false => format!(
                "{who} received revision {last} but never revision {revision}, which put {value} under {key}"
            ),
        };
        Example::new([*first, at], reason)
    }
}

fn triple<'a>(call: &Call, value: &'a Datum) -> Result<[&'a Datum; 3], String> {
    let items = value
        .elements()
        .and_then(|items| <[&Datum; 3]>::try_from(items).ok());
    items.ok_or_else(|| wrong_value(call, "[revision key value]", value))
}

fn change(call: &Call, value: &Datum) -> Result<Change, String> {
    let [revision, key, value] = triple(call, value)?;
    Ok((int(call, revision)?, int(call, key)?, int(call, value)?))
}
