//! Finds the files that a command executes, and hashes their contents. Their paths do not affect the digest.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Read as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use memchr::memmem;
use sha2::{Digest as _, Sha256};
use splitbrain_systems::Task;

use crate::fetch::sha256;

pub(super) const THIS_PROGRAM: &str = "/proc/self/exe";
/// The directories whose files describe the machine or the run.
const VOLATILE_DIRECTORIES: [&str; 3] = ["/proc", "/sys", "/dev"];
/// The extensions of files that a command names in order to write them.
const OUTPUT_EXTENSIONS: [&str; 6] = ["log", "out", "err", "pid", "lock", "tmp"];
/// The extensions of code that need not be executable.
const CODE_EXTENSIONS: [&str; 8] = ["py", "sh", "js", "mjs", "rb", "jar", "class", "so"];
const CLASS_PATH_FLAGS: [&str; 3] = ["-cp", "-classpath", "--class-path"];
/// A larger file is not searched for the names of other files.
const SCRIPT_BYTES_MAX: u64 = 256 * 1024;

/// The code of a system.
#[derive(Default)]
pub(super) struct Code {
    /// The hash of each file, and the name of each image and download.
    parts: BTreeSet<String>,
    visited: BTreeSet<PathBuf>,
    downloads: Vec<PathBuf>,
    sources: Option<PathBuf>,
}

impl Code {
    /// Sets the directories of downloaded releases. Their names identify them: conda writes the path of an environment into its
    /// programs, so their contents differ between machines.
    pub(super) fn set_downloads(&mut self, directories: impl Iterator<Item = PathBuf>) {
        self.downloads = directories.filter_map(|path| path.canonicalize().ok()).collect();
    }

    /// Sets the directory in which scripts are searched for the code that they load.
    pub(super) fn set_sources(&mut self, directory: Option<&Path>) {
        self.sources = directory.and_then(|path| path.canonicalize().ok());
    }

    /// The digest, unless no code was found.
    pub(super) fn digest(self) -> Option<String> {
        let parts = Vec::from_iter(self.parts);
        (!parts.is_empty()).then(|| hex::encode(Sha256::digest(parts.join("\n"))))
    }

    pub(super) fn add_name(&mut self, name: &str) {
        self.parts.insert(name.to_owned());
    }

    /// Adds the executable of a process, and the files that its arguments and its environment name.
    pub(super) fn add_process(&mut self, task: &Task) {
        if task.words.first().is_some_and(|word| word == THIS_PROGRAM) {
            self.parts.extend(this_program().ok());
        }
        let variable = |name: &str| task.env.iter().rfind(|it| it.0 == name).map(|it| it.1.clone());
        let search_path = variable("PATH")
            .or_else(|| std::env::var("PATH").ok())
            .unwrap_or_default();
        let mut programs = Vec::from_iter(program(task.words.iter().map(String::as_str)));
        let mut class_paths = Vec::from_iter(variable("CLASSPATH"));
        for [option, script] in task.words.array_windows() {
            if option.starts_with('-') && option.ends_with('c') && task.words[0].ends_with("sh") {
                programs.extend(shell_programs(script));
            }
        }
        let words: Vec<&str> = task
            .words
            .iter()
            .flat_map(|word| word.split_whitespace())
            .collect();
        let flags = words
            .array_windows()
            .filter(|[flag, _]| CLASS_PATH_FLAGS.contains(flag));
        class_paths.extend(flags.map(|&[_, path]| path.to_owned()));
        for name in programs {
            let mut candidates = std::env::split_paths(&search_path).map(|directory| directory.join(name));
            if let Some(path) = candidates.find(|path| path.is_absolute() && is_executable(path)) {
                self.add_file(&path);
            }
        }
        for entry in class_paths.iter().flat_map(|text| paths_in(text)) {
            if entry.starts_with('/') {
                self.add_program(Path::new(entry.trim_end_matches('*')));
            }
        }
        for word in task.words.iter().chain(task.env.iter().map(|(_, value)| value)) {
            self.add_named_files(word);
        }
    }

    /// Adds the files that an argument names. A relative path is in the node's own directory, which a run creates.
    pub(super) fn add_named_files(&mut self, word: &str) {
        for path in paths_in(word).map(Path::new).filter(|path| path.is_absolute()) {
            self.add_file(path);
        }
    }

    /// Adds a file, or the code in a directory and its subdirectories.
    pub(super) fn add_program(&mut self, path: &Path) {
        let Some(path) = self.visit(path) else { return };
        if path.is_file() {
            return self.hash(&path);
        }
        for entry in fs::read_dir(path).into_iter().flatten().flatten() {
            let path = entry.path();
            if entry.file_type().is_ok_and(|it| it.is_dir()) || has_extension(&path, &CODE_EXTENSIONS) {
                self.add_program(&path);
            }
        }
    }

    /// Adds a regular file, unless it is an output.
    pub(super) fn add_file(&mut self, path: &Path) {
        let is_output = has_extension(path, &OUTPUT_EXTENSIONS) && !is_executable(path);
        let is_volatile =
            VOLATILE_DIRECTORIES.iter().any(|it| path.starts_with(it)) && !path.starts_with("/dev/shm");
        if path.is_file() && !is_output && !is_volatile {
            self.add_program(path);
        }
    }

