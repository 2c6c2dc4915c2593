//! The first process of a node whose system file has `[[process]]` tables. It writes the node's files, runs its set-up commands,
//! starts its processes in order, and exits like the first of them that exits.
//!
//! Faults signal every process of a node directly, so the supervisor forwards nothing but the stop signal of a container.

use std::collections::BTreeMap;
use std::ffi::CString;
use std::fs::{self, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitCode, ExitStatus};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use nix::libc;
use nix::sys::prctl;
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use nix::sys::signal::{SigHandler, Signal, raise, signal};
use splitbrain_clock::{host_time, real};
use splitbrain_consensus::NodeId;
use splitbrain_nemesis::process::{CORRUPTED, SupervisedExit, is_program_error, reported_signal};
use splitbrain_systems::{Container, NodePlan, Ready, Task, state_dir};

use super::container::{self, Entered};
use super::membership::orders;
use super::readiness::{Output, Probe, Timing, cannot_start, failing_check};
use super::restarts::{self, Attempt};
use super::{descendants, exec, isolation, sdk};

/// Files in a node's state directory: its plan, whether its set-up is done, and what it waits for (nothing, once it is ready).
const PLAN: &str = "plan.json";
const SET_UP: &str = "set-up";
const PENDING: &str = "pending";
/// These two are named after the conditions of `depends-on`.
const STARTED: &str = "started";
const COMPLETED: &str = "completed";
/// Why the health check of a node that another waits for has failed for good.
const UNHEALTHY: &str = "unhealthy";
const NOTES: &str = "notes";
const TEMPLATES: &str = "templates";

/// The variable that makes a supervisor execute the plan of the upgraded node, and the file of that plan.
pub(super) const UPGRADED: &str = "SPLITBRAIN_UPGRADED";
const UPGRADED_PLAN: &str = "upgraded-plan.json";
pub(super) const POLL: Duration = Duration::from_millis(25);
/// The pause before a process is restarted or a command is repeated.
pub(crate) const REPEAT_DELAY: Duration = Duration::from_millis(500);
static IS_TERMINATING: AtomicBool = AtomicBool::new(false);

/// Stores the plan where the supervisor of `node` finds it.
pub(super) fn prepare(node: NodeId, plan: &NodePlan) -> io::Result<()> {
    let dir = state_dir(node);
    fs::create_dir_all(dir.join("tmp"))?;
    fs::write(dir.join(PLAN), serde_json::to_vec(plan)?)
}

/// The same for a node that has joined `generation` times, before or after an upgrade.
pub(super) fn prepare_later(
    node: NodeId,
    plan: &NodePlan,
    generation: u32,
    is_upgraded: bool,
) -> io::Result<()> {
    let path = plan_path(&state_dir(node), generation, is_upgraded);
    fs::write(path, serde_json::to_vec(plan)?)
}

fn plan_path(dir: &Path, generation: u32, is_upgraded: bool) -> PathBuf {
    let name = if is_upgraded { UPGRADED_PLAN } else { PLAN };
    match generation {
        0 => dir.join(name),
        _ => dir.join(format!("{generation}-{name}")),
    }
}

pub(super) fn read_plan(dir: &Path, generation: u32) -> io::Result<NodePlan> {
    let path = plan_path(dir, generation, is_upgraded());
    Ok(serde_json::from_str(&fs::read_to_string(path)?)?)
}

/// Makes the next start of a node its first, and sets what it waits for until then.
pub(super) fn reset(dir: &Path, pending: &str) -> io::Result<()> {
    exec::write_atomically(&dir.join(PENDING), pending.as_bytes())?;
    for entry in fs::read_dir(dir)? {
        let name = entry?.file_name();
        if name == SET_UP || name.to_string_lossy().starts_with(COMPLETED) {
            fs::remove_file(dir.join(name))?;
        }
    }
    Ok(())
}

/// Adds a note to the results of the run.
pub(super) fn note(dir: &Path, note: &str) -> io::Result<()> {
    let mut notes = OpenOptions::new()
        .create(true)
        .append(true)
        .open(dir.join(NOTES))?;
    writeln!(notes, "{note}")
}

