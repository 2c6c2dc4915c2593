//! The targets of a fault that sends a signal to each of its nodes.

use super::aim::Aim;
use super::{Arena, Evidence, FaultError, parallel};
use crate::node::Node;
use crate::process::{NodeState, ProcessError, UnexpectedExit};

/// The nodes that got the signal, each with the result `T` of sending it.
pub(super) struct Signaled<T> {
    pub(super) aim: Aim,
    pub(super) nodes: Vec<(Node, T)>,
    /// The chosen nodes that crashed before the signal.
    crashed: Vec<UnexpectedExit>,
}

impl<T: Send> Signaled<T> {
    pub(super) fn new(aim: Aim) -> Self {
        Self {
            aim,
            nodes: Vec::new(),
            crashed: Vec::new(),
        }
    }

    /// Chooses nodes whose state `fits`, and signals all at once. Returns those that got the signal.
    pub(super) fn send(
        &mut self,
        arena: Arena<'_>,
        fits: fn(&NodeState) -> bool,
        signal: impl Fn(Node) -> Result<T, ProcessError> + Sync,
    ) -> Result<Vec<Node>, FaultError> {
        let chosen = self.aim.choose(arena, |_, state| fits(state))?;
        let results = parallel::for_each(&chosen, |node| Ok(signal(*node)?));
        let mut first_error = Ok(());
        for (node, result) in chosen.iter().zip(results) {
            match result {
                Ok(result) => self.nodes.push((*node, result)),
                // A disk fault will restart it.
                Err(FaultError::Process(ProcessError::Died(exit)))
                    if arena.nodes.is_exit_explained(&exit) => {}
                Err(FaultError::Process(ProcessError::Died(exit))) => self.crashed.push(*exit),
                Err(error) => first_error = first_error.and(Err(error)),
            }
        }
        first_error.map(|()| self.targets())
    }

    pub(super) fn targets(&self) -> Vec<Node> {
        self.nodes.iter().map(|(node, _)| *node).collect()
    }

    /// Adds how the nodes were chosen. `done` is a participle such as "killed", and `none_fit` says why no node may have been.
    pub(super) fn report(&self, done: &str, none_fit: &str, evidence: &mut Evidence) {
        for exit in &self.crashed {
            evidence.add(false, format!("{exit}; it could not be {done}"));
        }
        self.aim.report_selection(&self.targets(), done, evidence);
        if self.nodes.is_empty() {
            evidence.add(false, format!("no node was {done}: {none_fit}"));
        }
    }
}
