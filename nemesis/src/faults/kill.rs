//! Kills: processes are terminated with SIGKILL, which they cannot catch, and later restarted.
//!
//! A kill is confirmed if wait(2) reported signal 9, the node stayed down until its restart, and a new process
//! then ran. The variants `wipe` and `wipe-leader` erase the node's data before its restart, as a new disk would.

use super::aim::Aim;
use super::{Arena, Effects, Evidence, Fault, FaultError, parallel};
use crate::node::Node;
use crate::process::{Killed, NodeState, ProcessError, UnexpectedExit};

/// A kill.
pub(super) struct Kill {
    aim: Aim,
    killed: Vec<(Node, Killed)>,
    /// The chosen nodes that crashed before the signal.
    crashed: Vec<UnexpectedExit>,
    /// The number of files that were erased.
    erased: Option<usize>,
}

impl Kill {
    pub(super) fn new(aim: Aim) -> Self {
        Self {
            aim,
            killed: Vec::new(),
            crashed: Vec::new(),
            erased: None,
        }
    }
}

impl Fault for Kill {
    fn take_effects(&mut self) -> Effects {
        Effects {
            found_no_data: self.erased == Some(0),
            ..Effects::default()
        }
    }

    fn start(&mut self, arena: Arena<'_>) -> Result<Vec<Node>, FaultError> {
        let is_alive =
            |_, state: &NodeState| matches!(state, NodeState::Running { .. } | NodeState::Paused { .. });
        let chosen = self.aim.choose(arena, is_alive)?;
        let results = parallel::for_each(&chosen, |node| Ok(arena.nodes.kill(*node)?));
        let mut first_error = Ok(());
        for (node, result) in chosen.iter().zip(results) {
            match result {
                Ok(killed) => self.killed.push((*node, killed)),
                // A disk fault will restart it.
                Err(FaultError::Process(ProcessError::Died(exit)))
                    if arena.nodes.is_exit_explained(&exit) => {}
                Err(FaultError::Process(ProcessError::Died(exit))) => self.crashed.push(*exit),
                Err(error) => first_error = first_error.and(Err(error)),
            }
        }
        first_error?;
        if let Some((node, _)) = self.killed.first().filter(|_| self.aim.variant.erases_data()) {
            let erased = arena.node_control()?.erase(*node);
            self.erased =
                Some(erased.map_err(|error| {
                    FaultError::Custom(format!("cannot erase the data of {node}: {error}"))
                })?);
        }
        Ok(self.killed.iter().map(|(node, _)| *node).collect())
    }

    fn evidence_during(&mut self, arena: Arena<'_>) -> Result<Evidence, FaultError> {
        let mut evidence = Evidence::default();
        for (node, killed) in &self.killed {
            // `NodeProcess::kill` has verified the signal, and reports any other exit as a crash.
            evidence.add(
                true,
                format!("{node} (process {}) was killed by signal 9", killed.pid),
            );
            if arena.nodes.state(*node)? != NodeState::Down {
                evidence.add(false, format!("{node} did not stay down"));
            }
        }
        if let (Some(files), Some((node, _))) = (self.erased, self.killed.first()) {
            evidence.add(
                true,
                format!("the data directory of {node} was erased; files that it had written: {files}"),
            );
        }
        for exit in &self.crashed {
            evidence.add(false, format!("{exit}; it could not be killed"));
        }
        let killed: Vec<Node> = self.killed.iter().map(|(node, _)| *node).collect();
        self.aim.report_selection(&killed, "killed", &mut evidence);
        if self.killed.is_empty() {
            evidence.add(
                false,
                "no node was killed: no cluster member was alive".to_owned(),
            );
        }
        Ok(evidence)
    }

    fn stop(&mut self, arena: Arena<'_>) -> Result<(), FaultError> {
        super::start_again(arena, self.killed.iter().map(|(node, _)| *node))
    }

    fn evidence_after(&mut self, arena: Arena<'_>) -> Result<Evidence, FaultError> {
        let mut evidence = Evidence::default();
        for (node, killed) in &self.killed {
            evidence.extend(super::runs_again(arena, *node, killed.pid)?);
        }
        Ok(evidence)
    }
}
