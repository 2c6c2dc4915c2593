//! Logs with producers and consumers: a correct broker, one with corrupted responses, and an independent implementation
//! of the definitions without any index.

use std::collections::{BTreeMap, BTreeSet};

use super::{list, name, simulate, violation};
use crate::Verdict;
use crate::call::{Call, Calls, Datum, Marks};
use crate::codec::{Content, Format, read_bytes};
use crate::history::Outcome;
use crate::linearizable::Options;
use crate::model::{BuiltIn, RuleReport, check_rule};
use crate::testing::generate::Choices;
use crate::testing::{cases, coverage};

#[derive(Default)]
struct Broker {
    /// Messages by offset; a place may hold none, as at the end of a transaction.
    logs: [Vec<Option<i64>>; 2],
    /// Where consumers go on that are given a log.
    committed: [usize; 2],
    /// Per consumer where it is in the logs that it has.
    consumers: BTreeMap<Datum, BTreeMap<usize, usize>>,
}

fn int(value: usize) -> Datum {
    Datum::Int(value as i64)
}

impl Broker {
    fn act(&mut self, choices: &mut Choices, call: &Call, corrupted: u64) -> Datum {
        if &*call.f == "assign" {
            let logs = call.argument.elements().unwrap().into_iter();
            let logs = logs.map(|log| log.as_int().unwrap() as usize);
            let kept = self.consumers.remove(&call.process).unwrap_or_default();
            let resumed = |log: usize| kept.get(&log).copied().unwrap_or(self.committed[log]);
            let from = |log: usize| if seeks(call) { 0 } else { resumed(log) };
            self.consumers
                .insert(call.process.clone(), logs.map(|log| (log, from(log))).collect());
            return call.argument.clone();
        }
        let steps = call
            .argument
            .elements()
            .unwrap()
            .into_iter()
            .map(|step| step.elements().unwrap());
        let steps: Vec<Datum> = steps
            .map(|step| match &step[..] {
                [_, log, message] => {
                    let log = &mut self.logs[log.as_int().unwrap() as usize];
                    log.extend((0..choices.below(4) / 3).map(|_| None));
                    log.push(message.as_int());
                    let reported = log.len() - 1;
                    let reported = (reported + 1).saturating_sub(usize::from(!choices.percent(corrupted)));
                    if choices.percent(corrupted) {
                        log.pop();
                    }
                    list([
                        step[0].clone(),
                        step[1].clone(),
                        list([int(reported), (*message).clone()]),
                    ])
                }
                _ => list([step[0].clone(), self.poll(choices, &call.process, corrupted)]),
            })
            .collect();
        list(steps)
    }

    fn poll(&mut self, choices: &mut Choices, process: &Datum, corrupted: u64) -> Datum {
        let mut polled = Vec::new();
        for (log, at) in self.consumers.entry(process.clone()).or_default() {
            let end = self.logs[*log].len().min(*at + choices.below(4) as usize);
            let held = |offset: usize| Some(list([int(offset), Datum::Int(self.logs[*log][offset]?)]));
            let mut messages: Vec<Datum> = (*at..end).filter_map(held).collect();
            if choices.percent(corrupted) && !messages.is_empty() {
                let one = choices.below(messages.len() as u64) as usize;
                match choices.below(3) {
                    0 => drop(messages.remove(one)),
                    1 => messages.reverse(),
                    _ => messages.push(list([int(end + 1), Datum::Int(choices.below(14) as i64)])),
                }
            }
            (*at, self.committed[*log]) = (end, end);
            if !messages.is_empty() {
                polled.push((int(*log), list(messages)));
            }
        }
        Datum::map(polled)
    }
}

/// A consumer that is assigned both logs reads them from the beginning.
fn seeks(call: &Call) -> bool {
    &*call.f == "assign" && call.argument.elements().unwrap().len() == 2
}

