//! Writes at the master. A write is proposed once no session caches the files that it modifies (§2.7).

use std::collections::BTreeMap;

use splitbrain_consensus::{NodeId, Protocol, RequestId};
use splitbrain_service::Command;

use crate::entry::Entry;
use crate::master::Master;
use crate::message::{EventNumber, SessionId};
use crate::{Chubby, File, Mutant, file};

/// The writes of one epoch.
#[derive(Debug, Default)]
pub(crate) struct Writes {
    /// The number of writes started.
    started: u64,
    /// The writes not yet proposed, by number.
    pub(crate) waiting: BTreeMap<u64, Waiting>,
    /// The files of each write that is not yet applied; `changing` counts these writes per file. If Paxos silently
    /// drops a write, its files stay uncacheable until the epoch ends.
    changes: BTreeMap<u64, Vec<File>>,
    changing: BTreeMap<File, usize>,
}

/// A write waiting for its invalidations to be acknowledged.
#[derive(Debug)]
pub(crate) struct Waiting {
    pub(crate) id: RequestId,
    command: Vec<u8>,
    /// The event that each session must acknowledge.
    caches: Vec<(NodeId, SessionId, EventNumber)>,
}

impl Writes {
    /// Whether a write to the file is in progress, which makes it uncacheable.
    pub(crate) fn is_changing(&self, file: &File) -> bool {
        self.changing.contains_key(file)
    }

    fn start(&mut self, write: Waiting, files: Vec<File>) {
        self.started += 1;
        for file in &files {
            *self.changing.entry(file.clone()).or_default() += 1;
        }
        self.changes.insert(self.started, files);
        self.waiting.insert(self.started, write);
    }

    /// Records that a write has been applied.
    pub(crate) fn applied(&mut self, write: u64) {
        for file in self.changes.remove(&write).into_iter().flatten() {
            if let Some(count) = self.changing.get_mut(&file) {
                *count -= 1;
                if *count == 0 {
                    self.changing.remove(&file);
                }
            }
        }
    }
}

impl Master {
    /// Invalidates these files in all sessions. Returns the acknowledgments that the write must wait for.
    fn invalidate(&mut self, files: &[File]) -> Vec<(NodeId, SessionId, EventNumber)> {
        let mut caches = Vec::new();
        for (node, state) in &mut self.sessions {
            let events = files.iter().filter_map(|file| state.invalidate(file));
            if let Some(last) = events.max() {
                caches.push((*node, state.session, last));
            }
        }
        caches
    }

    /// Whether the session has acknowledged the event or ended.
    fn is_invalidated(&self, (node, session, event): &(NodeId, SessionId, EventNumber)) -> bool {
        let state = self.sessions.get(node).filter(|state| state.session == *session);
        state.is_none_or(|state| state.has_acknowledged(*event))
    }
}

impl Chubby {
    /// Starts a client's write by invalidating its files.
    pub(crate) fn start_write(&mut self, id: RequestId, mut command: Vec<u8>) {
        let delay_us = match self.is(Mutant::NoLockDelay) {
            true => 0,
            false => self.options.lock_delay_us,
        };
        let Some(master) = &mut self.master_state else {
            return;
        };
        let mut files = Vec::new();
        // A malformed command modifies no files. The state machine rejects it.
        if let Ok(mut decoded) = Command::decode(&command) {
            if let Command::Steps(steps) = &mut decoded
                && master.failed_holders.delay(steps, self.now, delay_us)
            {
                command = decoded.encode();
            }
            files = file::written(&decoded);
        }
        let mut caches = master.invalidate(&files);
        if self.options.mutant == Some(Mutant::WriteBeforeInvalidation) {
            caches.clear();
        }
        master.writes.start(Waiting { id, command, caches }, files);
    }

    /// Proposes the writes whose invalidations are complete.
    pub(crate) fn propose_ready_writes(&mut self) {
        let Some(master) = &mut self.master_state else {
            return;
        };
        let waiting = std::mem::take(&mut master.writes.waiting);
        let (ready, waiting): (BTreeMap<_, _>, _) = waiting
            .into_iter()
            .partition(|(_, write)| write.caches.iter().all(|cache| master.is_invalidated(cache)));
        master.writes.waiting = waiting;
        let epoch = master.epoch;
        for (write, Waiting { id, command, .. }) in ready {
            let entry = Entry::Command {
                epoch,
                write,
                command,
            };
            self.cell.propose(id, entry.encode());
        }
    }
}
