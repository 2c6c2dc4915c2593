//! Removes the secrets that templates read from the environment from what a run stores.

use std::fs::{self, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use memchr::memmem;
use serde_json::Value;
use splitbrain_drivers::secrets::{known, redact};
use splitbrain_reports::results::RunResults;

use super::{RunFolder, system_files};

const CHUNK_BYTES: usize = 1 << 20;

/// Overwrites each secret in the files that nodes and commands wrote. They must have exited.
pub(crate) fn erase(run: &RunFolder) -> io::Result<()> {
    let secrets = known();
    if secrets.is_empty() {
        return Ok(());
    }
    // If the store is full, the logs can still be overwritten in place.
    let masked = system_files::mask_stored(run);
    for entry in fs::read_dir(run.path())? {
        let path = entry?.path();
        if path.is_dir() || path.extension().is_some_and(|extension| extension == "log") {
            overwrite(&path, &secrets)?;
        }
    }
    let mut faults = String::new();
    for line in fs::read_to_string(run.nemesis())?.lines() {
        faults += &(redacted(serde_json::from_str(line)?, false).to_string() + "\n");
    }
    fs::write(run.nemesis(), faults).and(masked)
}

/// The results without secrets. They quote commands and logs.
pub(crate) fn redacted_results(results: RunResults) -> RunResults {
    if known().is_empty() {
        return results;
    }
    // The command has no value from the environment, and a weak secret may equal one of its words.
    let command = results.command.clone();
    let document = redacted(
        serde_json::to_value(results).expect("results are plain data"),
        false,
    );
    RunResults {
        command,
        ..serde_json::from_value(document).expect("only free text has changed")
    }
}

/// Redacts the strings in a document. A name stays as it is, because a weak secret may equal one, but a log line is never a name.
pub(crate) fn redacted(value: Value, is_log: bool) -> Value {
    let is_name = |text: &str| !is_log && text.chars().all(|c| c.is_alphanumeric() || "-_.".contains(c));
    match value {
        Value::String(text) if !is_name(&text) => redact(&text).into(),
        Value::Array(elements) => elements
            .into_iter()
            .map(|element| redacted(element, is_log))
            .collect(),
        Value::Object(fields) => {
            let field = |(name, value): (String, Value)| {
                let value = redacted(
                    value,
                    ["last_lines", "log", "details", "rejection"].contains(&name.as_str()),
                );
                (name, value)
            };
            fields.into_iter().map(field).collect()
        }
        other => other,
    }
}

/// Keeps the length of each file, and follows no link.
fn overwrite(path: &Path, secrets: &[String]) -> io::Result<()> {
    let metadata = path.symlink_metadata()?;
    if metadata.is_dir() {
        return fs::read_dir(path)?.try_for_each(|entry| overwrite(&entry?.path(), secrets));
    }
    if !metadata.is_file() {
        return Ok(());
    }
    // The user is root in the sandbox, so this also opens read-only files.
    let file = OpenOptions::new().read(true).write(true).open(path)?;
    let overlap = secrets.iter().map(String::len).max().unwrap_or(0);
    for start in (0..metadata.len()).step_by(CHUNK_BYTES) {
        let mut chunk = vec![0; (CHUNK_BYTES + overlap).min((metadata.len() - start) as usize)];
        file.read_exact_at(&mut chunk, start)?;
        for secret in secrets {
            for at in memmem::find_iter(&chunk, secret) {
                file.write_all_at(&vec![b'*'; secret.len()], start + at as u64)?;
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_is_overwritten_across_chunks_and_links_are_not_followed() {
        let (dir, outside) = (
            tempfile::tempdir().unwrap(),
            tempfile::NamedTempFile::new().unwrap(),
        );
        let (file, filler) = (dir.path().join("data"), "x".repeat(CHUNK_BYTES - 3));
        fs::write(&file, format!("{filler}hunter2 hunter2")).unwrap();
        fs::write(&outside, "hunter2").unwrap();
        std::os::unix::fs::symlink(&outside, dir.path().join("link")).unwrap();
        overwrite(dir.path(), &["hunter2".to_owned()]).unwrap();
        assert!(fs::read_to_string(file).unwrap() == filler + "******* *******");
        assert_eq!(fs::read_to_string(outside).unwrap(), "hunter2");
    }
}
