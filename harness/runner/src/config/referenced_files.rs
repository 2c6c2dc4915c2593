//! Finds the scripts and configuration files that a system file refers to.

use std::fs;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use splitbrain_systems::SystemSpec;

use super::secrets::is_env_file;

/// The size limit of one file, in bytes.
pub(crate) const FILE_MAX: u64 = 64 * 1024;
/// The size limit of all files together, in bytes.
const TOTAL_MAX: u64 = 256 * 1024;
/// The limit on the number of files.
const COUNT_MAX: usize = 32;

/// A file that a system uses.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredFile {
    /// Its path, relative to the system's directory.
    pub path: PathBuf,
    /// Its size in bytes.
    pub bytes: u64,
    /// Its content, unless it is binary or exceeds a size limit. A stored copy has no secrets.
    pub text: Option<String>,
    /// The SHA-256 of the original, if it is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sha256: Option<String>,
    /// Whether a bug report omits the content, although the run had it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_withheld: bool,
}

/// The files that the commands name relative to the system's directory, and the neighbors that these mention in turn.
/// Files named by an absolute path are left out, and so are hidden neighbors other than environment files.
pub(crate) fn collect(own: &SystemSpec, options: &[(String, String)]) -> Vec<StoredFile> {
    let mut files: Vec<StoredFile> = Vec::new();
    let mut pending = named(own, options);
    let mut room = TOTAL_MAX;
    while !pending.is_empty() && files.len() < COUNT_MAX {
        let path = pending.remove(0);
        let full = own.folder.join(&path);
        let Some(about) = fs::metadata(&full).ok().filter(fs::Metadata::is_file) else {
            continue;
        };
        if full == own.file || files.iter().any(|file| file.path == path) {
            continue;
        }
        let bytes = about.len();
        let text = (bytes <= FILE_MAX.min(room)).then(|| fs::read_to_string(&full).ok());
        let text = text.flatten().filter(|text| !text.contains('\0'));
        if let Some(text) = &text {
            room -= bytes;
            pending.extend(mentioned(own, &path, text));
        }
        let sha256 = text.as_ref().map(|text| hex::encode(Sha256::digest(text)));
        files.push(StoredFile {
            path,
            bytes,
            text,
            sha256,
            is_withheld: false,
        });
    }
    files
}

/// The paths that the commands and the workload of a system name, relative to its directory.
pub(crate) fn named(own: &SystemSpec, options: &[(String, String)]) -> Vec<PathBuf> {
    let paths = own.named_paths(options).into_iter();
    let workload = own
        .workload_file()
        .filter(|path| path.is_relative())
        .map(Path::to_owned);
    paths
        .chain(workload)
        .map(|path| path.components().collect())
        .collect()
}

/// The modules of the Python package with this name that is next to `path`, including those of its subpackages.
fn package(own: &SystemSpec, path: &Path, name: &str) -> Vec<String> {
    let entries = fs::read_dir(own.folder.join(path.with_file_name(name)));
    let mut modules = Vec::new();
    for entry in entries.into_iter().flatten().flatten() {
        let inner = format!("{name}/{}", entry.file_name().to_string_lossy());
        // The type of an entry is that of a link itself, so a cycle of links ends here.
        if entry.file_type().is_ok_and(|it| it.is_dir()) && entry.path().join("__init__.py").is_file() {
            modules.extend(package(own, path, &inner));
        } else if entry.path().extension().is_some_and(|it| it == "py") {
            modules.push(inner);
        }
    }
    modules
}

/// The files next to or below `path` that its text names, or imports as Python modules.
fn mentioned(own: &SystemSpec, path: &Path, text: &str) -> Vec<PathBuf> {
    let mut names = Vec::new();
    for line in text.lines().map(str::trim_start) {
        let is_import = line.starts_with("import ") || line.starts_with("from ");
        for word in line.split(|c: char| !c.is_alphanumeric() && !"._-".contains(c)) {
            if is_import {
                // The directories that an import names need no `__init__.py`.
                let module = word.trim_start_matches('.').replace('.', "/");
                let parents = Path::new(&module).ancestors().filter_map(Path::to_str);
                let packages = parents.filter(|name| !name.is_empty());
                names.extend(packages.flat_map(|name| package(own, path, name)));
                names.push(module + ".py");
            } else if word.contains('.') {
                names.push(word.to_owned());
            }
        }
    }
    // A path may begin with a variable, such as the directory of the script.
    for word in text.split(|c: char| !c.is_alphanumeric() && !"._-/".contains(c)) {
        let suffixes = word
            .match_indices('/')
            .map(|(at, _)| &word[at + 1..])
            .chain([word]);
        let is_below = |path: &&str| {
            path.contains('/') && path.split('/').all(|it| !it.is_empty() && !it.starts_with('.'))
        };
        names.extend(suffixes.filter(is_below).map(str::to_owned));
    }
    names.sort_unstable();
    names.dedup();
    let visible = names
        .iter()
        .filter(|name| !name.starts_with('.') || is_env_file(Path::new(name)));
    let paths = visible.map(|name| path.with_file_name(name));
    paths.filter(|path| own.folder.join(path).is_file()).collect()
}
