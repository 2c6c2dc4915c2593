//! Detecting crashes of a node's other processes, such as a server that a wrapper script starts next to an adapter.
//!
//! Scripts also run helpers that fail as a matter of course, so an exit is a crash only if the process
//!
//! - was killed by a signal that reports a program error, such as SIGSEGV; or
//! - is a server, and failed without having been asked to stop. A server runs a program that listened on a TCP port, at any node,
//!   before the first fault. Programs that listen only during set-up or a state transfer are no servers.
//!
//! Under a supervisor, this applies to the descendants of the declared processes. The supervisor reports the declared ones
//! itself, and its other commands, such as readiness checks and tests, are not part of the server.
//!
//! A program that inherits the limit of a memory fault dies from SIGSEGV while it is loaded, which is not a crash.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::fs;
use std::os::fd::OwnedFd;
use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;
use std::time::{Duration, Instant};

use nix::libc;
use nix::unistd::getpgrp;
use rustix::process::{Pid, PidfdFlags, pidfd_open};

use splitbrain_clock::real;

use super::group::{Group, network_of};
use super::inspection::{has_exited, listening_sockets, reaped_status};
use super::tag::tag_of;
use super::threads;
use super::unexpected_exit::describe_exit_status;

/// Signals that report a program error.
const PROGRAM_ERRORS: [i32; 7] = [
    libc::SIGSEGV,
    libc::SIGABRT,
    libc::SIGBUS,
    libc::SIGILL,
    libc::SIGFPE,
    libc::SIGSYS,
    libc::SIGTRAP,
];
/// Signals by which a supervisor stops a server on purpose.
const STOP_REQUESTS: [i32; 2] = [libc::SIGTERM, libc::SIGINT];
/// Listening sockets are looked for at this interval, and ten times as often while a process is new.
const SOCKETS_INTERVAL: Duration = Duration::from_secs(1);
/// How long a process counts as new: it may still execute another program, or open its port.
const NEW: Duration = Duration::from_secs(3);

/// How many programs are remembered until the servers are known.
const KILLED_EARLY_MAX: usize = 64;

/// The kernel's flag of a process that has not executed a program since it was forked.
const PF_FORKNOEXEC: u32 = 0x40;

/// A fork that has not executed a program after this time is a worker. Two scans alone may be less than 1 ms apart.
const EXEC_MAX: Duration = Duration::from_millis(50);

/// Whether a process with these kernel flags, which was first seen `age` ago, continues to run its parent's program.
fn is_worker(flags: u32, age: Duration) -> bool {
    flags & PF_FORKNOEXEC != 0 && age >= real(EXEC_MAX)
}

/// A process of a node, other than its first, that has exited.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Exited {
    /// The name of its program.
    pub name: String,
    /// The process id.
    pub pid: u32,
    /// Its exit status. Before Linux 6.15 that is unknown once its parent has collected it.
    #[serde(with = "crate::process::wait_status::optional")]
    pub status: Option<ExitStatus>,
    /// Whether it was a server.
    pub was_server: bool,
}

impl Exited {
    pub(super) fn is_program_error(&self) -> bool {
        let signal = self.status.and_then(|status| status.signal());
        signal.is_some_and(|signal| PROGRAM_ERRORS.contains(&signal))
    }

    fn is_crash(&self) -> bool {
        self.status.is_some_and(|status| {
            let was_stopped =
                super::reported_signal(status).is_some_and(|signal| STOP_REQUESTS.contains(&signal));
            self.is_program_error() || self.was_server && !status.success() && !was_stopped
        })
    }
}

impl fmt::Display for Exited {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let how = self
            .status
            .map_or_else(|| "exited".to_owned(), describe_exit_status);
        write!(f, "{} {how}", self.name)
    }
}

/// What a process runs.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Program {
    name: String,
    /// The arguments with which it was first seen; empty if it had exited by then.
    arguments: Vec<u8>,
}

impl Program {
    fn of(pid: u32, name: String) -> Self {
        let arguments = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        Self { name, arguments }
    }

