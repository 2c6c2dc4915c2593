//! The debugger of one process tree: a node from its start until its last process exits. This file tracks its processes
//! and threads.

mod traps;
mod turns;

use std::collections::{BTreeMap, HashMap};
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use nix::sys::ptrace;
use nix::unistd::Pid;
use splitbrain_clock::Debugger;

use crate::coverage::Reached;
use crate::node::{Node, lock};
use crate::process::{self, Memory};
use crate::program::Program;
use crate::rotation::Rotation;

/// The longest time until a request of the harness is noticed.
const TICK_MAX: Duration = Duration::from_millis(5);
const TICK_MIN: Duration = Duration::from_micros(250);
/// How many batches of sites are armed in the time of a full stall.
const TICKS_PER_STALL: u32 = 100;
/// The helpers of a start script, such as `mkdir`, exit within this time.
const HELPER_MAX: Duration = Duration::from_millis(500);

struct Process {
    /// The key of its program.
    layout: Vec<u8>,
    memory: Memory,
    rotation: Rotation,
    /// When it may be stalled first.
    ready: Instant,
}

pub(crate) struct Tree {
    node: Arc<Node>,
    reached: Arc<Reached>,
    /// Whether the next program is the node's supervisor.
    awaits_supervisor: bool,
    /// The programs with breakpoints or stalls, by [`process::layout`]. A fork can outlive its parent before it is first seen,
    /// so it is not identified through that.
    programs: HashMap<Vec<u8>, Program>,
    /// The processes that run these programs.
    processes: BTreeMap<Pid, Process>,
    /// The process of each thread.
    threads: BTreeMap<Pid, Pid>,
    next_tick: Instant,
    ticks: usize,
}

impl Tree {
    pub(crate) fn new(node: Arc<Node>, reached: Arc<Reached>) -> Self {
        Self {
            awaits_supervisor: node.settings.has_supervisor,
            node,
            reached,
            programs: HashMap::new(),
            processes: BTreeMap::new(),
            threads: BTreeMap::new(),
            next_tick: Instant::now(),
            ticks: 0,
        }
    }

    fn add_process(&mut self, id: Pid, layout: Vec<u8>, memory: Memory, ready: Instant) {
        let rotation = Rotation::default();
        self.processes.insert(
            id,
            Process {
                layout,
                memory,
                rotation,
                ready,
            },
        );
    }

    fn add_thread(&mut self, thread: Pid, process: Pid) {
        self.threads.insert(thread, process);
        self.node.state().threads.insert(thread);
    }

    fn remove_process(&mut self, id: Pid) {
        if let Some(process) = self.processes.remove(&id) {
            lock(&self.node.rotations).keep(process.rotation);
            if let Some(Program::Native { code: Some(code), .. }) = self.programs.get(&process.layout)
                && Instant::now() < process.ready
            {
                code.0.iter().for_each(|it| self.reached.remove_helper(it.image));
            }
        }
    }

    fn start_program(&mut self, id: Pid, name: &str) -> io::Result<()> {
        let (layout, memory) = (process::layout(id)?, Memory::open(id)?);
        let Some(program) = Program::start(id, name, &memory)? else {
            return Ok(());
        };
        if matches!(program, Program::Runtime) {
            self.node.state().add_program(name.to_owned(), id, Ok(Vec::new()));
        }
        // Without address randomization, another process can have the same layout.
        self.programs.entry(layout.clone()).or_insert(program);
        // A program that the node has not run before may be a helper of a script. A server is stalled as soon as it restarts.
        let is_server = self.node.state().servers.contains(name);
        self.add_process(
            id,
            layout,
            memory,
            Instant::now() + if is_server { Duration::ZERO } else { HELPER_MAX },
        );
        Ok(())
    }

    /// Interrupts the threads that the harness wants to hold.
    fn take_holds(&self) {
        let mut state = self.node.state();
        state.held.retain(|(_, token)| token.strong_count() > 0);
        let requests = Vec::from_iter(
            state
                .to_hold
                .extract_if(.., |(it, _)| self.threads.contains_key(it)),
        );
        for (thread, requester) in requests {
            let token = Arc::new(());
            let held = (thread, Arc::downgrade(&token));
            if ptrace::interrupt(thread).is_ok() && requester.send(token).is_ok() {
                state.held.push(held);
            }
        }
    }

    fn end_stalls(&self, selects: impl Fn(Pid, Pid) -> bool) {
        if let Some(pace) = &mut self.node.state().pace {
            pace.end(Instant::now(), selects);
        }
    }
}

impl Debugger for Tree {
    fn executed(&mut self, id: Pid, has_sanitizer: bool) {
        self.end_stalls(|process, _| process == id);
        self.remove_process(id);
        for (thread, _) in self.threads.extract_if(.., |_, process| *process == id) {
            self.node.state().threads.remove(&thread);
        }
        if !has_sanitizer {
            self.add_thread(id, id);
        }
        let settings = self.node.settings;
        let is_ignored =
            std::mem::take(&mut self.awaits_supervisor) || !settings.has_stalls && !settings.records_coverage;
        let Some(name) = process::program_name(id).ok().filter(|_| !is_ignored) else {
            return;
        };
        let started = match has_sanitizer {
            true => Err(io::Error::other(
                "it is built with a sanitizer, which does not work under ptrace",
            )),
            false => self.start_program(id, &name),
        };
        // A process that was killed meanwhile has no name.
        if let (Err(error), Ok(_)) = (started, process::program_name(id)) {
            self.node.state().add_program(name, id, Err(error.to_string()));
        }
    }

    fn exited(&mut self, thread: Pid) {
        self.end_stalls(|_, other| other == thread);
        self.threads.remove(&thread);
        self.node.state().threads.remove(&thread);
        self.remove_process(thread);
    }

    fn stopped(&mut self, thread: Pid) {
        if self.threads.contains_key(&thread) {
            return;
        }
        let Some(id) = process::of_thread(thread) else {
            return;
        };
        self.add_thread(thread, id);
        if id == thread
            && let Some(layout) = process::layout(id)
                .ok()
                .filter(|it| self.programs.contains_key(it))
            && let Ok(memory) = Memory::open(id)
        {
            self.add_process(id, layout, memory, Instant::now());
        }
    }

    fn trapped(&mut self, thread: Pid, address: u64) -> bool {
        self.handle_trap(thread, address)
    }

    fn holds(&self, thread: Pid) -> bool {
        self.node.state().holds(thread)
    }

    fn poll(&mut self) -> Duration {
        self.take_holds();
        let now = Instant::now();
        let timing = self
            .node
            .state()
            .pace
            .as_mut()
            .map(|pace| (pace.order.time, pace.expire(now)));
        let Some((time, next_end)) = timing else {
            return TICK_MAX;
        };
        if now >= self.next_tick {
            self.next_tick = now + (time / TICKS_PER_STALL).clamp(TICK_MIN, TICK_MAX);
            self.tick(now);
        }
        next_end.map_or(self.next_tick, |end| end.min(self.next_tick)) - now
    }
}
