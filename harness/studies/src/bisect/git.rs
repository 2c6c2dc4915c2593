//! The user's repository, and the temporary worktree in which `git bisect` runs.

use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use super::search::{Range, State};
use crate::config::draw_seed;
use crate::failure::{Failure, Result};
use crate::trials::child::last_lines;
use crate::{output, rerun};

/// The variables that would direct Git to the user's checkout, as they do in a hook.
const CHECKOUT_VARIABLES: [&str; 5] = [
    "GIT_DIR",
    "GIT_WORK_TREE",
    "GIT_INDEX_FILE",
    "GIT_COMMON_DIR",
    "GIT_PREFIX",
];
/// Waits until its input is closed, and then removes the worktree `$1` and its parent `$2`. Some build tools leave read-only
/// directories.
const CLEANUP: &str =
    r#"read -r _; chmod -R u+w "$2"; rm -rf "$2"; git worktree remove --force --force "$1""#;

/// Makes a command run in a directory, and use the repository of that directory.
pub(super) fn confine<'a>(command: &'a mut Command, directory: &Path) -> &'a mut Command {
    for name in CHECKOUT_VARIABLES {
        command.env_remove(name);
    }
    command.current_dir(directory).env("PWD", directory)
}

/// The output of a Git command. It runs no hooks, and Ctrl-C does not reach it.
fn git(directory: &Path, arguments: &[&str]) -> Result<String> {
    let mut command = Command::new("git");
    confine(&mut command, directory).process_group(0);
    command.args(["-c", "core.hooksPath=/dev/null"]).args(arguments);
    let output = command.output().map_err(|error| Failure::Host {
        problem: format!("cannot run git: {error}"),
        fix: Some("install Git".to_owned()),
    })?;
    match output.status.success() {
        true => Ok(String::from_utf8_lossy(&output.stdout)
            .trim_end_matches('\n')
            .to_owned()),
        false => Err(Failure::Host {
            problem: format!(
                "`git {}` failed: {}",
                arguments.join(" "),
                last_lines(&output.stderr)
            ),
            fix: Some("correct what Git reports, and run the same command again".to_owned()),
        }),
    }
}

fn lines(text: &str) -> Vec<String> {
    text.lines().map(str::to_owned).collect()
}

/// The checkout that contains the current directory. Nothing here changes it.
pub(super) struct Repository {
    pub(super) root: PathBuf,
    /// The current directory, relative to the root.
    pub(super) prefix: PathBuf,
}

impl Repository {
    pub(super) fn find() -> Result<Self> {
        let here = std::env::current_dir().map_err(|error| {
            Failure::Usage(format!(
                "the current directory is unusable: {error}; change to the system's repository"
            ))
        })?;
        git(&here, &["--version"])?;
        let root = git(&here, &["rev-parse", "--show-toplevel"]).map_err(|failure| {
            let problem = failure.to_string();
            Failure::Usage(format!(
                "{} is not in a usable Git checkout; run `bisect` in the system's repository\n  {}",
                here.display(),
                problem.lines().next().unwrap_or_default()
            ))
        })?;
        Ok(Self {
            prefix: here.strip_prefix(&root).unwrap_or(Path::new("")).to_owned(),
            root: root.into(),
        })
    }

    /// The IDs of the good and the bad commit.
    pub(super) fn resolve(&self, good: &str, bad: &str) -> Result<[String; 2]> {
        let id = |flag: &str, revision: &str| {
            let commit = format!("{revision}^{{commit}}");
            git(&self.root, &["rev-parse", "--verify", "--end-of-options", &commit]).map_err(|_| {
                Failure::Usage(format!(
                    "{flag} {revision} is not a commit of {}; correct it, or fetch it (a shallow clone needs `git fetch --unshallow`)",
                    self.root.display()
                ))
            })
        };
        let ids = [id("--good", good)?, id("--bad", bad)?];
        if ids[0] == ids[1] {
            return Err(Failure::Usage(format!(
                "--good {good} and --bad {bad} are the same commit; give an earlier commit as --good"
            )));
        }
        match git(&self.root, &["merge-base", "--is-ancestor", &ids[0], &ids[1]]) {
            Ok(_) => Ok(ids),
            Err(_) => Err(Failure::Usage(format!(
                "--good {good} is not an ancestor of --bad {bad}; swap them if they are reversed, or take --good from `git merge-base {} {}`",
                rerun::quoted(good),
                rerun::quoted(bad)
            ))),
        }
    }

    /// Whether a commit has a file or a directory at this relative path.
    pub(super) fn contains(&self, commit: &str, path: &Path) -> bool {
        git(
            &self.root,
            &["cat-file", "-e", &format!("{commit}:{}", path.display())],
        )
        .is_ok()
    }

