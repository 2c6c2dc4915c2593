//! Triggers: the events at which a fault is injected or healed. Pure data.

use std::fmt;
use std::num::NonZeroUsize;

use serde::{Deserialize, Serialize};

use crate::groups::NodeGroup;
use crate::node::Node;

/// The default and the maximum wait for an event.
const WITHIN_MS_DEFAULT: u64 = 10_000;
const WITHIN_MS_MAX: u64 = 3_600_000;
/// Half of the time for which a file operation can be held; the fault needs the rest.
const HOLD_MS_MAX: u64 = 1_000;
const PATTERN_BYTES_MAX: usize = 1024;
/// The word before the selectors of an `ack` trigger that waits for all their nodes.
const EACH: &str = "each ";
/// The roles that a node can report.
const ROLES: [&str; 4] = ["leader", "follower", "candidate", "observer"];

/// An operation that changes what a disk holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FileOp {
    /// Creating a regular file.
    Create,
    /// Writing to one.
    Write,
    /// Syncing a file or a directory, in any way.
    Fsync,
    /// Renaming. Its path is the new name.
    Rename,
    /// Setting the length of a file.
    Truncate,
    /// Removing a name.
    Unlink,
}

impl FileOp {
    const ALL: [Self; 6] = [
        Self::Create,
        Self::Write,
        Self::Fsync,
        Self::Rename,
        Self::Truncate,
        Self::Unlink,
    ];

    /// Its name in schedules.
    #[must_use]
    pub fn name(self) -> &'static str {
        ["create", "write", "fsync", "rename", "truncate", "unlink"][self as usize]
    }

    pub(crate) fn past_tense(self) -> &'static str {
        [
            "created",
            "wrote to",
            "synced",
            "renamed a file to",
            "truncated",
            "removed",
        ][self as usize]
    }
}

/// A type of event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum EventKind {
    /// A node has requested a file operation, which has not taken effect.
    Before(FileOp),
    /// The operation has taken effect, and has not returned.
    After(FileOp),
    /// A node has sent a message that has not arrived.
    Send,
    /// The same, as an event of the receiver.
    Receive,
    /// A node has logged a line.
    Log,
    /// A node reports a new role, or the same role in a new term.
    Role,
    /// A client has received the acknowledgement of an update.
    Ack,
    /// The trigger is due. This lets a fault have a target without waiting.
    Now,
}

impl EventKind {
    fn all() -> impl Iterator<Item = Self> {
        let files = FileOp::ALL
            .into_iter()
            .flat_map(|op| [Self::Before(op), Self::After(op)]);
        files.chain([
            Self::Send,
            Self::Receive,
            Self::Log,
            Self::Role,
            Self::Ack,
            Self::Now,
        ])
    }

    /// Whether it is a file operation.
    #[must_use]
    pub fn is_file(self) -> bool {
        matches!(self, Self::Before(_) | Self::After(_))
    }

    /// Whether it waits until its fault is in effect.
    pub(crate) fn is_held(self) -> bool {
        self.is_file() || self.is_message()
    }

    /// Whether it is a message between nodes.
    #[must_use]
    pub fn is_message(self) -> bool {
        matches!(self, Self::Send | Self::Receive)
    }
}

impl fmt::Display for EventKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Before(op) => write!(f, "before-{}", op.name()),
            Self::After(op) => write!(f, "after-{}", op.name()),
            Self::Send => f.write_str("after-send"),
            Self::Receive => f.write_str("before-receive"),
            Self::Log => f.write_str("log"),
            Self::Role => f.write_str("role"),
            Self::Ack => f.write_str("ack"),
            Self::Now => f.write_str("now"),
        }
    }
}

impl From<EventKind> for String {
    fn from(kind: EventKind) -> Self {
        kind.to_string()
    }
}

impl TryFrom<String> for EventKind {
    type Error = String;

    fn try_from(name: String) -> Result<Self, String> {
        Self::all().find(|kind| kind.to_string() == name).ok_or_else(|| {
            let known: Vec<String> = Self::all().map(String::from).collect();
            format!("unknown event `{name}`; use one of {}", known.join(", "))
        })
    }
}

/// A set of nodes in a trigger. Roles are evaluated when the trigger is armed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Selector {
    /// Every node.
    Any,
    /// The leader of the latest term.
    Leader,
    /// All members except that leader.
    Follower,
    /// The nodes of the fault that was injected last.
    Previous,
    /// All nodes but those.
    Others,
    /// The members that no active fault stops or cuts off.
    Healthy,
    /// The receivers of the active holds `link`, `connection`, `to-one` and `to-leader`.
    Receiver,
    /// The peer of the event's node.
    Peer,
    /// The event's node and its peer.
    Pair,
    /// One node.
    Named(Node),
}

