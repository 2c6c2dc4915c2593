//! File corruption that a node may keep running with: it is killed, its files are corrupted, and it is restarted. It may
//! exit or repair itself, but it must not serve the corrupted data or replicate it (Ganesan et al., "Redundancy Does Not
//! Imply Fault Tolerance", FAST 2017).
//!
//! Only the nodes that the caller gave a [`DataDirectory`] are targeted, so the minority is the same throughout a run.
//! The corruption outlasts the fault. It is reverted only if the node exits, so that the node can take part in later
//! faults. The fault is confirmed if a file changed, and the node was restarted. The node may read the file much
//! later, so the data directory records that for the verdict.

use std::io;
use std::path::PathBuf;

use rand_chacha::ChaCha8Rng;

use super::{Aim, Arena, Effects, Evidence, Fault, FaultError};
use crate::data::{BYTES_MAX, Contents, DataDirectory};
use crate::events::matches_path;
use crate::node::Node;
use crate::process::{NodeState, ProcessError};
use crate::rng;
use crate::schedule::ScheduledFault;
use crate::schedule::corruption::{Corruption, Method};

/// The end of the evidence of a rollback whose files did not change.
pub const NOTHING_TO_ROLL_BACK: &str = "none of the copied files changed, so there was nothing to roll back";
/// How many files a message lists.
const LISTED_MAX: usize = 5;

struct MinorityCorruption {
    aim: Aim,
    variant: Corruption,
    rng: ChaCha8Rng,
    targets: Vec<Node>,
    /// The copies that a rollback restores when the fault ends.
    backups: Vec<Backup>,
    /// The evidence that has not been reported yet.
    evidence: Evidence,
    effects: Effects,
}

struct Backup {
    node: Node,
    data: DataDirectory,
    files: Vec<(PathBuf, Contents)>,
}

/// What was done to a node's files, or why nothing could be done.
type Outcome<T = String> = Result<T, String>;

pub(super) fn build(variant: Corruption, scheduled: &ScheduledFault) -> Box<dyn Fault> {
    let aim = Aim::of(scheduled);
    Box::new(MinorityCorruption {
        variant,
        // Stream 0 chooses the node.
        rng: rng::from_seed_and_stream(aim.seed, 1),
        aim,
        targets: Vec::new(),
        backups: Vec::new(),
        evidence: Evidence::default(),
        effects: Effects::default(),
    })
}

/// Restarts a node that has exited, if its corruption can be reverted. Otherwise it stays down.
pub(crate) fn revert_and_restart(arena: Arena<'_>, node: Node) -> Result<(), ProcessError> {
    if let Some(data) = accessible_data(arena, node)
        && data
            .revert()
            .map_err(failed(node, "reverting the corrupted files"))?
    {
        arena.nodes.start(node)?;
    }
    Ok(())
}

/// The data directory of a node of the minority, unless its disk is failing.
fn accessible_data(arena: Arena<'_>, node: Node) -> Option<DataDirectory> {
    let is_healthy = arena.nodes.disk(node).is_none_or(|disk| disk.refusal().is_none());
    arena.nodes.data(node).filter(|_| is_healthy)
}

fn failed(node: Node, step: &'static str) -> impl FnOnce(io::Error) -> ProcessError {
    move |source| ProcessError::Io { node, step, source }
}

fn list(files: &[PathBuf]) -> String {
    let names = files
        .iter()
        .take(LISTED_MAX)
        .map(|file| format!("`{}`", file.display()));
    let more = (files.len() > LISTED_MAX).then(|| format!("{} more", files.len() - LISTED_MAX));
    names.chain(more).collect::<Vec<_>>().join(", ")
}

