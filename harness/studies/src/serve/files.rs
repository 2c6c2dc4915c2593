//! Access to files and directories, confined to the store.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, Read as _};
use std::os::fd::{AsFd as _, AsRawFd as _};
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::fcntl::{OFlag, OpenHow, ResolveFlag, openat2};

use super::response::Kind;
use crate::failure::{Failure, Result};

/// The maximum number of listed entries per directory.
pub(super) const ENTRIES_MAX: usize = 5_000;

/// The maximum number of bytes read from a metadata file.
const TEXT_MAX: u64 = 64 << 20;
/// The error message for a path without a readable file.
pub(super) const NOT_FOUND: &str = "no readable file at this path";

/// An open store directory.
pub(super) struct Store {
    root: File,
    path: PathBuf,
}

/// The file or directory at a path.
pub(super) enum Found {
    File { file: File, length: u64 },
    Directory(Vec<Entry>),
}

/// A directory entry.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Entry {
    pub(super) is_file: bool,
    pub(super) name: Vec<u8>,
    /// The size in bytes, or 0 if this is not a regular file.
    pub(super) length: u64,
}

impl Store {
    /// Opens the store in this directory.
    ///
    /// # Errors
    /// [`Failure::Input`] if the directory cannot be opened; [`Failure::Host`] if the kernel cannot confine
    /// paths to it.
    pub(super) fn open(path: &Path) -> Result<Self> {
        let missing = |error: io::Error| {
            Failure::Input(format!(
                "{} is not a store: {error}; start a run to create it, or choose another with --store DIR",
                path.display()
            ))
        };
        let is_directory = fs::metadata(path).map_err(missing)?.is_dir();
        if !is_directory {
            return Err(missing(io::ErrorKind::NotADirectory.into()));
        }
        let store = Self {
            root: File::open(path).map_err(missing)?,
            path: path.to_owned(),
        };
        match store.open_beneath(Path::new(".")) {
            Ok(_) => Ok(store),
            Err(error) => Err(Failure::Host {
                problem: format!("this kernel cannot confine paths to the store: openat2: {error}"),
                fix: Some("use Linux 5.6 or later, and a container that permits openat2".to_owned()),
            }),
        }
    }

    /// The path of the store.
    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Opens a path relative to the store. The kernel rejects `..` and symlinks that escape the store during
    /// the open itself, so a concurrent rename cannot bypass the check.
    fn open_beneath(&self, path: &Path) -> io::Result<File> {
        // Opening a FIFO must not block, and opening a terminal must not make it the controlling one.
        let flags = OFlag::O_RDONLY | OFlag::O_CLOEXEC | OFlag::O_NONBLOCK | OFlag::O_NOCTTY;
        let how = OpenHow::new()
            .flags(flags)
            .resolve(ResolveFlag::RESOLVE_BENEATH | ResolveFlag::RESOLVE_NO_MAGICLINKS);
        Ok(openat2(self.root.as_fd(), path, how)?.into())
    }

    /// Looks up the path with these components. Returns `None` if it is missing or must not be served.
    ///
    /// # Errors
    /// If the path exists but cannot be read.
    pub(super) fn find(&self, names: &[Vec<u8>]) -> io::Result<Option<Found>> {
        let path: PathBuf = names.iter().map(|name| OsStr::from_bytes(name)).collect();
        let path = if names.is_empty() { Path::new(".") } else { &path };
        let file = match self.open_beneath(path) {
            Ok(file) => file,
            Err(error) => {
                let not_found = [
                    Errno::ENOENT,
                    Errno::ENOTDIR,
                    Errno::EXDEV,
                    Errno::ELOOP,
                    Errno::ENXIO,
                    Errno::ENAMETOOLONG,
                ];
                let is_not_found = not_found
                    .iter()
                    .any(|errno| error.raw_os_error() == Some(*errno as i32));
                return if is_not_found { Ok(None) } else { Err(error) };
            }
        };
        let metadata = file.metadata()?;
        if metadata.is_dir() {
            return Ok(Some(Found::Directory(entries(&file)?)));
        }
        // FIFOs, devices and sockets are not served.
        Ok(metadata.is_file().then_some(Found::File {
            file,
            length: metadata.len(),
        }))
    }
}

impl Store {
    /// Reads a file as text.
    ///
    /// # Errors
    /// If the file is missing, must not be served, cannot be read, or is not UTF-8.
    pub(super) fn text(&self, path: &Path) -> io::Result<String> {
        let names: Vec<Vec<u8>> = path
            .components()
            .map(|part| part.as_os_str().as_bytes().to_vec())
            .collect();
        let Some(Found::File { file, .. }) = self.find(&names)? else {
            return Err(io::Error::other(NOT_FOUND));
        };
        let mut text = String::new();
        file.take(TEXT_MAX).read_to_string(&mut text)?;
        Ok(text)
    }
}

