//! `export --each-key`: a file for each key, for tools that check one object at a time.

use std::collections::HashSet;
use std::fs::{self, File};
use std::io::BufWriter;
use std::path::Path;

use splitbrain_checker::call::Datum;
use splitbrain_checker::codec::{self, ExportError, Format, Imported, Loss};

use crate::failure::{Failure, Result};
use crate::output;

/// The maximum length of a file name derived from a key, in bytes. File systems allow 255.
const NAME_MAX: usize = 200;

/// The file extension, from which elle-cli detects the format.
fn extension(format: Format) -> Option<&'static str> {
    match format {
        Format::JepsenEdn => Some("edn"),
        Format::ElleJson => Some("json"),
        _ => None,
    }
}

/// Validates the format and the output directory, before the history is read.
///
/// # Errors
/// [`Failure::Usage`] if either is unsuitable.
pub(super) fn check(format: Format, out: Option<&Path>) -> Result<()> {
    let problem = match (extension(format), out) {
        (None, _) => {
            format!("--each-key writes jepsen-edn or elle-json; {format} holds all keys in one file")
        }
        (_, None) => "--each-key writes several files; choose their directory with --output DIR".to_owned(),
        (_, Some(out)) if is_taken(out) => format!(
            "{} exists and is not an empty directory; choose another with --output",
            out.display()
        ),
        _ => return Ok(()),
    };
    Err(Failure::Usage(problem))
}

fn is_taken(out: &Path) -> bool {
    match fs::read_dir(out) {
        Ok(mut entries) => entries.next().is_some(),
        Err(_) => fs::symlink_metadata(out).is_ok(),
    }
}

/// Writes to a temporary directory next to `out` first, so that a failure leaves no partial export.
pub(super) fn write(
    read: &Imported,
    format: Format,
    out: &Path,
) -> std::result::Result<Vec<Loss>, ExportError> {
    let (parts, mut losses) = read.each_key()?;
    let extension = extension(format).unwrap_or_default();
    // Removes any trailing slash.
    let out = out.components().as_path();
    let beside = out.with_added_extension(format!("{}.part", std::process::id()));
    fs::create_dir_all(beside.parent().unwrap_or(&beside))?;
    fs::create_dir(&beside)?;
    let mut write_all = || -> std::result::Result<(), ExportError> {
        let mut taken = HashSet::new();
        for (number, part) in parts.iter().enumerate() {
            let name = unused_name(part.key.as_ref(), number, &mut taken);
            let file = File::create(beside.join(format!("{name}.{extension}")))?;
            for loss in codec::export_calls(&part.calls, format, BufWriter::new(file))? {
                add(&mut losses, loss);
            }
        }
        Ok(fs::rename(&beside, out)?)
    };
    write_all().inspect_err(|_| {
        // The partial directory is useless, and the write error is the one to report.
        let _ = fs::remove_dir_all(&beside);
    })?;
    let files = output::plural(parts.len() as u64, "file");
    output::note(&format!("note: {} has {files}, one for each key", out.display()));
    Ok(losses)
}

/// Adds the losses of one file to those of the others.
fn add(losses: &mut Vec<Loss>, loss: Loss) {
    match losses.iter_mut().find(|known| known.what == loss.what) {
        Some(known) => known.count += loss.count,
        None => losses.push(loss),
    }
}

/// The file name for the key with this number, such as `key-7`. If that name is taken, the number makes it
/// unique.
fn unused_name(key: Option<&Datum>, number: usize, taken: &mut HashSet<String>) -> String {
    let text = match key {
        None => "history".to_owned(),
        Some(key) => format!(
            "key-{}",
            key.as_name().map_or_else(|| key.to_string(), str::to_owned)
        ),
    };
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    let plain: String = text
        .chars()
        .map(|c| if is_plain(c) { c } else { '_' })
        .take(NAME_MAX)
        .collect();
    match taken.insert(plain.clone()) {
        true => plain,
        false => format!("{plain}~{number}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_of_any_kind_have_files_of_their_own() {
        let mut taken = HashSet::new();
        let mut name = |number, key: &Datum| unused_name(Some(key), number, &mut taken);
        assert_eq!(name(0, &Datum::Int(7)), "key-7");
        assert_eq!(name(1, &Datum::string("7")), "key-7~1");
        assert_eq!(name(2, &Datum::string("../a b")), "key-.._a_b");
        assert_eq!(name(3, &Datum::string("../a/b")), "key-.._a_b~3");
        assert_eq!(name(4, &Datum::string(&"x".repeat(9999))).len(), NAME_MAX);
    }
}
