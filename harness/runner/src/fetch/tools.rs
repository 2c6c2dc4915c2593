//! Running the programs that download and unpack packages.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::failure::{Failure, Result};

/// How many lines of a failed tool's output an error quotes.
const LINES_QUOTED: usize = 4;

pub(super) fn unpack_failed(name: &str, error: &io::Error) -> Failure {
    Failure::host(format!("cannot unpack {name}: {error}"))
}

/// The one file that a tool has downloaded into `dir`.
pub(super) fn only_file(name: &str, dir: &Path) -> Result<PathBuf> {
    let entries = fs::read_dir(dir).and_then(|entries| entries.collect::<io::Result<Vec<_>>>());
    match entries.map_err(|error| unpack_failed(name, &error))?.as_slice() {
        [only] => Ok(only.path()),
        other => Err(Failure::host(format!(
            "the download of {name} has {} files instead of one",
            other.len()
        ))),
    }
}

/// Runs a tool. If it fails, the error quotes its output.
pub(super) fn run(name: &str, command: &mut Command) -> Result<()> {
    let tool = command.get_program().to_string_lossy().into_owned();
    let output = command.stdin(Stdio::null()).output();
    let output = output.map_err(|error| {
        Failure::host(format!(
            "downloading {name} requires {tool}, which cannot be run: {error}"
        ))
    })?;
    if output.status.success() {
        return Ok(());
    }
    let printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    let lines: Vec<&str> = printed
        .lines()
        .map(str::trim)
        .filter(|line| !line.is_empty())
        .collect();
    let last = lines[lines.len().saturating_sub(LINES_QUOTED)..].join("\n  ");
    Err(Failure::Host {
        problem: format!("{tool} failed to download or unpack {name}:\n  {last}"),
        fix: Some("check the network connection and the free disk space, then try again".to_owned()),
    })
}