impl Selector {
    /// The selectors that are not names, each with its word.
    pub const WORDS: [(&str, Self); 9] = [
        ("any", Self::Any),
        ("leader", Self::Leader),
        ("follower", Self::Follower),
        ("previous", Self::Previous),
        ("others", Self::Others),
        ("healthy", Self::Healthy),
        ("receiver", Self::Receiver),
        ("peer", Self::Peer),
        ("pair", Self::Pair),
    ];

    /// Parses selectors that are separated by spaces. `node` resolves a name. No text means any node.
    ///
    /// Each comes with the number of faults that `previous:N` and `others:N` count back, which is 1 by default.
    pub(crate) fn parse(
        text: Option<&str>,
        node: &dyn Fn(&str) -> Option<Node>,
    ) -> Option<Vec<(Self, NonZeroUsize)>> {
        let find = |word: &str| {
            Self::WORDS
                .iter()
                .find(|(known, _)| *known == word)
                .map(|it| it.1)
        };
        let parse = |word: &str| match word.split_once(':') {
            Some(("previous", back)) => Some((Self::Previous, back.parse().ok()?)),
            Some(("others", back)) => Some((Self::Others, back.parse().ok()?)),
            _ => Some((
                find(word).or_else(|| node(word).map(Self::Named))?,
                NonZeroUsize::MIN,
            )),
        };
        let selectors: Vec<_> = text
            .unwrap_or("any")
            .split_whitespace()
            .map(parse)
            .collect::<Option<_>>()?;
        (!selectors.is_empty()).then_some(selectors)
    }
}

/// The first group that a selector names, and the selector with `any` in its place. Other words take precedence.
pub(crate) fn split_group<'a>(text: &str, groups: &'a [NodeGroup]) -> Option<(&'a NodeGroup, String)> {
    let mut words = Vec::from_iter(text.split_whitespace());
    let is_taken = |word: &str| Selector::parse(Some(word), &|name| name.parse().ok()).is_some();
    let group = |word: &str| groups.iter().find(|it| it.name == word && !is_taken(word));
    let (index, group) = (0..words.len()).find_map(|index| Some((index, group(words[index])?)))?;
    words[index] = "any";
    Some((group, words.join(" ")))
}

/// The event that a schedule waits for. docs/reference/triggers.md describes each key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(
    rename_all = "kebab-case",
    deny_unknown_fields,
    expecting = "a table such as { event = \"ack\" }"
)]
pub struct Trigger {
    /// The type of event.
    pub event: EventKind,
    /// The [`Selector`] of the nodes at which it counts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub on: Option<String>,
    /// Which matching event fires the trigger; by default, the first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub count: Option<u64>,
    /// The pattern of a file's path, relative to the data directory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub path: Option<String>,
    /// The pattern that a log line contains.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
    /// The new role.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<String>,
    /// The [`Selector`] of the other end of a message.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub peer: Option<String>,
    /// The minimum size of a message's first packet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub min_bytes: Option<u64>,
    /// Its maximum size.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_bytes: Option<u64>,
    /// For how long the sender must have sent the receiver nothing before a message.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub idle_ms: Option<u64>,
    /// The port at either end of a message's connection.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub port: Option<u64>,
    /// The [`Selector`] of the fault's targets, instead of the node of the event.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub target: Option<String>,
    /// How long the event stays held before the fault is injected or healed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hold_ms: Option<u64>,
    /// How long to wait for the event.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub within_ms: Option<u64>,
}

impl Trigger {
    /// The first event of this type at the nodes that `on` selects.
    #[must_use]
    pub fn new(event: EventKind, on: &str) -> Self {
        Self {
            event,
            on: Some(on.to_owned()),
            count: None,
            path: None,
            text: None,
            role: None,
            peer: None,
            min_bytes: None,
            max_bytes: None,
            idle_ms: None,
            port: None,
            target: None,
            hold_ms: None,
            within_ms: None,
        }
    }

    /// The longest time for which the schedule waits for it.
    #[must_use]
    pub fn wait_ms(&self) -> u64 {
        self.within_ms.unwrap_or(WITHIN_MS_DEFAULT)
    }

