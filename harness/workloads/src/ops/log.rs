//! Logs to which messages are sent, and from which every client reads them in order: Maelstrom's `kafka`.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use serde_json::{Map, Value, json};
use splitbrain_checker::call::Call;
use splitbrain_checker::model::BuiltIn;

use super::set::reads;
use super::{Effect, Mark, OWN_RULE, Op, OpGenerator, Ops, collection, field, no_greeting, request};
use crate::{Mix, Model, Random, Thread};

/// Messages keep their place, and nobody misses one.
pub const LOG: Ops = Ops {
    generator: |mix, seed| {
        Box::new(Logs {
            random: Random::new(seed, "workload"),
            mix: mix.clone(),
            places: HashMap::new(),
            messages: Vec::new(),
            is_final: false,
            final_rounds: HashMap::new(),
            pauses: false,
        })
    },
    model: Model::BuiltIn(BuiltIn::Kafka),
    claim: OWN_RULE,
    effect,
    has_mix: true,
    rate: 1000.0,
    initial: None,
    greeting: no_greeting,
};

fn effect(call: &Call) -> Effect {
    match &*call.f {
        "send" => Effect::Writes,
        _ => Effect::Reads,
    }
}

/// The request that appends `message` to `log`.
pub(super) fn send(log: String, message: i64) -> Op {
    Op {
        f: "send",
        value: json!([["send", log, message]]),
        request: request("send", [("key", log.into()), ("msg", message.into())]),
        effect: Effect::Writes,
        mark: None,
    }
}

/// The request for the messages from these offsets on.
pub(super) fn poll(offsets: &BTreeMap<String, u64>) -> Op {
    Op {
        f: "poll",
        value: json!([["poll"]]),
        request: request("poll", [("offsets", json!(offsets))]),
        effect: Effect::Reads,
        mark: None,
    }
}

/// The completion of a [`send`].
pub(super) fn sent(op: &Op, response: &Map<String, Value>) -> Result<Value, String> {
    let offset = field(response, "send_ok", "offset", "an integer", Value::is_u64)?;
    Ok(json!([["send", op.value[0][1], [offset, op.value[0][2]]]]))
}

/// The offset of a polled message.
pub(super) fn offset(message: &Value) -> Option<u64> {
    message.as_array().filter(|pair| pair.len() == 2)?[0].as_u64()
}

/// The messages in the response to a [`poll`], by log.
pub(super) fn polled(response: &Map<String, Value>) -> Result<Value, String> {
    let is_log = |log: &Value| {
        log.is_null()
            || log
                .as_array()
                .is_some_and(|all| all.iter().all(|pair| offset(pair).is_some()))
    };
    let are_logs = |logs: &Value| logs.as_object().is_some_and(|logs| logs.values().all(is_log));
    let what = "lists of [offset, message] by log";
    let mut logs = collection(response, ("poll_ok", "msgs"), what, json!({}), are_logs)?;
    if let Some(logs) = logs.as_object_mut() {
        logs.retain(|_, log| !log.is_null());
    }
    Ok(logs)
}

/// Whether `completion` is that of a poll that returned no message.
pub(super) fn is_at_end(completion: &Value) -> bool {
    let polled = completion[0].as_array().and_then(|step| step.get(1)?.as_object());
    polled.is_some_and(|logs| logs.values().all(|log| log.as_array().is_some_and(Vec::is_empty)))
}

/// A replay tracks the messages up to this number, which bounds the memory that an edited history can take.
const REPLAYED_MAX: u64 = 1 << 27;

/// The final polls begin again this often while messages are missing.
const FINAL_REPEATS_MAX: u32 = 3;
const FINAL_REPEAT_PAUSE: Duration = Duration::from_millis(200);

struct Logs {
    random: Random,
    mix: Mix,
    /// The offset from which each thread reads next, by log.
    places: HashMap<Thread, BTreeMap<String, u64>>,
    /// For each message, from 1: whether its `send` succeeded, and whether a poll returned it.
    messages: Vec<[bool; 2]>,
    /// Whether the final polls have begun. Only these show that a message survived.
    is_final: bool,
    /// How often each thread has repeated its final polls.
    final_rounds: HashMap<Thread, u32>,
    /// Whether the next `assign` begins such a repetition.
    pauses: bool,
}

impl Logs {
    fn message(&mut self, number: &Value) -> Option<&mut [bool; 2]> {
        self.messages
            .get_mut(usize::try_from(number.as_u64()?).ok()?.checked_sub(1)?)
    }

    /// Begins to read all logs from their first message on. That is the client's own affair.
    fn assign(&mut self, thread: Thread) -> Op {
        let logs: Vec<String> = (0..self.mix.keys).map(|log| log.to_string()).collect();
        let value = json!(logs);
        self.places
            .insert(thread, logs.into_iter().map(|log| (log, 0)).collect());
        Op {
            f: "assign",
            value,
            request: None,
            effect: Effect::Reads,
            mark: Some(Mark::FromBeginning),
        }
    }

    fn poll(&self, thread: Thread) -> Op {
        poll(&self.places[&thread])
    }
}