    /// The name alone would confuse a helper with a server that uses the same interpreter.
    fn is(&self, server: &Self) -> bool {
        self.name == server.name && (self.arguments.is_empty() || self.arguments == server.arguments)
    }
}

/// What a process is to its node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Origin {
    /// A part of the server, with the declared process that it descends from, if one is running.
    Server(Option<u32>),
    /// A child of the supervisor, or a descendant of one of its commands.
    Supervisor,
}

#[derive(Debug)]
struct Process {
    pidfd: OwnedFd,
    program: Program,
    parent: u32,
    /// The program that its parent ran when it was first seen.
    parent_name: Option<String>,
    origin: Origin,
    seen: Instant,
    listens: bool,
    /// Whether it started during a memory fault, is not a worker, and was never seen sleeping, which the dynamic linker
    /// does not do.
    may_fail_to_load: bool,
}

/// The processes of a node, other than its first.
#[derive(Debug, Default)]
pub(super) struct Descendants {
    has_supervisor: bool,
    running: BTreeMap<u32, Process>,
    /// All process ids at the last scan: each is classified once.
    scanned: BTreeSet<u32>,
    /// The node's listening sockets at the last scan, and its time.
    sockets: BTreeSet<String>,
    sockets_scanned: Option<Instant>,
    /// The programs that count as servers.
    servers: BTreeSet<Program>,
    /// The names of those that only other nodes are known to run.
    servers_elsewhere: BTreeSet<String>,
    /// The programs that a signal ended before any server was known, each with its exit and its declared process.
    killed_early: BTreeMap<Program, (Exited, Option<u32>)>,
    /// Exits since the node was started that are no crashes, but may explain why it does not respond: the last of each program.
    pub(super) suspects: Vec<Exited>,
    /// Whether a memory fault is active.
    pub(super) is_memory_limited: bool,
    /// Whether a SIGSEGV was attributed to that fault since this was last reset.
    pub(super) has_failed_to_load: bool,
}

impl Descendants {
    pub(super) fn new(has_supervisor: bool) -> Self {
        Self {
            has_supervisor,
            ..Self::default()
        }
    }

    /// Forgets the processes of the node's previous incarnation, but not which programs were servers.
    pub(super) fn restart(&mut self) {
        *self = Self {
            servers: std::mem::take(&mut self.servers),
            servers_elsewhere: std::mem::take(&mut self.servers_elsewhere),
            has_failed_to_load: self.has_failed_to_load,
            ..Self::new(self.has_supervisor)
        };
    }

    /// Counts the processes that listen now as servers, and returns the names of all servers.
    pub(super) fn note_servers(&mut self, group: Group) -> Vec<String> {
        self.sockets_scanned = None;
        self.find_new(group);
        self.find_listeners(group.first);
        let listeners = self.running.values().filter(|process| process.listens);
        self.servers
            .extend(listeners.map(|process| process.program.clone()));
        self.servers.iter().map(|server| server.name.clone()).collect()
    }

    /// Learns the names of the other nodes' servers. A process of such a name that failed here, and was not replaced, was one too.
    pub(super) fn learn_servers(&mut self, names: &BTreeSet<String>) {
        self.servers_elsewhere.clone_from(names);
        for suspect in &mut self.suspects {
            let is_replaced = self
                .running
                .values()
                .any(|process| process.program.name == suspect.name);
            suspect.was_server |= names.contains(&suspect.name) && !is_replaced;
        }
    }

    fn is_server(&self, process: &Process, program: &Program) -> bool {
        let mut servers = self.servers.iter();
        match process.listens {
            true => {
                self.servers_elsewhere.contains(&program.name)
                    || servers.any(|server| server.name == program.name)
            }
            // It may have failed before it could listen. A process that a server forked has the server's name and arguments too.
            false => {
                (!self.has_supervisor || !program.arguments.is_empty())
                    && servers.any(|server| program.is(server))
                    && process.parent_name.as_ref() != Some(&program.name)
            }
        }
    }

