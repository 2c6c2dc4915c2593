//! A send appends its message at a greater offset, and a poll returns consecutive messages of the log.

use super::super::name;
use super::*;

/// The messages, each as `[offset message]`.
type Log = Vec<Datum>;

/// It exceeds every offset of a history by more than its number of sends.
const OFFSET_MAX: i64 = 22;

fn next_offset(log: &Log) -> i64 {
    log.last().map_or(0, |last| int(&items(last)[0]) + 1)
}

fn perform(choices: &mut Choices, log: &mut Log, now: u64) -> Performed {
    if choices.percent(40) {
        let messages = list(log.iter().take(1 + choices.below(8) as usize).cloned());
        return ("poll", Datum::Nil, messages);
    }
    let (offset, message) = (next_offset(log) + choices.below(2) as i64, Datum::Int(now as i64));
    log.push(list([Datum::Int(offset), message.clone()]));
    ("send", message, Datum::Int(offset))
}

fn step(log: &Log, call: &Call) -> Vec<Log> {
    let append = |offset| [&log[..], &[list([Datum::Int(offset), call.argument.clone()])]].concat();
    match (&*call.f, &call.answer) {
        ("send", Some(offset)) if int(offset) >= next_offset(log) => vec![append(int(offset))],
        ("send", None) => (next_offset(log)..OFFSET_MAX).map(append).collect(),
        ("poll", Some(polled)) if (0..=log.len()).any(|from| log[from..].starts_with(items(polled))) => {
            vec![log.clone()]
        }
        _ => Vec::new(),
    }
}

/// Every consumer group starts at the beginning, so an acknowledged message that precedes a polled one must be polled too,
/// unless a poll without a result consumed it.
fn is_lost(calls: &[&Call], send: &Call) -> bool {
    let polls = || calls.iter().filter(|call| &*call.f == "poll");
    let polled = || {
        polls()
            .flat_map(|call| call.answer.iter().flat_map(items))
            .map(items)
    };
    let is_hidden =
        |poll: &&Call| poll.answer.is_none() && poll.end_ns().is_none_or(|end| end >= send.invoked_ns);
    (send.answer.as_ref()).is_some_and(|offset| polled().any(|message| int(&message[0]) > int(offset)))
        && polled().all(|message| message[1] != send.argument)
        && !polls().any(is_hidden)
}

/// The call in the format of Jepsen's Kafka workload.
fn as_steps(call: &Call) -> Call {
    let (mut call, log) = (call.clone(), Datum::Int(0));
    if &*call.f == "poll" {
        call.answer =
            (call.answer).map(|messages| list([list([name("poll"), Datum::map(vec![(log, messages)])])]));
        call.argument = list([list([name("poll")])]);
    } else {
        let send = |value: Datum| list([list([name("send"), log.clone(), value])]);
        call.answer = call
            .answer
            .map(|offset| send(list([offset, call.argument.clone()])));
        call.argument = send(call.argument);
    }
    call
}

#[test]
fn the_rule_agrees_with_a_log() {
    compare(
        |choices| generate(choices, Log::new(), perform),
        |choices, f, result| match f {
            "send" => *result = Datum::Int(choices.below(8) as i64),
            _ => corrupt_list(choices, result),
        },
        |calls| {
            has_order(calls, &Log::new(), &step)
                && !calls
                    .iter()
                    .any(|call| &*call.f == "send" && is_lost(calls, call))
        },
        |calls| {
            let mut steps = calls.clone();
            steps.calls = calls.calls.iter().map(as_steps).collect();
            has_no_violation(&steps, BuiltIn::Kafka)
        },
    );
}
