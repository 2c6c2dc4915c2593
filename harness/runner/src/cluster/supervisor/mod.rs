//! The first process of a node whose system file has `[[process]]` tables. It writes the node's files, runs its set-up commands,
//! starts its processes in order, and exits like the first of them that exits.
//!
//! Faults signal every process of a node directly, so the supervisor forwards nothing but the stop signal of a container.

mod process_orders;
mod set_up;
mod state;
mod wakeup;

use std::collections::BTreeMap;
use std::ffi::CString;
use std::fs;
use std::io;
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitCode, ExitStatus};
use std::time::{Duration, Instant};

use nix::libc;
use nix::sys::prctl;
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use nix::sys::signal::{SigHandler, Signal, raise, signal};
use splitbrain_clock::real;
use splitbrain_nemesis::process::{CORRUPTED, SupervisedExit, is_program_error, reported_signal};
use splitbrain_systems::{Container, NodePlan, Task};

use super::container::Entered;
use super::membership::orders;
use super::readiness::{Output, Probe, Timing, cannot_start, failing_check};
use super::restarts::{self, Attempt};
use super::{descendants, exec, sdk};
pub(super) use process_orders::give;
use state::{COMPLETED, PENDING, RECHECK, SET_UP, STARTED, UNHEALTHY};
pub(super) use state::{
    UPGRADED, completed_since, note, prepare, prepare_later, read_plan, recheck, replace_disk, reset,
};
pub(crate) use state::{has_completed, notes, pending, template_files, unhealthy};
pub(super) use wakeup::{Wakeup, is_terminating, wake};

/// The interval of the checks that no event announces, such as whether a port is open.
pub(super) const POLL: Duration = Duration::from_millis(25);
/// The pause before a process is restarted or a command is repeated.
pub(crate) const REPEAT_DELAY: Duration = Duration::from_millis(500);

/// Supervises the node whose state is in `dir`.
pub fn supervise(dir: &Path) -> ExitCode {
    let supervised = Wakeup::create(dir)
        .and_then(Wakeup::handle_signals)
        .map_err(set_up::failed("create the pipe for requests to the supervisor"))
        .and_then(|wakeup| match orders::exist(dir) {
            true => orders::follow(dir, wakeup),
            false => execute(dir, None, wakeup),
        });
    match supervised {
        Ok(None) => ExitCode::SUCCESS,
        Ok(Some((name, status))) => exit_like(&name, status),
        Err(error) => {
            eprintln!("{error}");
            let _ = prctl::set_name(c"supervisor");
            ExitCode::FAILURE
        }
    }
}

/// Executes the node's plan. A node that can join and leave has a `generation`, and is in its namespaces already.
pub(super) fn execute(dir: &Path, generation: Option<u32>, wakeup: &Wakeup) -> io::Result<Exited> {
    let mut supervisor = Supervisor {
        plan: &read_plan(dir, generation.unwrap_or(0))?,
        dir,
        wakeup,
        server: exec::Server::default(),
        generation,
        running: Vec::new(),
        attempts: BTreeMap::new(),
        starts: BTreeMap::new(),
        spawned: 0,
        container: None,
        has_forwarded: false,
        memory_limit: memory_limit(),
        was_limited: false,
        followed: process_orders::Followed::default(),
        rechecks: None,
    };
    let ended = supervisor.run();
    // The last lines explain a crash.
    supervisor.relay_output();
    ended
}

/// The harness reports the name and the exit status of a node's first process.
fn exit_like(name: &str, status: ExitStatus) -> ExitCode {
    let _ = CString::new(name).map(|name| prctl::set_name(&name));
    if let Some(fatal) = status.signal().and_then(|number| Signal::try_from(number).ok()) {
        let _ = setrlimit(Resource::RLIMIT_CORE, 0, 0);
        // SAFETY: the default disposition runs no code of this process.
        let _ = unsafe { signal(fatal, SigHandler::SigDfl) };
        let _ = raise(fatal);
    }
    ExitCode::from(status.code().unwrap_or(1) as u8)
}

/// A task that has exited, unless that was requested.
pub(super) type Exited = Option<(String, ExitStatus)>;