    /// The real path of a file or directory whose contents have yet to be added.
    fn visit(&mut self, path: &Path) -> Option<PathBuf> {
        let path = path.canonicalize().ok()?;
        if let Some(download) = self.downloads.iter().find(|it| path.starts_with(it)) {
            self.parts
                .insert(download.file_name()?.to_string_lossy().into_owned());
            return None;
        }
        self.visited.insert(path.clone()).then_some(path)
    }

    fn hash(&mut self, path: &Path) {
        let bytes = fs::metadata(path).map_or(0, |it| it.len());
        // A program can be executable without being readable.
        self.parts
            .insert(sha256(path).unwrap_or_else(|_| format!("{bytes} unreadable bytes")));
        let is_source = self.sources.as_ref().is_some_and(|it| path.starts_with(it));
        if is_source && bytes <= SCRIPT_BYTES_MAX && is_code(path) {
            self.add_loaded(path, &fs::read_to_string(path).unwrap_or_default());
        }
    }

    /// Adds the code that a script imports, or names relative to its own directory. Other files may be written by a run.
    fn add_loaded(&mut self, script: &Path, text: &str) {
        let directory = script.parent().unwrap_or(script);
        for line in text
            .lines()
            .map(str::trim_start)
            .filter(|line| !line.starts_with('#'))
        {
            let is_import = line.starts_with("import ") || line.starts_with("from ");
            for word in line.split(|c: char| !c.is_alphanumeric() && !"._-/".contains(c)) {
                let module = word.split('.').find(|part| !part.is_empty());
                if let Some(module) = module.filter(|it| is_import && !it.contains('/')) {
                    self.add_file(&directory.join(format!("{module}.py")));
                    if directory.join(module).is_dir() {
                        self.add_program(&directory.join(module));
                    }
                }
                // The first component may be a variable, as in `$HERE/bin/server`.
                let rest = word.split_once('/').map(|(_, rest)| rest);
                for path in [word].into_iter().chain(rest).map(|name| directory.join(name)) {
                    if path.starts_with(directory) && is_code(&path) {
                        self.add_file(&path);
                    }
                }
            }
        }
    }
}

/// What may be a path in an argument: all of it, the value of an option, an element of a list, or a word of a shell script. The
/// target of a redirection is omitted.
pub(super) fn paths_in(word: &str) -> impl Iterator<Item = &str> {
    let is_separator = |c: char| c.is_whitespace() || "\"'`;:,=()<&|@".contains(c);
    let words = word.split('>').enumerate().flat_map(move |(index, part)| {
        let words = part.split(is_separator).filter(|it| !it.is_empty());
        words.skip(usize::from(index > 0))
    });
    // These may contain spaces.
    let quoted = word.split(['"', '\'', ':']).filter(|it| it.contains(' '));
    let value = word.split_once('=').map(|(_, value)| value);
    [word].into_iter().chain(value).chain(quoted).chain(words)
}

/// The program of a command, or the one that `env` or `exec` runs.
fn program<'a>(mut words: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let is_prefix = |word: &&str| {
        word.contains('=') || word.starts_with('-') || ["exec", "env", "/usr/bin/env"].contains(word)
    };
    words.find(|word| !is_prefix(word))
}

/// The programs that a shell script ends in: those after `exec`, and that of its last command.
fn shell_programs(script: &str) -> Vec<&str> {
    let commands = script.split(['\n', ';', '&', '|']).map(str::trim);
    let commands: Vec<&str> = commands.filter(|it| !it.is_empty()).collect();
    let execs = commands.iter().filter(|it| it.starts_with("exec "));
    execs
        .chain(commands.last())
        .filter_map(|it| program(it.split_whitespace()))
        .collect()
}

fn has_extension(path: &Path, extensions: &[&str]) -> bool {
    path.extension()
        .is_some_and(|found| extensions.iter().any(|it| found == *it))
}

fn is_executable(path: &Path) -> bool {
    fs::metadata(path).is_ok_and(|it| it.is_file() && it.permissions().mode() & 0o111 != 0)
}

fn is_code(path: &Path) -> bool {
    has_extension(path, &CODE_EXTENSIONS) || is_executable(path)
}

/// Identifies this program by its GNU build ID, a hash that the linker has computed. That does not suit other programs: a
/// packager may append their code to an interpreter after it was linked.
fn this_program() -> io::Result<String> {
    let mut start = Vec::new();
    File::open(THIS_PROGRAM)?.take(4096).read_to_end(&mut start)?;
    // The note has the lengths of its name and of its value, the type 3, the name and the value.
    let id = memmem::find(&start, &[&3_u32.to_ne_bytes(), &b"GNU\0"[..]].concat()).and_then(|at| {
        let length = u32::from_ne_bytes(start.get(at.checked_sub(4)?..at)?.try_into().ok()?);
        start[at + 8..].get(..length as usize)
    });
    id.map_or_else(|| sha256(Path::new(THIS_PROGRAM)), |id| Ok(hex::encode(id)))
}
