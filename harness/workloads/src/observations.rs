//! Which operations of a history saw the data of a counterexample right, and which saw it wrong.

use serde_json::{Value, json};
use splitbrain_checker::history::Outcome;
use splitbrain_checker::model::BuiltIn;

/// An operation of a stored history, with the value of its completion.
pub struct Completion<'a> {
    /// The name of the operation.
    pub f: &'a str,
    /// The value of its completion.
    pub value: &'a Value,
    /// Its outcome.
    pub outcome: Outcome,
    /// When it was invoked.
    pub start_ns: u64,
    /// When it completed.
    pub end_ns: u64,
}

/// Whether an operation saw the data right. `None` if it does not show that.
pub type Observer = Box<dyn Fn(&Completion<'_>) -> Option<bool>>;

/// The data that went wrong.
pub struct Subject {
    /// What a right observation shows, as a clause.
    pub right: String,
    /// What a wrong one shows.
    pub wrong: String,
    /// Classifies each operation.
    pub observer: Observer,
}

/// Passes each completion of a history to a function.
pub type Pass<'a> = &'a dyn Fn(&mut dyn FnMut(&Completion<'_>));

impl Subject {
    /// That of a counterexample. `None` if its operations already delimit the anomaly, as those of a bank do.
    #[must_use]
    pub fn of(
        model: BuiltIn,
        culprit: &Completion<'_>,
        others: &[Completion<'_>],
        history: Pass<'_>,
    ) -> Option<Self> {
        match model {
            BuiltIn::Set | BuiltIn::Broadcast => element(culprit, others),
            BuiltIn::Queue | BuiltIn::FifoQueue => queued(culprit, others),
            BuiltIn::Kafka => message(others),
            BuiltIn::Counter => counter(culprit, history),
            _ => None,
        }
    }

    fn new(
        right: String,
        wrong: String,
        observer: impl Fn(&Completion<'_>) -> Option<bool> + 'static,
    ) -> Self {
        let observer = move |op: &Completion<'_>| (op.outcome == Outcome::Ok).then(|| observer(op))?;
        Self {
            right,
            wrong,
            observer: Box::new(observer),
        }
    }
}

fn elements(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// An element that a read of a set lacks, or has twice.
fn element(culprit: &Completion<'_>, others: &[Completion<'_>]) -> Option<Subject> {
    let mut read = Vec::from_iter(culprit.value.as_array()?.iter().filter_map(Value::as_i64));
    read.sort_unstable();
    let known = others
        .iter()
        .filter(|op| op.outcome == Outcome::Ok && op.end_ns < culprit.start_ns);
    let mut known = known
        .flat_map(|op| elements(op.value).iter().chain([op.value]))
        .filter_map(Value::as_i64);
    let (element, wrong_count, wrong) = match known.find(|it| read.binary_search(it).is_err()) {
        Some(lost) => (lost, 0..=0, "missing"),
        None => (
            read.windows(2).find(|pair| pair[0] == pair[1])?[0],
            2..=usize::MAX,
            "duplicated",
        ),
    };
    // An addition does not count, because a node may acknowledge it before its own reads see it.
    let observer = move |op: &Completion<'_>| {
        let count = op.value.as_array()?.iter().filter(|it| **it == element).count();
        (count == 1 || wrong_count.contains(&count)).then_some(count == 1)
    };
    let (right, wrong) = (
        format!("{element} was last seen right"),
        format!("{element} was first seen {wrong}"),
    );
    Some(Subject::new(right, wrong, observer))
}

/// An element that was enqueued before the queue was found empty. The two dequeues of a duplicate need no other operations.
fn queued(culprit: &Completion<'_>, others: &[Completion<'_>]) -> Option<Subject> {
    let enqueue = others
        .iter()
        .rfind(|op| op.f == "enqueue" && op.outcome == Outcome::Ok);
    let element = enqueue.filter(|_| culprit.value.is_null())?.value.clone();
    let (right, wrong) = (
        format!("{element} was enqueued"),
        format!("the queue was then seen empty without {element}"),
    );
    Some(Subject::new(right, wrong, move |op| match op.f {
        "enqueue" => (*op.value == element).then_some(true),
        _ => op.value.is_null().then_some(false),
    }))
}

/// The messages that an operation has sent or polled, each with its log and as `[offset, message]`.
fn placed<'a>(op: &Completion<'a>) -> impl Iterator<Item = (&'a str, &'a Value)> + use<'a> {
    elements(op.value).iter().flat_map(|step| {
        let logs = step[1].as_object().into_iter().flatten();
        let polled =
            logs.flat_map(|(log, messages)| elements(messages).iter().map(move |it| (log.as_str(), it)));
        polled.chain(step[1].as_str().map(|log| (log, &step[2])))
    })
}

/// An acknowledged message whose offset is skipped or reused, or that has a second offset.
fn message(others: &[Completion<'_>]) -> Option<Subject> {
    let send = others
        .iter()
        .find(|op| op.f == "send" && op.outcome == Outcome::Ok)?;
    let (log, pair) = placed(send).next()?;
    let (log, offset, message) = (log.to_owned(), pair[0].as_u64()?, pair[1].clone());
    let name = format!("message {message} of log {log}");
    let (right, wrong) = (
        format!("{name} was last seen right"),
        format!("{name} was first seen wrong"),
    );
    Some(Subject::new(right, wrong, move |op| {
        let pairs = || placed(op).filter(|(of, _)| *of == log).map(|(_, pair)| pair);
        let offsets = || pairs().filter_map(|pair| pair[0].as_u64());
        if pairs().any(|pair| (pair[0] == offset) != (pair[1] == message)) {
            Some(false)
        } else if pairs().any(|pair| *pair == json!([offset, message])) {
            Some(true)
        } else {
            (offsets().min()? < offset && offset < offsets().max()?).then_some(false)
        }
    }))
}

/// The running total of some amounts, by time.
#[derive(Default)]
struct Totals(Vec<(u64, i64)>);

impl Totals {
    fn accumulate(&mut self) {
        self.0.sort_unstable();
        let mut total = 0_i64;
        for (_, amount) in &mut self.0 {
            total = total.saturating_add(*amount);
            *amount = total;
        }
    }

    fn before(&self, time_ns: u64) -> i64 {
        let count = self.0.partition_point(|(at_ns, _)| *at_ns < time_ns);
        self.0[..count].last().map_or(0, |(_, total)| *total)
    }
}

/// The amount by which a counter is too low or too high. Earlier, smaller errors count as right.
fn counter(culprit: &Completion<'_>, history: Pass<'_>) -> Option<Subject> {
    // The increments and the decrements that have begun, that have ended, and that were acknowledged.
    let mut totals: [[Totals; 3]; 2] = Default::default();
    history(&mut |op| {
        if let Some(amount) = op
            .value
            .as_i64()
            .filter(|_| op.f == "add" && op.outcome != Outcome::Fail)
        {
            let [begun, ended, acknowledged] = &mut totals[usize::from(amount < 0)];
            begun.0.push((op.start_ns, amount));
            ended.0.push((op.end_ns, amount));
            acknowledged
                .0
                .extend((op.outcome == Outcome::Ok).then_some((op.end_ns, amount)));
        }
    });
    totals.iter_mut().flatten().for_each(Totals::accumulate);
    // How far a read is below and above its bounds, and how much its concurrent updates could hide.
    let errors = move |op: &Completion<'_>| {
        let value = i128::from(op.value.as_i64().filter(|_| op.f == "read")?);
        let [up, down] = totals.each_ref().map(|[begun, ended, acknowledged]| {
            [
                begun.before(op.end_ns),
                ended.before(op.start_ns),
                acknowledged.before(op.start_ns),
            ]
            .map(i128::from)
        });
        Some((
            [up[2] + down[0] - value, value - up[0] - down[2]],
            (up[0] - up[1]) - (down[0] - down[1]),
        ))
    };
    let (of_culprit, _) = errors(culprit)?;
    let side = of_culprit.iter().position(|error| *error > 0)?;
    let least = of_culprit[side];
    let what = format!("too {} by {least} or more", ["low", "high"][side]);
    let (right, wrong) = (
        format!("the counter was not yet {what}"),
        format!("the counter was first seen {what}"),
    );
    Some(Subject::new(right, wrong, move |op| {
        let (errors, hidden) = errors(op)?;
        (errors[side] >= least || errors[side] + hidden < least).then_some(errors[side] < least)
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What each operation observes, if the last is the culprit and `other` is in its counterexample too.
    fn observed(model: BuiltIn, other: usize, ops: &[(&str, Value)]) -> String {
        let op = |at: usize| Completion {
            f: ops[at].0,
            value: &ops[at].1,
            outcome: Outcome::Ok,
            start_ns: 2 * at as u64,
            end_ns: 2 * at as u64 + 1,
        };
        let history = |each: &mut dyn FnMut(&Completion<'_>)| (0..ops.len()).for_each(|at| each(&op(at)));
        let subject = Subject::of(model, &op(ops.len() - 1), &[op(other)], &history).unwrap();
        let mark = |at| (subject.observer)(&op(at)).map_or('.', |is_right| if is_right { 'r' } else { 'w' });
        (0..ops.len()).map(mark).collect()
    }

    #[test]
    fn an_element_is_right_if_a_read_has_it_once() {
        let history = |last| {
            [
                ("add", json!(1)),
                ("add", json!(2)),
                ("read", json!([2, 1])),
                ("read", json!([2])),
                ("read", last),
            ]
        };
        assert_eq!(observed(BuiltIn::Set, 0, &history(json!([2]))), "..rww");
        assert_eq!(observed(BuiltIn::Set, 0, &history(json!([1, 2, 1]))), "..r.w");
    }

    #[test]
    fn an_empty_queue_shows_a_loss() {
        let ops = [
            ("enqueue", json!(1)),
            ("enqueue", json!(2)),
            ("dequeue", json!(2)),
            ("dequeue", Value::Null),
        ];
        assert_eq!(observed(BuiltIn::Queue, 0, &ops), "r..w");
    }

    #[test]
    fn a_message_is_wrong_if_its_offset_is_skipped_or_reused() {
        let poll = |messages| ("poll", json!([["poll", {"a": messages}]]));
        let send = |log, pair| ("send", json!([["send", log, pair]]));
        let ops = [
            send("a", json!([1, 7])),
            send("b", json!([1, 8])),
            poll(json!([[0, 6], [1, 7]])),
            poll(json!([[2, 9]])),
            poll(json!([[0, 6], [2, 9]])),
            poll(json!([[3, 7]])),
            send("a", json!([1, 10])),
        ];
        assert_eq!(observed(BuiltIn::Kafka, 0, &ops), "r.r.www");
    }

    #[test]
    fn a_counter_is_wrong_once_it_has_the_error_of_the_culprit() {
        let history = |reads: [i64; 3]| {
            let add = |amount| ("add", json!(amount));
            let [first, second, third] = reads.map(|value| ("read", json!(value)));
            [add(5), first, add(-2), second, add(4), third]
        };
        assert_eq!(observed(BuiltIn::Counter, 0, &history([4, 1, 5])), ".r.w.w");
        assert_eq!(observed(BuiltIn::Counter, 0, &history([5, 3, 11])), ".r.r.w");
    }
}
