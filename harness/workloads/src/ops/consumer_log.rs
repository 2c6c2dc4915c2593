//! The log workload as Maelstrom's `kafka` sends it: logs are replaced when they are full, and consumers commit what they have polled
//! and resume from committed offsets.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::time::Duration;

use serde_json::{Map, Value, json};

use super::log::{is_at_end, offset, poll, polled, send, sent};
use super::set::reads;
use super::{Effect, Mark, Op, OpGenerator, collection, expect, request};
use crate::{Mix, Random, Thread};

/// A consumer switches to the current logs after this many operations, on average.
const OPS_PER_ASSIGN: u64 = 16;
/// A final poll asks for this many logs, so that a program that reads each from a service can respond in time.
const LOGS_PER_FINAL_POLL: usize = 8;
/// The final polls repeat for up to 10 s while messages are missing, as in Maelstrom.
const FINAL_ROUNDS_MAX: u32 = 20;
const FINAL_ROUND_PAUSE: Duration = Duration::from_millis(500);

#[derive(Default)]
struct Consumer {
    /// The offset from which it polls next, by log.
    positions: BTreeMap<String, u64>,
    /// The highest offsets of its last poll, until it commits them.
    uncommitted: Map<String, Value>,
    /// The logs that it has yet to read in this round of final polls.
    remaining: Vec<u64>,
    final_rounds: u32,
}

pub(super) struct ConsumerLogs {
    random: Random,
    mix: Mix,
    /// The current logs, each with the number of messages sent to it.
    live: Vec<(u64, u64)>,
    /// The log of each message, which is its index here.
    logs: Vec<u64>,
    next_log: u64,
    consumers: HashMap<Thread, Consumer>,
    acknowledged: HashSet<u64>,
    polled: HashSet<u64>,
    /// Whether a commit was sent, and whether one succeeded.
    commits: (bool, bool),
    /// The same for requests of the committed offsets.
    lists: (bool, bool),
    /// Whether the next operation of a client alone begins another round of final polls.
    pauses: bool,
    /// Whether the final polls have begun. Only these show that a message survived.
    is_final: bool,
}

impl ConsumerLogs {
    pub(super) fn new(mix: &Mix, seed: u64) -> Self {
        Self {
            random: Random::new(seed, "workload"),
            live: (0..mix.keys as u64).map(|log| (log, 0)).collect(),
            logs: Vec::new(),
            next_log: mix.keys as u64,
            consumers: HashMap::new(),
            acknowledged: HashSet::new(),
            polled: HashSet::new(),
            commits: (false, false),
            lists: (false, false),
            pauses: false,
            is_final: false,
            mix: mix.clone(),
        }
    }

    fn send(&mut self) -> Op {
        let slot = self.random.below(self.live.len() as u64) as usize;
        let (log, count) = self.live[slot];
        self.live[slot].1 += 1;
        if count + 1 >= self.mix.ops_per_key {
            self.live[slot] = (self.next_log, 0);
            self.next_log += 1;
        }
        self.logs.push(log);
        send(log.to_string(), self.logs.len() as i64 - 1)
    }

    /// The logs of these messages, in descending order.
    fn logs_of<'a>(&self, messages: impl Iterator<Item = &'a u64>) -> Vec<u64> {
        let mut logs: Vec<u64> = messages.map(|message| self.logs[*message as usize]).collect();
        logs.sort_unstable();
        logs.dedup();
        logs.reverse();
        logs
    }
}

fn op(f: &'static str, value: Value, request: Option<Map<String, Value>>) -> Op {
    Op {
        f,
        value,
        mark: request.is_none().then_some(Mark::FromBeginning),
        request,
        effect: Effect::Reads,
    }
}