    /// Fires when the selected nodes all acknowledge updates again. If it does not, the remaining faults are skipped.
    #[must_use]
    pub fn ack_of_each(on: &str) -> Self {
        Self::new(EventKind::Ack, &format!("{EACH}{on}"))
    }

    /// Whether it is [such a trigger](Self::ack_of_each).
    #[must_use]
    pub fn awaits_each(&self) -> bool {
        self.on.as_deref() != self.selectors()
    }

    /// The selectors of `on`.
    pub(crate) fn selectors(&self) -> Option<&str> {
        self.on.as_deref().map(|on| on.strip_prefix(EACH).unwrap_or(on))
    }

    /// The same trigger with `any` for the names of these groups, so that it can be [checked](Self::check).
    #[must_use]
    pub fn without_groups(&self, groups: &[NodeGroup]) -> Self {
        let mut trigger = self.clone();
        for text in [&mut trigger.on, &mut trigger.peer, &mut trigger.target]
            .into_iter()
            .flatten()
        {
            if let Some((_, rest)) = split_group(text, groups) {
                *text = rest;
            }
        }
        trigger
    }

    /// Checks that it needs only the leaders of groups that report one. A selector refers to the group that it names, or else
    /// to the first. For a `target`, the group of the fault's `scope` precedes the first.
    ///
    /// # Errors
    /// A group without a leader.
    pub fn check_leaders<'a>(
        &self,
        groups: &'a [NodeGroup],
        scope: Option<&'a NodeGroup>,
    ) -> Result<(), &'a NodeGroup> {
        for (text, default, needs_roles) in [
            (&self.on, groups.first(), self.event == EventKind::Role),
            (&self.peer, groups.first(), false),
            (&self.target, scope.or(groups.first()), false),
        ] {
            let text = text.as_deref().unwrap_or_default();
            let group = split_group(text, groups).map(|(group, _)| group).or(default);
            if let Some(group) = group.filter(|it| !it.has_leader)
                && (needs_roles || text.split_whitespace().any(|word| word == "leader"))
            {
                return Err(group);
            }
        }
        Ok(())
    }

    /// Whether it can fire only in a system with a leader.
    #[must_use]
    pub fn needs_leader(&self) -> bool {
        let names_leader =
            |selector: &&Option<String>| selector.as_ref().is_some_and(|it| it.contains("leader"));
        self.event == EventKind::Role || [&self.on, &self.peer, &self.target].iter().any(names_leader)
    }

    /// Checks it for a cluster of `count` nodes whose names begin at `first`.
    ///
    /// # Errors
    /// A message with the problem and its fix.
    pub fn check(&self, count: usize, first: u16) -> Result<(), String> {
        let event = self.event;
        let require =
            |holds: bool, message: &dyn fmt::Display| holds.then_some(()).ok_or_else(|| message.to_string());
        for (key, is_set, applies) in [
            ("on", self.on.is_some(), event != EventKind::Now),
            ("count", self.count.is_some(), event != EventKind::Now),
            ("path", self.path.is_some(), event.is_file()),
            ("text", self.text.is_some(), event == EventKind::Log),
            ("role", self.role.is_some(), event == EventKind::Role),
            ("peer", self.peer.is_some(), event.is_message()),
            ("min-bytes", self.min_bytes.is_some(), event.is_message()),
            ("max-bytes", self.max_bytes.is_some(), event.is_message()),
            ("idle-ms", self.idle_ms.is_some(), event.is_message()),
            ("hold-ms", self.hold_ms.is_some(), event.is_held()),
            ("port", self.port.is_some(), event.is_message()),
        ] {
            require(
                applies || !is_set,
                &format_args!("`{key}` does not apply to the event {event}; remove it"),
            )?;
        }
        require(
            !self.awaits_each() || event == EventKind::Ack && self.count.is_none(),
            &"`each` needs the event ack, without a `count`; remove one of them",
        )?;
        for (text, has_event) in [
            (self.selectors(), false),
            (self.peer.as_deref(), false),
            (self.target.as_deref(), event != EventKind::Now),
        ] {
            let Some(text) = text else { continue };
            let node = |name: &str| Node::named(name, first).ok().filter(|node| node.index() < count);
            let selectors = Selector::parse(Some(text), &node).ok_or_else(|| {
                let words = Selector::WORDS.map(|(word, _)| word).join(", ");
                format!("`{text}` selects no node; write {words}, previous:N or others:N with N from 1, a group, or the name of one of the {count} nodes")
            })?;
            require(
                has_event
                    || !selectors
                        .iter()
                        .any(|(it, _)| matches!(it, Selector::Peer | Selector::Pair)),
                &format_args!(
                    "`{text}` needs an event that has happened; use it only as the `target` of an event other than now"
                ),
            )?;
        }
        require(
            self.count != Some(0),
            &"`count` is 0; the first event is number 1",
        )?;
        require(
            (1..=WITHIN_MS_MAX).contains(&self.wait_ms()),
            &format_args!("`within-ms` is out of range; give 1 to {WITHIN_MS_MAX}"),
        )?;
        require(
            self.hold_ms <= Some(HOLD_MS_MAX),
            &format_args!("`hold-ms` is out of range; give at most {HOLD_MS_MAX}"),
        )?;
        require(
            self.min_bytes.unwrap_or(0) <= self.max_bytes.unwrap_or(u64::MAX),
            &"`min-bytes` exceeds `max-bytes`; exchange them",
        )?;
        require(
            self.port.is_none_or(|port| (1..=65_535).contains(&port)),
            &"`port` is out of range; give 1 to 65535",
        )?;
        require(
            self.role.as_deref().is_none_or(|role| ROLES.contains(&role)),
            &format_args!("the role is unknown; write one of {}", ROLES.join(", ")),
        )?;
        require(
            event != EventKind::Log || self.text.is_some(),
            &"the event log needs the `text` of a line; add it",
        )?;
        for pattern in [&self.path, &self.text].into_iter().flatten() {
            require(
                (1..=PATTERN_BYTES_MAX).contains(&pattern.len()) && !pattern.contains(['\n', '\0']),
                &format_args!("a pattern must be one line of 1 to {PATTERN_BYTES_MAX} bytes; correct it"),
            )?;
        }
        let Some(path) = &self.path else { return Ok(()) };
        require(
            !path.contains(['[', ']', '{', '}', '\\']),
            &format_args!("the path pattern `{path}` is invalid; its only wildcards are `*` and `?`"),
        )?;
        require(
            path == "." || path.split('/').all(|part| !["", ".", ".."].contains(&part)),
            &format_args!(
                "the path pattern `{path}` can never match; write it relative to the data directory and without `./`, such as `wal/*.log`"
            ),
        )
    }
}

