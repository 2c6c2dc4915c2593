//! The system file that describes the program of `maelstrom test`. With it, `run`, `hunt` and `shrink` work as for any other system.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use serde_json::json;
use splitbrain_systems::SystemSpec;

use super::args::TestArgs;
use crate::config::defaults::MAELSTROM_OP_TIMEOUT;
use crate::config::rerun::quoted;
use crate::failure::{Failure, Result};
use crate::store::{self, RunDirectory};
use crate::units::Span;
use crate::workload::mix_seed;
use splitbrain_runner::config::registry::Registry;

/// Clients wait for at least this many message latencies.
const LATENCIES_PER_TIMEOUT: u64 = 10;

/// The absolute path of the program, and whether it is a script without `#!`. Maelstrom's JVM runs such a script with `sh`.
fn program(bin: &Path) -> Result<(PathBuf, bool)> {
    let shown = quoted(&bin.to_string_lossy());
    let invalid = |problem: &str| Failure::Usage(format!("cannot run --bin {shown}: {problem}"));
    let path = fs::canonicalize(bin).map_err(|error| {
        invalid(&format!(
            "{error}; give the path of the program, and build it first"
        ))
    })?;
    let Some(metadata) = fs::metadata(&path).ok().filter(fs::Metadata::is_file) else {
        return Err(invalid("it is not a file; give the path of the program itself"));
    };
    if metadata.permissions().mode() & 0o111 == 0 {
        return Err(invalid(&format!("it is not executable; run `chmod +x {shown}`")));
    }
    let content = fs::read(&path).map_err(|error| invalid(&format!("{error}; make it readable")))?;
    let first_line = content.split(|byte| *byte == b'\n').next().unwrap_or_default();
    let is_script = content.starts_with(b"#!");
    if is_script && first_line.ends_with(b"\r") {
        return Err(invalid(
            "its first line ends with a carriage return; save it with Unix line endings",
        ));
    }
    let needs_shell = !is_script && !content.starts_with(b"\x7fELF");
    // A shell script may carry binary data, but not in its first line.
    if needs_shell && (content.is_empty() || first_line.contains(&0)) {
        return Err(invalid(
            "it is not a Linux program; build it for Linux, or begin a script with a line such as `#!/usr/bin/env python3`",
        ));
    }
    Ok((path, needs_shell))
}

/// The name of the system: that of the program's file, as far as a system's name allows.
fn name(program: &Path, registry: &Registry) -> String {
    let stem = program
        .file_stem()
        .unwrap_or_default()
        .to_string_lossy()
        .to_ascii_lowercase();
    let words: Vec<&str> = stem
        .split(|c: char| !c.is_ascii_alphanumeric())
        .filter(|word| !word.is_empty())
        .collect();
    // `raft`, for example, is a built-in system.
    match words.join("-") {
        name if name.is_empty() => "program".to_owned(),
        name if registry.system(&name).is_ok() => name + "-program",
        name => name,
    }
}

/// Writes the file for so many nodes, whose names begin at `first_node`, into the store. Returns its path.
pub(super) fn write(
    args: &TestArgs,
    (nodes, first_node): (u16, u16),
    claim: Option<&str>,
    registry: &Registry,
) -> Result<PathBuf> {
    let (program, needs_shell) = program(&args.bin)?;
    let (Some(dir), Some(file)) = (
        program.parent().and_then(Path::to_str),
        program.file_name().and_then(|name| name.to_str()),
    ) else {
        return Err(Failure::Usage(format!(
            "the path {} is not UTF-8; move the program",
            program.display()
        )));
    };
    // Braces in a command would be placeholders, but not those in the value of an option.
    let mut options = serde_json::Map::new();
    let mut command = match needs_shell {
        true => vec!["/bin/sh".to_owned(), format!("{{dir}}/{file}")],
        false => vec![format!("./{file}")],
    };
    for argument in &args.arguments {
        let option = format!("argument-{}", command.len());
        command.push(match argument.contains('{') {
            true => format!("{{{option}}}"),
            false => argument.clone(),
        });
        if argument.contains('{') {
            options.insert(option, argument.as_str().into());
        }
    }
    let op_timeout = MAELSTROM_OP_TIMEOUT.max(Span::millis(LATENCIES_PER_TIMEOUT * u64::from(args.latency)));
    let file: SystemSpec = serde_json::from_value(json!({
        "name": name(&program, registry),
        "summary": "A Maelstrom program",
        "protocol": "maelstrom",
        "folder": dir,
        "command": command,
        "options": options,
        "workloads": [args.workload],
        "read-mode": [{"name": "read", "claim": claim}],
        "nodes": nodes,
        "rate": (args.rate as u32).max(1),
        "op-timeout": op_timeout.to_string(),
        "maelstrom": {
            "first-node": first_node,
            "run-in-data-dir": true,
            "topology": args.topology,
            "latency-ms": args.latency,
            "latency-dist": args.latency_dist,
            "max-txn-length": args.max_txn_length,
        },
    }))
    .expect("the command line admits only valid values");
    let text = file.to_toml();
    // Stored runs refer to their file, so other settings get another name.
    let dir = args.store.join(format!("{}-{}", file.name, args.workload));
    let path = dir.join(format!("system-{:08x}.toml", mix_seed(0, &text) as u32));
    store::check_writable(&args.store)?;
    fs::create_dir_all(&dir).map_err(|error| Failure::not_writable(&dir, &error))?;
    RunDirectory::write(&path, text.as_bytes())?;
    Ok(path)
}