impl OpGenerator for ConsumerLogs {
    fn next(&mut self, thread: Thread, reader: bool) -> Op {
        let consumer = self.consumers.entry(thread).or_default();
        if !consumer.uncommitted.is_empty() {
            self.commits.0 = true;
            let offsets = Value::Object(std::mem::take(&mut consumer.uncommitted));
            return op(
                "commit",
                offsets.clone(),
                request("commit_offsets", [("offsets", offsets)]),
            );
        }
        if consumer.positions.is_empty() || self.random.below(OPS_PER_ASSIGN) == 0 {
            let keys: Value = self.live.iter().map(|(log, _)| log.to_string()).collect();
            if !self.commits.1 {
                // There is no offset to resume from yet.
                consumer.positions = self.live.iter().map(|(log, _)| (log.to_string(), 0)).collect();
                return op("assign", keys, None);
            }
            self.lists.0 = true;
            return op(
                "assign",
                keys.clone(),
                request("list_committed_offsets", [("keys", keys)]),
            );
        }
        match reads(&mut self.random, &self.mix, reader) {
            true => poll(&consumer.positions),
            false => self.send(),
        }
    }

    fn complete(&mut self, thread: Thread, op: &Op, response: &Map<String, Value>) -> Result<Value, String> {
        let consumer = self.consumers.entry(thread).or_default();
        match op.f {
            "send" => {
                let completion = sent(op, response)?;
                self.acknowledged.extend(op.value[0][2].as_u64());
                return Ok(completion);
            }
            "poll" => {
                let logs = polled(response)?;
                for (log, messages) in logs.as_object().into_iter().flatten() {
                    let messages = messages.as_array().into_iter().flatten();
                    self.polled
                        .extend(messages.clone().filter_map(|pair| pair[1].as_u64()));
                    if let Some(highest) = messages.filter_map(offset).max() {
                        let position = consumer.positions.entry(log.clone()).or_default();
                        *position = highest.saturating_add(1).max(*position);
                        consumer.uncommitted.insert(log.clone(), highest.into());
                    }
                }
                return Ok(json!([["poll", logs]]));
            }
            "commit" => {
                expect(response, "commit_offsets_ok")?;
                self.commits.1 = true;
            }
            _ => {
                let are_offsets = |all: &Value| {
                    all.as_object()
                        .is_some_and(|all| all.values().all(|it| it.is_i64() || it.is_u64()))
                };
                let name = ("list_committed_offsets_ok", "offsets");
                let committed =
                    collection(response, name, "an integer for each log", json!({}), are_offsets)?;
                self.lists.1 = true;
                let position = |log: &str| consumer.positions.get(log).copied().or(committed[log].as_u64());
                let logs = op
                    .value
                    .as_array()
                    .into_iter()
                    .flatten()
                    .filter_map(Value::as_str);
                consumer.positions = logs
                    .map(|log| (log.to_owned(), position(log).unwrap_or(0)))
                    .collect();
            }
        }
        Ok(op.value.clone())
    }

    fn goes_on(&self, thread: Thread) -> bool {
        self.consumers
            .get(&thread)
            .is_some_and(|consumer| !consumer.uncommitted.is_empty())
    }

    fn takes(&mut self, _op: &Op) -> Duration {
        FINAL_ROUND_PAUSE * u32::from(std::mem::take(&mut self.pauses))
    }

    /// Reads every log from its beginning, and then again those of which no poll has returned all acknowledged messages.
    fn last(&mut self, thread: Thread, before: Option<&Value>) -> Option<Op> {
        if !std::mem::replace(&mut self.is_final, true) {
            self.polled.clear();
        }
        let mut consumer = self.consumers.remove(&thread).unwrap_or_default();
        let next = match before {
            Some(before) if !is_at_end(before) => Some(poll(&consumer.positions)),
            _ => {
                if consumer.remaining.is_empty() && consumer.final_rounds <= FINAL_ROUNDS_MAX {
                    consumer.remaining = match before {
                        None => self.logs_of(self.acknowledged.iter()),
                        Some(_) => self.logs_of(self.acknowledged.difference(&self.polled)),
                    };
                    self.pauses |= before.is_some() && !consumer.remaining.is_empty();
                    consumer.final_rounds += 1;
                }
                let first = consumer.remaining.len().saturating_sub(LOGS_PER_FINAL_POLL);
                consumer.positions = consumer
                    .remaining
                    .drain(first..)
                    .map(|log| (log.to_string(), 0))
                    .collect();
                let logs: Value = consumer.positions.keys().cloned().collect();
                (!consumer.positions.is_empty()).then(|| op("assign", logs, None))
            }
        };
        self.consumers.insert(thread, consumer);
        next
    }