impl MinorityCorruption {
    fn matching_files(&self, data: &DataDirectory) -> io::Result<Outcome<Vec<PathBuf>>> {
        let (matching, others): (Vec<_>, Vec<_>) = (data.files()?.into_iter())
            .partition(|file| matches_path(self.variant.pattern(), &file.to_string_lossy()));
        if !matching.is_empty() {
            return Ok(Ok(matching));
        }
        let others = if others.is_empty() {
            "none".to_owned()
        } else {
            list(&others)
        };
        Ok(Err(format!(
            "the pattern `{}` matches no file of 1 byte to {} MiB in its data directory, which has {others}",
            self.variant.pattern(),
            BYTES_MAX >> 20
        )))
    }

    /// Flips a bit in one of the matching files, or truncates it. Preallocated space is skipped, because no server reads it.
    fn corrupt_one(&mut self, data: &DataDirectory) -> io::Result<Outcome> {
        let mut files = match self.matching_files(data)? {
            Ok(files) => files,
            Err(problem) => return Ok(Err(problem)),
        };
        rng::shuffle(&mut files, &mut self.rng);
        for file in &files {
            let Some(original) = data.read(file)?.filter(|contents| contents.used() > 0) else {
                continue;
            };
            let bit = rng::below(8, &mut self.rng);
            // A replay then corrupts the same byte, although the size of the file varies between runs.
            let offset = rng::below_consistently(original.used(), &mut self.rng);
            let name = format!("`{}` ({} bytes)", file.display(), original.size());
            let (corrupted, done) = match self.variant.method {
                Method::Truncation => (
                    original.truncated(offset),
                    format!("{name} was truncated to {offset} bytes"),
                ),
                _ => (
                    original.flipped(offset, bit),
                    format!("bit {bit} of byte {offset} was flipped in {name}"),
                ),
            };
            data.corrupt(self.variant, file, original, corrupted)?;
            return Ok(Ok(done));
        }
        Ok(Err(format!(
            "the files that match `{}` contain only zeros",
            self.variant.pattern()
        )))
    }

    fn copy_files(&mut self, node: Node, data: DataDirectory) -> io::Result<Outcome> {
        let paths = match self.matching_files(&data)? {
            Ok(paths) => paths,
            Err(problem) => return Ok(Err(problem)),
        };
        let (done, mut files, mut bytes) = (format!("copied {}", list(&paths)), Vec::new(), 0);
        for path in paths {
            let Some(contents) = data.read(&path)? else {
                continue;
            };
            bytes += contents.used();
            if bytes > BYTES_MAX {
                let (pattern, mib) = (self.variant.pattern(), BYTES_MAX >> 20);
                return Ok(Err(format!("the files that match `{pattern}` exceed {mib} MiB")));
            }
            files.push((path, contents));
        }
        self.backups.push(Backup { node, data, files });
        Ok(Ok(done))
    }

    /// Copies the files while the node is paused, so that the copy is a state that a crash could have left.
    fn back_up(&mut self, arena: Arena<'_>, node: Node, data: DataDirectory) -> Result<(), ProcessError> {
        let unless_exited = |result| match result {
            Ok(_) | Err(ProcessError::Died(_) | ProcessError::NotRunning(_)) => Ok(()),
            Err(error) => Err(error),
        };
        let is_running = matches!(arena.nodes.state(node)?, NodeState::Running { .. });
        let paused = if is_running {
            unless_exited(arena.nodes.pause(node))
        } else {
            Ok(())
        };
        let copied = paused.and_then(|()| {
            self.copy_files(node, data)
                .map_err(failed(node, "copying the files"))
        });
        if is_running {
            unless_exited(arena.nodes.resume(node))?;
        }
        self.report(node, copied?);
        Ok(())
    }

