//! The process of an `inject` command. It survives a run that is killed, and may then take effect after `heal`, so the
//! record of its fault must stay until it has exited. Killing it would not suffice: it may run as another user, or only
//! wait for a command on another host.

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use nix::fcntl::{OFlag, open};
use nix::sys::stat::Mode;
use nix::unistd::{read, write};
use procfs::FromRead as _;
use procfs::process::{Process, Stat};
use splitbrain_systems::Injection;

use super::command::TIMEOUT;
use crate::failure::Failure;
use crate::output;

const POLL: Duration = Duration::from_millis(20);

/// The file that holds the command's `/proc/self/stat`. Its start time distinguishes it from a later process with the same ID.
fn path(directory: &Path, injection: &Injection) -> PathBuf {
    directory.join(format!("{}.pid", injection.token))
}

/// Makes the process of `command` record itself before it executes anything.
pub(super) fn record(command: &mut Command, directory: &Path, injection: &Injection) -> Result<(), String> {
    let path = path(directory, injection);
    // The new process shares the lock until its exec, so `await_exit` cannot read the file too early.
    let file = File::create(&path).and_then(|file| file.lock().map(|()| file));
    let file = file.map_err(|error| Failure::not_writable(&path, &error).to_string())?;
    let copy_stat = move || {
        let stat = open(c"/proc/self/stat", OFlag::O_CLOEXEC, Mode::empty())?;
        let mut buffer = [0; 2048];
        let length = read(stat, &mut buffer)?;
        match write(&file, &buffer[..length])? == length {
            true => Ok(()),
            false => Err(io::ErrorKind::WriteZero.into()),
        }
    };
    // SAFETY: the closure allocates nothing, and makes only async-signal-safe calls.
    unsafe { command.pre_exec(copy_stat) };
    Ok(())
}

/// The recorded process, unless no command was executed.
fn recorded(path: &Path) -> io::Result<Option<Stat>> {
    let mut file = match File::open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        file => file?,
    };
    file.lock_shared()?;
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes)?;
    Ok(Stat::from_read(&bytes[..]).ok())
}

fn is_running(recorded: &Stat) -> bool {
    let current = Process::new(recorded.pid).and_then(|process| process.stat());
    current.is_ok_and(|current| current.starttime == recorded.starttime && current.state != 'Z')
}

/// Waits until the `inject` command of a fault has exited, for at most the time limit of a command.
pub(super) fn await_exit(directory: &Path, injection: &Injection) -> Result<(), String> {
    let (path, deadline) = (path(directory, injection), Instant::now() + TIMEOUT);
    let process = recorded(&path)
        .map_err(|error| format!("cannot read {}: {error}; make it readable", path.display()))?;
    if let Some(process) = process.filter(is_running) {
        let pid = process.pid;
        output::note(&format!("waiting for `inject` (process {pid}) to exit"));
        while is_running(&process) {
            if Instant::now() >= deadline {
                return Err(format!("`inject` is still running; terminate process {pid}"));
            }
            thread::sleep(POLL);
        }
    }
    // A file that remains names a process that has exited, which is harmless.
    let _ = fs::remove_file(path);
    Ok(())
}
