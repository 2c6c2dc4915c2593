//! The turns of a tree's processes. In each, one gets new breakpoints, or a stall of a running thread.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use nix::sys::ptrace;
use nix::unistd::Pid;

use super::Tree;
use crate::mix;
use crate::node::lock;
use crate::pace::Candidate;
use crate::process;
use crate::program::Program;
use crate::protocol::Location;

/// How many threads of a runtime are examined at each tick.
const SAMPLED_THREADS: usize = 16;

impl Tree {
    /// Gives the next process its turn, if it can be stalled now.
    pub(super) fn tick(&mut self, now: Instant) -> Option<()> {
        self.ticks += 1;
        let count = self.processes.len();
        let workers = self.workers();
        let (id, process) = self.processes.iter_mut().nth(self.ticks.checked_rem(count)?)?;
        let order = {
            let mut state = self.node.state();
            let pace = state.pace.as_mut()?;
            pace.workers = workers;
            (process.ready <= now && pace.is_open(now)).then(|| pace.order.clone())?
        };
        match self.programs.get(&process.layout)? {
            Program::Native { code: Some(code), .. } => {
                lock(&self.node.rotations).renew(&mut process.rotation, code, &order, mix((order.seed, *id)));
                for key in process.rotation.next_batch(now) {
                    let (mapped, site) = code.resolve(key);
                    process.memory.arm(mapped, site);
                }
            }
            Program::Runtime if order.sites.is_empty() => {
                let id = *id;
                self.stall_running_thread(id, now)?;
            }
            _ => {}
        }
        Some(())
    }

    /// How many threads can work independently of a stalled one.
    fn workers(&self) -> usize {
        let mut threads = BTreeMap::<Pid, usize>::new();
        self.threads
            .values()
            .for_each(|id| *threads.entry(*id).or_default() += 1);
        let workers = |(id, threads): (Pid, usize)| {
            let program = self.programs.get(&self.processes.get(&id)?.layout)?;
            Some(threads.min(program.workers_max()))
        };
        threads.into_iter().filter_map(workers).sum()
    }

    fn stall_running_thread(&self, process: Pid, now: Instant) -> Option<()> {
        let threads = Vec::from_iter(
            self.threads
                .iter()
                .filter(|(_, it)| **it == process)
                .map(|(it, _)| *it),
        );
        let first = mix(self.ticks).checked_rem(threads.len() as u64)? as usize;
        let mut sample = threads
            .iter()
            .cycle()
            .skip(first)
            .take(threads.len().min(SAMPLED_THREADS));
        let (thread, name) = sample.find_map(|it| {
            Some((
                *it,
                process::name_if_running(process, *it).filter(|name| !is_compiler(name))?,
            ))
        })?;
        let candidate = Candidate {
            process,
            thread,
            at: Location::Thread(name),
            waited: Duration::ZERO,
            follows_synchronization: false,
        };
        let admission = self.node.state().pace.as_mut()?.admit(candidate, now);
        admission.is_stalled.then(|| ptrace::interrupt(thread).ok())?
    }
}

/// The JVM's compiler threads are busy for minutes, and share no data with the program.
fn is_compiler(thread: &str) -> bool {
    thread.contains(" CompilerThr")
}
