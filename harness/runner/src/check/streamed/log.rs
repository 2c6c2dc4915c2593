//! Screens logs of distinct integers. The changes of the `watch` workload are one log, whose offsets are revisions.
//!
//! The pass records where each message is, and how far below it some consumer found no other. Once the messages are sorted by offset,
//! neighbors show the offsets that are shared, the messages that were skipped and those that were lost.

use std::collections::HashMap;

use serde_json::Value;
use splitbrain_checker::history::Outcome;

use super::lines::{Entry, Line};
use super::screen::{Kept, Screen, Suspects, slot};

/// The offset of a message whose position is unknown.
const UNPLACED: i64 = -1;

#[derive(Clone, Copy)]
struct Message {
    offset: i64,
    /// Some consumer found no message from this offset up to this message.
    empty_from: i64,
    key: u16,
    /// Of its send. `None` if there is none.
    outcome: Option<Outcome>,
    is_polled: bool,
}

impl Default for Message {
    fn default() -> Self {
        Self {
            offset: UNPLACED,
            empty_from: i64::MAX,
            key: 0,
            outcome: None,
            is_polled: false,
        }
    }
}

/// An offset, and the message there.
type Position = (i64, i64);

/// The position of a consumer that begins at this offset. No message is negative.
fn before(offset: i64) -> Position {
    (offset.saturating_sub(1), -1)
}

#[derive(Default)]
pub(super) struct Logs {
    is_watch: bool,
    messages: Vec<Message>,
    /// The last position of each process in each log, as far as it is known.
    consumers: HashMap<u64, HashMap<u16, Position>>,
    /// The highest position that was acknowledged in each log.
    highest: HashMap<u16, Position>,
    /// For each send without a result, that position when it began.
    floors: HashMap<i64, Position>,
}

/// The key, the message and, once it is known, the offset of a send or a put.
fn sent(line: &Line) -> Option<(u16, i64, Option<i64>)> {
    let value = line.json()?;
    if line.f() == "put" {
        return Some((
            value[1].as_u64()?.try_into().ok()?,
            value[2].as_i64()?,
            value[0].as_i64(),
        ));
    }
    let (log, message) = (log_named(value[0][1].as_str()?)?, &value[0][2]);
    Some((
        log,
        message.as_i64().or(message[1].as_i64())?,
        message[0].as_i64(),
    ))
}

fn log_named(name: &str) -> Option<u16> {
    name.parse().ok().filter(|log: &u16| log.to_string() == name)
}

impl Logs {
    pub(super) fn new(is_watch: bool) -> Self {
        Self {
            is_watch,
            ..Self::default()
        }
    }

    fn log_of(&self, key: u16) -> u16 {
        if self.is_watch { 0 } else { key }
    }

    /// Records the position of a message. Returns the message, if it may be in the log.
    fn place(
        &mut self,
        key: u16,
        (offset, value): Position,
        suspects: &mut Suspects,
    ) -> Option<&mut Message> {
        let message = usize::try_from(value)
            .ok()
            .and_then(|at| self.messages.get_mut(at));
        let Some(message) =
            message.filter(|it| it.key == key && matches!(it.outcome, Some(Outcome::Ok | Outcome::Info)))
        else {
            suspects.add("unexpected", &[value]);
            return None;
        };
        if message.offset == UNPLACED {
            message.offset = offset;
        } else if message.offset != offset {
            suspects.add("duplicated", &[value]);
        }
        Some(message)
    }

    /// A consumer at `last` receives a message.
    fn receive(
        &mut self,
        key: u16,
        at: Position,
        last: &mut Option<Position>,
        suspects: &mut Suspects,
    ) -> Option<()> {
        let last = last.replace(at);
        if let Some((_, previous)) = last.filter(|last| at.0 <= last.0) {
            suspects.add("backwards", &[previous, at.1]);
        }
        if let Some(message) = self.place(key, at, suspects) {
            message.is_polled = true;
            message.empty_from = message
                .empty_from
                .min(last.map_or(i64::MAX, |last| last.0.saturating_add(1)));
        }
        (at.0 >= 0).then_some(())
    }

    fn end_send(&mut self, entry: &Entry, suspects: &mut Suspects) -> Option<()> {
        let (key, value, _) = sent(&entry.start)?;
        let message = slot(&mut self.messages, value)?;
        message.outcome = Some(entry.outcome());
        if entry.outcome() == Outcome::Fail && message.is_polled {
            suspects.add("unexpected", &[value]);
        }
        // The revision of a put without a response must respect real time too.
        if self.is_watch && entry.outcome() == Outcome::Info {
            return Some(());
        }
        let floor = self.floors.remove(&value);
        if let Some(end) = entry.ok() {
            let at = (sent(end)?.2.filter(|offset| *offset >= 0)?, value);
            self.place(key, at, suspects);
            if let Some((_, earlier)) = floor.filter(|floor| at.0 < floor.0) {
                suspects.add("reordered", &[earlier, value]);
            }
            let highest = self.highest.entry(self.log_of(key)).or_insert(at);
            *highest = at.max(*highest);
        }
        Some(())
    }

