//! File corruption: a process is killed, its log is corrupted, and it is restarted. Raft and ZAB guarantee nothing on a
//! disk that returns wrong data, so a node must detect the corruption and exit.
//!
//! No consistency claim is affected. A node that detects the corruption stays down, and gets its original log back when
//! the fault ends. A node that keeps running is killed, and the fault is not confirmed. The corruption is a flipped bit
//! that has records after it, or the loss of the whole log, so that a log with checksums cannot mistake it for a torn
//! write. (A flipped bit in the last record is indistinguishable from a torn write, so a correct node would discard
//! data that it had acknowledged: Alagappan et al., "Protocol-Aware Recovery for Consensus-Based Storage", FAST 2018.)
//!
//! The fault is confirmed if the process logged a message and exited or aborted on the corrupted log, and a
//! new process ran on the restored log.

use std::thread;
use std::time::{Duration, Instant};

use splitbrain_clock::real;

use super::aim::Aim;
use super::definition::Definition;
use super::definition::Disruption;
use super::{Arena, Evidence, Fault, FaultError, disk, require_disks};
use crate::disk::{Corrupted, Corruption};
use crate::host_feature::HostFeature;
use crate::node::Node;
use crate::process::{NodeState, ProcessError};
use crate::schedule::FileCorruption;
use crate::schedule::ScheduledFault;
use crate::schedule::Target;
use crate::schedule::corruption::{self, Method};

/// How long a process may take to detect the corruption. It reads its log first, which takes milliseconds.
const TIMEOUT: Duration = Duration::from_secs(5);
const POLL: Duration = Duration::from_millis(2);

pub(super) const CORRUPT_FILE: Definition = Definition {
    name: "corrupt-file",
    summary: "a process is killed and restarted with a corrupted log, and must exit; under minority-*, it may keep running",
    stream: 30,
    disruption: Disruption::Interrupts,
    needs: &[HostFeature::Disks],
    targets: || {
        let of_minority = Method::ALL.map(|method| {
            Target::MinorityFiles(corruption::Corruption {
                method,
                pattern: None,
            })
        });
        FileCorruption::ALL
            .map(Target::Log)
            .into_iter()
            .chain(of_minority)
            .collect()
    },
    build: |fault| match fault.variant.target() {
        Target::MinorityFiles(corruption) => super::minority_corruption::build(corruption, fault),
        Target::Log(FileCorruption::LeaderBitFlip) => {
            Box::new(CorruptFile::new(Aim::of(fault), Corruption::BitFlip, fault))
        }
        _ => Box::new(CorruptFile::new(Aim::of(fault), Corruption::Truncation, fault)),
    },
};

/// A file corruption fault.
pub(super) struct CorruptFile {
    aim: Aim,
    corruption: Corruption,
    seed: u64,
    targets: Vec<CorruptedNode>,
    /// The nodes whose original logs cannot be restored.
    kept_down: Vec<Node>,
    seen: Evidence,
}

struct CorruptedNode {
    node: Node,
    /// The process that was killed.
    before: u32,
    /// `None` once the file is restored, or if there was nothing to corrupt.
    corrupted: Option<Corrupted>,
    /// Whether this fault must restart the node.
    must_restart: bool,
}

impl CorruptFile {
    pub(super) fn new(aim: Aim, corruption: Corruption, scheduled: &ScheduledFault) -> Self {
        Self {
            aim,
            corruption,
            seed: scheduled.seed,
            targets: Vec::new(),
            kept_down: Vec::new(),
            seen: Evidence::default(),
        }
    }

