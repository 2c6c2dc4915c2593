//! Recognizes the temporary files of atomic replacements. The loss of one before its rename leaves the old file intact, so it
//! explains nothing.

use std::collections::VecDeque;
use std::path::{Path, PathBuf};

use super::inode::Ino;

/// How many kinds of name are remembered.
const KINDS_MAX: usize = 64;

/// The name that a file had when the node synced and renamed it.
#[derive(Debug)]
struct Source {
    directory: Ino,
    name: PathBuf,
    /// Whether the rename removed or changed its extension, which then marks a file as temporary.
    has_own_extension: bool,
}

impl Source {
    /// Temporary names differ in a number, in a random part of fixed length, or in the name of their target.
    fn resembles(&self, directory: Ino, name: &Path) -> bool {
        let letters = |name: &Path| name.to_string_lossy().replace(|c: char| c.is_ascii_digit(), "");
        let has_same_extension = self.name.extension() == name.extension();
        let has_same_length = self.name.as_os_str().len() == name.as_os_str().len();
        let has_same_start = self
            .name
            .to_string_lossy()
            .chars()
            .take(3)
            .eq(name.to_string_lossy().chars().take(3));
        self.has_own_extension && has_same_extension
            || self.directory == directory
                && (letters(&self.name) == letters(name)
                    || has_same_length && (has_same_extension || has_same_start))
    }
}

/// The names of the files that a node has synced and then renamed.
#[derive(Debug, Default)]
pub(super) struct Temporaries(VecDeque<Source>);

impl Temporaries {
    /// Records the rename of a synced file. A rotation, which appends to the name, replaces nothing.
    pub(super) fn note(&mut self, directory: Ino, name: &Path, target: &Path) {
        let is_rotation = target != name && target.to_string_lossy().starts_with(&*name.to_string_lossy());
        if !is_rotation && !self.0.iter().any(|it| it.resembles(directory, name)) {
            self.0.truncate(KINDS_MAX - 1);
            self.0.push_front(Source {
                directory,
                name: name.to_owned(),
                has_own_extension: name.extension().is_some() && name.extension() != target.extension(),
            });
        }
    }

    /// Whether a file that has not been renamed is meant to be. The first replacement has no precedent, only its extension.
    pub(super) fn contains(&self, directory: Ino, name: &Path) -> bool {
        name.extension().is_some_and(|it| it == "tmp")
            || self.0.iter().any(|it| it.resembles(directory, name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_temporary_if_files_like_it_were_renamed() {
        for (source, target, temporary, other) in [
            ("state.new", "state.json", "index.new", "state.json"),
            ("snapshot-9~", "snapshot", "snapshot-10~", "journal"),
            ("tmpab_cde", "state", "tmpzyxw12", "journal"),
            (".state.Ab3dEf", "state", ".state.x9YzQw", "wal-000000001"),
            ("000002.dbtmp", "CURRENT", "000007.dbtmp", "000003.log"),
            ("wal", "wal.1", "first.tmp", "wal"),
        ] {
            let mut temporaries = Temporaries::default();
            temporaries.note(1, source.as_ref(), target.as_ref());
            let found = [temporary, other].map(|name| temporaries.contains(1, name.as_ref()));
            assert_eq!(found, [true, false], "{source}");
        }
    }
}