impl OpGenerator for Logs {
    fn next(&mut self, thread: Thread, reader: bool) -> Op {
        if !self.places.contains_key(&thread) {
            return self.assign(thread);
        }
        if reads(&mut self.random, &self.mix, reader) {
            return self.poll(thread);
        }
        self.messages.push([false; 2]);
        send(
            self.random.below(self.mix.keys as u64).to_string(),
            self.messages.len() as i64,
        )
    }

    fn complete(&mut self, thread: Thread, op: &Op, response: &Map<String, Value>) -> Result<Value, String> {
        if op.f == "send" {
            let sent = sent(op, response)?;
            if let Some([is_acknowledged, _]) = self.message(&op.value[0][2]) {
                *is_acknowledged = true;
            }
            return Ok(sent);
        }
        let messages = polled(response)?;
        for (log, messages) in messages.as_object().into_iter().flatten() {
            for pair in messages.as_array().into_iter().flatten() {
                if let Some([_, is_polled]) = self.message(&pair[1]) {
                    *is_polled = true;
                }
            }
            let last = messages.as_array().and_then(|messages| messages.last());
            if let Some(last) = last.and_then(offset) {
                self.places
                    .entry(thread)
                    .or_default()
                    .insert(log.clone(), last + 1);
            }
        }
        Ok(json!([["poll", messages]]))
    }

    /// Reads all logs once more, from their beginning to their end.
    fn last(&mut self, thread: Thread, before: Option<&Value>) -> Option<Op> {
        if !std::mem::replace(&mut self.is_final, true) {
            self.messages
                .iter_mut()
                .for_each(|[_, is_polled]| *is_polled = false);
        }
        let Some(before) = before else {
            return Some(self.assign(thread));
        };
        if !is_at_end(before) {
            return Some(self.poll(thread));
        }
        // An empty poll does not prove that the logs end there.
        let rounds = self.final_rounds.entry(thread).or_default();
        *rounds += 1;
        let repeats = *rounds <= FINAL_REPEATS_MAX && self.unread().is_some();
        self.pauses |= repeats;
        repeats.then(|| self.assign(thread))
    }

    fn takes(&mut self, _op: &Op) -> Duration {
        FINAL_REPEAT_PAUSE * u32::from(std::mem::take(&mut self.pauses))
    }

    fn unread(&self) -> Option<String> {
        let acknowledged = self
            .messages
            .iter()
            .filter(|[is_acknowledged, _]| *is_acknowledged);
        let (all, unread) = (
            acknowledged.clone().count(),
            acknowledged.filter(|[_, is_polled]| !is_polled).count(),
        );
        (unread > 0).then(|| format!("no final poll returned {unread} of the {all} acknowledged messages"))
    }

    /// From the offsets that the thread has come to now, so that it misses nothing.
    fn again(&mut self, thread: Thread, op: &Op) -> Op {
        match op.f {
            "send" => {
                let number = op.value[0][2].as_u64().unwrap_or(0).min(REPLAYED_MAX) as usize;
                self.messages.resize(self.messages.len().max(number), [false; 2]);
                op.clone()
            }
            "poll" => {
                if !self.places.contains_key(&thread) {
                    self.assign(thread);
                }
                self.poll(thread)
            }
            _ => self.assign(thread),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_final_poll_shows_that_a_message_survived() {
        let (mut logs, thread) = ((LOG.generator)(&crate::ops::mix(), 1), Thread(0));
        let send = std::iter::repeat_with(|| logs.next(thread, false))
            .find(|op| op.f == "send")
            .unwrap();
        let (sent, polled) = (
            json!({"type": "send_ok", "offset": 0}),
            json!({"type": "poll_ok", "msgs": {"0": [[0, 1]]}}),
        );
        logs.complete(thread, &send, sent.as_object().unwrap()).unwrap();
        let poll = logs.next(thread, true);
        logs.complete(thread, &poll, polled.as_object().unwrap()).unwrap();
        logs.last(thread, None);
        assert!(logs.unread().is_some());
        assert_eq!(
            logs.last(thread, Some(&json!([["poll", {}]]))).unwrap().f,
            "assign"
        );
        logs.complete(thread, &poll, polled.as_object().unwrap()).unwrap();
        assert_eq!(logs.unread(), None);
    }

    #[test]
    fn a_poll_that_is_asked_again_goes_on_from_what_was_read_this_time() {
        let mut logs = (LOG.generator)(&crate::ops::mix(), 1);
        let thread = Thread(0);
        let _ = logs.next(thread, true);
        let poll = logs.next(thread, true);
        let offset = |op: &Op| op.request.as_ref().unwrap()["offsets"]["0"].clone();
        let response = json!({"type": "poll_ok", "msgs": {"0": [[0, 7], [1, 8]]}});
        logs.complete(thread, &poll, response.as_object().unwrap())
            .unwrap();
        assert_eq!(
            (offset(&poll), offset(&logs.again(thread, &poll))),
            (0.into(), 2.into())
        );
        // Of a run from which the beginning was left out.
        assert_eq!(offset(&logs.again(Thread(1), &poll)), 0);
    }
}