    /// Updates the list of processes. Returns those that have failed, each with the declared process that it descends from.
    pub(super) fn failed(&mut self, group: Group) -> Vec<(Exited, Option<u32>)> {
        if let Some(server) = self.suspects.iter().find(|suspect| suspect.is_crash()) {
            return vec![(server.clone(), None)];
        }
        self.find_new(group);
        self.find_listeners(group.first);
        let exited = self
            .running
            .extract_if(.., |_, process| has_exited(&process.pidfd));
        let mut failed = Vec::new();
        if !self.servers.is_empty() {
            let early = std::mem::take(&mut self.killed_early).into_iter();
            failed.extend(
                early
                    .filter(|(program, _)| self.servers.contains(program))
                    .map(|(_, it)| it),
            );
        }
        for (pid, process) in exited.collect::<Vec<_>>() {
            let Origin::Server(owner) = process.origin else {
                continue;
            };
            let zombie = threads::stat(pid).ok().filter(threads::is_zombie);
            let program = match &zombie {
                Some(stat) if stat.comm != process.program.name => Program::of(pid, stat.comm.clone()),
                _ => process.program.clone(),
            };
            let is_fork = zombie
                .as_ref()
                .is_some_and(|stat| stat.flags & PF_FORKNOEXEC != 0);
            let status = zombie
                .and_then(|stat| stat.exit_code)
                .or_else(|| reaped_status(&process.pidfd));
            let exited = Exited {
                was_server: self.is_server(&process, &program),
                name: program.name.clone(),
                pid,
                status: status.map(ExitStatus::from_raw),
            };
            let signal = exited.status.and_then(|status| status.signal());
            if process.may_fail_to_load && !is_fork && signal == Some(libc::SIGSEGV) {
                self.has_failed_to_load = true;
                continue;
            }
            let is_killed =
                signal.is_some_and(|signal| !STOP_REQUESTS.contains(&signal)) && !exited.is_crash();
            let is_worker = process.parent_name.as_ref() == Some(&program.name) && !process.listens;
            if is_killed
                && !is_worker
                && self.servers.is_empty()
                && self.killed_early.len() < KILLED_EARLY_MAX
            {
                self.killed_early.insert(program, (exited.clone(), owner));
            }
            if exited.is_crash() {
                failed.push((exited, owner));
            } else if !self.has_supervisor
                && (exited.was_server || exited.status.is_some_and(|status| !status.success()))
            {
                self.suspects.retain(|earlier| earlier.name != exited.name);
                self.suspects.push(exited);
            }
        }
        failed
    }

    /// The origin of a new process. An orphan has only its tag, and `su` may reset that.
    fn origin(&self, pid: u32, parent: u32, first: u32) -> Origin {
        if !self.has_supervisor {
            return Origin::Server(None);
        }
        if let Some(origin @ Origin::Server(_)) = self.running.get(&parent).map(|it| it.origin) {
            return origin;
        }
        let Some(tag) = tag_of(parent).or_else(|| tag_of(pid)) else {
            return Origin::Supervisor;
        };
        let mut children = self.running.iter().filter(|(_, it)| it.parent == first);
        match children.find(|(child, _)| tag_of(**child) == Some(tag)) {
            None if parent == first => Origin::Supervisor,
            declared => Origin::Server(declared.map(|(child, _)| *child)),
        }
    }