/// What a node waits for; `None` if all its processes are ready.
pub(crate) fn pending(node: NodeId) -> Option<String> {
    let pending = fs::read_to_string(state_dir(node).join(PENDING));
    Some(pending.unwrap_or_else(|_| "its start".to_owned())).filter(|pending| !pending.is_empty())
}

/// Why a node will not become healthy, if that is so.
pub(crate) fn unhealthy(node: NodeId) -> Option<String> {
    fs::read_to_string(state_dir(node).join(UNHEALTHY)).ok()
}

/// Whether all processes of a node have exited for good.
pub(crate) fn has_completed(node: NodeId) -> bool {
    state_dir(node).join(COMPLETED).exists()
}

/// How long ago that happened.
pub(super) fn completed_since(node: NodeId) -> Option<Duration> {
    let modified = fs::metadata(state_dir(node).join(COMPLETED))
        .ok()?
        .modified()
        .ok()?;
    Some(real(host_time().duration_since(modified).unwrap_or_default()))
}

/// The files of the test templates in the container of a node that is ready.
pub(crate) fn template_files(node: NodeId) -> Vec<PathBuf> {
    let text = fs::read_to_string(state_dir(node).join(TEMPLATES)).unwrap_or_default();
    text.lines().map(PathBuf::from).collect()
}

/// Which processes of a node exited without counting as a crash, a sentence each.
pub(crate) fn notes(node: NodeId) -> Vec<String> {
    let text = fs::read_to_string(state_dir(node).join(NOTES)).unwrap_or_default();
    let mut lines: Vec<&str> = text.lines().collect();
    lines.sort_unstable();
    let note = |same: &[&str]| match same.len() {
        1 => format!("{node}: {}", same[0]),
        times => format!("{node}: {} ({times} times)", same[0]),
    };
    lines.chunk_by(|a, b| a == b).map(note).collect()
}

