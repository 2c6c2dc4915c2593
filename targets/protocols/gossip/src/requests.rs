//! Client requests, which the receiving node serves alone: reads immediately, and writes once they are durable.
//! Operations that need consensus are refused.

use splitbrain_consensus::{Effect, Refusal, RequestId};
use splitbrain_service::objects::{Content, Kind, Object, Step};
use splitbrain_service::{Command, Query, Response};

use crate::Gossip;
use crate::message::Change;
use crate::mutants::Mutant;

/// From its high bits to its low bits, an ID consists of the incarnation, a counter and the node.
const NODE_BITS: u32 = u16::BITS;
const COUNT_BITS: u32 = 27;
const INCARNATION_BITS: u32 = i64::BITS - 1 - COUNT_BITS - NODE_BITS;

impl Gossip {
    pub(crate) fn write(&mut self, id: RequestId, command: &[u8]) {
        match Command::decode(command) {
            Err(_) => self.answer(id, &Response::Malformed),
            Ok(Command::Write { key, value }) => {
                let stamp = self.next_stamp();
                let version = stamp.version();
                self.change(
                    id,
                    Change::Write { key, value, stamp },
                    Response::Written { version },
                );
            }
            Ok(Command::Cas { .. }) => self.refuse(id, Refusal::NotSupported),
            Ok(Command::Steps(steps)) => match <[Step; 1]>::try_from(steps) {
                Ok([step]) => self.write_step(id, step),
                Err(_) => self.refuse(id, Refusal::NotSupported),
            },
        }
    }

    fn write_step(&mut self, id: RequestId, step: Step) {
        // No node knows the global size of a set or value of a counter, so the result is empty.
        let done = Response::Steps(vec![Content::Nothing]);
        match step {
            Step::Append(Object { kind: Kind::Set, key }, element) => {
                self.change(id, Change::Element { set: key, element }, done);
            }
            Step::Add(
                Object {
                    kind: Kind::Counter,
                    key,
                },
                more,
            ) => {
                let total = self.own_totals.entry(key.clone()).or_default();
                *total = total.wrapping_add(more);
                let total = *total;
                self.change(id, Change::Count { counter: key, total }, done);
            }
            Step::Add(Object { kind: Kind::Ids, .. }, _) => match self.next_id() {
                Some(unique) => self.answer(id, &Response::Steps(vec![Content::Number(unique)])),
                None => self.refuse(id, Refusal::Unavailable),
            },
            _ => self.refuse(id, Refusal::NotSupported),
        }
    }

    /// Generates a globally unique ID. Incarnations never repeat, so nothing needs to be persisted. Returns `None` if
    /// the counter or the incarnation overflows its bits.
    fn next_id(&mut self) -> Option<i64> {
        self.ids += 1;
        let incarnation = match self.is(Mutant::IdsRestart) {
            true => 0,
            false => self.incarnation.0,
        };
        let fits = self.ids < 1 << COUNT_BITS && incarnation < 1 << INCARNATION_BITS;
        let id = (incarnation << COUNT_BITS | self.ids) << NODE_BITS | u64::from(self.id.0);
        fits.then_some(id.cast_signed())
    }

    pub(crate) fn read_local(&mut self, id: RequestId, query: &[u8]) {
        let answer = match Query::decode(query) {
            Err(_) => Some(Response::Malformed),
            Ok(Query::Read { key }) => {
                let (value, version) = self.replica.register(key);
                Some(Response::Value { value, version })
            }
            Ok(Query::Steps(steps)) => {
                let contents: Option<_> = steps.iter().map(|step| self.read_step(step)).collect();
                contents.map(Response::Steps)
            }
        };
        match answer {
            Some(answer) => self.answer(id, &answer),
            None => self.refuse(id, Refusal::NotSupported),
        }
    }

    fn read_step(&self, step: &Step) -> Option<Content> {
        match step {
            Step::Read(Object { kind: Kind::Set, key }) => Some(Content::List(self.replica.set(key))),
            Step::Read(Object {
                kind: Kind::Counter,
                key,
            }) => Some(Content::Number(self.replica.counter(key))),
            _ => None,
        }
    }

    fn refuse(&mut self, id: RequestId, refusal: Refusal) {
        self.effect(Effect::Refuse { id, refusal });
    }
}