struct Supervisor<'a> {
    plan: &'a NodePlan,
    dir: &'a Path,
    wakeup: &'a Wakeup,
    server: exec::Server,
    generation: Option<u32>,
    /// Each process by its index in the plan, and since when it is due to be restarted.
    running: Vec<(usize, Child, Option<Instant>)>,
    /// The processes that have a restart policy and have yet to recover, by their indexes.
    attempts: BTreeMap<usize, Attempt>,
    /// The sizes of the logs when each process with a restart policy last started.
    starts: BTreeMap<usize, [u64; 2]>,
    /// How many processes it has started.
    spawned: u64,
    container: Option<Entered>,
    /// Whether the processes of the container were sent its stop signal.
    has_forwarded: bool,
    /// The soft `RLIMIT_DATA` at its start. A memory fault lowers it.
    memory_limit: libc::rlim_t,
    /// Whether it was lower at the previous poll.
    was_limited: bool,
    followed: process_orders::Followed,
    /// The readiness checks that it repeats at the request of the harness, and that have yet to succeed.
    rechecks: Option<Vec<(usize, Probe)>>,
}

fn memory_limit() -> libc::rlim_t {
    getrlimit(Resource::RLIMIT_DATA).map_or(libc::RLIM_INFINITY, |(soft, _)| soft)
}

