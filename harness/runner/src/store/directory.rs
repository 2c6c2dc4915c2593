//! The store, which has a directory for each run.

use std::fs;
use std::io;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use splitbrain_reports::results::RunResults;

use crate::config::defaults::STORE_DEFAULT;
use crate::failure::{Failure, Result};

/// The files in a node's directory that receive its output.
pub(crate) const LOGS: [&str; 2] = ["stdout.log", "stderr.log"];
/// The output of the test commands.
pub(crate) const COMMANDS_LOG: &str = "commands.log";

/// The directory of one run, `store/<name>/<time>-<seed>/`.
#[derive(Clone, Debug)]
pub struct RunDirectory {
    path: PathBuf,
}

impl RunDirectory {
    /// Creates the directory of a new run, and points `latest` to it.
    ///
    /// # Errors
    /// [`Failure::Host`] if the store cannot be written.
    pub fn create(store: &Path, name: &str, time: &str, seed: u64, nodes: &[String]) -> Result<Self> {
        let directory = Self {
            path: new_entry(store, name, time, seed)?,
        };
        for sub in [directory.plots()]
            .into_iter()
            .chain(nodes.iter().map(|node| directory.node(node)))
        {
            fs::create_dir_all(&sub).map_err(|error| Failure::not_writable(&sub, &error))?;
        }
        point_latest(store, &directory.path)?;
        Ok(directory)
    }

    /// Opens an existing run, given its directory or a file in it.
    ///
    /// # Errors
    /// [`Failure::Input`] if there is no run.
    pub fn open(path: &Path) -> Result<Self> {
        let path = if path.is_file() {
            path.parent().unwrap_or(path)
        } else {
            path
        };
        let directory = Self {
            path: path.to_owned(),
        };
        if !directory.test_json().is_file() {
            return Err(no_run(path));
        }
        Ok(directory)
    }

    /// The path of the directory.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The complete configuration.
    #[must_use]
    pub fn test_json(&self) -> PathBuf {
        self.path.join("test.json")
    }

    /// The history of client operations.
    #[must_use]
    pub fn history(&self) -> PathBuf {
        self.path.join("history.jsonl")
    }

    /// The nemesis log: the faults, and the observed roles of the nodes.
    #[must_use]
    pub fn nemesis(&self) -> PathBuf {
        self.path.join("nemesis.jsonl")
    }

    /// The other observations from which the verdict is derived. Runs up to release 0.2.0 have none.
    #[must_use]
    pub fn record(&self) -> PathBuf {
        self.path.join("record.jsonl")
    }

    /// An empty file that exists while the run waits for its cluster to recover.
    #[must_use]
    pub fn recovering(&self) -> PathBuf {
        self.path.join("recovering")
    }

    /// While this file exists in a store, its runs end their faults and their load, and then finish as usual.
    #[must_use]
    pub fn end_of_load(store: &Path) -> PathBuf {
        store.join("end-of-load")
    }

    /// The observations around each fault, if they were requested.
    #[must_use]
    pub fn sights(&self) -> PathBuf {
        self.path.join("sights.json")
    }

    /// The injected faults, for replay.
    #[must_use]
    pub fn schedule(&self) -> PathBuf {
        self.path.join("schedule.toml")
    }

    /// The results of the checks.
    #[must_use]
    pub fn results(&self) -> PathBuf {
        self.path.join("results.json")
    }

    /// Reads `results.json`.
    pub(crate) fn read_results(&self) -> Result<RunResults> {
        let path = self.results();
        let text = fs::read_to_string(&path).map_err(|error| {
            Failure::Input(format!(
                "{}: {error}; `splitbrain report {}` recreates it",
                path.display(),
                self.path.display()
            ))
        })?;
        RunResults::from_json(&text).map_err(|error| {
            Failure::Input(format!(
                "{}:{}:{}: {error}",
                path.display(),
                error.line(),
                error.column()
            ))
        })
    }

