//! What the replica of the cell wants done, and what becomes of the values that are chosen: the master's own entries are taken in here, and
//! commands of clients passed on to the state machine.

use splitbrain_consensus::{Effect, Protocol, Ready, Refusal, RequestId, Version};

use crate::Chubby;
use crate::entry::{Entry, Image};
use crate::message::{Message, Record};

impl Chubby {
    /// Adds what the replica wants done to the outputs. Returns whether there was anything.
    pub(crate) fn gather(&mut self) -> bool {
        let ready = self.cell.ready();
        if ready.is_empty() {
            return false;
        }
        let Ready {
            messages,
            records,
            replace_log,
            sync,
            messages_after,
            position,
            effects,
        } = ready;
        let to_cell = |(to, message)| (to, Message::Cell(message));
        self.out.messages.extend(messages.into_iter().map(to_cell));
        self.out
            .messages_after
            .extend(messages_after.into_iter().map(to_cell));
        self.add_records(records, replace_log);
        self.out.sync |= sync;
        self.out.position = position;
        for effect in effects {
            self.pass_on(effect);
        }
        true
    }

    fn add_records(&mut self, records: Vec<Record>, replace_log: bool) {
        if replace_log {
            self.out.records = records;
            self.out.replace_log = true;
        } else {
            self.out.records.extend(records);
        }
    }

    fn pass_on(&mut self, effect: Effect) {
        let effect = match effect {
            Effect::Apply {
                version,
                origin,
                command,
            } => return self.apply(version, origin, &command),
            Effect::Restore { snapshot, version } => {
                let Image { ledger, files } = Image::decode(&snapshot);
                self.ledger = ledger;
                let snapshot = files;
                Effect::Restore { snapshot, version }
            }
            Effect::TakeSnapshot { version } => {
                // By the time that the state machine has answered, the ledger may have gone on.
                self.ledger_at_snapshot = self.ledger.clone();
                Effect::TakeSnapshot { version }
            }
            Effect::Read { .. } | Effect::Answer { .. } | Effect::Refuse { .. } => effect,
        };
        self.out.effects.push(effect);
    }

    /// A value is chosen, and all before it are applied.
    fn apply(&mut self, version: Version, origin: Option<RequestId>, bytes: &[u8]) {
        let entry = Entry::decode(bytes);
        let is_valid = self.ledger.enter(&entry);
        match entry {
            Entry::Begin { epoch, .. } if is_valid => self.begin_epoch(epoch),
            Entry::Open { epoch, node, session } if is_valid => self.open_session(epoch, node, session),
            Entry::Command {
                epoch,
                write,
                command,
            } if is_valid => {
                self.out.effects.push(Effect::Apply {
                    version,
                    origin,
                    command,
                });
                if let Some(office) = self.office.as_mut().filter(|office| office.epoch == epoch) {
                    office.writes.applied(write);
                }
            }
            // A request stands in one slot at most, so this was its only chance.
            Entry::Command { .. } => {
                if let Some(id) = origin {
                    self.refuse(id, Refusal::Unavailable);
                }
            }
            Entry::Begin { .. } | Entry::Open { .. } | Entry::End { .. } => {}
        }
    }
}