impl Supervisor<'_> {
    fn run(&mut self) -> io::Result<Exited> {
        // A container's `/proc` does not show this process.
        let mut output = Output::open();
        let is_first = !self.dir.join(SET_UP).exists();
        if let Some(exited) = self.set_up(is_first)? {
            return Ok(Some(exited));
        }
        for (index, task) in self.plan.processes.iter().enumerate() {
            if is_terminating() || self.completion(index).exists() {
                continue;
            }
            output.skip();
            let child = self.spawn(task, Some(index))?;
            let (mut probe, mut probed) = (self.probe(index, is_first), self.spawned);
            self.running.push((index, child, None));
            // It may become ready and then fail on what the fault left behind.
            if task.repeats && !is_first {
                self.attempts.insert(
                    index,
                    Attempt::new("a fault".to_owned(), self.probe(index, false)),
                );
            }
            fs::write(self.dir.join(STARTED), "")?;
            while !self.completion(index).exists() {
                // As in Docker, a restart resets the health check.
                if std::mem::replace(&mut probed, self.spawned) != self.spawned {
                    probe = self.probe(index, is_first);
                }
                let check = match task.oneshot {
                    true => Some("it has not completed".to_owned()),
                    false => {
                        failing_check(self.plan, task, Some(&mut output), &mut probe, &|task, words| {
                            self.command(task, words)
                        })?
                    }
                };
                let Some(check) = check else { break };
                if let Some(failures) = probe.unhealthy_after() {
                    let reason = format!("{check}, and has used up its `retries` ({failures})");
                    exec::write_atomically(&self.dir.join(UNHEALTHY), reason.as_bytes())?;
                }
                self.wait_for(&format!("the process `{}` to be ready: {check}", task.name))?;
                self.wait(Some(Instant::now() + real(POLL)));
                if let Some(exited) = self.poll()? {
                    return Ok(exited);
                }
            }
        }
        let mut published = self.check_attempts()?;
        restarts::publish(self.dir, published.as_ref())?;
        self.wait_for("")?;
        loop {
            if let Some(exited) = self.poll()? {
                return Ok(exited);
            }
            let problem = self.check_attempts()?;
            if problem != published {
                restarts::publish(self.dir, problem.as_ref())?;
                published = problem;
            }
            self.recheck()?;
            let mut server = std::mem::take(&mut self.server);
            server.serve(self.dir, &|task, words| self.command(task, words), is_terminating)?;
            self.server = server;
            self.wait(self.next_check());
        }
    }

    /// Only the first start orders the nodes, so later ones need not wait for the intervals of a health check.
    fn probe(&self, index: usize, is_first: bool) -> Probe {
        let timing = self
            .container
            .as_ref()
            .map_or_else(Timing::default, |container| container.health(index));
        Probe::new(match is_first {
            true => timing,
            false => Timing {
                timeout: timing.timeout,
                ..Timing::default()
            },
        })
    }

    /// Repeats the readiness checks if the harness has requested that. The node is pending until they succeed.
    fn recheck(&mut self) -> io::Result<()> {
        let request = self.dir.join(RECHECK);
        if !request.exists() {
            return Ok(());
        }
        let all = || {
            self.running
                .iter()
                .map(|(index, ..)| (*index, self.probe(*index, false)))
                .collect()
        };
        let mut checks = match self.rechecks.is_some() {
            true => self.rechecks.take().unwrap_or_default(),
            false => all(),
        };
        while let Some((index, probe)) = checks.last_mut() {
            let task = &self.plan.processes[*index];
            let failing = failing_check(self.plan, task, None, probe, &|task, words| {
                self.command(task, words)
            })?;
            if let Some(check) = failing.filter(|_| !self.completion(*index).exists()) {
                self.rechecks = Some(checks);
                return self.wait_for(&format!("the process `{}` to be ready again: {check}", task.name));
            }
            checks.pop();
        }
        self.wait_for("")?;
        fs::remove_file(request)
    }

    /// Forgets the attempts that have succeeded. Returns why another has not.
    fn check_attempts(&mut self) -> io::Result<Option<String>> {
        let mut first_problem = None;
        for (index, mut attempt) in std::mem::take(&mut self.attempts) {
            let task = &self.plan.processes[index];
            let command_of = |task: &Task, words: &[String]| self.command(task, words);
            let is_down = self
                .running
                .iter()
                .any(|(other, _, due)| *other == index && due.is_some());
            if let Some(probe) = attempt.probe.as_mut().filter(|_| !is_down)
                && failing_check(self.plan, task, None, probe, &command_of)?.is_none()
            {
                attempt.probe = None;
            }
            if let Some(problem) = attempt
                .problem(&task.name)
                .filter(|_| !self.completion(index).exists())
            {
                first_problem.get_or_insert(problem);
                self.attempts.insert(index, attempt);
            }
        }
        Ok(first_problem)
    }

    fn wait_for(&self, what: &str) -> io::Result<()> {
        // An empty file means ready, so it must never be seen half written.
        exec::write_atomically(&self.dir.join(PENDING), what.as_bytes())
    }

    /// The file that shows that a process has completed, and never runs again.
    fn completion(&self, index: usize) -> PathBuf {
        self.dir.join(format!("{COMPLETED}-{index}"))
    }

    /// Reports an exit that does not end the node to the harness, which decides whether it is a crash.
    fn report_exit(&self, index: usize, pid: u32, status: ExitStatus) -> io::Result<()> {
        self.relay_output();
        let exit = SupervisedExit {
            name: self.plan.processes[index].name.clone(),
            pid,
            status,
            output: [self.starts[&index], restarts::output_position()],
        };
        exit.append_to(&restarts::exits_file(self.dir))
    }

    fn command(&self, task: &Task, words: &[String]) -> io::Result<Command> {
        let mut command = task.command_of(words);
        command.current_dir(&self.plan.data);
        if let Some(container) = &self.container {
            container.configure(&mut command)?;
            command.envs(task.env.iter().cloned());
        }
        Ok(command)
    }

    /// A process has an `index` in the plan, and a set-up command has none.
    fn spawn(&mut self, task: &Task, index: Option<usize>) -> io::Result<Child> {
        let mut command = self.command(task, &task.words)?;
        index.inspect(|index| descendants::tag(&mut command, *index));
        if let Some(index) = index.filter(|_| task.repeats) {
            self.starts.insert(index, restarts::output_position());
        }
        self.spawned += 1;
        sdk::set_variables(
            &mut command,
            self.dir,
            &format!("process-{}-{}", std::process::id(), self.spawned),
        );
        command
            .spawn()
            .map_err(|error| match &self.plan.container {
                Some(Container { image, hostname, .. }) => io::Error::other(format!(
                    "{hostname} cannot start `{}`: {error}; add it to the image {image}, or correct `command` or `entrypoint`",
                    task.words[0]
                )),
                None => cannot_start(&task.words[0], &error),
            })
    }

    fn relay_output(&self) {
        self.container.iter().for_each(Entered::relay_output);
    }

    /// Copies output until a child exits, a signal or a request arrives, or the deadline passes.
    fn wait(&mut self, deadline: Option<Instant>) {
        loop {
            let of_container = self.container.iter().flat_map(Entered::pipes);
            let pipes = Vec::from_iter(of_container.chain(self.server.pipes()));
            let is_over = self.wakeup.wait(deadline, &pipes);
            self.relay_output();
            self.server.relay_output();
            if is_over {
                return;
            }
        }
    }

    /// When it must check something that no event announces, if at all.
    fn next_check(&self) -> Option<Instant> {
        let soon = Instant::now() + real(POLL);
        let is_busy = |(index, _, due): &(usize, Child, Option<Instant>)| {
            due.is_some() || self.followed.is_busy(*index)
        };
        match self.rechecks.is_some() || self.server.is_reaping() || self.running.iter().any(is_busy) {
            true => Some(soon),
            false => self
                .attempts
                .values()
                .map(|it| it.stable_at().unwrap_or(soon))
                .min(),
        }
    }

    /// Handles the orders, and the exits of its processes. Returns the node's exit, if it must exit.
    fn poll(&mut self) -> io::Result<Option<Exited>> {
        if let Some(generation) = self.generation
            && orders::must_stop(self.dir, generation)?
        {
            return Ok(Some(None));
        }
        let stop_signal = self
            .container
            .as_ref()
            .map_or(libc::SIGTERM, Entered::stop_signal);
        let must_forward =
            self.container.is_some() && is_terminating() && !std::mem::replace(&mut self.has_forwarded, true);
        // A process that is restarted during a memory fault would escape it. A program that a limited process starts
        // dies from SIGSEGV in the dynamic linker, which may be noticed only after the limit is lifted.
        let is_limited = memory_limit() < self.memory_limit;
        let has_memory = !std::mem::replace(&mut self.was_limited, is_limited) && !is_limited;
        // `corrupt-file` waits for the exit. Among several processes, the one that exits may not have read the file.
        let reports_exit = self.plan.processes.len() == 1 && std::env::var_os(CORRUPTED).is_some();
        self.read_orders();
        for (index, mut child, mut due) in std::mem::take(&mut self.running) {
            if self.follow_order(index, &mut child)? {
                self.running
                    .extend((!is_terminating()).then_some((index, child, due)));
                continue;
            }
            let task = &self.plan.processes[index];
            match child.try_wait()? {
                None if must_forward => {
                    // SAFETY: the call takes only integers. The child has not been waited for, so the ID is its own.
                    unsafe { libc::kill(child.id().cast_signed(), stop_signal) };
                }
                None => {}
                // Its exit has been reported.
                Some(_) if due.is_some() && is_terminating() => continue,
                Some(status) if is_terminating() => {
                    let was_stopped = reported_signal(status) == Some(stop_signal);
                    let is_orderly = status.success() || status.code() == Some(task.stop_status.into());
                    if is_orderly || was_stopped {
                        continue;
                    }
                    if task.repeats {
                        self.report_exit(index, child.id(), status)?;
                        continue;
                    }
                    if let Some(code) = status.code().filter(|_| !is_program_error(status)) {
                        let hint = format!(
                            "`{}` was asked to stop; if that is its normal exit status, set `stop-status = {code}`",
                            task.name
                        );
                        orders::leave_hint(self.dir, &hint);
                    }
                    return Ok(Some(Some((task.name.clone(), status))));
                }
                Some(status) if status.success() && (task.oneshot || task.may_exit) => {
                    fs::write(self.completion(index), "")?;
                    if (0..self.plan.processes.len()).all(|index| self.completion(index).exists()) {
                        fs::write(self.dir.join(COMPLETED), "")?;
                    }
                    if !task.oneshot {
                        note(
                            self.dir,
                            &format!("`{}` exited with status 0, and was not started again", task.name),
                        )?;
                    }
                    continue;
                }
                Some(status) if task.repeats && !reports_exit => {
                    if due.is_none() {
                        self.report_exit(index, child.id(), status)?;
                    }
                    self.attempts
                        .insert(index, Attempt::new(status.to_string(), self.probe(index, false)));
                    let waited = due.get_or_insert_with(Instant::now).elapsed();
                    if !descendants::kill(index) && waited >= REPEAT_DELAY && has_memory {
                        if self.plan.processes.len() == 1 {
                            self.container.iter().for_each(Entered::empty_tmpfs);
                        }
                        eprintln!("splitbrain: restarting `{}` after {status}", task.name);
                        (child, due) = (self.spawn(task, Some(index))?, None);
                    }
                }
                Some(status) => return Ok(Some(Some((task.name.clone(), status)))),
            }
            self.running.push((index, child, due));
        }
        Ok((self.running.is_empty() && is_terminating()).then_some(None))
    }
}
