//! The first process of a node whose system file has `[[process]]` tables. It writes the node's files, runs its set-up commands,
//! starts its processes in order, and exits like the first of them that exits.
//!
//! Faults signal every process of a node directly, so the supervisor forwards nothing.

use std::ffi::CString;
use std::fs::{self, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::os::unix::process::ExitStatusExt as _;
use std::path::Path;
use std::process::{Child, ExitCode, ExitStatus};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use nix::libc;
use nix::sys::prctl;
use nix::sys::resource::{Resource, setrlimit};
use nix::sys::signal::{SigHandler, Signal, raise, signal};
use splitbrain_consensus::NodeId;
use splitbrain_systems::{NodePlan, Task, state_dir};

use super::isolation;
use super::readiness::{Output, Probe, cannot_start, failing_check};

/// Files in a node's state directory: its plan, whether its set-up is done, and what it waits for (nothing, once it is ready).
const PLAN: &str = "plan.json";
const SET_UP: &str = "set-up";
const PENDING: &str = "pending";

/// The variable that makes a supervisor execute the plan of the upgraded node, and the file of that plan.
pub(super) const UPGRADED: &str = "SPLITBRAIN_UPGRADED";
const UPGRADED_PLAN: &str = "upgraded-plan.json";
const POLL: Duration = Duration::from_millis(25);
/// The pause before a process is restarted or a command is repeated.
pub(crate) const REPEAT_DELAY: Duration = Duration::from_millis(500);
static IS_TERMINATING: AtomicBool = AtomicBool::new(false);

/// Stores the plan where the supervisor of `node` finds it.
pub(super) fn prepare(node: NodeId, plan: &NodePlan) -> io::Result<()> {
    let dir = state_dir(node);
    fs::create_dir_all(dir.join("tmp"))?;
    fs::write(dir.join(PLAN), serde_json::to_vec(plan)?)
}

/// The same for the plan that applies after an upgrade.
pub(super) fn prepare_upgrade(node: NodeId, plan: &NodePlan) -> io::Result<()> {
    fs::write(state_dir(node).join(UPGRADED_PLAN), serde_json::to_vec(plan)?)
}

/// What a node waits for; `None` if all its processes are ready.
pub(crate) fn pending(node: NodeId) -> Option<String> {
    let pending = fs::read_to_string(state_dir(node).join(PENDING));
    Some(pending.unwrap_or_else(|_| "its start".to_owned())).filter(|pending| !pending.is_empty())
}

/// Supervises the node whose state is in `dir`.
#[must_use]
pub fn supervise(dir: &Path) -> ExitCode {
    let plan = std::env::var_os(UPGRADED).map_or(PLAN, |_| UPGRADED_PLAN);
    let supervised = fs::read(dir.join(plan)).and_then(|plan| {
        let plan = serde_json::from_slice(&plan)?;
        let mut supervisor = Supervisor {
            plan: &plan,
            dir,
            running: Vec::new(),
        };
        supervisor.run()
    });
    match supervised {
        Ok(None) => ExitCode::SUCCESS,
        Ok(Some((name, status))) => exit_like(&name, status),
        Err(error) => {
            eprintln!("{error}");
            ExitCode::FAILURE
        }
    }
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
type Exited = Option<(String, ExitStatus)>;

struct Supervisor<'a> {
    plan: &'a NodePlan,
    dir: &'a Path,
    /// Each process, and since when it is due to be restarted.
    running: Vec<(&'a Task, Child, Option<Instant>)>,
}

fn failed(what: &str) -> impl FnOnce(io::Error) -> io::Error {
    move |error| io::Error::other(format!("cannot {what}: {error}"))
}

impl<'a> Supervisor<'a> {
    fn run(&mut self) -> io::Result<Exited> {
        extern "C" fn note_termination(_: libc::c_int) {
            IS_TERMINATING.store(true, Ordering::Relaxed);
        }
        // SAFETY: the handler only stores to an atomic.
        unsafe { signal(Signal::SIGTERM, SigHandler::Handler(note_termination)) }?;
        self.wait_for("its set-up")?;
        isolation::isolate(self.plan, self.dir).map_err(failed("create the namespaces of the node"))?;
        if let Some(exited) = self.set_up()? {
            return Ok(Some(exited));
        }
        for task in &self.plan.processes {
            if IS_TERMINATING.load(Ordering::Relaxed) {
                break;
            }
            let (mut output, mut probe) = (Output::from_now(), Probe::default());
            self.running.push((task, self.spawn(task)?, None));
            while let Some(check) = failing_check(self.plan, task, &mut output, &mut probe)? {
                self.wait_for(&format!("the process `{}` to be ready: {check}", task.name))?;
                if let Some(exited) = self.poll()? {
                    return Ok(exited);
                }
            }
        }
        self.wait_for("")?;
        loop {
            if let Some(exited) = self.poll()? {
                return Ok(exited);
            }
        }
    }

    fn wait_for(&self, what: &str) -> io::Result<()> {
        // An empty file means ready, so it must never be seen half written.
        let new = self.dir.join("pending.new");
        fs::write(&new, what)?;
        fs::rename(new, self.dir.join(PENDING))
    }

    fn set_up(&self) -> io::Result<Exited> {
        let is_first = !self.dir.join(SET_UP).exists();
        fs::create_dir_all(&self.plan.data).map_err(failed("create the data directory"))?;
        for (path, content, _) in self.plan.files.iter().filter(|(_, _, once)| is_first || !once) {
            write_file(path, content).map_err(failed(&format!("write {}", path.display())))?;
        }
        for task in self.plan.before_start.iter().filter(|_| is_first) {
            self.wait_for(&format!("the set-up command `{:.60}`", task.words.join(" ")))?;
            loop {
                let status = self.spawn(task)?.wait()?;
                match (status.success(), task.repeats) {
                    (true, _) => break,
                    (false, true) => thread::sleep(REPEAT_DELAY),
                    (false, false) => return Ok(Some((task.name.clone(), status))),
                }
            }
        }
        fs::write(self.dir.join(SET_UP), "").map(|()| None)
    }

    fn spawn(&self, task: &Task) -> io::Result<Child> {
        let spawned = task.command().current_dir(&self.plan.data).spawn();
        spawned.map_err(|error| cannot_start(&task.words[0], &error))
    }

    /// Waits a moment. Returns how the node ends, if it does.
    fn poll(&mut self) -> io::Result<Option<Exited>> {
        thread::sleep(POLL);
        let mut any_runs = false;
        for index in 0..self.running.len() {
            let (task, child, due) = &mut self.running[index];
            let Some(status) = child.try_wait()? else {
                any_runs = true;
                continue;
            };
            if IS_TERMINATING.load(Ordering::Relaxed) {
                let was_stopped =
                    status.signal().or(status.code().map(|code| code - 128)) == Some(libc::SIGTERM);
                if status.success() || was_stopped || task.repeats {
                    continue;
                }
            } else if task.repeats && status.signal().is_none() {
                any_runs = true;
                if due.get_or_insert_with(Instant::now).elapsed() >= REPEAT_DELAY {
                    eprintln!("splitbrain: restarting `{}` after {status}", task.name);
                    let task: &'a Task = task;
                    self.running[index] = (task, self.spawn(task)?, None);
                }
                continue;
            }
            return Ok(Some(Some((task.name.clone(), status))));
        }
        Ok((!any_runs).then_some(None))
    }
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
