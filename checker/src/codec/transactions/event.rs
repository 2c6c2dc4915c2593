//! A fast parser for the events of transactions.

use super::MicroOpKind;
use crate::codec::fields::Fields as GenericFields;
use crate::codec::plain::{Names, Notation, Plain};
use crate::history::Outcome;

/// The events of some lines.
#[derive(Default)]
pub(super) struct Events {
    pub(super) events: Vec<Event>,
    /// The micro-ops of all events, concatenated.
    pub(super) steps: Vec<Step>,
    /// The elements of all list reads, concatenated.
    pub(super) elements: Vec<i64>,
}

/// An event without its micro-ops.
pub(super) struct Event {
    pub(super) kind: Kind,
    pub(super) actor: Actor,
    pub(super) time_ns: Option<u64>,
    pub(super) has_value: bool,
    /// How many [`Events::steps`] it has.
    pub(super) steps: usize,
}

/// A micro-op as it is written.
pub(super) struct Step {
    pub(super) kind: MicroOpKind,
    pub(super) key: i64,
    /// The value that is written or read, or the number of [`Events::elements`] of a list.
    pub(super) value: i64,
}

/// The type of an event.
#[derive(Clone, Copy)]
pub(super) enum Kind {
    Invoke,
    Complete(Outcome),
}

/// The source of an event.
#[derive(Clone, Copy)]
pub(super) enum Actor {
    Process(i64),
    /// The fault injector, which runs no transactions.
    Nemesis,
}

/// The relevant fields that have been read so far.
#[derive(Default)]
struct Fields {
    kind: Option<Kind>,
    actor: Option<Actor>,
    time_ns: Option<u64>,
    is_txn: Option<bool>,
    /// Whether the value is not nil.
    has_value: Option<bool>,
}

impl Events {
    /// Parses one event per line. Returns `None` if the text is not in the plain form.
    pub(super) fn read(text: &[u8]) -> Option<Self> {
        let text = std::str::from_utf8(text).ok()?;
        let (mut events, mut names) = (Self::default(), Names::default());
        for line in text.split_inclusive('\n') {
            if !line.trim_ascii().is_empty() {
                let event = events.line(line, &mut names)?;
                events.events.push(event);
            }
        }
        Some(events)
    }

    fn line(&mut self, line: &str, names: &mut Names) -> Option<Event> {
        let (steps, elements) = (self.steps.len(), self.elements.len());
        let of_client = Event::of_client(Plain::new(line, Notation::Edn, names), self);
        if let Some(mut event) = of_client {
            event.steps = self.steps.len() - steps;
            return Some(event);
        }
        self.steps.truncate(steps);
        self.elements.truncate(elements);
        // Nemesis events can have any shape.
        let (fields, end) = Plain::new(line, Notation::Edn, names).op()?;
        Event::of_nemesis(fields).filter(|_| line[end..].trim_ascii().is_empty())
    }
}

impl Event {
    fn of_client(mut plain: Plain<'_>, events: &mut Events) -> Option<Self> {
        let mut fields = Fields::default();
        plain.skip_blank();
        plain.expect(b'{')?;
        let mut is_first = true;
        while !plain.closes(b'}', &mut is_first)? {
            let name = plain.name()?;
            plain.skip_blank();
            fields.take(name, &mut plain, events)?;
        }
        plain.skip_blank();
        let is_complete = plain.is_at_end() && fields.is_txn == Some(true);
        Some(Self {
            kind: fields.kind.filter(|_| is_complete)?,
            actor: fields.actor?,
            time_ns: fields.time_ns,
            has_value: fields.has_value == Some(true),
            steps: 0,
        })
    }

    fn of_nemesis(fields: GenericFields) -> Option<Self> {
        let event = fields.event().ok()?;
        let name = event.process.as_ref().and_then(|process| process.as_name());
        (name == Some("nemesis")).then_some(Self {
            kind: Kind::Complete(Outcome::Info),
            actor: Actor::Nemesis,
            time_ns: event.time_ns,
            has_value: false,
            steps: 0,
        })
    }
}

impl Fields {
    fn take(&mut self, name: &str, plain: &mut Plain<'_>, events: &mut Events) -> Option<()> {
        match name {
            "type" if self.kind.is_none() => {
                self.kind = Some(match plain.name()? {
                    "invoke" => Kind::Invoke,
                    "ok" => Kind::Complete(Outcome::Ok),
                    "fail" => Kind::Complete(Outcome::Fail),
                    "info" => Kind::Complete(Outcome::Info),
                    _ => return None,
                });
            }
            "process" if self.actor.is_none() => self.actor = Some(Actor::Process(plain.integer()?)),
            "f" if self.is_txn.is_none() => self.is_txn = Some(plain.name()? == "txn"),
            "time" if self.time_ns.is_none() => self.time_ns = Some(u64::try_from(plain.integer()?).ok()?),
            "value" if self.has_value.is_none() => {
                self.has_value = Some(plain.peek()? == b'[');
                match self.has_value {
                    Some(true) => events.read_steps(plain)?,
                    _ => plain.word().filter(|word| *word == "nil").map(|_| ())?,
                }
            }
            "type" | "process" | "f" | "time" | "value" | "key" | "final?" | "seek-to-beginning?" => {
                return None;
            }
            // Other fields, such as the index and the error, add no information.
            _ => drop(plain.value(0)?),
        }
        Some(())
    }
}

impl Events {
    /// Reads the micro-ops of a transaction: `[[:r 1 nil] [:append 2 3]]`.
    fn read_steps(&mut self, plain: &mut Plain<'_>) -> Option<()> {
        plain.expect(b'[')?;
        let mut is_first = true;
        while !plain.closes(b']', &mut is_first)? {
            plain.expect(b'[')?;
            plain.skip_blank();
            let name = plain.name()?;
            plain.skip_blank();
            let key = plain.integer()?;
            plain.skip_blank();
            let (kind, value) = match (name, plain.peek()?) {
                ("append", _) => (MicroOpKind::Append, plain.integer()?),
                ("w", _) => (MicroOpKind::Write, plain.integer()?),
                ("r", b'[') => (MicroOpKind::ReadList, self.read_list(plain)?),
                ("r", b'n') => (
                    MicroOpKind::ReadNil,
                    plain.word().filter(|word| *word == "nil").map(|_| 0)?,
                ),
                ("r", _) => (MicroOpKind::Read, plain.integer()?),
                _ => return None,
            };
            plain.skip_blank();
            plain.expect(b']')?;
            self.steps.push(Step { kind, key, value });
        }
        Some(())
    }

    /// Reads a list, and returns its length.
    fn read_list(&mut self, plain: &mut Plain<'_>) -> Option<i64> {
        plain.expect(b'[')?;
        let (before, mut is_first) = (self.elements.len(), true);
        while !plain.closes(b']', &mut is_first)? {
            self.elements.push(plain.integer()?);
        }
        Some((self.elements.len() - before) as i64)
    }
}