fn history(choices: &mut Choices, corrupted: u64) -> (Calls, Marks) {
    let (mut broker, mut message) = (Broker::default(), 0);
    let mut calls = simulate(
        choices,
        14,
        |choices| match choices.below(10) {
            0 => ("assign", list([int(0), int(1)])),
            1 => ("assign", list([int(choices.below(2) as usize)])),
            2..6 => ("poll", list([list([name("poll")])])),
            _ => {
                let steps = 1 + choices.below(4) as i64 / 3;
                let send =
                    |number: i64| list([name("send"), int(choices.below(2) as usize), Datum::Int(number)]);
                message += steps;
                ("send", list((message - steps + 1..=message).map(send)))
            }
        },
        |choices, call| broker.act(choices, call, corrupted),
    );
    // A send that is said to have failed, and did not.
    if choices.percent(corrupted) {
        let sends = calls
            .calls
            .iter_mut()
            .filter(|call| &*call.f == "send" && call.outcome == Outcome::Ok);
        if let Some(call) = sends.last() {
            (call.outcome, call.answer) = (Outcome::Fail, None);
        }
    }
    let mut marks = Marks::default();
    for call in calls.calls.iter().filter(|call| seeks(call)) {
        marks.note(call.events.0, false, true);
    }
    (calls, marks)
}

fn run_rule(calls: &Calls, marks: &Marks) -> RuleReport {
    check_rule(calls, marks, BuiltIn::Kafka, &Options::default())
        .unwrap_or_else(|bad| panic!("{bad}: {calls:#?}"))
}

#[test]
fn a_correct_broker_always_passes() {
    let (mut valid, mut unknown) = (0, 0);
    for seed in 0..cases(20_000) {
        let mut choices = Choices::new(seed + (8 << 52));
        let (calls, marks) = history(&mut choices, 0);
        let report = run_rule(&calls, &marks);
        match report.verdict {
            Verdict::Valid => valid += 1,
            Verdict::Unknown(why) if why.starts_with("no send was acknowledged") => {}
            Verdict::Unknown(_) => {
                let is_unseen = |(name, count): &(&str, u64)| *name == "unseen" && *count > 0;
                assert!(report.counts.iter().any(is_unseen), "seed {seed}: {calls:#?}");
                unknown += 1;
            }
            Verdict::Invalid(found) => panic!("seed {seed}: {found:#?}{calls:#?}"),
        }
    }
    assert!(
        valid > coverage(200) && unknown > coverage(200),
        "{valid} valid, {unknown} unknown"
    );
}

/// A message of a log, identified by its text, with its offset if a call reported one.
struct LoggedMessage<'a> {
    at: usize,
    call: &'a Call,
    log: i64,
    text: i64,
    offset: Option<i64>,
}

fn sends(calls: &Calls) -> Vec<LoggedMessage<'_>> {
    let mut reported = Vec::new();
    for (at, call) in calls
        .calls
        .iter()
        .enumerate()
        .filter(|(_, call)| &*call.f == "send")
    {
        let result = call.answer.as_ref().and_then(Datum::elements);
        for (number, step) in call.argument.elements().unwrap().into_iter().enumerate() {
            let step: Vec<i64> = step.elements().unwrap()[1..]
                .iter()
                .map(|value| value.as_int().unwrap())
                .collect();
            let offset = result.as_ref().and_then(|result| {
                let pair = result[number].elements()?[2].elements()?;
                pair[0].as_int()
            });
            let (log, text) = (step[0], step[1]);
            reported.push(LoggedMessage {
                at,
                call,
                log,
                text,
                offset,
            });
        }
    }
    reported
}

