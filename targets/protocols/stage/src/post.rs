//! Messages on their way.

use std::collections::{BTreeSet, VecDeque};

use splitbrain_consensus::NodeId;

/// A message on its way.
#[derive(Clone, Debug)]
pub struct Envelope<M> {
    /// Who sent it.
    pub from: NodeId,
    /// Whom it is for.
    pub to: NodeId,
    /// What it says.
    pub message: M,
}

/// Which messages are meant; all where nothing is said.
#[derive(Clone, Debug, Default)]
pub struct Which {
    /// Those of this node.
    pub from: Option<NodeId>,
    /// Those for this node.
    pub to: Option<NodeId>,
    /// Those of this kind: the first word of the message when it is told.
    pub kind: Option<String>,
    /// So many of them at most.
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

/// What was sent and has not arrived, and the links that are cut.
#[derive(Debug)]
pub(crate) struct Post<M> {
    pub(crate) on_their_way: VecDeque<Envelope<M>>,
    cut: BTreeSet<(NodeId, NodeId)>,
    /// Which messages are held back until they are released, and those messages.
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

    /// Takes out the first message that is meant.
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
