//! Makes a stored test use the files of the worktree instead of those of the checkout in which it ran.

use std::path::Path;

use toml::Value;

use super::git::Repository;
use crate::config::options::Options;
use crate::config::plan::Plan;
use crate::failure::Result;
use crate::output;
use crate::store::RunDirectory;

/// Replaces the paths of one checkout with those of another.
pub(super) struct Relocation {
    from: String,
    to: String,
}

impl Relocation {
    pub(super) fn new(from: &Path, to: &Path) -> Self {
        Self {
            from: from.display().to_string(),
            to: to.display().to_string(),
        }
    }

    /// The text with every path in the old checkout replaced.
    pub(super) fn text(&self, text: &str) -> String {
        let is_in_name = |c: char| c.is_alphanumeric() || "._-+~".contains(c);
        let (mut replaced, mut end) = (String::new(), 0);
        for (start, found) in text.match_indices(&self.from) {
            let (before, after) = (&text[..start], &text[start + found.len()..]);
            if !before.ends_with(|c| is_in_name(c) || c == '}') && !after.starts_with(is_in_name) {
                replaced += &text[end..start];
                replaced += &self.to;
                end = start + found.len();
            }
        }
        replaced + &text[end..]
    }

    fn value(&self, value: &mut Value) {
        match value {
            Value::String(text) => *text = self.text(text),
            Value::Array(values) => values.iter_mut().for_each(|value| self.value(value)),
            Value::Table(table) => {
                // A worktree lacks untracked files, such as `.env`.
                let relocated = table.iter_mut().filter(|(key, _)| *key != "secrets-from");
                relocated.for_each(|(_, value)| self.value(value));
            }
            _ => {}
        }
    }
}

/// Relocates the options of a test, and rewrites its system file, which must be a copy.
pub(super) fn relocate(
    test: &Plan,
    options: &mut Options,
    repository: &Repository,
    bad: &str,
    worktree: &Path,
) -> Result<()> {
    let spec = Some(test.spec()).filter(|spec| spec.path().is_some());
    let mut root = repository.root.as_path();
    if let Some(directory) = spec
        .map(|spec| &spec.folder)
        .filter(|it| !it.exists() && !it.starts_with(root))
    {
        root = recorded_root(directory, |path| repository.contains(bad, path));
        output::note(&output::wrap(
            &format!(
                "note: {} does not exist here; assuming that it was a checkout of this repository",
                root.display()
            ),
            output::width_to_read(),
        ));
    }
    let relocation = Relocation::new(root, worktree);
    for text in options.option.iter_mut().chain(&mut options.upgrade_to) {
        *text = relocation.text(text);
    }
    let Some(spec) = spec else { return Ok(()) };
    let mut file = Value::Table(spec.to_toml().parse().expect("it was written as TOML"));
    relocation.value(&mut file);
    let text = toml::to_string(&file).expect("only strings have changed");
    RunDirectory::write(&spec.file, text.as_bytes())
}

/// The root of the checkout that contained a directory on another machine: what remains without the longest tracked path.
fn recorded_root(directory: &Path, is_tracked: impl Fn(&Path) -> bool) -> &Path {
    let roots = directory
        .ancestors()
        .skip(1)
        .filter(|root| root.parent().is_some());
    let roots = roots.filter(|root| directory.strip_prefix(root).is_ok_and(&is_tracked));
    roots.last().unwrap_or(directory)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_paths_in_the_checkout_are_replaced() {
        let relocation = Relocation::new(Path::new("/db"), Path::new("/tmp/db"));
        assert_eq!(relocation.text("/db"), "/tmp/db");
        assert_eq!(
            relocation.text("cd '/db'; x -cp /db/a:/db/b"),
            "cd '/tmp/db'; x -cp /tmp/db/a:/tmp/db/b"
        );
        let others = "/db2/a /db.old /var/db/a ./db {{ data }}/db";
        assert_eq!(relocation.text(others), others);
    }

    #[test]
    fn the_checkout_of_another_machine_is_recognized_by_its_directories() {
        let is_tracked = |path: &Path| ["tests", "tests/tests"].map(Path::new).contains(&path);
        for (directory, root) in [("/ci/db/tests/tests", "/ci/db"), ("/ci/db", "/ci/db")] {
            assert_eq!(recorded_root(Path::new(directory), is_tracked), Path::new(root));
        }
    }
}
