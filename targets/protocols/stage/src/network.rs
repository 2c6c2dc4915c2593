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
pub struct MessageFilter {
    /// The sender.
    pub from: Option<NodeId>,
    /// The recipient.
    pub to: Option<NodeId>,
    /// The kind: the first word of the formatted message.
    pub kind: Option<String>,
    /// The maximum number of messages to select.
    pub count: Option<usize>,
}

impl MessageFilter {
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
pub(crate) struct Network<M> {
    pub(crate) in_flight: VecDeque<Envelope<M>>,
    cut: BTreeSet<(NodeId, NodeId)>,
    /// Filters for the messages to hold back until they are released.
    holds: Vec<MessageFilter>,
    held: Vec<Envelope<M>>,
    /// The kind of a message.
    kind: fn(&M) -> String,
}

impl<M: Clone> Network<M> {
    pub(crate) fn new(kind: fn(&M) -> String) -> Self {
        Self {
            in_flight: VecDeque::new(),
            cut: BTreeSet::new(),
            holds: Vec::new(),
            held: Vec::new(),
            kind,
        }
    }

    fn matches(&self, which: &MessageFilter, envelope: &Envelope<M>) -> bool {
        which.from.is_none_or(|from| from == envelope.from)
            && which.to.is_none_or(|to| to == envelope.to)
            && which
                .kind
                .as_ref()
                .is_none_or(|kind| *kind == (self.kind)(&envelope.message))
    }

    pub(crate) fn send(&mut self, envelope: Envelope<M>) {
        match self.holds.iter().any(|which| self.matches(which, &envelope)) {
            true => self.held.push(envelope),
            false => self.in_flight.push_back(envelope),
        }
    }

    pub(crate) fn hold(&mut self, which: MessageFilter) {
        let selected = self.take_all(&which);
        self.held.extend(selected);
        self.holds.push(which);
    }

    pub(crate) fn release(&mut self) {
        self.holds.clear();
        self.in_flight.extend(self.held.drain(..));
    }

    /// Removes and returns the first matching message.
    pub(crate) fn take(&mut self, which: &MessageFilter) -> Option<Envelope<M>> {
        let mut all = self.in_flight.iter();
        let at = all.position(|envelope| self.matches(which, envelope))?;
        self.in_flight.remove(at)
    }

    pub(crate) fn take_all(&mut self, which: &MessageFilter) -> Vec<Envelope<M>> {
        let selected = std::iter::from_fn(|| self.take(which));
        selected.take(which.count.unwrap_or(usize::MAX)).collect()
    }

    pub(crate) fn duplicate(&mut self, which: &MessageFilter) {
        let selected = self
            .in_flight
            .iter()
            .filter(|envelope| self.matches(which, envelope));
        let copies: Vec<_> = selected.cloned().collect();
        assert!(!copies.is_empty(), "there is no such message to duplicate");
        self.in_flight.extend(copies);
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
