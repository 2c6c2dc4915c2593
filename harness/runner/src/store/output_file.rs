//! The files that commands write to paths that the user names.
//!
//! An output replaces only an empty file, or an earlier output of its own kind. A command [`check`]s its outputs before it
//! does any work, because a shell turns `--html *.edn` into the name of an input.

use std::fs::{self, File, Metadata};
use std::io::{self, Read as _, Write as _};
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _};
use std::path::Path;

use regex_lite::Regex;
use rustix::fs::{XattrFlags, fsetxattr, getxattr};

use crate::failure::{FIX_PREFIX, Failure, Result};

/// How much of a file identifies its kind.
const HEAD_BYTES: u64 = 16 << 10;
/// The extended attribute that holds the size of an exported history. Its content is like that of any other history, which may
/// be the only record of a test.
const EXPORTED: &str = "user.splitbrain.export";

/// A kind of output.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// An HTML page.
    Page,
    /// A witness of `check`.
    Witness,
    /// A JUnit report.
    Junit,
    /// The Markdown summary of a campaign.
    Markdown,
    /// A Markdown file to which that summary is appended.
    StepSummary,
    /// The metrics of a campaign.
    Metrics,
    /// The JSON summary beside a dashboard.
    Dashboard,
    /// A man page.
    ManPage,
    /// An exported history.
    Export,
}