fn polls(calls: &Calls) -> Vec<LoggedMessage<'_>> {
    let mut reported = Vec::new();
    for (at, call) in calls
        .calls
        .iter()
        .enumerate()
        .filter(|(_, call)| &*call.f == "poll")
    {
        let Some(result) = &call.answer else { continue };
        let polled = result.elements().unwrap()[0].elements().unwrap()[1].clone();
        let Datum::Map(logs) = polled else {
            panic!("{polled}")
        };
        for (log, messages) in &logs {
            for pair in messages.elements().unwrap() {
                let pair: Vec<i64> = pair
                    .elements()
                    .unwrap()
                    .iter()
                    .map(|value| value.as_int().unwrap())
                    .collect();
                let log = log.as_int().unwrap();
                reported.push(LoggedMessage {
                    at,
                    call,
                    log,
                    text: pair[1],
                    offset: Some(pair[0]),
                });
            }
        }
    }
    reported
}

/// The kinds of violations that a history shows, as their definitions say.
fn kinds(calls: &Calls, marks: &Marks) -> BTreeSet<&'static str> {
    let (sends, polls) = (sends(calls), polls(calls));
    let mut kinds = BTreeSet::new();
    let places: Vec<&LoggedMessage<'_>> = sends
        .iter()
        .filter(|send| send.call.outcome == Outcome::Ok)
        .chain(&polls)
        .collect();
    let is_same = |a: &LoggedMessage<'_>, b: &LoggedMessage<'_>| (a.log, a.text) == (b.log, b.text);
    for poll in &polls {
        let of: Vec<&LoggedMessage<'_>> = sends.iter().filter(|send| is_same(send, poll)).collect();
        let has_begun = |send: &&&LoggedMessage<'_>| Some(send.call.invoked_ns) <= poll.call.completed_ns;
        if of.is_empty() {
            kinds.insert("unexpected");
        } else if of.iter().all(|send| send.call.outcome == Outcome::Fail) {
            kinds.insert("aborted");
        } else if of
            .iter()
            .filter(has_begun)
            .all(|send| send.call.outcome == Outcome::Fail)
        {
            kinds.insert("unexpected");
        }
    }
    for (number, a) in places.iter().enumerate() {
        for b in &places[..number] {
            let is_one_place = (a.log, a.offset) == (b.log, b.offset);
            if is_one_place && a.text != b.text {
                kinds.insert("inconsistent-offset");
            }
            // Each message is sent once here.
            if is_same(a, b) && a.offset != b.offset {
                kinds.insert("duplicated");
            }
        }
    }
    let reported: Vec<&LoggedMessage<'_>> = sends
        .iter()
        .filter(|send| send.call.outcome == Outcome::Ok)
        .collect();
    for (number, a) in reported.iter().enumerate() {
        for b in &reported[number + 1..] {
            let is_before = a.at == b.at || a.call.completed_ns < Some(b.call.invoked_ns);
            let is_behind = if a.at == b.at {
                a.offset >= b.offset
            } else {
                a.offset > b.offset
            };
            if a.log == b.log && is_before && is_behind {
                kinds.insert("reordered");
            }
        }
    }
    let polled_at = |send: &LoggedMessage<'_>| {
        let of_send = polls.iter().filter(|poll| is_same(poll, send));
        of_send.filter_map(|poll| poll.offset).min()
    };
    for send in sends.iter().filter(|send| send.call.outcome != Outcome::Fail) {
        let offset = send.offset.or_else(|| polled_at(send));
        let is_before = |place: &&LoggedMessage<'_>| {
            place.log == send.log && place.call.completed_ns < Some(send.call.invoked_ns)
        };
        if offset.is_some()
            && places
                .iter()
                .any(|place| is_before(place) && place.offset > offset)
        {
            kinds.insert("reordered");
        }
    }
    for pair in sends.windows(2) {
        let (a, b) = (&pair[0], &pair[1]);
        if (a.at, a.log, a.call.outcome) == (b.at, b.log, Outcome::Info)
            && polled_at(a).zip(polled_at(b)).is_some_and(|(a, b)| a > b)
        {
            kinds.insert("reordered");
        }
    }
    let is_seen = |place: &LoggedMessage<'_>| polls.iter().any(|poll| is_same(poll, place));
    let mut passed: Vec<(i64, i64)> = Vec::new();
    // The steps of each consumer in each log, until it is reassigned or a call is indeterminate.
    for log in [0, 1] {
        let mut last: BTreeMap<&Datum, Option<i64>> = BTreeMap::new();
        for (at, call) in calls
            .calls
            .iter()
            .enumerate()
            .filter(|(_, call)| &*call.f != "send")
        {
            if &*call.f == "assign" || call.outcome != Outcome::Ok {
                let is_back = call.outcome == Outcome::Ok && marks.seeks_to_beginning(call);
                let is_kept = call.outcome == Outcome::Ok && call.argument == list([Datum::Int(log)]);
                if !is_kept {
                    last.insert(&call.process, is_back.then_some(-1));
                }
                continue;
            }
            for poll in polls.iter().filter(|poll| poll.at == at && poll.log == log) {
                let offset = poll.offset.unwrap();
                if let Some(Some(from)) = last.insert(&call.process, Some(offset)) {
                    let is_between = |place: &&&LoggedMessage<'_>| {
                        place.log == log && place.offset > Some(from) && place.offset < Some(offset)
                    };
                    if offset <= from {
                        kinds.insert("reordered");
                        continue;
                    }
                    for place in places.iter().filter(is_between) {
                        passed.push((log, place.text));
                        if is_seen(place) {
                            kinds.insert("skipped");
                        }
                    }
                }
            }
        }
    }
    let hidden = calls
        .calls
        .iter()
        .filter(|call| &*call.f == "poll" && call.answer.is_none());
    let hidden = hidden.map(|call| call.end_ns().unwrap_or(u64::MAX)).max();
    for send in reported.iter().filter(|send| !is_seen(send)) {
        let is_beyond = |place: &&&LoggedMessage<'_>| {
            place.log == send.log && place.offset > send.offset && is_seen(place)
        };
        let is_certain =
            passed.contains(&(send.log, send.text)) || hidden.is_none_or(|end| end < send.call.invoked_ns);
        if places.iter().find(is_beyond).is_some() && is_certain {
            kinds.insert("lost");
        }
    }
    kinds
}