    /// Kills a node, corrupts its files and restarts it. If another fault keeps it down, that fault restarts it.
    fn while_down(
        &mut self,
        arena: Arena<'_>,
        node: Node,
        corrupt: impl FnOnce(&mut Self) -> io::Result<Outcome>,
    ) -> Result<(), ProcessError> {
        let must_restart = match arena.nodes.kill(node) {
            Ok(_) => true,
            Err(ProcessError::NotRunning(_)) => false,
            Err(ProcessError::Died(exit)) if arena.nodes.is_exit_explained(&exit) => true,
            Err(ProcessError::Died(exit)) => {
                self.evidence
                    .add(false, format!("{exit}; its files were not corrupted"));
                return Ok(());
            }
            Err(error) => return Err(error),
        };
        let outcome = corrupt(self).map_err(failed(node, "corrupting the files"));
        let pid = must_restart.then(|| arena.nodes.start(node)).transpose();
        self.report(node, outcome?);
        let restarted = pid?.map(|pid| format!("{node} restarted as process {pid}"));
        self.evidence.sentences.extend(restarted);
        Ok(())
    }

    fn report(&mut self, node: Node, outcome: Outcome) {
        let is_ok = outcome.is_ok();
        let (Ok(sentence) | Err(sentence)) = outcome;
        self.evidence.add(is_ok, format!("on {node}, {sentence}"));
    }
}

impl Backup {
    /// Restores the files that still exist and have changed.
    fn restore(self, variant: Corruption, effects: &mut Effects) -> io::Result<Outcome> {
        let mut restored = Vec::new();
        for (file, old) in self.files {
            if let Some(current) = self.data.read(&file)?.filter(|current| *current != old) {
                self.data.corrupt(variant, &file, current, old)?;
                restored.push(file);
            }
        }
        effects.found_no_change |= restored.is_empty();
        Ok(match restored.is_empty() {
            true => Err(NOTHING_TO_ROLL_BACK.to_owned()),
            false => Ok(format!("rolled back {}", list(&restored))),
        })
    }
}

impl Fault for MinorityCorruption {
    fn take_effects(&mut self) -> Effects {
        std::mem::take(&mut self.effects)
    }

    fn start(&mut self, arena: Arena<'_>) -> Result<Vec<Node>, FaultError> {
        let is_running = |node, state: &NodeState| {
            matches!(state, NodeState::Running { .. }) && accessible_data(arena, node).is_some()
        };
        self.targets = self.aim.choose(arena, is_running)?;
        if self.targets.is_empty() || self.aim.has_names() {
            self.targets = self
                .aim
                .choose(arena, |node, _| accessible_data(arena, node).is_some())?;
        }
        for node in self.targets.clone() {
            let Some(data) = arena.nodes.data(node) else {
                continue;
            };
            match self.variant.method {
                Method::Rollback => self.back_up(arena, node, data)?,
                _ => self.while_down(arena, node, |fault| fault.corrupt_one(&data))?,
            }
        }
        Ok(self.targets.clone())
    }

    fn evidence_during(&mut self, _arena: Arena<'_>) -> Result<Evidence, FaultError> {
        if self.targets.is_empty() {
            let sentence = "no file was corrupted: no node of the minority had a working disk";
            self.evidence.add(false, sentence.to_owned());
        }
        Ok(std::mem::take(&mut self.evidence))
    }

    fn stop(&mut self, arena: Arena<'_>) -> Result<(), FaultError> {
        while let Some(backup) = self.backups.pop() {
            match accessible_data(arena, backup.node) {
                Some(_) => self.while_down(arena, backup.node, |this| {
                    backup.restore(this.variant, &mut this.effects)
                })?,
                None => self.report(backup.node, Err("a disk fault prevented the rollback".to_owned())),
            }
        }
        Ok(())
    }

    fn evidence_after(&mut self, arena: Arena<'_>) -> Result<Evidence, FaultError> {
        let mut evidence = std::mem::take(&mut self.evidence);
        evidence.add(
            !self.targets.is_empty(),
            "the corruption stays unless the node exits".to_owned(),
        );
        for node in &self.targets {
            if let NodeState::Died(exit) = arena.nodes.state(*node)? {
                evidence.add_exit(arena, "afterwards", &exit);
            }
        }
        Ok(evidence)
    }
}