    /// The HTML report.
    #[must_use]
    pub fn report(&self) -> PathBuf {
        self.path.join("report.html")
    }

    /// The directory of the plots.
    #[must_use]
    pub fn plots(&self) -> PathBuf {
        self.path.join("plots")
    }

    /// The harness's own log.
    #[must_use]
    pub fn log(&self) -> PathBuf {
        self.path.join("splitbrain.log")
    }

    /// The directory of the log lines with their times.
    #[must_use]
    pub fn event_logs(&self) -> PathBuf {
        self.path.join("logs")
    }

    /// The explanation of the first anomaly.
    #[must_use]
    pub fn cause(&self) -> PathBuf {
        self.path.join("cause.json")
    }

    /// The load on the host, if the run was accelerated.
    #[must_use]
    pub fn speed(&self) -> PathBuf {
        self.path.join("speed.json")
    }

    /// The directory of one node's output and data.
    #[must_use]
    pub fn node(&self, node: &str) -> PathBuf {
        self.path.join("nodes").join(node)
    }

    /// The log files that exist of these nodes, relative to the run's directory.
    #[must_use]
    pub fn node_logs(&self, nodes: &[String]) -> Vec<String> {
        let logs = (nodes.iter()).flat_map(|node| LOGS.map(|log| format!("nodes/{node}/{log}")));
        logs.filter(|log| self.path.join(log).is_file()).collect()
    }

    /// The messages that the report of a Maelstrom program shows.
    #[must_use]
    pub fn messages(&self) -> PathBuf {
        self.path.join("messages.json")
    }

    /// Writes a file atomically, by renaming a temporary file, so that no reader sees partial content.
    ///
    /// # Errors
    /// [`Failure::Host`] if it cannot be written.
    pub fn write(path: &Path, bytes: &[u8]) -> Result<()> {
        let mut part = path.as_os_str().to_owned();
        // If two processes write it concurrently, the last one wins, and the file is complete.
        part.push(format!(".{}.part", std::process::id()));
        let written = fs::write(&part, bytes).and_then(|()| fs::rename(&part, path));
        written.map_err(|error| Failure::not_writable(path, &error))
    }
}

/// The error for a path that is not a run's directory. It suggests the run that may have been meant.
fn no_run(path: &Path) -> Failure {
    let latest = path.join("latest");
    let shown = path.display();
    Failure::Input(if latest.join("test.json").is_file() {
        format!(
            "{shown} is a store, not a run directory; its latest run is {}",
            latest.display()
        )
    } else if path.join("hunt.json").is_file() {
        format!("{shown} is a hunt, not a run; open its hunt.html, which links to any run that failed")
    } else if path.exists() {
        format!(
            "{shown} is not a run directory: it has no test.json; give one such as {STORE_DEFAULT}/latest"
        )
    } else {
        format!("{shown} does not exist; give a run directory such as {STORE_DEFAULT}/latest")
    })
}

/// The directory of one comparison, `store/<name>/<time>-<seed>/`. Its runs are in a nested store, so that
/// the links in its report still work after the directory is moved.
#[derive(Clone, Debug)]
pub struct ComparisonDirectory {
    path: PathBuf,
}

impl ComparisonDirectory {
    /// Creates the directory of a new comparison, and points `latest` to it.
    ///
    /// # Errors
    /// [`Failure::Host`] if the store cannot be written.
    pub fn create(store: &Path, name: &str, time: &str, seed: u64) -> Result<Self> {
        let directory = Self {
            path: new_entry(store, name, time, seed)?,
        };
        point_latest(store, &directory.path)?;
        Ok(directory)
    }

    /// Opens an existing comparison. Returns `None` if there is none at `path`.
    #[must_use]
    pub fn open(path: &Path) -> Option<Self> {
        let directory = Self {
            path: path.to_owned(),
        };
        directory.json().is_file().then_some(directory)
    }

    /// The path of the directory.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The store of its runs.
    #[must_use]
    pub fn runs(&self) -> PathBuf {
        self.path.join("runs")
    }

