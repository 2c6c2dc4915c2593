//! Packages from conda-forge. Channels in the user's configuration are ignored.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

use splitbrain_systems::is_in_path;

use super::pins;
use super::tools::{run, unpack_failed};
use crate::failure::{Failure, Result};
use crate::output;

/// The arguments that restrict a command to conda-forge.
pub(crate) const CHANNEL: [&str; 3] = ["--override-channels", "--channel", "conda-forge"];

/// The conda client that is installed, if any.
pub(crate) fn client() -> Option<&'static str> {
    ["micromamba", "mamba", "conda"]
        .into_iter()
        .find(|tool| is_in_path(tool))
}

/// conda's name for this machine's platform.
fn platform() -> String {
    match std::env::consts::ARCH {
        "x86_64" => "linux-64".to_owned(),
        other => format!("linux-{other}"),
    }
}

/// The build string of the pinned package, and its file name.
pub(super) fn pinned_build(
    platform: &str,
    package: &str,
    version: &str,
) -> Option<(&'static str, &'static str)> {
    let prefix = format!("{package}-{version}-");
    pins::files(platform).find_map(|file| Some((file.strip_prefix(&prefix)?.split('.').next()?, file)))
}

/// Creates the environment `prefix` with these packages, after verifying them in the empty directory `archives`. Installing may
/// run a package's scripts, so downloading is a separate step.
pub(super) fn install(
    name: &str,
    specs: &[String],
    options: &[&str],
    archives: &Path,
    prefix: &Path,
) -> Result<()> {
    let client = client().ok_or_else(|| Failure::Host {
        problem: format!("{name} is downloaded from conda-forge, which requires micromamba, mamba or conda"),
        fix: Some("install micromamba in a directory on the PATH".to_owned()),
    })?;
    let platform = platform();
    let pin = |spec: &String| {
        spec.split_once('=')
            .and_then(|(package, version)| pinned_build(&platform, package, version))
    };
    let pinned: Vec<&str> = specs.iter().filter_map(pin).map(|(_, file)| file).collect();
    let exact = |spec: &String| pin(spec).map_or(spec.clone(), |(build, _)| format!("{spec}={build}"));
    let create = |mode: &str| {
        let mut command = Command::new(client);
        command
            .args(["create", "--yes", "--quiet", mode])
            .args(CHANNEL)
            .args(options)
            .arg("--prefix")
            .arg(prefix)
            .args(specs.iter().map(exact))
            .env("CONDA_PKGS_DIRS", archives);
        run(name, &mut command)
    };
    create("--download-only")?;
    for file in &pinned {
        let found = find(archives, file).map_err(|error| unpack_failed(name, &error))?;
        let archive = found.ok_or_else(|| Failure::Host {
            problem: format!("{client} did not download {file}, the pinned package of {name}"),
            fix: Some("use micromamba 2, without a `pkgs_dirs` setting".to_owned()),
        })?;
        pins::verify(&platform, &archive)?;
    }
    if pinned.is_empty() {
        output::note(&format!(
            "note: {name} has no pinned SHA-256 on {platform}; it was verified only against the conda-forge index"
        ));
    }
    if prefix.exists() {
        // micromamba leaves its configuration there, and then refuses the directory.
        fs::remove_dir_all(prefix).map_err(|error| unpack_failed(name, &error))?;
    }
    create("--offline")
}

/// Finds a file in a package cache, whose layout differs between clients.
fn find(dir: &Path, file: &str) -> io::Result<Option<PathBuf>> {
    if dir.join(file).is_file() {
        return Ok(Some(dir.join(file)));
    }
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        let is_extracted_package = entry.path().join("info/index.json").exists();
        if entry.file_type()?.is_dir()
            && !is_extracted_package
            && let Some(found) = find(&entry.path(), file)?
        {
            return Ok(Some(found));
        }
    }
    Ok(None)
}