    fn inject(&mut self, arena: Arena<'_>, node: Node) -> Result<(), FaultError> {
        let before = match arena.nodes.kill(node) {
            Ok(killed) => killed.pid,
            Err(ProcessError::Died(exit)) => {
                self.seen
                    .add(false, format!("{exit}; its log could not be corrupted"));
                return Ok(());
            }
            Err(error) => return Err(error.into()),
        };
        self.targets.push(CorruptedNode {
            node,
            before,
            corrupted: None,
            must_restart: true,
        });
        let Some(corrupted) = disk(arena, node)?.corrupt(self.corruption, self.seed)? else {
            self.seen.add(
                false,
                format!("{node} has no file that is large enough to corrupt"),
            );
            return Ok(());
        };
        let sentence = format!(
            "{node} (process {before}) was killed, and {}",
            corrupted.description
        );
        self.seen.sentences.push(sentence);
        if let Some(last) = self.targets.last_mut() {
            last.corrupted = Some(corrupted);
        }
        disk(arena, node)?.mark_logs(super::log_mark(arena, node));
        arena.nodes.start(node)?;
        self.await_exit(arena, node)
    }

    /// Waits for the process to exit, and kills it if it does not.
    fn await_exit(&mut self, arena: Arena<'_>, node: Node) -> Result<(), FaultError> {
        let deadline = Instant::now() + real(TIMEOUT);
        while Instant::now() < deadline {
            if let NodeState::Died(exit) = arena.nodes.state(node)? {
                let noticed = arena.nodes.is_exit_explained(&exit);
                self.seen
                    .add_exit(arena, "started with the corrupted file", &exit);
                if let Some(last) = self.targets.last_mut() {
                    last.must_restart = noticed;
                }
                return Ok(());
            }
            thread::sleep(POLL);
        }
        let sentence = format!(
            "{node} did not exit within {} s of starting with the corrupted file, and was killed",
            TIMEOUT.as_secs()
        );
        self.seen.add(false, sentence);
        match arena.nodes.kill(node) {
            Ok(_) | Err(ProcessError::Died(_)) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }
}

impl Fault for CorruptFile {
    fn set_up(&mut self, arena: Arena<'_>) -> Result<(), FaultError> {
        require_disks(arena)
    }

    fn start(&mut self, arena: Arena<'_>) -> Result<Vec<Node>, FaultError> {
        let fits = |node, state: &NodeState| {
            let disk = arena.nodes.disk(node);
            let free = disk.is_some_and(|disk| disk.refusal().is_none());
            free && matches!(state, NodeState::Running { .. })
        };
        for node in self.aim.choose(arena, fits)? {
            self.inject(arena, node)?;
        }
        Ok(self.targets.iter().map(|target| target.node).collect())
    }

    fn evidence_during(&mut self, _arena: Arena<'_>) -> Result<Evidence, FaultError> {
        let mut evidence = self.seen.clone();
        let targets: Vec<Node> = self.targets.iter().map(|target| target.node).collect();
        self.aim
            .report_selection(&targets, "given a corrupted log", &mut evidence);
        if self.targets.is_empty() {
            evidence.add(false, "no log was corrupted: no node was running".to_owned());
        }
        Ok(evidence)
    }

    fn stop(&mut self, arena: Arena<'_>) -> Result<(), FaultError> {
        let mut first_error = Ok(());
        for target in self.targets.iter_mut().filter(|target| target.must_restart) {
            let disk = disk(arena, target.node)?;
            if let Some(corrupted) = target.corrupted.take()
                && !disk.restore(&corrupted)
            {
                // The node must not run on the modified file, because the harness would be the cause of any anomaly.
                target.must_restart = false;
                self.kept_down.push(target.node);
                let sentence = format!(
                    "{} modified the corrupted file, so it could not be restored",
                    target.node
                );
                self.seen.add(false, sentence);
                continue;
            }
            let restarted = match arena.nodes.state(target.node) {
                Ok(NodeState::Down | NodeState::Died(_)) => arena.nodes.start(target.node).map(|_| ()),
                Ok(_) => Ok(()),
                Err(error) => Err(error),
            };
            target.must_restart = restarted.is_err();
            first_error = first_error.and(restarted.map_err(FaultError::from));
        }
        first_error
    }

    fn keeps_down(&self) -> Vec<Node> {
        self.kept_down.clone()
    }

    fn evidence_after(&mut self, arena: Arena<'_>) -> Result<Evidence, FaultError> {
        let mut evidence = Evidence::default();
        for target in &self.targets {
            evidence.extend(super::runs_again(arena, target.node, target.before)?);
        }
        Ok(evidence)
    }
}
