//! Reporting a node's file operations as events.
//!
//! An operation is held by blocking the thread that serves the disk, so nothing else changes on that disk meanwhile.

use std::ffi::OsStr;

use nix::errno::Errno;

use super::Disk;
use super::image::ROOT;
use super::inode::Ino;
use super::state::State;
use crate::events::Events;
use crate::node::Node;
use crate::schedule::{EventKind, FileOp};

/// No path has more components than this.
const DEPTH_MAX: usize = 2048;

/// What an operation applies to.
#[derive(Clone, Copy)]
pub(super) enum Subject<'a> {
    Inode(Ino),
    /// A name in a directory.
    Entry(Ino, &'a OsStr),
}

/// An operation that is in progress.
pub(super) struct Watched(Option<(Events, Node, FileOp, String)>);

impl Watched {
    /// Reports that the operation has taken effect, if it has. The caller must not hold the disk's lock, and must not have responded.
    pub(super) fn finish<T>(self, result: Result<T, Errno>) -> Result<T, Errno> {
        if let (Some((events, node, op, path)), Ok(_)) = (self.0, &result) {
            events.file(node, EventKind::After(op), &path);
        }
        result
    }
}

impl Disk {
    /// Reports the operations on it as those of `node` from now on.
    pub fn report_to(&self, events: &Events, node: Node) {
        self.state().events = Some((events.clone(), node));
    }

    /// Releases a held operation, because the node was sent a signal.
    pub(crate) fn signalled(&self, survives: bool) {
        let events = self.state().events.clone();
        events.inspect(|(events, node)| events.signalled(*node, survives));
    }

    /// Reports that an operation is about to take effect. It fails if the node was killed while the operation was held.
    pub(super) fn begin(&self, op: FileOp, subject: Subject<'_>) -> Result<Watched, Errno> {
        let mut state = self.state();
        let watching = state.events.clone().filter(|(events, _)| events.watches_files());
        let Some(((events, node), path)) =
            watching.and_then(|watching| Some((watching, state.path(subject)?)))
        else {
            return Ok(Watched(None));
        };
        drop(state);
        match events.file(node, EventKind::Before(op), &path) {
            true => Ok(Watched(Some((events, node, op, path)))),
            false => Err(Errno::EIO),
        }
    }
}

impl State {
    /// The path from the data directory, which itself is `.`. Probes and deleted files have none.
    fn path(&mut self, subject: Subject<'_>) -> Option<String> {
        let (mut ino, mut names) = match subject {
            Subject::Inode(ino) => (ino, Vec::new()),
            Subject::Entry(parent, name) => (parent, vec![name.to_string_lossy().into_owned()]),
        };
        for _ in 0..DEPTH_MAX {
            let (parent, name) = self.entry_of(ino)?;
            if parent == ROOT {
                names.reverse();
                return Some(if names.is_empty() {
                    ".".to_owned()
                } else {
                    names.join("/")
                });
            }
            names.push(name);
            ino = parent;
        }
        None
    }

    /// A directory that contains an inode of the node, and its name there.
    fn entry_of(&mut self, ino: Ino) -> Option<(Ino, String)> {
        let inode = self.image.get(ino).ok().filter(|inode| !inode.is_probe)?;
        // Finding a name takes a scan of the directory, and checking one does not.
        if !self
            .entries
            .get(&ino)
            .is_some_and(|(parent, name)| self.image.find(*parent, name) == Ok(ino))
        {
            let entry = inode.directories.iter().find_map(|parent| {
                let (name, _) = self
                    .image
                    .directory(*parent)
                    .ok()?
                    .now
                    .iter()
                    .find(|(_, child)| **child == ino)?;
                Some((*parent, name.clone()))
            })?;
            if self.entries.len() > 2 * self.image.inodes.len() {
                self.entries.clear();
            }
            self.entries.insert(ino, entry);
        }
        let (parent, name) = self.entries.get(&ino)?;
        Some((*parent, name.to_string_lossy().into_owned()))
    }
}
