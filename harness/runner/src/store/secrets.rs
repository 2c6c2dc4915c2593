//! Masks secrets in what a run stores: its documents, the data in its history, and the files of its nodes.
//!
//! A secret is masked in all free text. In data, a plain one is not, and in a name only a long one is: they may occur
//! there by chance, and masking them could change the verdict.

use std::fs::{self, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use memchr::memmem;
use serde_json::Value;
use splitbrain_drivers::secrets::{MASK, is_plain, known, redact};
use splitbrain_reports::results::RunResults;

use super::{RunDirectory, system_files};

const CHUNK_BYTES: usize = 1 << 20;
const LONG_BYTES_MIN: usize = 16;

/// An empty file in each directory that may contain secrets, such as a run that was killed. No archive includes these.
pub const UNMASKED: &str = "secrets-not-masked";

/// Overwrites each secret in the files that nodes and commands wrote. They must have exited.
pub(crate) fn erase(run: &RunDirectory) -> io::Result<()> {
    let secrets = known();
    if !secrets.is_empty() {
        overwrite_run(run, &secrets)?;
    }
    let marker = run.path().join(UNMASKED);
    if marker.exists() {
        fs::remove_file(marker)
    } else {
        Ok(())
    }
}

fn overwrite_run(run: &RunDirectory, secrets: &[String]) -> io::Result<()> {
    // If the store is full, the logs can still be overwritten in place.
    let masked = system_files::mask_stored(run);
    for entry in fs::read_dir(run.path())? {
        let path = entry?.path();
        if path.is_dir() || path.extension().is_some_and(|extension| extension == "log") {
            overwrite(&path, secrets)?;
        }
    }
    masked
}

/// The results without secrets. They quote commands and logs.
pub(crate) fn masked_results(results: RunResults) -> RunResults {
    if known().is_empty() {
        return results;
    }
    // The command has references instead, and a weak secret may equal one of its words.
    let command = results.command.clone();
    let document = masked_document(serde_json::to_value(results).expect("results are plain data"));
    RunResults {
        command,
        ..serde_json::from_value(document).expect("only free text has changed")
    }
}

/// A document without secrets.
pub(crate) fn masked_document(value: Value) -> Value {
    match &known()[..] {
        [] => value,
        secrets => masked(value, Content::Unknown, secrets),
    }
}

/// A value as the history stores it. A result may quote a server's error, and that may quote a secret.
pub(crate) fn masked_data(value: Value) -> Value {
    masked(value, Content::Data, &known())
}

/// What the strings of a value are.
#[derive(Clone, Copy, PartialEq)]
enum Content {
    Data,
    Text,
    /// Each is a name if it looks like one.
    Unknown,
}

fn masked(value: Value, content: Content, secrets: &[String]) -> Value {
    let is_name = |text: &str| text.chars().all(|c| c.is_alphanumeric() || "-_.".contains(c));
    let without_long = |text: String| {
        let long = secrets.iter().filter(|secret| match content {
            Content::Data => !is_plain(secret),
            Content::Text | Content::Unknown => secret.len() >= LONG_BYTES_MIN,
        });
        long.fold(text, |text, secret| text.replace(secret, MASK))
    };
    let field = |(name, value): (String, Value)| match (content, name.as_str()) {
        (Content::Data, _) => (without_long(name), masked(value, content, secrets)),
        (_, "last_lines" | "log" | "details" | "rejection") => (name, masked(value, Content::Text, secrets)),
        _ => (name, masked(value, Content::Unknown, secrets)),
    };
    match value {
        Value::String(text) if content == Content::Data || content == Content::Unknown && is_name(&text) => {
            without_long(text).into()
        }
        Value::String(text) => redact(&text).into(),
        Value::Array(elements) => elements
            .into_iter()
            .map(|it| masked(it, content, secrets))
            .collect(),
        Value::Object(fields) => fields.into_iter().map(field).collect(),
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
    fn only_a_long_secret_is_masked_in_data_and_in_names() {
        let secrets = ["token-of-the-workload", "wk7"].map(str::to_owned);
        let data = serde_json::json!({"token-of-the-workload": ["token-of-the-workload is over its quota", "wk7 too"]});
        assert_eq!(
            masked(data, Content::Data, &secrets),
            serde_json::json!({"[secret]": ["[secret] is over its quota", "wk7 too"]})
        );
        assert_eq!(
            masked(secrets.to_vec().into(), Content::Unknown, &secrets),
            serde_json::json!(["[secret]", "wk7"])
        );
    }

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