/// Supervises the node whose state is in `dir`.
#[must_use]
pub fn supervise(dir: &Path) -> ExitCode {
    extern "C" fn note_termination(_: libc::c_int) {
        IS_TERMINATING.store(true, Ordering::Relaxed);
    }
    // SAFETY: the handler only stores to an atomic.
    let handled = unsafe { signal(Signal::SIGTERM, SigHandler::Handler(note_termination)) };
    let supervised = handled
        .map_err(io::Error::from)
        .and_then(|_| match orders::exist(dir) {
            true => orders::follow(dir),
            false => execute(dir, None),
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
pub(super) fn execute(dir: &Path, generation: Option<u32>) -> io::Result<Exited> {
    let mut supervisor = Supervisor {
        plan: &read_plan(dir, generation.unwrap_or(0))?,
        dir,
        generation,
        running: Vec::new(),
        attempts: BTreeMap::new(),
        starts: BTreeMap::new(),
        spawned: 0,
        container: None,
        has_forwarded: false,
        memory_limit: memory_limit(),
        was_limited: false,
    };
    let ended = supervisor.run();
    // The last lines explain a crash.
    supervisor.pause(Duration::ZERO);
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
    generation: Option<u32>,
    /// Each process by its index in the plan, and since when it is due to be restarted.
    running: Vec<(usize, Child, Option<Instant>)>,
    /// The processes that have a restart policy and have yet to recover, by their indexes.
    attempts: BTreeMap<usize, Attempt>,
    /// When each of those last started, until it has been ready, and the sizes of the logs then.
    starts: BTreeMap<usize, (Option<Instant>, [u64; 2])>,
    /// How many processes it has started.
    spawned: u64,
    container: Option<Entered>,
    /// Whether the processes of the container were sent its stop signal.
    has_forwarded: bool,
    /// The soft `RLIMIT_DATA` at its start. A memory fault lowers it.
    memory_limit: libc::rlim_t,
    /// Whether it was lower at the previous poll.
    was_limited: bool,
}

fn failed(what: &str) -> impl FnOnce(io::Error) -> io::Error {
    move |error| io::Error::other(format!("cannot {what}: {error}"))
}

fn memory_limit() -> libc::rlim_t {
    getrlimit(Resource::RLIMIT_DATA).map_or(libc::RLIM_INFINITY, |(soft, _)| soft)
}

fn is_upgraded() -> bool {
    std::env::var_os(UPGRADED).is_some()
}

pub(super) fn is_terminating() -> bool {
    IS_TERMINATING.load(Ordering::Relaxed)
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
                let Some(check) = check else {
                    if task.repeats && task.ready != Ready::default() {
                        fs::write(self.readiness(index), "")?;
                    }
                    break;
                };
                if let Some(failures) = probe.unhealthy_after() {
                    let reason = format!("{check}, and has used up its `retries` ({failures})");
                    exec::write_atomically(&self.dir.join(UNHEALTHY), reason.as_bytes())?;
                }
                self.wait_for(&format!("the process `{}` to be ready: {check}", task.name))?;
                if let Some(exited) = self.poll()? {
                    return Ok(exited);
                }
            }
        }
        let mut published = self.check_attempts()?;
        restarts::publish(self.dir, published.as_ref())?;
        self.wait_for("")?;
        let mut server = exec::Server::default();
        loop {
            let problem = self.check_attempts()?;
            if problem != published {
                restarts::publish(self.dir, problem.as_ref())?;
                published = problem;
            }
            server.serve(self.dir, &|task, words| self.command(task, words), is_terminating)?;
            if let Some(exited) = self.poll()? {
                return Ok(exited);
            }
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

    /// The file that shows that a process with a restart policy has been ready at some time.
    fn readiness(&self, index: usize) -> PathBuf {
        self.dir.join(format!("ready-{index}"))
    }

    /// A process without a readiness check has been ready once it has stayed up.
    fn note_uptime(&mut self, index: usize) -> io::Result<()> {
        let began = self.starts.get_mut(&index).map(|(began, _)| began);
        let is_stable = began.and_then(|it| it.take_if(|it| it.elapsed() >= restarts::STABLE_AFTER));
        match is_stable.is_some() && self.plan.processes[index].ready == Ready::default() {
            true => fs::write(self.readiness(index), ""),
            false => Ok(()),
        }
    }

    /// Reports an exit that does not end the node to the harness, which decides whether it is a crash.
    fn report_exit(&self, index: usize, pid: u32, status: ExitStatus, has_memory: bool) -> io::Result<()> {
        self.pause(Duration::ZERO);
        let exit = SupervisedExit {
            name: self.plan.processes[index].name.clone(),
            pid,
            status,
            is_failed_start: match is_program_error(status) {
                true => !has_memory,
                false => !self.readiness(index).exists(),
            },
            output: [self.starts[&index].1, restarts::output_position()],
        };
        exit.append_to(&restarts::exits_file(self.dir))
    }

    fn await_dependencies(&self) -> io::Result<()> {
        for (index, name, condition) in &self.plan.awaits {
            self.wait_for(&format!("{name} to be {condition}"))?;
            let node = NodeId(*index as u16 + 1);
            let is_met = || match condition.as_str() {
                "healthy" => pending(node).is_none(),
                marker => state_dir(node).join(marker).exists(),
            };
            while !is_met() {
                thread::sleep(real(POLL));
            }
        }
        Ok(())
    }

    fn set_up(&mut self, is_first: bool) -> io::Result<Exited> {
        let plan = self.plan;
        if is_first {
            self.await_dependencies()?;
        }
        self.wait_for("its set-up")?;
        container::layer::note_start(self.dir)
            .map_err(failed("list the files outside the data directory"))?;
        if self.generation.is_none() {
            isolation::isolate(plan, self.dir).map_err(failed("create the namespaces of the node"))?;
        }
        fs::create_dir_all(&plan.data).map_err(failed("create the data directory"))?;
        for (path, content, _) in plan.files.iter().filter(|(_, _, once)| is_first || !once) {
            if plan.container.is_some() {
                remove_links(path, &plan.data).map_err(failed(&format!("replace {}", path.display())))?;
            }
            write_file(path, content).map_err(failed(&format!("write {}", path.display())))?;
        }
        if plan.container.is_some() {
            self.container = Some(
                container::enter(plan, self.dir, is_first, is_upgraded())
                    .map_err(failed("create the container"))?,
            );
        }
        if let Some(dir) = plan.test_templates.as_ref().filter(|_| is_first) {
            let files: String = sdk::template_files(Path::new(dir))
                .iter()
                .map(|file| format!("{}\n", file.display()))
                .collect();
            fs::write(self.dir.join(TEMPLATES), files)?;
        }
        for task in plan.before_start.iter().filter(|_| is_first) {
            // Only whole words are shown, because a truncated secret might not be masked.
            let prefixes = (1..=task.words.len()).map(|count| task.words[..count].join(" "));
            let shown = prefixes.reduce(|shown, longer| if longer.len() <= 60 { longer } else { shown });
            self.wait_for(&format!("the set-up command `{}`", shown.unwrap_or_default()))?;
            loop {
                let mut child = self.spawn(task, None)?;
                while self.container.is_some() && child.try_wait()?.is_none() {
                    self.pause(real(POLL));
                }
                let status = child.wait()?;
                match (status.success(), task.repeats) {
                    (true, _) => break,
                    (false, true) => self.pause(REPEAT_DELAY),
                    (false, false) => return Ok(Some((task.name.clone(), status))),
                }
            }
        }
        if is_first && self.generation > Some(0) {
            orders::sync(&plan.data).map_err(failed("sync the data directory"))?;
        }
        fs::write(self.dir.join(SET_UP), "").map(|()| None)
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
        if let Some(index) = index.filter(|_| task.repeats) {
            descendants::tag(&mut command, index);
            self.starts
                .insert(index, (Some(Instant::now()), restarts::output_position()));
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

    fn pause(&self, time: Duration) {
        match &self.container {
            Some(container) => container.relay_output(time),
            None => thread::sleep(time),
        }
    }

    /// Waits a moment. Returns how the node ends, if it does.
    fn poll(&mut self) -> io::Result<Option<Exited>> {
        self.pause(real(POLL));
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
        for (index, mut child, mut due) in std::mem::take(&mut self.running) {
            let task = &self.plan.processes[index];
            match child.try_wait()? {
                None if must_forward => {
                    // SAFETY: the call takes only integers. The child has not been waited for, so the ID is its own.
                    unsafe { libc::kill(child.id().cast_signed(), stop_signal) };
                }
                None => self.note_uptime(index)?,
                // Its exit has been reported.
                Some(_) if due.is_some() && is_terminating() => continue,
                Some(status) if is_terminating() => {
                    let was_stopped = reported_signal(status) == Some(stop_signal);
                    let is_orderly = status.success() || status.code() == Some(task.stop_status.into());
                    if is_orderly || was_stopped {
                        continue;
                    }
                    if task.repeats {
                        self.report_exit(index, child.id(), status, has_memory)?;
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
                        self.report_exit(index, child.id(), status, has_memory)?;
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

/// Removes the symbolic links on the way from `dir` to `path`. Outside the container that made them, they lead to the host's files.
fn remove_links(path: &Path, dir: &Path) -> io::Result<()> {
    let below: Vec<&Path> = path
        .ancestors()
        .take_while(|it| it.starts_with(dir) && *it != dir)
        .collect();
    below
        .into_iter()
        .rev()
        .filter(|it| it.is_symlink())
        .try_for_each(fs::remove_file)
}

fn write_file(path: &Path, content: &str) -> io::Result<()> {
    fs::create_dir_all(path.parent().unwrap_or(path))?;
    // Servers refuse key files that others can read.
    let mode = if content.starts_with("#!") { 0o700 } else { 0o600 };
    OpenOptions::new()
        .write(true)
        .create(true)
        .truncate(true)
        .mode(mode)
        .open(path)?
        .write_all(content.as_bytes())
}
