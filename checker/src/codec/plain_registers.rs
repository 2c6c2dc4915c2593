//! Reads Jepsen's EDN of integer registers, one op per line, directly into a [`History`].
//!
//! Like [`super::plain`], this is a fast path: it either gives the same result as the general reader, or none.

use std::io::Read;

use rustc_hash::FxHashMap;

use super::plain::{Names, Notation, Plain};
use super::registers::ABORT;
use super::transactions::{Clock, for_each_part};
use crate::call::Datum;
use crate::history::{Action, History, Key, Op, Outcome, ProcessId, Value};

/// The value of an event: a key, if there is one, and nil, one integer or two.
type Values = (Option<u64>, [Option<i64>; 2]);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Function {
    Read,
    Write,
    Cas,
}

struct Event {
    time_ns: Option<u64>,
    has_error: bool,
    /// `None` for the nemesis.
    client: Option<(u64, Option<Outcome>, Function, Values)>,
}

/// Reads a register history, and whether its values are paired with keys. Returns `None` unless the whole input is in
/// the plain form and has a read and an update. Use [`super::read_file`] then, which also reports errors.
#[must_use]
pub fn read_registers(mut input: impl Read) -> Option<(History, bool)> {
    read(&mut input)
}

fn read(input: &mut dyn Read) -> Option<(History, bool)> {
    let (mut history, mut clock, mut is_keyed) = (History::default(), Clock::default(), None);
    let mut open: FxHashMap<u64, (usize, Function, Values)> = FxHashMap::default();
    for_each_part(input, events, |events| {
        history.ops.try_reserve(events.len()).ok()?;
        for event in events {
            let now = clock.advance(event.time_ns)?;
            let Some((process, outcome, f, values)) = event.client else {
                continue;
            };
            let Some(outcome) = outcome else {
                let is_new = open.insert(process, (history.ops.len(), f, values)).is_none();
                let is_consistent = *is_keyed.get_or_insert(values.0.is_some()) == values.0.is_some();
                history
                    .ops
                    .push(invoked(process, f, values, now).filter(|_| is_new && is_consistent)?);
                continue;
            };
            let (at, called, mut expected) = open.remove(&process)?;
            let op = &mut history.ops[at];
            (op.outcome, op.completed_ns) = (outcome, Some(now));
            op.error = (event.has_error && (f, outcome) == (Function::Cas, Outcome::Fail)).then_some(ABORT);
            if (f, outcome) == (Function::Read, Outcome::Ok) {
                expected.1[0] = values.1[0];
                op.observed = Some(values.1[0].map(Value));
            }
            ((called, expected) == (f, values)).then_some(())?;
        }
        Some(())
    })?;
    history.is_untimed = !clock.has_times;
    let has = |is_read: bool| {
        history
            .ops
            .iter()
            .any(|op| (op.action == Action::Read) == is_read)
    };
    (has(true) && has(false) && u32::try_from(history.ops.len()).is_ok()).then_some((history, is_keyed?))
}

fn invoked(process: u64, f: Function, (key, values): Values, invoked_ns: u64) -> Option<Op> {
    Some(Op {
        process: ProcessId(process),
        key: Key(key.unwrap_or(0)),
        action: match (f, values.map(|value| value.map(Value))) {
            (Function::Read, [None, None]) => Action::Read,
            (Function::Write, [Some(value), None]) => Action::Write { value },
            (Function::Cas, [Some(from), Some(to)]) => Action::Cas { from, to },
            _ => return None,
        },
        outcome: Outcome::Info,
        invoked_ns,
        completed_ns: None,
        observed: None,
        version: None,
        read_mode: None,
        node: None,
        served_by: None,
        term: None,
        error: None,
    })
}

