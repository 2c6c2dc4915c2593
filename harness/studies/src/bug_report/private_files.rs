//! Finds the configuration and environment files of a system, which its logs may repeat.

use std::collections::{BTreeSet, VecDeque};
use std::fs;
use std::path::{Path, PathBuf};

use splitbrain_systems::input_file::{self, CONFIG_MIB_MAX};

use crate::config::plan::Plan;
use crate::config::secrets::{is_env_file, is_program};
use crate::system_files::StoredFile;

/// The extensions of configuration files.
const EXTENSIONS: &str = "acl cfg cnf conf config hcl ini json pem properties toml xml yaml yml";
/// The beginnings of the names of directories in which every file is one.
const DIRECTORIES: [&str; 3] = ["conf", "etc", "secret"];
/// Directories of tools, which are large and hold no configuration of the system.
const SKIPPED: [&str; 6] = [".git", ".venv", "node_modules", "target", "vendor", "venv"];
/// The limits of the search below the directory of a system.
const ENTRIES_MAX: usize = 20_000;
const BYTES_MAX: usize = 16 << 20;

/// The text of a file that a bug report must not repeat.
pub(super) struct PrivateFile {
    pub(super) text: String,
    /// Whether the system is known to use it, and it is no script.
    pub(super) is_used: bool,
}

fn is_script(path: &Path, text: &str) -> bool {
    text.starts_with("#!") || path.extension().is_some_and(|it| it == "sh")
}

/// Whether a file has the name of a configuration file.
fn is_configuration(path: &Path) -> bool {
    let name = |path: &Path| {
        path.file_name()
            .unwrap_or_default()
            .to_string_lossy()
            .into_owned()
    };
    let is_in_directory = path
        .parent()
        .is_some_and(|dir| DIRECTORIES.iter().any(|it| name(dir).starts_with(it)));
    let has_extension = name(path)
        .split('.')
        .skip(1)
        .any(|part| EXTENSIONS.split(' ').any(|it| it == part));
    is_env_file(path) || name(path).starts_with('.') || has_extension || is_in_directory
}

/// The files that the test mentions, as they were `stored` and as they are now, and the configuration files below the directory
/// of its system, because a server can read files that nothing mentions. Stack traces quote source code, so that is exempt
/// unless it has a name such as `settings.py`.
pub(super) fn find(test: &Plan, stored: &[StoredFile]) -> Vec<PrivateFile> {
    let mut files = Vec::new();
    let mut add = |path: &Path, text: String, is_mentioned: bool| {
        let is_used = is_mentioned && !is_script(path, &text);
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let is_code = is_program(path) && !["conf", "secret", "settings"].iter().any(|it| name.contains(it));
        files.extend((!is_code).then_some(PrivateFile { text, is_used }));
    };
    let mut texts = vec![test.to_json()];
    for (file, text) in stored.iter().filter_map(|file| Some((file, file.text.clone()?))) {
        add(&file.path, text.clone(), true);
        texts.push(text);
    }
    let specs = [test.spec()].into_iter().chain(test.spec().included());
    let specs = Vec::from_iter(specs.filter(|it| it.path().is_some()));
    let own = BTreeSet::from_iter(
        specs
            .iter()
            .map(|it| it.secrets_from.as_ref().unwrap_or(&it.file)),
    );
    texts.extend(own.iter().filter_map(|path| read(path)));
    let mut roots = Vec::from_iter(specs.iter().map(|it| it.folder.clone()));
    // An option of a system of the catalog can name a file too.
    let mentioned = mentioned(&texts, &roots);
    roots.extend(
        mentioned
            .iter()
            .filter(|it| it.is_dir() && is_configuration(&it.join("file")))
            .cloned(),
    );
    let mut room = BYTES_MAX;
    let others = below(roots, &test.store)
        .into_iter()
        .filter(|it| !mentioned.contains(it));
    for path in mentioned.iter().cloned().chain(others) {
        if let Some(text) = read(&path).filter(|text| !own.contains(&path) && text.len() <= room) {
            room -= text.len();
            add(&path, text, mentioned.contains(&path));
        }
    }
    files
}

fn read(path: &Path) -> Option<String> {
    // A pipe could block.
    path.is_file()
        .then(|| input_file::read(path, CONFIG_MIB_MAX).ok())?
}

/// The existing paths that the words of these texts name. A word may begin with a variable or an option.
fn mentioned(texts: &[String], roots: &[PathBuf]) -> BTreeSet<PathBuf> {
    let words = texts
        .iter()
        .flat_map(|text| text.split(|c: char| !c.is_alphanumeric() && !"/._-".contains(c)));
    let mut paths = BTreeSet::new();
    for word in BTreeSet::from_iter(words)
        .into_iter()
        .filter(|word| word.contains(char::is_alphanumeric))
    {
        let suffixes = word
            .match_indices('/')
            .map(|(at, _)| &word[at + 1..])
            .chain([word]);
        let relative = suffixes.filter(|it| !it.is_empty() && !it.starts_with('/'));
        paths.extend(relative.flat_map(|path| roots.iter().map(move |root| root.join(path))));
        let is_virtual = ["/dev", "/proc", "/sys"]
            .iter()
            .any(|it| Path::new(word).starts_with(it));
        paths.extend((word.starts_with('/') && !is_virtual).then(|| PathBuf::from(word)));
    }
    let is_output = |path: &Path| path.extension().is_some_and(|it| it == "log" || it == "md");
    paths.retain(|path| path.exists() && !is_output(path));
    paths
}

/// The configuration files below these directories, the nearest first, without those of stores and runs.
fn below(roots: Vec<PathBuf>, store: &Path) -> Vec<PathBuf> {
    let (mut directories, mut files, mut count) = (VecDeque::from(roots), Vec::new(), 0);
    let store = store.canonicalize().ok();
    while let Some(directory) = directories.pop_front().filter(|_| count < ENTRIES_MAX) {
        for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
            let path = entry.path();
            count += 1;
            if !entry.file_type().is_ok_and(|it| it.is_dir()) {
                files.extend(is_configuration(&path).then_some(path));
            } else if !SKIPPED.iter().any(|it| path.ends_with(it))
                && Some(&path) != store.as_ref()
                && !["nemesis.jsonl", "nights.sqlite", "plan.jsonl"]
                    .iter()
                    .any(|it| path.join(it).exists())
            {
                directories.push_back(path);
            }
        }
    }
    files
}
