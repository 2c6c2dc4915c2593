//! The simulated network.

use std::collections::{BTreeSet, VecDeque};

use splitbrain_consensus::NodeId;

/// A message in flight.
#[derive(Clone, Debug)]
pub struct Envelope<M> {
    /// The sender.
    pub from: NodeId,
    /// The recipient.
    pub to: NodeId,
    /// The payload.
    pub message: M,
}

/// A message filter. An unset field matches every message.
#[derive(Clone, Debug, Default)]
pub struct Which {
    /// The sender.
    pub from: Option<NodeId>,
    /// The recipient.
    pub to: Option<NodeId>,
    /// The kind: the first word of the formatted message.
    pub kind: Option<String>,
    /// The maximum number of messages to select.
    pub count: Option<usize>,
}

impl Which {
    /// All messages of a kind.
    #[must_use]
    pub fn of_kind(kind: &str) -> Self {
        Self {
            kind: Some(kind.to_owned()),
            ..Self::default()
        }
    }

    /// All messages from one node to another.
    #[must_use]
    pub fn between(from: NodeId, to: NodeId) -> Self {
        Self {
            from: Some(from),
            to: Some(to),
            ..Self::default()
        }
    }
}

/// The messages in flight and the links that are cut.
#[derive(Debug)]
pub(crate) struct Post<M> {
    pub(crate) on_their_way: VecDeque<Envelope<M>>,
    cut: BTreeSet<(NodeId, NodeId)>,
    /// Filters for the messages to hold back until they are released.
    holds: Vec<Which>,
    held: Vec<Envelope<M>>,
    /// The kind of a message.
    kind: fn(&M) -> String,
}

impl<M: Clone> Post<M> {
    pub(crate) fn new(kind: fn(&M) -> String) -> Self {
        Self {
            on_their_way: VecDeque::new(),
            cut: BTreeSet::new(),
            holds: Vec::new(),
            held: Vec::new(),
            kind,
        }
    }

    fn is_meant(&self, which: &Which, envelope: &Envelope<M>) -> bool {
        which.from.is_none_or(|from| from == envelope.from)
            && which.to.is_none_or(|to| to == envelope.to)
            && which
                .kind
                .as_ref()
                .is_none_or(|kind| *kind == (self.kind)(&envelope.message))
    }

    pub(crate) fn send(&mut self, envelope: Envelope<M>) {
        match self.holds.iter().any(|which| self.is_meant(which, &envelope)) {
            true => self.held.push(envelope),
            false => self.on_their_way.push_back(envelope),
        }
    }

    pub(crate) fn hold(&mut self, which: Which) {
        let meant = self.take_all(&which);
        self.held.extend(meant);
        self.holds.push(which);
    }

    pub(crate) fn release(&mut self) {
        self.holds.clear();
        self.on_their_way.extend(self.held.drain(..));
    }

    /// Removes and returns the first matching message.
    pub(crate) fn take(&mut self, which: &Which) -> Option<Envelope<M>> {
        let mut all = self.on_their_way.iter();
        let at = all.position(|envelope| self.is_meant(which, envelope))?;
        self.on_their_way.remove(at)
    }

    pub(crate) fn take_all(&mut self, which: &Which) -> Vec<Envelope<M>> {
        let meant = std::iter::from_fn(|| self.take(which));
        meant.take(which.count.unwrap_or(usize::MAX)).collect()
    }

    pub(crate) fn duplicate(&mut self, which: &Which) {
        let meant = self
            .on_their_way
            .iter()
            .filter(|envelope| self.is_meant(which, envelope));
        let copies: Vec<_> = meant.cloned().collect();
        assert!(!copies.is_empty(), "there is no such message to duplicate");
        self.on_their_way.extend(copies);
    }

    pub(crate) fn cut(&mut self, from: NodeId, to: NodeId) {
        self.cut.insert((from, to));
    }

    pub(crate) fn is_cut(&self, from: NodeId, to: NodeId) -> bool {
        self.cut.contains(&(from, to))
    }

    pub(crate) fn heal(&mut self) {
        self.cut.clear();
    }
}
