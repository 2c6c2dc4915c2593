//! Watches on changes. `put [nil key value]` completes with the revision of the change in place of nil. `watch from`
//! completes with the changes `[revision key value]` that the watcher received, starting at that revision.
//!
//! The rule checks etcd's watch guarantees: ordered, unique, atomic, reliable and resumable. Timely delivery is not
//! guaranteed and is not checked.

use super::growing::{Given, Growing};
use super::table::{OptionalCall, Table};
use super::{Example, Findings, RuleReport, Source, Stop, Whole};
use crate::call::{Call, Datum};
use crate::history::Outcome;
use crate::model::lower::{BadCall, answer, int, no_such, wrong_value};

/// A change: the revision, the key and the value.
type Change = (i64, i64, i64);

pub(in crate::model) fn check(whole: &Whole<'_, impl Source>) -> Result<RuleReport, Stop> {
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
    let (calls, mut watched) = (whole.calls, Watched::default());
    calls.each(|at, call| {
        let recorded = watched.record(whole, at, call, &mut findings);
        recorded.map_err(|why| BadCall::of(at, call, why))?;
        Ok(whole.budget.spend(watched.bytes())?)
    })?;
    watched.order_changes(calls, &mut findings);
    findings.count("changes", watched.order.len() as u64);
    calls.each(|at, call| {
        if &*call.f == "watch"
            && let Ok(Some((from, changes))) = received(call)
        {
            whole.budget.spend_steps(1 + changes.len(), 0)?;
            watched.check_watch(at, call, from, &changes, &mut findings);
        }
        Ok(())
    })?;
    let (undelivered, mut given) = (watched.undelivered(), watched.into_revisions());
    given.sort_unstable_by_key(|put| put.at);
    let mut revisions = Growing::default();
    for (before, at) in given
        .iter()
        .filter_map(|put| Some((revisions.note(put)?.0, put.at)))
    {
        findings.found("revision-went-back", || {
            let [earlier, later] = [before, at].map(|at| calls.call(at));
            let reason =
                format!("`{later}` got no greater revision than `{earlier}`, which had returned before");
            Example::new([before, at], reason)
        });
    }
    given.sort_unstable_by_key(|put| (put.number, put.at));
    for pair in given.windows(2).filter(|pair| pair[0].number == pair[1].number) {
        findings.found("shared-revision", || {
            let both = [pair[0].at, pair[1].at];
            let [one, other] = both.map(|at| calls.call(at));
            Example::new(both, format!("`{one}` and `{other}` got the same revision"))
        });
    }
    if let Some(revision) = undelivered.filter(|_| whole.marks.has_finals()) {
        findings.doubt(|| {
            format!("no final watch returned the acknowledged revision {revision}, so the last changes may be lost")
        });
    }
    Ok(findings.report(1))
}

/// The puts of one value under one key.
#[derive(Clone, Copy, Default, PartialEq)]
struct Puts {
    /// How many may have taken effect, and when the first was invoked.
    requested: u32,
    first_ns: u64,
    /// The number of changes that did this, and the revision of the last.
    changes: u32,
    revision: i64,
}

/// The information about changes in the history.
#[derive(Default)]
struct Watched {
    /// By key and value.
    puts: Table<i64, Puts>,
    /// The keys and values of the indeterminate puts.
    indeterminate: Vec<(i64, i64, Given)>,
    /// The reported changes by key and revision, each with its value and the first call that reported it.
    known: Table<i64, (i64, OptionalCall)>,
    /// Their revisions and keys, in order.
    order: Vec<(i64, i64)>,
    /// The revisions that puts returned.
    given: Vec<Given>,
    /// The greatest revision that a final watch returned.
    delivered: Option<i64>,
}

impl Watched {
    fn bytes(&self) -> usize {
        self.puts.bytes() + 2 * self.known.bytes() + size_of_val(&self.given[..])
    }

    fn record(
        &mut self,
        whole: &Whole<'_, impl Source>,
        at: u32,
        call: &Call,
        findings: &mut Findings,
    ) -> Result<(), String> {
        match &*call.f {
            "put" => {
                let [_, key, value] = triple(call, &call.argument)?;
                let (key, value) = (int(call, key)?, int(call, value)?);
                if call.outcome != Outcome::Fail {
                    let puts = self.puts.entry(key, &value.into());
                    if puts.requested == 0 {
                        puts.first_ns = call.invoked_ns;
                    }
                    puts.requested += 1;
                }
                if call.outcome == Outcome::Info {
                    self.indeterminate.push((key, value, Given::to(at, call, 0)));
                }
                if let Some(answer) = answer(call) {
                    let change = change(call, answer)?;
                    self.given.push(Given::to(at, call, change.0));
                    self.note(whole.calls, change, at, findings);
                }
            }
            "watch" => {
                let Some((_, changes)) = received(call)? else {
                    return Ok(());
                };
                findings.count("watches", 1);
                if whole.marks.is_final(call) {
                    self.delivered = self.delivered.max(changes.iter().map(|change| change.0).max());
                }
                for change in changes {
                    self.note(whole.calls, change, at, findings);
                }
            }
            _ => return Err(no_such("watch", call, "put and watch")),
        }
        Ok(())
    }