/// Kafka returns -1 if the producer did not wait for the offset.
#[test]
fn messages_with_unknown_offsets_do_not_share_one() {
    let send = |message: u32| {
        format!(
            "{{:process 0 :type :invoke :f :send :value [[:send 0 {message}]]}}
             {{:process 0 :type :ok :f :send :value [[:send 0 [-1 {message}]]]}}\n"
        )
    };
    let read = read_bytes((send(1) + &send(2)).as_bytes(), Format::JepsenEdn, "h").unwrap();
    let Content::Calls(calls) = read.content else {
        panic!("it has no header");
    };
    assert_eq!(violation(&run_rule(&calls, &Marks::default())), None);
}

#[test]
fn broker_bugs_are_reported_by_kind() {
    let mut times: BTreeMap<&str, u64> = BTreeMap::new();
    for seed in 0..cases(20_000) {
        let mut choices = Choices::new(seed + (9 << 52));
        let (calls, marks) = history(&mut choices, 10);
        let expected = kinds(&calls, &marks);
        let report = run_rule(&calls, &marks);
        // Torn transactions have their own examples.
        let figures = ["acknowledged", "polled", "recovered", "unseen", "torn"];
        let found = report
            .counts
            .iter()
            .filter(|(name, count)| *count > 0 && !figures.contains(name));
        let found: BTreeSet<&str> = found.map(|(name, _)| *name).collect();
        assert_eq!(found, expected, "seed {seed}: {report:#?}{calls:#?}");
        let is_torn = report
            .counts
            .iter()
            .any(|(name, count)| *name == "torn" && *count > 0);
        assert_eq!(violation(&report).is_some(), is_torn || !expected.is_empty());
        expected
            .into_iter()
            .for_each(|kind| *times.entry(kind).or_default() += 1);
    }
    assert!(
        times.len() == 7 && times.values().all(|times| *times > coverage(50)),
        "{times:?}"
    );
}
