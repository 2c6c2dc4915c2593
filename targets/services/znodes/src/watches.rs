//! The watches of one client. Each fires once, before the client sees any state that includes the change.

use std::collections::BTreeSet;

use splitbrain_consensus::Version;

use crate::changes::{Change, What};
use crate::tree::split;

/// The type of a watch event, numbered as in `Watcher.Event.EventType`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(i32)]
pub enum Event {
    /// The node was created.
    Created = 1,
    /// The node was deleted.
    Deleted = 2,
    /// The node's data was replaced.
    DataChanged = 3,
    /// A child of the node was created or deleted.
    ChildrenChanged = 4,
}

/// The nodes that a client watches.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Watches {
    /// The version up to which changes have been processed.
    seen: Version,
    data: BTreeSet<String>,
    children: BTreeSet<String>,
}

impl Watches {
    /// Whether nothing is watched.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.data.is_empty() && self.children.is_empty()
    }

    /// The version up to which changes have been processed.
    #[must_use]
    pub fn seen(&self) -> Version {
        self.seen
    }

    /// Watches a node's data or existence, for changes after the last processed version.
    pub fn watch_data(&mut self, path: &str) {
        self.data.insert(path.to_owned());
    }

    /// Watches a node's children, for changes after the last processed version.
    pub fn watch_children(&mut self, path: &str) {
        self.children.insert(path.to_owned());
    }

    /// Processes changes up to a version, and returns their events. The watches that fire are removed.
    pub fn advance(&mut self, changes: &[(Version, Change)], until: Version) -> Vec<(Event, String)> {
        let mut events = Vec::new();
        for (version, Change { path, what }) in changes {
            if *version <= self.seen || *version > until {
                continue;
            }
            let (event, is_child_event) = match what {
                What::Created => (Event::Created, true),
                What::Deleted => (Event::Deleted, true),
                What::Set => (Event::DataChanged, false),
            };
            let mut fires = self.data.remove(path);
            if *what == What::Deleted {
                fires |= self.children.remove(path);
            }
            if fires {
                events.push((event, path.clone()));
            }
            if let Some((above, _)) = split(path).filter(|_| is_child_event)
                && self.children.remove(above)
            {
                events.push((Event::ChildrenChanged, above.to_owned()));
            }
        }
        self.seen = self.seen.max(until);
        events
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn change(version: u64, path: &str, what: What) -> (Version, Change) {
        let path = path.to_owned();
        (Version(version), Change { path, what })
    }

    #[test]
    fn a_watch_fires_once() {
        let changes = [change(1, "/a", What::Set), change(2, "/a", What::Set)];
        let mut watches = Watches::default();
        watches.watch_data("/a");
        assert_eq!(
            watches.advance(&changes, Version(2)),
            [(Event::DataChanged, "/a".to_owned())]
        );
        assert!(watches.is_empty());
    }

    #[test]
    fn a_watch_ignores_earlier_and_not_yet_visible_changes() {
        let changes = [change(1, "/a", What::Set), change(3, "/a", What::Deleted)];
        let mut watches = Watches::default();
        watches.advance(&changes, Version(2));
        watches.watch_data("/a");
        assert_eq!(watches.advance(&changes, Version(2)), []);
        assert_eq!(
            watches.advance(&changes, Version(3)),
            [(Event::Deleted, "/a".to_owned())]
        );
    }

    #[test]
    fn a_create_notifies_watchers_of_the_node_and_its_parent() {
        let mut watches = Watches::default();
        watches.watch_data("/a/b");
        watches.watch_children("/a");
        watches.watch_children("/");
        let events = watches.advance(&[change(1, "/a/b", What::Created)], Version(1));
        let expected = [(Event::Created, "/a/b"), (Event::ChildrenChanged, "/a")];
        assert_eq!(events, expected.map(|(event, path)| (event, path.to_owned())));
        // A watch on a node's children also fires when the node itself is deleted.
        let events = watches.advance(&[change(2, "/a", What::Deleted)], Version(2));
        assert_eq!(events, [(Event::ChildrenChanged, "/".to_owned())]);
    }
}