    fn find_new(&mut self, group: Group) {
        let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
        let pids: BTreeSet<u32> = entries
            .filter_map(|entry| entry.file_name().to_str()?.parse().ok())
            .collect();
        // The harness's own tools also run in the node's network namespace, but in the harness's process group.
        let own_group = getpgrp().as_raw().cast_unsigned();
        for pid in pids.difference(&self.scanned).filter(|pid| **pid != group.first) {
            let Ok(stat) = threads::stat(*pid) else { continue };
            let (parent, process_group) = (stat.ppid.cast_unsigned(), stat.pgrp.cast_unsigned());
            let belongs = process_group == group.first
                || parent == group.first
                || process_group != own_group && network_of(*pid) == Some(group.namespace);
            let pidfd = Pid::from_raw(pid.cast_signed())
                .filter(|_| belongs)
                .and_then(|pid| pidfd_open(pid, PidfdFlags::empty()).ok());
            if let Some(pidfd) = pidfd {
                let process = Process {
                    pidfd,
                    program: Program::of(*pid, stat.comm),
                    parent,
                    parent_name: name_of(parent),
                    origin: self.origin(*pid, parent, group.first),
                    seen: Instant::now(),
                    listens: false,
                    may_fail_to_load: self.is_memory_limited,
                };
                self.running.insert(*pid, process);
            }
        }
        self.scanned = pids;
        for (pid, process) in &mut self.running {
            let age = process.seen.elapsed();
            process.may_fail_to_load = process.may_fail_to_load
                && !threads::is_waiting(*pid)
                && !threads::stat(*pid).is_ok_and(|stat| is_worker(stat.flags, age));
            if age < real(NEW)
                && let Some(name) = name_of(*pid).filter(|name| *name != process.program.name)
            {
                process.program = Program::of(*pid, name);
            }
        }
    }

    fn find_listeners(&mut self, first: u32) {
        let has_new = self
            .running
            .values()
            .any(|process| process.seen.elapsed() < real(NEW));
        let interval = if has_new {
            real(SOCKETS_INTERVAL) / 10
        } else {
            real(SOCKETS_INTERVAL)
        };
        if self.running.is_empty() || self.sockets_scanned.is_some_and(|at| at.elapsed() < interval) {
            return;
        }
        self.sockets_scanned = Some(Instant::now());
        let sockets = listening_sockets(first);
        let mut unowned: BTreeSet<&String> = sockets.difference(&self.sockets).collect();
        // Children inherit sockets, so each belongs to the oldest process that has it open.
        let pids: Vec<u32> = [first].into_iter().chain(self.running.keys().copied()).collect();
        for pid in pids {
            if unowned.is_empty() {
                break;
            }
            let files = fs::read_dir(format!("/proc/{pid}/fd"))
                .into_iter()
                .flatten()
                .flatten();
            for target in files.filter_map(|file| fs::read_link(file.path()).ok()) {
                if unowned.remove(&target.display().to_string())
                    && let Some(process) = self.running.get_mut(&pid)
                {
                    process.listens = true;
                    process.program.name = name_of(pid).unwrap_or_else(|| process.program.name.clone());
                    // A server that exited before has been replaced.
                    self.suspects.retain(|exited| exited.name != process.program.name);
                }
            }
        }
        self.sockets = sockets;
    }
}

/// The name of the program that a process runs.
pub(super) fn name_of(pid: u32) -> Option<String> {
    threads::stat(pid).ok().map(|stat| stat.comm)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_program_errors_and_failed_servers_are_crashes() {
        let code = |code: i32| Some(code << 8);
        for (status, was_server, expected) in [
            (code(1), true, true),
            (Some(libc::SIGKILL), true, true),
            (Some(libc::SIGSEGV), false, true),
            (code(1), false, false),
            (Some(libc::SIGKILL), false, false),
            (code(0), true, false),
            (Some(libc::SIGTERM), true, false),
            (code(143), true, false),
            (None, true, false),
        ] {
            let exited = Exited {
                name: "server".to_owned(),
                pid: 7,
                status: status.map(ExitStatus::from_raw),
                was_server,
            };
            assert_eq!(exited.is_crash(), expected, "{exited:?}");
        }
    }

    #[test]
    fn only_a_fork_that_executes_no_program_is_a_worker() {
        assert!(is_worker(PF_FORKNOEXEC, real(EXEC_MAX)));
        assert!(!is_worker(PF_FORKNOEXEC, Duration::ZERO));
        assert!(!is_worker(0, real(EXEC_MAX)));
    }
}