    /// The first line of a commit's message, or nothing if it cannot be read.
    pub(super) fn subject(&self, commit: &str) -> String {
        git(
            &self.root,
            &["log", "-1", "--no-show-signature", "--format=%s", commit, "--"],
        )
        .unwrap_or_default()
    }
}

/// A worktree outside the user's checkout. A separate process removes it when this value is dropped or this process is killed.
pub(super) struct Worktree {
    pub(super) path: PathBuf,
    cleanup: Child,
    good: Vec<String>,
    bad: String,
    skipped: Vec<String>,
}

impl Worktree {
    pub(super) fn create(repository: &Repository, commit: &str) -> Result<Self> {
        let temporary = std::env::temp_dir();
        let unwritable = |error: std::io::Error| Failure::Host {
            problem: format!("cannot create a worktree in {}: {error}", temporary.display()),
            fix: Some("export TMPDIR=/a/writable/directory".to_owned()),
        };
        let name = format!("splitbrain-bisect-{}", draw_seed());
        let parent = temporary.canonicalize().map_err(unwritable)?.join(name);
        DirBuilder::new()
            .mode(0o700)
            .create(&parent)
            .map_err(unwritable)?;
        // Build tools derive names from that of the directory, as Compose does for images.
        let path = parent.join(repository.root.file_name().unwrap_or("worktree".as_ref()));
        let mut cleanup = Command::new("sh");
        confine(&mut cleanup, &repository.root).process_group(0);
        cleanup.args(["-c", CLEANUP, "sh"]).args([&path, &parent]);
        cleanup
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        let worktree = Self {
            cleanup: cleanup.spawn().map_err(unwritable)?,
            path,
            good: Vec::new(),
            bad: String::new(),
            skipped: Vec::new(),
        };
        let path = worktree.path.to_string_lossy();
        git(&repository.root, &["worktree", "add", "--detach", &path, commit])?;
        Ok(worktree)
    }

    /// Checks out a commit, and discards what a build has changed in tracked files. Untracked files stay, for incremental builds.
    pub(super) fn check_out(&self, commit: &str) -> Result<()> {
        git(
            &self.path,
            &[
                "checkout",
                "--force",
                "--no-recurse-submodules",
                "--detach",
                commit,
            ],
        )
        .map(drop)
    }

    pub(super) fn start(&mut self, good: &str, bad: &str) -> Result<Range> {
        (self.good, self.bad, self.skipped) = (vec![good.to_owned()], bad.to_owned(), Vec::new());
        self.bisect(&["bisect", "start", "--no-checkout", bad, good, "--"])
    }

    pub(super) fn mark(&mut self, commit: &str, state: State) -> Result<Range> {
        let term = match state {
            State::Good => {
                self.good.push(commit.to_owned());
                "good"
            }
            State::Bad => {
                commit.clone_into(&mut self.bad);
                "bad"
            }
            _ => {
                self.skipped.push(commit.to_owned());
                "skip"
            }
        };
        self.bisect(&["bisect", term, commit])
    }

    pub(super) fn newest_good(&self) -> Result<Vec<String>> {
        self.with_good(&["merge-base", "--independent"])
    }

    /// Executes a step. Its result is derived from the commits, because Git's messages depend on its version and language.
    fn bisect(&self, arguments: &[&str]) -> Result<Range> {
        let step = git(&self.path, arguments);
        let candidates = self.with_good(&["rev-list", "--topo-order", &self.bad, "--not"])?;
        let is_untested = |id: &String| *id != self.bad && !self.skipped.contains(id);
        // If only skipped commits are left, the step has failed.
        let Some(untested) = candidates.iter().find(|id| is_untested(id)).cloned() else {
            return Ok(Range {
                candidates,
                next: None,
            });
        };
        step?;
        let proposed = git(&self.path, &["rev-parse", "--verify", "BISECT_HEAD"])?;
        let is_useful = is_untested(&proposed) && candidates.contains(&proposed);
        let next = Some(if is_useful { proposed } else { untested });
        Ok(Range { candidates, next })
    }

    fn with_good(&self, arguments: &[&str]) -> Result<Vec<String>> {
        let good = self.good.iter().map(String::as_str);
        git(&self.path, &Vec::from_iter(arguments.iter().copied().chain(good))).map(|text| lines(&text))
    }
}

impl Drop for Worktree {
    fn drop(&mut self) {
        // This closes its input.
        let _ = self.cleanup.wait();
        if self.path.exists() {
            output::note(&format!(
                "note: cannot remove the worktree {}; delete it, and run `git worktree prune`",
                self.path.display()
            ));
        }
    }
}