    /// The results of the comparison.
    #[must_use]
    pub fn json(&self) -> PathBuf {
        self.path.join("comparison.json")
    }

    /// The HTML report.
    #[must_use]
    pub fn page(&self) -> PathBuf {
        self.path.join("comparison.html")
    }
}

/// Checks that `store` is writable, and creates it if it is missing.
///
/// # Errors
/// [`Failure::Host`] if it is not writable.
pub fn check_writable(store: &Path) -> Result<()> {
    let probe = store.join(format!(".probe-{}", std::process::id()));
    let tried = fs::create_dir_all(store)
        .and_then(|()| fs::write(&probe, []))
        .and_then(|()| fs::remove_file(&probe));
    tried.map_err(|error| store_not_writable(store, &error))?;
    let absolute = store
        .canonicalize()
        .map_err(|error| store_not_writable(store, &error))?;
    check_latest(store)?;
    not_covered(&absolute)
}

/// The link `latest` replaces only another link.
fn check_latest(store: &Path) -> Result<()> {
    let latest = store.join("latest");
    match latest.symlink_metadata().is_ok_and(|it| !it.is_symlink()) {
        true => Err(Failure::Host {
            problem: format!(
                "{} exists, and is not the link to the newest run",
                latest.display()
            ),
            fix: Some("move it, or choose another directory with --store DIR".to_owned()),
        }),
        false => Ok(()),
    }
}

/// The error for a store that cannot be written. Only commands with a store have the option that it names.
fn store_not_writable(path: &Path, error: &io::Error) -> Failure {
    match Failure::not_writable(path, error) {
        Failure::Host { problem, .. } => Failure::Host {
            problem,
            fix: Some("choose a writable directory with --store DIR".to_owned()),
        },
        other => other,
    }
}

/// The sandbox mounts an empty directory here, so a run stored below it would be lost.
const COVERED: &str = "/run";
/// The same, except for the subdirectories that the run uses.
const SHARED_MEMORY: &str = "/dev/shm";

fn not_covered(absolute: &Path) -> Result<()> {
    let (hidden, fix) = if absolute.starts_with(COVERED) {
        (
            COVERED,
            format!("choose a directory outside {COVERED} with --store DIR"),
        )
    } else if absolute == Path::new(SHARED_MEMORY) {
        (
            SHARED_MEMORY,
            format!("choose a subdirectory: --store {SHARED_MEMORY}/runs"),
        )
    } else {
        return Ok(());
    };
    Err(Failure::Host {
        problem: format!(
            "the sandbox of a run hides {hidden}, and the store {} with it",
            absolute.display()
        ),
        fix: Some(fix),
    })
}

/// How many runs of one seed may start in one second before their names run out.
const SAME_NAME_MAX: u32 = 100;

/// Creates the directory of a new run or comparison.
pub fn new_entry(store: &Path, name: &str, time: &str, seed: u64) -> Result<PathBuf> {
    create_unique_directory(&store.join(name), &format!("{time}-{seed}"))
}

/// Creates a directory with an unused name. Two runs with the same seed may start within one second.
fn create_unique_directory(family: &Path, name: &str) -> Result<PathBuf> {
    fs::create_dir_all(family).map_err(|error| store_not_writable(family, &error))?;
    for attempt in 1..=SAME_NAME_MAX {
        let path = family.join(if attempt == 1 {
            name.to_owned()
        } else {
            format!("{name}-{attempt}")
        });
        match fs::create_dir(&path) {
            Ok(()) => {
                let absolute = path.canonicalize();
                return absolute.map_err(|error| Failure::not_writable(&path, &error));
            }
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            Err(error) => return Err(Failure::not_writable(&path, &error)),
        }
    }
    Err(Failure::host(format!(
        "{} already holds {SAME_NAME_MAX} runs of {name}",
        family.display()
    )))
}