impl fmt::Display for Trigger {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.event)?;
        for pattern in [&self.path, &self.text, &self.role].into_iter().flatten() {
            write!(f, " `{pattern}`")?;
        }
        self.on.iter().try_for_each(|on| write!(f, " on {on}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_triggers_are_rejected_with_their_cause() {
        for (json, cause) in [
            (
                r#"{"event": "after-fsync", "path": "wal/[0-9]"}"#,
                "only wildcards",
            ),
            (r#"{"event": "after-fsync", "path": "/wal"}"#, "can never match"),
            (r#"{"event": "after-fsync", "path": "a/../b"}"#, "can never match"),
            (r#"{"event": "after-fsync", "path": ""}"#, "one line"),
            (r#"{"event": "after-send", "path": "a"}"#, "does not apply"),
            (r#"{"event": "after-send", "peer": "n4"}"#, "selects no node"),
            (
                r#"{"event": "after-send", "min-bytes": 2, "max-bytes": 1}"#,
                "exceeds",
            ),
            (r#"{"event": "ack", "count": 0}"#, "number 1"),
            (r#"{"event": "role", "role": "king"}"#, "role is unknown"),
            (
                r#"{"event": "ack", "on": "healthy peer"}"#,
                "only as the `target`",
            ),
            (r#"{"event": "ack", "on": " "}"#, "selects no node"),
            (r#"{"event": "now", "target": "pair"}"#, "other than now"),
            (r#"{"event": "now", "on": "n1"}"#, "does not apply"),
            (r#"{"event": "ack", "hold-ms": 5}"#, "does not apply"),
            (r#"{"event": "after-fsync", "hold-ms": 1001}"#, "at most 1000"),
            (r#"{"event": "log"}"#, "needs the `text`"),
            (r#"{"event": "fsync"}"#, "before-fsync, after-fsync"),
        ] {
            let parsed = serde_json::from_str::<Trigger>(json).map_err(|error| error.to_string());
            let error = parsed.and_then(|trigger| trigger.check(3, 1)).unwrap_err();
            assert!(error.contains(cause), "{json}: {error}");
        }
    }

    #[test]
    fn every_event_keeps_its_name() {
        for event in EventKind::all() {
            assert_eq!(EventKind::try_from(event.to_string()), Ok(event));
        }
    }
}