fn events(text: &[u8]) -> Option<Vec<Event>> {
    let (mut rest, mut events, mut names) =
        (Bytes(text), Vec::with_capacity(text.len() / 64), Names::default());
    while !rest.0.is_empty() {
        let line = rest.0;
        if let Some(event) = rest.event(&mut names) {
            events.push(event);
            continue;
        }
        // The events of the nemesis may have any shape.
        let (line, others) = line.split_at(
            line.iter()
                .position(|byte| *byte == b'\n')
                .map_or(line.len(), |end| end + 1),
        );
        rest.0 = others;
        let line = str::from_utf8(line).ok()?.trim_ascii();
        if !line.is_empty() {
            let (fields, _) = Plain::new(line, Notation::Edn, &mut names)
                .op()
                .filter(|(_, end)| *end == line.len())?;
            let event = fields.event().ok()?;
            event
                .process
                .as_ref()
                .and_then(Datum::as_name)
                .filter(|name| *name == "nemesis")?;
            events.push(Event {
                time_ns: event.time_ns,
                has_error: false,
                client: None,
            });
        }
    }
    Some(events)
}

/// The text that has not been read.
struct Bytes<'a>(&'a [u8]);

impl Bytes<'_> {
    #[inline]
    fn eat<const N: usize>(&mut self, word: &[u8; N]) -> bool {
        let rest = self.0.split_first_chunk().filter(|(first, _)| *first == word);
        rest.map(|(_, rest)| self.0 = rest).is_some()
    }

    /// A number without a sign or a leading zero.
    fn natural(&mut self) -> Option<u64> {
        let (mut number, mut length) = (0_u64, 0);
        while let Some(digit @ 0..10) = self.0.get(length).map(|byte| byte.wrapping_sub(b'0')) {
            (number, length) = (number.wrapping_mul(10).wrapping_add(digit.into()), length + 1);
        }
        let is_plain = length == 1 || (2..20).contains(&length) && self.0[0] != b'0';
        self.0 = &self.0[length..];
        (is_plain && i64::try_from(number).is_ok()).then_some(number)
    }

    fn integer(&mut self) -> Option<i64> {
        let sign = if self.eat(b"-") { -1 } else { 1 };
        Some(sign * self.natural()? as i64)
    }

    /// `nil`, `1` or `[1 2]`.
    fn operands(&mut self) -> Option<[Option<i64>; 2]> {
        if self.eat(b"nil") {
            return Some([None; 2]);
        }
        if !self.eat(b"[") {
            return Some([Some(self.integer()?), None]);
        }
        let from = self.integer().filter(|_| self.eat(b" "))?;
        Some([Some(from), Some(self.integer().filter(|_| self.eat(b"]"))?)])
    }

    /// The first element of a pair is treated as a key.
    fn values(&mut self) -> Option<(Option<i64>, [Option<i64>; 2])> {
        if !self.eat(b"[") {
            return Some((None, self.operands()?));
        }
        let key = self.integer().filter(|_| self.eat(b" "))?;
        Some((Some(key), self.operands().filter(|_| self.eat(b"]"))?))
    }

    /// Skips a field that has no bearing on registers, such as `:node`. Returns whether it is `:error`, which must not be repeated.
    #[cold]
    fn skip_field(&mut self, names: &mut Names) -> Option<bool> {
        let line = &self.0[..self
            .0
            .iter()
            .position(|byte| *byte == b'\n')
            .unwrap_or(self.0.len())];
        let mut plain = Plain::new(str::from_utf8(line).ok()?, Notation::Edn, names);
        let name = plain
            .name()
            .filter(|name| !["type", "process", "f", "key", "value", "time"].contains(name))?;
        plain.skip_blank();
        plain.value(0)?;
        self.0 = &self.0[plain.position()..];
        Some(name == "error")
    }

    /// The event of a client, and the end of its line.
    fn event(&mut self, names: &mut Names) -> Option<Event> {
        let (mut time_ns, mut process, mut outcome, mut f, mut values) = (None, None, None, None, None);
        let mut has_error = false;
        self.eat(b"{").then_some(())?;
        loop {
            let is_repeated = if self.eat(b":index ") {
                self.natural().map(|_| false)?
            } else if self.eat(b":time ") {
                time_ns.replace(self.natural()?).is_some()
            } else if self.eat(b":process ") {
                process.replace(self.natural()?).is_some()
            } else if self.eat(b":value ") {
                values.replace(self.values()?).is_some()
            } else if self.eat(b":type :") {
                let kind = match () {
                    () if self.eat(b"invoke") => None,
                    () if self.eat(b"ok") => Some(Outcome::Ok),
                    () if self.eat(b"fail") => Some(Outcome::Fail),
                    () => Some(self.eat(b"info").then_some(Outcome::Info)?),
                };
                outcome.replace(kind).is_some()
            } else if self.eat(b":f :") {
                let name = match () {
                    () if self.eat(b"read") => Function::Read,
                    () if self.eat(b"write") => Function::Write,
                    () => self.eat(b"cas").then_some(Function::Cas)?,
                };
                f.replace(name).is_some()
            } else {
                self.skip_field(names)? && std::mem::replace(&mut has_error, true)
            };
            if is_repeated {
                return None;
            }
            if !self.eat(b", ") && !self.eat(b" ") {
                break;
            }
        }
        (self.eat(b"}\n") || self.eat(b"}\r\n") || self.eat(b"}") && self.0.is_empty()).then_some(())?;
        let values = match (f?, values.unwrap_or_default()) {
            (Function::Cas, (from @ Some(_), [to, None])) => (None, [from, to]),
            (_, (key, operands)) => (key.map(u64::try_from).transpose().ok()?, operands),
        };
        Some(Event {
            time_ns,
            has_error,
            client: Some((process?, outcome?, f?, values)),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::read_registers;
    use crate::codec::{Format, read_bytes};
    use crate::testing::generate::Choices;
    use crate::testing::{cases, coverage};

    const HISTORIES: [&str; 2] = [
        "{:index 0, :time 5, :type :invoke, :process 0, :f :write, :value [1 -3]}
{:index 1, :time 5, :type :invoke, :process 1, :f :read, :value [1 nil]}\r
{:time 7, :type :info, :process :nemesis, :f :kill, :value {:n1 :killed}}

{:index 3, :time 9, :type :ok, :process 1, :f :read, :value [1 -3], :node \"n1\"}
{:index 4, :time 10, :type :info, :process 0, :f :write, :value [1 -3], :error [:timeout 1]}
{:index 5, :time 11, :type :invoke, :process 0, :f :cas, :value [20 [1 2]]}
{:index 6, :time 12, :type :fail, :process 0, :f :cas, :value [20 [1 2]]}",
        "{:process 0 :type :invoke :f :read}
{:value [1 2] :process 1 :type :invoke :f :cas}
{:process 0 :type :ok :f :read :value nil}
{:process 1 :type :ok :f :cas :value [1 2]}
{:process 2 :type :invoke :f :write :value 922337203685477580}
",
    ];

    #[test]
    fn what_is_read_is_what_the_general_reader_makes_of_it() {
        const WORDS: [&str; 20] = [
            "0",
            "1",
            "9",
            "-",
            " ",
            ",",
            "[",
            "]",
            "}",
            "\n",
            "nil",
            "x",
            ":f :read ",
            ":error 1 ",
            ":key 1 ",
            ":time 6 ",
            "[1 2]",
            ":ok",
            ":value 1 ",
            ":process 0 ",
        ];
        assert!(
            HISTORIES
                .iter()
                .all(|text| read_registers(text.as_bytes()).is_some())
        );
        let (mut choices, mut accepted) = (Choices::new(1), 0);
        for round in 0..cases(60_000) as usize {
            let mut text = HISTORIES[round % 2].to_owned();
            for _ in 0..choices.below(3) {
                let at = choices.below(text.len() as u64) as usize;
                let end = text.len().min(at + [0, 0, 1, 1, 3, 5][choices.below(6) as usize]);
                text.replace_range(at..end, WORDS.get(choices.below(24) as usize).unwrap_or(&""));
            }
            if let Some((history, _)) = read_registers(text.as_bytes()) {
                let read = read_bytes(text.as_bytes(), Format::JepsenEdn, "h").expect(&text);
                assert!(read.warnings.is_empty() && read.versions.is_none(), "{text}");
                assert_eq!(read.registers(), Some(history), "{text}");
                accepted += u32::from(text != HISTORIES[round % 2]);
            }
        }
        assert!(accepted > coverage(500), "{accepted}");
    }
}
