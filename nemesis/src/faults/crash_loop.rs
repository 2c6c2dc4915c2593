//! Crash loops: processes are killed repeatedly, soon after each start, as when a supervisor restarts a broken
//! program. A node returns during an election or a catch-up, and is killed before it completes.
//!
//! A crash loop is confirmed if wait(2) reported signal 9 for at least two different processes of the node, and a
//! process ran at the end. One kill is enough if another fault keeps the node down.

use std::thread;
use std::time::{Duration, Instant};

use rand_chacha::ChaCha8Rng;

use splitbrain_clock::real;

use super::aim::Aim;
use super::definition::Definition;
use super::definition::Disruption;
use super::{Arena, Evidence, Fault, FaultError};
use crate::node::Node;
use crate::node::NodeSet;
use crate::process::{NodeState, ProcessError, UnexpectedExit};
use crate::rng;
use crate::schedule::ScheduledFault;
use crate::schedule::Target;

/// The range of a process's lifetime, in milliseconds: from before it listens until it may just have caught up.
const UP_MS: (u64, u64) = (20, 400);
/// The range of its downtime, in milliseconds.
const DOWN_MS: (u64, u64) = (10, 200);
/// The minimum number of kills in a loop.
const KILLS_MIN: usize = 2;
/// The polling interval while a loop has too few kills.
const POLL: Duration = Duration::from_millis(5);
/// The limit on that wait, which is several times the longest cycle.
const TIMEOUT: Duration = Duration::from_secs(5);

pub(super) const CRASH_LOOP: Definition = Definition {
    name: "crash-loop",
    summary: "processes are killed with SIGKILL repeatedly, soon after each restart",
    stream: 17,
    disruption: Disruption::Interrupts,
    needs: &[],
    targets: || [NodeSet::One, NodeSet::Primaries].map(Target::Nodes).into(),
    build: |fault| Box::new(CrashLoop::new(Aim::of(fault), fault)),
};

/// A crash loop.
pub(super) struct CrashLoop {
    aim: Aim,
    rng: ChaCha8Rng,
    loops: Vec<Loop>,
    died: Vec<UnexpectedExit>,
}

struct Loop {
    node: Node,
    /// The processes killed.
    killed: Vec<u32>,
    /// Whether this fault killed the node last, and it has not been restarted since.
    down: bool,
    /// Whether another fault was found to keep it down.
    held: bool,
    /// When it is to be killed or started next.
    next: Instant,
}

impl CrashLoop {
    pub(super) fn new(aim: Aim, scheduled: &ScheduledFault) -> Self {
        Self {
            aim,
            // The first stream selects the targets.
            rng: rng::from_seed_and_stream(scheduled.seed, 1),
            loops: Vec::new(),
            died: Vec::new(),
        }
    }

    /// Kills or starts what is due.
    fn turn(&mut self, arena: Arena<'_>) -> Result<(), FaultError> {
        let now = Instant::now();
        for it in self.loops.iter_mut().filter(|it| it.next <= now) {
            let (low, high) = match (it.down, arena.nodes.state(it.node)?) {
                (true, NodeState::Down) => {
                    arena.nodes.start(it.node)?;
                    it.down = false;
                    UP_MS
                }
                (_, NodeState::Running { .. } | NodeState::Paused { .. }) => {
                    match arena.nodes.kill(it.node) {
                        Ok(killed) => it.killed.push(killed.pid),
                        Err(ProcessError::Died(exit)) => {
                            // A disk fault may restart it.
                            it.held = arena.nodes.is_exit_explained(&exit);
                            if !it.held {
                                self.died.push(*exit);
                            }
                            continue;
                        }
                        Err(error) => return Err(error.into()),
                    }
                    it.down = true;
                    DOWN_MS
                }
                // Another fault keeps it down, or it has crashed.
                (_, NodeState::Down | NodeState::Died(_)) => {
                    it.down = false;
                    it.held = true;
                    DOWN_MS
                }
            };
            it.next = Instant::now() + Duration::from_millis(rng::between(low, high, &mut self.rng));
        }
        Ok(())
    }
}

impl Fault for CrashLoop {
    fn start(&mut self, arena: Arena<'_>) -> Result<Vec<Node>, FaultError> {
        let is_alive =
            |_, state: &NodeState| matches!(state, NodeState::Running { .. } | NodeState::Paused { .. });
        let chosen = self.aim.choose(arena, is_alive)?;
        self.loops = chosen
            .iter()
            .map(|node| Loop {
                node: *node,
                killed: Vec::new(),
                down: false,
                held: false,
                next: Instant::now(),
            })
            .collect();
        self.turn(arena)?;
        Ok(chosen)
    }

    fn keep_up(&mut self, arena: Arena<'_>) -> Result<(), FaultError> {
        self.turn(arena)
    }

    fn evidence_during(&mut self, arena: Arena<'_>) -> Result<Evidence, FaultError> {
        let mut evidence = Evidence::default();
        let deadline = Instant::now() + real(TIMEOUT);
        while self.died.is_empty()
            && self
                .loops
                .iter()
                .any(|it| !it.held && it.killed.len() < KILLS_MIN)
            && Instant::now() < deadline
        {
            self.turn(arena)?;
            thread::sleep(POLL);
        }
        for Loop {
            node, killed, held, ..
        } in &self.loops
        {
            let pids: Vec<String> = killed.iter().map(u32::to_string).collect();
            let mut distinct = killed.clone();
            distinct.sort_unstable();
            distinct.dedup();
            let needed = if *held { 1 } else { KILLS_MIN };
            let enough = killed.len() >= needed && distinct.len() == killed.len();
            evidence.add(
                enough,
                format!(
                    "{} successive processes of {node} were killed by signal 9: {}",
                    killed.len(),
                    pids.join(", ")
                ),
            );
        }
        for it in self.loops.iter().filter(|it| it.held) {
            evidence.sentences.push(format!(
                "another fault kept {} down for part of the time",
                it.node
            ));
        }
        for exit in &self.died {
            evidence.add(false, format!("in a crash loop, {exit}"));
        }
        let targets: Vec<Node> = self.loops.iter().map(|it| it.node).collect();
        self.aim
            .report_selection(&targets, "killed repeatedly", &mut evidence);
        if self.loops.is_empty() {
            evidence.add(false, "no node was killed: none was alive".to_owned());
        }
        Ok(evidence)
    }

    fn stop(&mut self, arena: Arena<'_>) -> Result<(), FaultError> {
        let mut first_error = Ok(());
        for it in self.loops.iter_mut().filter(|it| it.down) {
            let restarted = match arena.nodes.state(it.node) {
                Ok(NodeState::Down) => arena.nodes.start(it.node).map(|_| ()),
                Ok(_) => Ok(()),
                Err(error) => Err(error),
            };
            it.down = restarted.is_err();
            first_error = first_error.and(restarted.map_err(FaultError::from));
        }
        first_error
    }

    fn evidence_after(&mut self, arena: Arena<'_>) -> Result<Evidence, FaultError> {
        let mut evidence = Evidence::default();
        for Loop { node, killed, .. } in &self.loops {
            if let Some(last) = killed.last() {
                // Another fault may be keeping it down.
                if arena.nodes.state(*node)? != NodeState::Down {
                    evidence.extend(super::runs_again(arena, *node, *last)?);
                }
            }
        }
        Ok(evidence)
    }
}