/// The entries of an open directory, with regular files last. Symlinks are not followed.
fn entries(directory: &File) -> io::Result<Vec<Entry>> {
    // List through the descriptor, because the path may have been replaced since it was opened.
    let path = PathBuf::from(format!("/proc/self/fd/{}", directory.as_raw_fd()));
    let mut entries = Vec::new();
    for entry in fs::read_dir(&path)?.take(ENTRIES_MAX) {
        let entry = entry?;
        let metadata = entry.metadata().ok();
        let is_file = metadata.as_ref().is_some_and(fs::Metadata::is_file);
        entries.push(Entry {
            is_file,
            name: entry.file_name().as_bytes().to_vec(),
            length: metadata.filter(|_| is_file).map_or(0, |metadata| metadata.len()),
        });
    }
    entries.sort();
    Ok(entries)
}

/// The response type for a file with this name.
pub(super) fn kind(name: &[u8]) -> Kind {
    let name = String::from_utf8_lossy(name);
    let is_page = matches!(
        &*name,
        "report.html" | "comparison.html" | "campaign.html" | "hunt.html"
    ) || name.starts_with("campaign-") && name.ends_with(".html");
    let extension = name.rsplit_once('.').map_or("", |(_, extension)| extension);
    match extension {
        _ if is_page => Kind::Page,
        "svg" => Kind::Svg,
        // Other HTML files are served as plain text.
        "html" | "htm" | "json" | "jsonl" | "toml" | "log" | "txt" | "md" | "edn" | "xml" | "prom" => {
            Kind::Text
        }
        _ => Kind::Data,
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn symlinks_cannot_escape_the_store() {
        let root = tempfile::tempdir().unwrap();
        let at = |path: &str| root.path().join(path);
        fs::create_dir_all(at("store/runs/1")).unwrap();
        fs::write(at("secret"), "secret").unwrap();
        fs::write(at("store/runs/1/a.log"), "mine").unwrap();
        symlink("runs/1", at("store/latest")).unwrap();
        symlink("../secret", at("store/out")).unwrap();
        symlink("..", at("store/up")).unwrap();
        symlink(at("secret"), at("store/absolute")).unwrap();
        symlink("/proc/self/root", at("store/magic")).unwrap();
        symlink("loop", at("store/loop")).unwrap();
        nix::unistd::mkfifo(&at("store/pipe"), nix::sys::stat::Mode::S_IRWXU).unwrap();
        let store = Store::open(&at("store")).unwrap();
        let find = |path: &str| {
            let names: Vec<Vec<u8>> = path.split('/').map(|name| name.as_bytes().to_vec()).collect();
            store.find(&names).unwrap()
        };
        for inside in ["runs/1/a.log", "latest/a.log"] {
            assert!(
                matches!(find(inside), Some(Found::File { length: 4, .. })),
                "{inside}"
            );
        }
        assert!(matches!(find("latest"), Some(Found::Directory(entries)) if entries.len() == 1));
        for outside in [
            "out",
            "up",
            "up/secret",
            "absolute",
            "magic",
            "magic/etc/passwd",
            "loop",
            "pipe",
            "nothing",
            "runs/1/a.log/b",
        ] {
            assert!(find(outside).is_none(), "{outside}");
        }
        // The store also rejects paths that request validation never lets through.
        for dots in ["..", "../secret", "runs/../../secret"] {
            assert!(find(dots).is_none(), "{dots}");
        }
    }

    #[test]
    fn only_report_pages_are_served_as_html() {
        for (name, expected) in [
            ("report.html", Kind::Page),
            ("campaign-nightly.html", Kind::Page),
            ("evil.html", Kind::Text),
            ("report.html.txt", Kind::Text),
            ("evil.xhtml", Kind::Data),
            ("evil.svg", Kind::Svg),
            ("stdout.log", Kind::Text),
            ("history.jsonl", Kind::Text),
            ("history.jsonl.gz", Kind::Data),
            ("evil.js", Kind::Data),
            ("plain", Kind::Data),
        ] {
            assert_eq!(kind(name.as_bytes()), expected, "{name}");
        }
    }

    #[test]
    fn a_missing_store_is_a_usage_error() {
        let root = tempfile::tempdir().unwrap();
        let file = root.path().join("file");
        fs::write(&file, "").unwrap();
        for path in [root.path().join("none"), file] {
            let failure = Store::open(&path).err().unwrap();
            assert_eq!(failure.exit(), crate::exit::Exit::Usage);
            assert!(failure.to_string().contains("--store"), "{failure}");
        }
    }
}