    fn unread(&self) -> Option<String> {
        match (self.acknowledged.difference(&self.polled).count(), self.commits) {
            (0, (true, false)) => Some("no `commit_offsets` request succeeded".to_owned()),
            (0, _) if self.lists == (true, false) => {
                Some("no `list_committed_offsets` request succeeded".to_owned())
            }
            (0, _) => None,
            (unread, _) => Some(format!(
                "no final poll returned {unread} of the {} acknowledged messages",
                self.acknowledged.len()
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const THREAD: Thread = Thread(0);

    fn respond(logs: &mut ConsumerLogs, op: &Op, response: &Value) -> Value {
        logs.complete(THREAD, op, response.as_object().unwrap()).unwrap()
    }

    fn next_of(logs: &mut ConsumerLogs, f: &str) -> Op {
        std::iter::repeat_with(|| logs.next(THREAD, false))
            .take(100)
            .find(|op| op.f == f)
            .unwrap()
    }

    #[test]
    fn a_consumer_resumes_from_the_committed_offset_and_commits_what_it_polled() {
        let mut logs = ConsumerLogs::new(
            &Mix {
                keys: 2,
                ..crate::ops::mix()
            },
            1,
        );
        assert!(logs.next(Thread(1), false).is_local(), "nothing is committed yet");
        logs.commits.1 = true;
        let assign = logs.next(THREAD, false);
        assert_eq!(
            json!(assign.request),
            json!({"type": "list_committed_offsets", "keys": ["0", "1"]})
        );
        respond(
            &mut logs,
            &assign,
            &json!({"type": "list_committed_offsets_ok", "offsets": {"1": 4}}),
        );
        let poll = next_of(&mut logs, "poll");
        assert_eq!(poll.request.as_ref().unwrap()["offsets"], json!({"0": 0, "1": 4}));
        respond(
            &mut logs,
            &poll,
            &json!({"type": "poll_ok", "msgs": {"0": null, "1": [[4, 7], [6, 8]]}}),
        );
        assert!(logs.goes_on(THREAD));
        assert_eq!(
            json!(logs.next(THREAD, false).request),
            json!({"type": "commit_offsets", "offsets": {"1": 6}})
        );
        assert_eq!(
            next_of(&mut logs, "poll").request.unwrap()["offsets"],
            json!({"0": 0, "1": 7})
        );
        logs.commits.1 = false;
        assert_eq!(logs.unread().unwrap(), "no `commit_offsets` request succeeded");
    }

    #[test]
    fn final_polls_repeat_a_bounded_number_of_times_while_a_message_is_missing() {
        let mut logs = ConsumerLogs::new(&crate::ops::mix(), 1);
        let send = logs.send();
        respond(&mut logs, &send, &json!({"type": "send_ok", "offset": 0}));
        let (mut before, mut polls) = (None, 0);
        while let Some(op) = logs.last(THREAD, before.as_ref()) {
            polls += u32::from(!op.is_local());
            before = Some(match op.is_local() {
                true => op.value,
                false => respond(&mut logs, &op, &json!({"type": "poll_ok", "msgs": null})),
            });
        }
        assert_eq!(polls, FINAL_ROUNDS_MAX + 1);
        assert_eq!(
            logs.unread().unwrap(),
            "no final poll returned 1 of the 1 acknowledged messages"
        );
    }
}
