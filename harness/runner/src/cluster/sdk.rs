//! The directory through which programs report to a run as they would to Antithesis: their assertions, the setup signal, and
//! requests for quiet periods. Each node has one, and so does the clients' side.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The file to which any number of programs append.
const SHARED_OUTPUT: &str = "sdk.jsonl";
/// The extension of a request for a quiet period. Its first line is the number of seconds, and its removal is the response.
pub(crate) const QUIET: &str = "quiet";
const STOP_FAULTS: &str = "stop-faults";
const SCRIPT: &str = r#"#!/bin/sh
request="${0%/*}/$$.quiet"
echo "$1" >"$request" || exit
while [ -e "$request" ]; do sleep 0.05 2>/dev/null; done
exit 0
"#;

/// The directory within a state directory.
pub(crate) fn dir(state: &Path) -> PathBuf {
    state.join("sdk")
}

/// Creates the directory, for programs of any user.
pub(crate) fn create(state: &Path) -> io::Result<()> {
    let dir = dir(state);
    fs::create_dir_all(&dir)?;
    fs::write(dir.join(SHARED_OUTPUT), "")?;
    fs::write(dir.join(STOP_FAULTS), SCRIPT)?;
    for (path, mode) in [
        (state, 0o755),
        (&dir, 0o777),
        (&dir.join(SHARED_OUTPUT), 0o666),
        (&dir.join(STOP_FAULTS), 0o755),
    ] {
        fs::set_permissions(path, Permissions::from_mode(mode))?;
    }
    Ok(())
}

/// The file for the SDK output of the command with this name. No two commands share one, because some SDKs truncate it.
pub(crate) fn output(state: &Path, name: &str) -> PathBuf {
    dir(state).join(format!("{name}.jsonl"))
}

/// Sets the variables of Antithesis for a command, if the state directory has an SDK directory.
pub(crate) fn set_variables(command: &mut Command, state: &Path, name: &str) {
    let dir = dir(state);
    if dir.exists() {
        command
            .env("ANTITHESIS_SDK_LOCAL_OUTPUT", output(state, name))
            .env("ANTITHESIS_OUTPUT_DIR", &dir);
        if Path::new("/bin/sh").exists() {
            command.env("ANTITHESIS_STOP_FAULTS", dir.join(STOP_FAULTS));
        }
    }
}

/// Whether a file in the directory has SDK output. Programs may keep other files there.
pub(crate) fn is_output(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    name == SHARED_OUTPUT
        || name.ends_with(".jsonl") && (name.starts_with("command-") || name.starts_with("process-"))
}

/// The files of the test templates in a directory, sorted.
pub(crate) fn template_files(dir: &Path) -> Vec<PathBuf> {
    let entries = |dir: &Path| {
        let all = fs::read_dir(dir).into_iter().flatten().flatten();
        all.filter(|entry| !entry.file_name().to_string_lossy().starts_with("helper_"))
            .map(|entry| entry.path())
    };
    let mut files: Vec<PathBuf> = entries(dir)
        .flat_map(|template| entries(&template))
        .filter(|path| !path.is_dir())
        .collect();
    files.sort_unstable();
    files
}