    fn end_poll(&mut self, entry: &Entry, suspects: &mut Suspects) -> Option<()> {
        let mut positions = self.consumers.remove(&entry.start.process).unwrap_or_default();
        // After a failure, the position of the consumer is unknown.
        let Some(end) = entry.ok() else { return Some(()) };
        let value = end.json()?;
        match entry.start.f() {
            "watch" => {
                let mut last = Some(before(entry.start.value().parse().ok()?));
                for change in value.as_array()? {
                    let key = change[1].as_u64()?.try_into().ok()?;
                    self.receive(
                        key,
                        (change[0].as_i64()?, change[2].as_i64()?),
                        &mut last,
                        suspects,
                    )?;
                }
                return Some(());
            }
            "assign" => {
                positions.clear();
                for log in value.as_array()? {
                    positions.insert(log_named(log.as_str()?)?, before(0));
                }
            }
            "poll" => {
                for (log, messages) in value[0][1].as_object()? {
                    let log = log_named(log)?;
                    let mut last = positions.get(&log).copied();
                    for pair in messages.as_array()? {
                        self.receive(log, (pair[0].as_i64()?, pair[1].as_i64()?), &mut last, suspects)?;
                    }
                    positions.extend(last.map(|last| (log, last)));
                }
            }
            _ => return None,
        }
        self.consumers.insert(entry.start.process, positions);
        Some(())
    }

    /// Compares the messages of one log, in the order of their offsets.
    fn compare_neighbors(&self, log: &[u64], suspects: &mut Suspects) {
        let message = |value: &u64| &self.messages[*value as usize];
        // The next message that was polled, and the lost one that was sent last. A poll that failed earlier cannot explain that loss.
        let (mut polled, mut last_lost) = (None, None);
        for pair in log.windows(2).rev() {
            let (low, high) = (message(&pair[0]), message(&pair[1]));
            let [value, next] = [pair[0] as i64, pair[1] as i64];
            polled = high.is_polled.then_some(next).or(polled);
            if low.offset == high.offset {
                suspects.add("shared", &[value, next]);
            } else if high.empty_from <= low.offset {
                let origin = log.partition_point(|value| message(value).offset < high.empty_from);
                suspects.add("skipped", &[log[origin.saturating_sub(1)] as i64, value, next]);
            }
            if let Some(later) = polled.filter(|_| !self.is_watch && !low.is_polled) {
                suspects.add("lost", &[value, later]);
                last_lost = last_lost.max(Some([value, later]));
            }
        }
        last_lost.iter().for_each(|pair| suspects.add("last-lost", pair));
    }
}

fn is_send(entry: &Entry) -> bool {
    matches!(entry.start.f(), "send" | "put")
}

impl Screen for Logs {
    fn invoke(&mut self, entry: &Entry) -> Option<()> {
        if !is_send(entry) {
            return Some(());
        }
        let (key, value, _) = sent(&entry.start)?;
        self.floors
            .extend(self.highest.get(&self.log_of(key)).map(|floor| (value, *floor)));
        let message = slot(&mut self.messages, value)?;
        message.key = key;
        message.outcome.replace(Outcome::Info).is_none().then_some(())
    }

    fn end(&mut self, entry: &Entry, suspects: &mut Suspects) -> Option<()> {
        if entry.outcome() == Outcome::Info {
            // The process never returns.
            self.consumers.remove(&entry.start.process);
        }
        if is_send(entry) {
            self.end_send(entry, suspects)
        } else {
            self.end_poll(entry, suspects)
        }
    }

    fn finish(&mut self, suspects: &mut Suspects) -> Option<()> {
        let mut logs: Vec<Vec<u64>> = Vec::new();
        for (value, message) in (0..).zip(&self.messages).filter(|(_, it)| it.offset != UNPLACED) {
            let log = usize::from(self.log_of(message.key));
            logs.resize(logs.len().max(log + 1), Vec::new());
            logs[log].push(value as u64);
            if let Some((_, earlier)) = self.floors.get(&value).filter(|floor| message.offset < floor.0) {
                suspects.add("reordered", &[*earlier, value]);
            }
        }
        for mut log in logs {
            log.sort_unstable_by_key(|value| self.messages[*value as usize].offset);
            self.compare_neighbors(&log, suspects);
        }
        let is_unread = |message: &Message| message.outcome == Some(Outcome::Ok) && !message.is_polled;
        if !self.is_watch && self.messages.iter().any(is_unread) {
            suspects.doubt =
                Some("no poll returned an acknowledged message, so the end of a log may be lost");
        }
        Some(())
    }

    fn excerpt(&self, entry: &Entry, suspects: &Suspects) -> Kept {
        if is_send(entry) {
            return Kept::whole_if(sent(&entry.start).is_some_and(|(_, value, _)| suspects.contains(value)));
        }
        let Some(mut value) = entry.ok().filter(|end| end.f() != "assign").and_then(Line::json) else {
            return if self.is_watch { Kept::Nothing } else { Kept::Seek };
        };
        let mut count = 0;
        let mut project = |list: &mut Value, at: usize| {
            if let Some(list) = list.as_array_mut() {
                list.retain(|item| item[at].as_i64().is_some_and(|value| suspects.contains(value)));
                count += list.len();
            }
        };
        match value.pointer_mut("/0/1").and_then(Value::as_object_mut) {
            Some(logs) => logs.values_mut().for_each(|log| project(log, 1)),
            None => project(&mut value, 2),
        }
        if count == 0 {
            Kept::Nothing
        } else {
            Kept::Projected(value.to_string())
        }
    }
}
