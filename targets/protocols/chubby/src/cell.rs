//! Processes the output of the Paxos replica. The master's own entries are applied here, and client commands are passed
//! to the state machine.

use splitbrain_consensus::{Effect, Protocol, Ready, Refusal, RequestId, Version};

use crate::Chubby;
use crate::entry::{Entry, Snapshot};
use crate::message::{Message, Record};

impl Chubby {
    /// Collects the replica's output. Returns whether there was any.
    pub(crate) fn collect_replica_output(&mut self) -> bool {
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
            self.handle_effect(effect);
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

    fn handle_effect(&mut self, effect: Effect) {
        let effect = match effect {
            Effect::Apply {
                version,
                origin,
                command,
            } => return self.apply(version, origin, &command),
            Effect::Restore { snapshot, version } => {
                let Snapshot { ledger, files } = Snapshot::decode(&snapshot);
                self.session_table = ledger;
                let snapshot = files;
                Effect::Restore { snapshot, version }
            }
            Effect::TakeSnapshot { version } => {
                // The session table may change before the state machine returns its snapshot.
                self.sessions_at_snapshot = self.session_table.clone();
                Effect::TakeSnapshot { version }
            }
            Effect::Read { .. } | Effect::Respond { .. } | Effect::Refuse { .. } => effect,
        };
        self.out.effects.push(effect);
    }

    /// Applies the next chosen value.
    fn apply(&mut self, version: Version, origin: Option<RequestId>, bytes: &[u8]) {
        let entry = Entry::decode(bytes);
        let is_valid = self.session_table.enter(&entry);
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
                if let Some(master) = self.master_state.as_mut().filter(|master| master.epoch == epoch) {
                    master.writes.applied(write);
                }
            }
            // A request occupies at most one slot, so it can no longer take effect.
            Entry::Command { .. } => {
                if let Some(id) = origin {
                    self.refuse(id, Refusal::Unavailable);
                }
            }
            Entry::Begin { .. } | Entry::Open { .. } | Entry::End { .. } => {}
        }
    }
}
