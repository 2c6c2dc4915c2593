//! A queue delivers each acknowledged element at least once, and nothing before it was enqueued. Values may repeat.

use super::*;
use crate::Verdict;
use crate::call::Marks;
use crate::linearizable::Options;
use crate::model::check_eventual;

/// The state is the elements in the queue. One that was delivered may stay there.
fn perform(choices: &mut Choices, queue: &mut Vec<Datum>, _now: u64) -> Performed {
    if queue.is_empty() || choices.percent(30) {
        queue.push(Datum::Int(choices.below(3) as i64));
        return ("enqueue", queue[queue.len() - 1].clone(), Datum::Nil);
    }
    let element = queue.remove(choices.below(queue.len() as u64) as usize);
    queue.extend(choices.percent(30).then(|| element.clone()));
    ("dequeue", Datum::Nil, element)
}

fn can_deliver(enqueue: &Call, dequeue: &Call) -> bool {
    dequeue.answer.as_ref() == Some(&enqueue.argument) && dequeue.completed_ns >= Some(enqueue.invoked_ns)
}

/// Whether each enqueue has a dequeue of its own.
fn are_delivered(enqueues: &[&Call], dequeues: &[&Call]) -> bool {
    let Some((first, rest)) = enqueues.split_first() else {
        return true;
    };
    (0..dequeues.len()).any(|at| {
        can_deliver(first, dequeues[at])
            && are_delivered(rest, &[&dequeues[..at], &dequeues[at + 1..]].concat())
    })
}

fn is_allowed(calls: &[&Call]) -> bool {
    let of = |f: &str, outcomes: &[Outcome]| {
        Vec::from_iter(
            calls
                .iter()
                .copied()
                .filter(|call| &*call.f == f && outcomes.contains(&call.outcome)),
        )
    };
    let (possible, dequeues) = (
        of("enqueue", &[Outcome::Ok, Outcome::Info]),
        of("dequeue", &[Outcome::Ok]),
    );
    (dequeues.iter()).all(|dequeue| possible.iter().any(|enqueue| can_deliver(enqueue, dequeue)))
        && are_delivered(&of("enqueue", &[Outcome::Ok]), &dequeues)
}

#[test]
fn the_rule_passes_exactly_the_complete_deliveries() {
    let history = |choices: &mut Choices| loop {
        let calls = generate(choices, Vec::new(), perform);
        if is_allowed(&Vec::from_iter(&calls)) {
            return calls;
        }
    };
    compare(
        history,
        |choices, _, element| *element = Datum::Int(choices.below(3) as i64),
        is_allowed,
        |calls| {
            let report = check_eventual(calls, &Marks::default(), BuiltIn::Queue, &Options::default());
            report.unwrap().verdict == Verdict::Valid
        },
    );
}