/// Points `latest` to a run atomically. The link is relative, so that a store can be moved.
///
/// # Errors
/// [`Failure::Host`] if the store cannot be written.
pub fn point_latest(store: &Path, run: &Path) -> Result<()> {
    check_latest(store)?;
    let latest = store.join("latest");
    let fail = |error: &io::Error| Failure::not_writable(&latest, error);
    let absolute = store.canonicalize().map_err(|error| fail(&error))?;
    let target = run.strip_prefix(&absolute).unwrap_or(run);
    // Process IDs repeat across sandboxes, but the names of runs are unique.
    let unique: Vec<_> = target
        .components()
        .map(|part| part.as_os_str().to_string_lossy())
        .collect();
    let fresh = store.join(format!(".latest-{}", unique.join("-")));
    symlink(target, &fresh)
        .and_then(|()| fs::rename(&fresh, &latest))
        .map_err(|error| fail(&error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn latest_points_to_the_newest_run() {
        let store = tempfile::tempdir().unwrap();
        let nodes = ["n1".to_owned()];
        let first =
            RunDirectory::create(store.path(), "raft-register", "20260101T000000Z", 7, &nodes).unwrap();
        let second =
            RunDirectory::create(store.path(), "raft-register", "20260101T000000Z", 7, &nodes).unwrap();
        assert_ne!(first.path(), second.path());
        let latest = store.path().join("latest");
        assert_eq!(latest.canonicalize().unwrap(), second.path());
        assert!(fs::read_link(latest).unwrap().is_relative());
        assert!(second.node("n1").is_dir() && second.plots().is_dir());
    }

    #[test]
    fn concurrent_runs_do_not_collide() {
        let store = tempfile::tempdir().unwrap();
        let create = || RunDirectory::create(store.path(), "raft-register", "20260101T000000Z", 7, &[]);
        let created: Vec<_> = std::thread::scope(|scope| {
            let threads: Vec<_> = (0..8).map(|_| scope.spawn(create)).collect();
            threads.into_iter().map(|thread| thread.join().unwrap()).collect()
        });
        assert!(created.iter().all(Result::is_ok), "{created:?}");
        assert!(store.path().join("latest").canonicalize().is_ok());
    }

    #[test]
    fn a_store_that_the_sandbox_would_hide_is_refused_with_a_fix() {
        let failure = not_covered(Path::new("/run/store")).unwrap_err();
        assert_eq!(failure.exit(), crate::exit::Exit::Host);
        assert!(failure.to_string().contains("--store"), "{failure}");
        assert!(not_covered(Path::new("/running/store")).is_ok());
        let failure = not_covered(Path::new("/dev/shm")).unwrap_err();
        assert!(failure.to_string().contains("--store /dev/shm/"), "{failure}");
        assert!(not_covered(Path::new("/dev/shm/store")).is_ok());
    }

    #[test]
    fn an_unwritable_store_is_a_host_failure() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let failure = RunDirectory::create(file.path(), "x", "t", 1, &[]).unwrap_err();
        assert_eq!(failure.exit(), crate::exit::Exit::Host);
        assert!(failure.to_string().contains("--store"), "{failure}");
    }

    #[test]
    fn a_directory_without_a_run_is_refused() {
        let directory = tempfile::tempdir().unwrap();
        let failure = RunDirectory::open(directory.path()).unwrap_err().to_string();
        assert!(
            failure.contains("no test.json") && failure.contains("store/latest"),
            "{failure}"
        );
        let missing = RunDirectory::open(Path::new("nothere")).unwrap_err().to_string();
        assert!(missing.starts_with("nothere does not exist; "), "{missing}");
        let nodes = ["n1".to_owned()];
        let run =
            RunDirectory::create(directory.path(), "raft-register", "20260101T000000Z", 7, &nodes).unwrap();
        fs::write(run.test_json(), "{}").unwrap();
        let store = RunDirectory::open(directory.path()).unwrap_err().to_string();
        assert!(store.ends_with("/latest"), "{store}");
    }
}