    /// Records a change, and checks that all reports of it agree.
    fn note(
        &mut self,
        calls: &impl Source,
        (revision, key, value): Change,
        at: u32,
        findings: &mut Findings,
    ) {
        let known = self.known.entry(key, &revision.into());
        match (known.0, known.1.get()) {
            (_, None) => *known = (value, OptionalCall::some(at)),
            (other, Some(first)) if other != value => findings.found("contradicting-changes", || {
                let reason = format!(
                    "{} was notified that revision {revision} put {value} under {key}, but {} that it put \
                     {other}",
                    calls.who(at),
                    calls.who(first)
                );
                Example::new([first, at], reason)
            }),
            _ => {}
        }
    }

    /// The value of a known change, and the first call that reported it.
    fn change_at(&self, (revision, key): (i64, i64)) -> (i64, u32) {
        let (value, at) = self.known.get(key, &revision.into());
        (value, at.get().expect("the change is known"))
    }

    /// Sorts the changes, and checks that no put took effect more often than it was requested.
    fn order_changes(&mut self, calls: &impl Source, findings: &mut Findings) {
        let changes = self.known.iter();
        self.order = changes
            .filter_map(|(key, revision, _)| Some((revision.as_int()?, key)))
            .collect();
        self.order.sort_unstable();
        for &(revision, key) in &self.order {
            let (value, at) = self.change_at((revision, key));
            let puts = self.puts.entry(key, &value.into());
            let before = *puts;
            (puts.changes, puts.revision) = (before.changes + 1, revision);
            // A change that was never requested is detected when its watch is checked.
            if before.changes >= before.requested.max(1) {
                findings.found("repeated-change", || {
                    let (who, last) = (calls.who(at), before.revision);
                    let reason = format!(
                        "{who} was notified that revision {revision} put {value} under {key}, as revision \
                         {last} had done, but that put was not requested so many times"
                    );
                    Example::new([self.change_at((last, key)).1, at], reason)
                });
            }
        }
    }

    /// The greatest acknowledged revision, if no final watch reached it.
    fn undelivered(&self) -> Option<i64> {
        let greatest = self.given.iter().map(|put| put.number).max();
        greatest.filter(|_| self.delivered < greatest)
    }

    /// The revisions of the puts. Those of indeterminate puts are inferred from the changes that watchers received.
    fn into_revisions(mut self) -> Vec<Given> {
        for (key, value, mut put) in self.indeterminate {
            let puts = self.puts.get(key, &value.into());
            put.number = puts.revision;
            self.given
                .extend((puts.requested == 1 && puts.changes > 0).then_some(put));
        }
        self.given
    }

    /// Checks that a watcher received all changes in order, from its start revision to the last revision that it
    /// received.
    fn check_watch(&self, at: u32, call: &Call, from: i64, changes: &[Change], findings: &mut Findings) {
        let who = || format!("process {}, which watched from revision {from},", call.process);
        let end = call.end_ns().unwrap_or(u64::MAX);
        let is_requested = |(_, key, value): &Change| {
            let puts = self.puts.get(*key, &Datum::Int(*value));
            puts.requested > 0 && puts.first_ns <= end
        };
        if let Some((_, key, value)) = changes.iter().find(|change| !is_requested(change)) {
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
        let mut distinct: Vec<(i64, i64)> = changes
            .iter()
            .map(|(revision, key, _)| (*revision, *key))
            .collect();
        distinct.sort();
        if let Some(twice) = distinct.windows(2).find(|two| two[0] == two[1]) {
            findings.found("repeated-change", || {
                let reason = format!("{} received the change at revision {} twice", who(), twice[0].0);
                Example::new([at], reason)
            });
        }
        distinct.dedup();
        distinct.retain(|(revision, _)| *revision >= from);
        let place = |revision: i64| self.order.partition_point(|(known, _)| *known < revision);
        let due = place(last.saturating_add(1)).saturating_sub(place(from));
        if distinct.len() < due {
            findings.found("missed-change", || {
                self.missed(&who(), at, (from, last), &distinct)
            });
        }
    }

    /// The first change between two revisions that a watcher missed.
    fn missed(&self, who: &str, at: u32, (from, last): (i64, i64), distinct: &[(i64, i64)]) -> Example {
        let lacks = |change: &&(i64, i64)| change.0 >= from && distinct.binary_search(change).is_err();
        let missed = self
            .order
            .iter()
            .find(lacks)
            .expect("it received fewer than there are");
        let ((revision, key), (value, first)) = (missed, self.change_at(*missed));
        let reason = match distinct.iter().any(|(received, _)| received == revision) {
            true => {
                format!("{who} received revision {revision} without its change that put {value} under {key}")
            }
            false => format!(
                "{who} received revision {last} but never revision {revision}, which put {value} under {key}"
            ),
        };
        Example::new([first, at], reason)
    }
}

/// The start revision of a successful watch, and the changes that it received.
fn received(call: &Call) -> Result<Option<(i64, Vec<Change>)>, String> {
    let from = int(call, &call.argument)?;
    let Some(answer) = answer(call) else {
        return Ok(None);
    };
    let changes =
        (answer.elements()).ok_or_else(|| wrong_value(call, "a list of [revision key value]", answer))?;
    let changes = changes.into_iter().map(|value| change(call, value));
    Ok(Some((from, changes.collect::<Result<_, _>>()?)))
}

fn triple<'a>(call: &Call, value: &'a Datum) -> Result<&'a [Datum; 3], String> {
    let items = value.as_sequence().and_then(|items| items.try_into().ok());
    items.ok_or_else(|| wrong_value(call, "[revision key value]", value))
}

fn change(call: &Call, value: &Datum) -> Result<Change, String> {
    let [revision, key, value] = triple(call, value)?;
    Ok((int(call, revision)?, int(call, key)?, int(call, value)?))
}