impl Kind {
    /// Its name, and the pattern that the beginning of its files matches in every release.
    fn signature(self) -> (&'static str, Option<&'static str>) {
        const MARKDOWN: &str = "^## [✓?⊘✗] [^:\n]+: ";
        match self {
            Self::Page => (
                "an HTML page",
                Some(
                    r#"(?s)^<!doctype html>.*content="default-src [^ ]*none.*<link rel="icon" href="data:,">"#,
                ),
            ),
            Self::Witness => ("a witness", Some(r#"^\{\s*"splitbrain":[^{]*"history_sha256":"#)),
            Self::Junit => (
                "a JUnit report",
                Some(r#"^<\?xml[^>]*>\s*<testsuites name="(splitbrain|[^"]+ \d{4}-\d\d-\d\d[.\d]*)""#),
            ),
            Self::Markdown | Self::StepSummary => ("a Markdown summary", Some(MARKDOWN)),
            Self::Metrics => ("a metrics file", Some("^# HELP splitbrain_")),
            Self::Dashboard => (
                "a campaign summary",
                Some(r#"^\{\s*"splitbrain": *"[^"]*",\s*"campaign":"#),
            ),
            Self::ManPage => ("a man page", Some(r"(?m)^\.TH splitbrain")),
            Self::Export => ("an export", None),
        }
    }

    fn describes(self, path: &Path, about: &Metadata) -> io::Result<bool> {
        let Some(pattern) = self.signature().1 else {
            let mut size = [0; 20];
            let length = getxattr(path, EXPORTED, &mut size[..]).unwrap_or(0);
            return Ok(size[..length] == *about.len().to_string().as_bytes());
        };
        let mut head = Vec::new();
        File::open(path)?.take(HEAD_BYTES).read_to_end(&mut head)?;
        // Other steps of a job write to this file too, and GitHub gives it no extension.
        let is_markdown = path.extension().is_none_or(|it| it == "md") && !head.contains(&0);
        let pattern = Regex::new(pattern).expect("the patterns are valid");
        Ok(self == Self::StepSummary && is_markdown || pattern.is_match(&String::from_utf8_lossy(&head)))
    }
}

/// Whether it is a pipe, a terminal or the like, or the file to which the shell has redirected an output of this process.
fn is_stream(path: &Path, about: &Metadata) -> bool {
    let kind = about.file_type();
    let is_descriptor = ["/dev/stdout", "/dev/stderr", "/dev/fd", "/proc/self/fd"]
        .iter()
        .any(|it| path.starts_with(it));
    kind.is_fifo() || kind.is_char_device() || kind.is_socket() || is_descriptor
}

/// Checks that an output may be written to `path`.
///
/// # Errors
/// [`Failure::Usage`] if that would damage another file, and [`Failure::Host`] if it is a directory.
pub fn check(path: &Path, kind: Kind) -> Result<()> {
    // Writing reports why a path is inaccessible.
    let Ok(about) = fs::metadata(path) else {
        return Ok(());
    };
    if about.is_dir() {
        return Err(Failure::not_writable(path, &io::ErrorKind::IsADirectory.into()));
    }
    let is_own = || about.len() == 0 || kind.describes(path, &about).unwrap_or(false);
    if is_stream(path, &about) || about.is_file() && is_own() {
        return Ok(());
    }
    Err(Failure::Usage(format!(
        "{} exists, and is not recognized as {} that Splitbrain wrote, so it was left unchanged\n  \
         {FIX_PREFIX}choose another path for the output, or remove this one first",
        path.display(),
        kind.signature().0
    )))
}

/// Removes an earlier output, so that it does not look current.
///
/// # Errors
/// Those of [`check`], and [`Failure::Host`] if it cannot be removed.
pub fn remove(path: &Path, kind: Kind) -> Result<()> {
    check(path, kind)?;
    match path.symlink_metadata().is_ok_and(|it| it.is_file()) {
        true => fs::remove_file(path).map_err(|error| Failure::not_writable(path, &error)),
        false => Ok(()),
    }
}

/// Writes an output.
///
/// # Errors
/// Those of [`check`], and [`Failure::Host`] if it cannot be written.
pub fn write(path: &Path, kind: Kind, content: &[u8]) -> Result<()> {
    write_with(path, kind, |mut file| {
        file.write_all(content)
            .map_err(|error| Failure::not_writable(path, &error))
    })
}

/// Lets `fill` write an output. A file is replaced atomically, so a failure leaves no partial output. A symbolic link stays one.
///
/// # Errors
/// As [`write()`], and those of `fill`.
pub fn write_with<T>(path: &Path, kind: Kind, fill: impl FnOnce(&File) -> Result<T>) -> Result<T> {
    check(path, kind)?;
    let fail = |error: io::Error| Failure::not_writable(path, &error);
    let about = fs::metadata(path).ok();
    if about
        .as_ref()
        .map_or(path.is_symlink(), |about| is_stream(path, about))
    {
        return fill(
            &File::options()
                .create(true)
                .append(true)
                .open(path)
                .map_err(fail)?,
        );
    }
    let target = path.canonicalize().unwrap_or_else(|_| path.to_owned());
    let directory = target.parent().filter(|it| !it.as_os_str().is_empty());
    let create = |path: &Path| File::create_new(path);
    let partial = tempfile::Builder::new().make_in(directory.unwrap_or(Path::new(".")), create);
    let partial = partial.map_err(|error| fail(error.kind().into()))?;
    let (file, result) = (partial.as_file(), fill(partial.as_file())?);
    if let Some(about) = about {
        file.set_permissions(about.permissions()).map_err(fail)?;
    }
    if kind == Kind::Export {
        // Without extended attributes, the user must remove an export before the next one.
        let size = file.metadata().map_err(fail)?.size().to_string();
        let _ = fsetxattr(file, EXPORTED, size.as_bytes(), XattrFlags::empty());
    }
    partial.persist(target).map_err(|error| fail(error.error))?;
    Ok(result)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SAMPLES: [(Kind, &str); 6] = [
        (
            Kind::Witness,
            r#"{"splitbrain":"witness","version":1,"history_sha256":"00"}"#,
        ),
        (
            Kind::Junit,
            "<?xml version=\"1.0\"?>\n<testsuites name=\"splitbrain\" tests=\"1\">",
        ),
        (Kind::Markdown, "## ✓ pass: nightly"),
        (Kind::Metrics, "# HELP splitbrain_campaign_units"),
        (
            Kind::Dashboard,
            "{\n  \"splitbrain\": \"0.3.0\",\n  \"campaign\": \"c\"",
        ),
        (Kind::ManPage, ".ie x\n.TH splitbrain-run 1"),
    ];

    #[test]
    fn an_output_replaces_only_an_empty_file_or_one_of_its_kind() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("file.txt");
        let foreign = [
            "# Notes",
            "<!doctype html><p>mine",
            "<?xml version=\"1.0\"?><testsuites name=\"pytest\">",
        ];
        let contents = SAMPLES
            .map(|(kind, text)| (Some(kind), text))
            .into_iter()
            .chain(foreign.map(|it| (None, it)));
        for (owner, text) in contents.chain([(None, "")]) {
            for kind in SAMPLES
                .map(|it| it.0)
                .into_iter()
                .chain([Kind::Page, Kind::Export])
            {
                fs::write(&path, text).unwrap();
                let is_allowed = owner == Some(kind) || text.is_empty();
                assert_eq!(
                    write(&path, kind, b"new").is_ok(),
                    is_allowed,
                    "{kind:?} over {text}"
                );
                assert_eq!(
                    fs::read_to_string(&path).unwrap(),
                    if is_allowed { "new" } else { text }
                );
            }
        }
        assert!(
            check(dir.path(), Kind::Page).is_err() && write("/dev/null".as_ref(), Kind::Page, b"new").is_ok()
        );
    }

    #[test]
    fn a_failure_keeps_the_earlier_output_and_a_success_keeps_its_hard_link() {
        let dir = tempfile::tempdir().unwrap();
        let ((kind, text), [path, link]) = (SAMPLES[0], ["a", "b"].map(|name| dir.path().join(name)));
        write(&path, kind, text.as_bytes()).unwrap();
        fs::hard_link(&path, &link).unwrap();
        assert!(write_with(&path, kind, |_| Err::<(), _>(Failure::host("full"))).is_err());
        assert_eq!(fs::read_to_string(&path).unwrap(), text);
        write(&path, kind, b"new").unwrap();
        assert_eq!(fs::read_to_string(link).unwrap(), text);
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 2);
    }
}
