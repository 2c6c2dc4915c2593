//! What a child process is to do, and the command that starts it.
//!
//! The child is this program with the hidden command `trial`. It reads its options as JSON from standard input, and prints one
//! line of JSON for its results, or for the error that prevented them.

use std::fs::File;
use std::io;
use std::io::{Seek as _, Write as _};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::ExitCode;
use std::process::{Command, Stdio};

use nix::sys::prctl::set_pdeathsig;
use nix::sys::signal::Signal;
use rustix::fs::{MemfdFlags, memfd_create};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::cannot_start;
use crate::config::options::Options;
use crate::config::secrets::references;
use crate::exit::Exit;
use crate::failure::{Failure, Result};
use crate::fetch::image::{IMAGES, MAX_LAYER};
use crate::fetch::{ALLOW_UNPINNED, CACHE};
use crate::output;
use crate::store::limits::{MAX_DATA, MAX_LOG, MAX_MEMORY};

/// The prefix of the variables for run options.
const VARIABLES: &str = "SPLITBRAIN_";

/// The variables that configure the machine rather than a run, and that children therefore inherit.
const INHERITED: &[&str] = &[
    CACHE,
    ALLOW_UNPINNED,
    MAX_LOG,
    MAX_DATA,
    MAX_MEMORY,
    IMAGES,
    MAX_LAYER,
];

/// The command that a child executes.
#[derive(Clone, Copy, Debug, clap::ValueEnum)]
pub enum Kind {
    /// `run`, with [`Options`].
    Run,
    /// `hunt`.
    Hunt,
    /// `shrink`.
    Shrink,
    /// `compare`.
    Compare,
}

/// A child process that has not started yet.
pub(crate) struct Trial(pub(super) Command);

impl Trial {
    /// One run.
    pub(crate) fn run(options: &Options) -> Result<Self> {
        Self::of(Kind::Run, options)
    }

    /// A command with its options, which must select JSON output.
    pub(crate) fn of(kind: Kind, options: &impl Serialize) -> Result<Self> {
        // Unlike an argument, a file has no size limit, and other users cannot read it.
        let input = || -> io::Result<File> {
            let mut file = File::from(memfd_create("options", MemfdFlags::CLOEXEC)?);
            file.write_all(&serde_json::to_vec(options)?)?;
            file.rewind().map(|()| file)
        };
        let name = clap::ValueEnum::to_possible_value(&kind).expect("no kind is skipped");
        let mut command = this_program()?;
        command.args(["trial", name.get_name()]);
        command.stdin(input().map_err(|error| cannot_start(&error))?);
        Ok(Self(command))
    }

    /// `simulate` with these arguments. It starts no cluster.
    pub(crate) fn simulation(arguments: impl IntoIterator<Item: AsRef<std::ffi::OsStr>>) -> Result<Self> {
        let mut command = this_program()?;
        command.arg("simulate").args(arguments);
        Ok(Self(command))
    }

    /// Another program, such as a build, that signals and the budget must end too.
    pub(crate) fn program(command: Command) -> Self {
        Self(command)
    }

    /// Its command, to change the directory, the environment or the output.
    pub(crate) fn process(&mut self) -> &mut Command {
        &mut self.0
    }
}

/// In a child, the options that its parent has sent.
///
/// # Errors
/// [`Failure::Usage`] if standard input has something else.
pub fn received_options<T: DeserializeOwned>() -> Result<T> {
    let parsed = io::read_to_string(io::stdin()).and_then(|text| Ok(serde_json::from_str(&text)?));
    parsed.map_err(|error| {
        Failure::Usage(format!(
            "the options of a trial are invalid ({error}); if the program was replaced, run the same command again"
        ))
    })
}

/// In a child, the line that reports an error to its parent.
#[must_use]
pub fn failure_line(failure: &Failure) -> String {
    let masked = |text: &String| output::redact(text).to_string();
    let failure = match failure {
        Failure::Usage(text) => Failure::Usage(masked(text)),
        Failure::Input(text) => Failure::Input(masked(text)),
        Failure::Host { problem, fix } => Failure::Host {
            problem: masked(problem),
            fix: fix.as_ref().map(masked),
        },
    };
    format!("{}\n", serde_json::json!({ "failure": failure }))
}

/// A command for this program, whose output is captured. It ignores the user's variables for run options, and is killed
/// when the calling thread exits.
///
/// # Errors
/// [`Failure::Host`] if the path of this program is unknown.
fn this_program() -> Result<Command> {
    let program = std::env::current_exe()
        .map_err(|error| Failure::host(format!("cannot determine the path of this program: {error}")))?;
    Ok(command_of(&program))
}

/// The same for `splitbrain`, or a program that extends it, at this path.
#[must_use]
pub fn command_of(program: &Path) -> Command {
    let mut command = Command::new(program);
    command
        .stdin(Stdio::null())
        .stderr(Stdio::piped())
        .stdout(Stdio::piped());
    let names = std::env::vars_os().map(|(name, _)| name);
    let names = names.filter(|name| !INHERITED.iter().any(|inherited| name == inherited));
    for name in names.filter(|name| name.to_string_lossy().starts_with(VARIABLES)) {
        command.env_remove(name);
    }
    command.envs(references::environment());
    let follow_parent = || set_pdeathsig(Signal::SIGKILL).map_err(io::Error::from);
    // SAFETY: between fork and exec only prctl(2) is called, which is async-signal-safe; nothing is allocated.
    unsafe { command.pre_exec(follow_parent) };
    command
}

/// Executes this command line `count` times, or until a run does not pass. A process can enter only one sandbox.
/// Each run gets its index in the environment `variable`.
///
/// # Errors
/// [`Failure::Host`] if a run cannot be started.
pub fn repeat_command_line(count: u32, variable: &str) -> Result<ExitCode> {
    let cannot_start = |error| cannot_start(&error);
    for index in 0..count {
        output::note(&format!("run {} of {count}", index + 1));
        let mut run = Command::new(std::env::current_exe().map_err(cannot_start)?);
        run.args(std::env::args_os().skip(1))
            .env(variable, index.to_string());
        if index + 1 == count {
            return Err(cannot_start(run.exec()));
        }
        match run.status().map_err(cannot_start)?.code() {
            Some(0) => {}
            code => return Ok(code.map_or(Exit::Host.into(), |code| ExitCode::from(code as u8))),
        }
    }
    Ok(Exit::Pass.into())
}
