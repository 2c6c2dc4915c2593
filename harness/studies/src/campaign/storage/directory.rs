//! The directory of a campaign run.
//!
//! ```text
//! DIR/plan.jsonl          the plan; written once
//! DIR/units/ID.jsonl      the result of a finished unit; written once, atomically
//! DIR/runs/ID/            the store of the unit's run
//! DIR/lock                one byte per unit, locked by the process that runs the unit
//! DIR/../corpus/          the hunt corpus, shared by campaign runs in sibling directories
//! ```

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::fcntl::{FcntlArg, fcntl};
use nix::libc;
use nix::sys::statvfs::statvfs;

use crate::campaign::planning::plan::{Plan, Unit};
use crate::campaign::storage::record::Record;
use crate::failure::{Failure, Result};
use crate::hunt;

/// The free disk space required to start a run. A history truncated by a full disk cannot be checked.
const DISK_FREE_MIN: u64 = 64 << 20;

/// The directory of one campaign run, or of one machine's shard of it.
#[derive(Clone, Debug)]
pub struct CampaignDirectory {
    path: PathBuf,
}

/// A lock on a unit that this process is running. It is released on drop or when the process exits.
#[derive(Debug)]
pub struct Claimed {
    _file: File,
}

impl CampaignDirectory {
    /// Writes a plan to a directory, which is created if necessary. Writing the same plan again has no effect.
    ///
    /// # Errors
    /// [`Failure::Usage`] if the directory has another plan; [`Failure::Host`] if it cannot be written.
    pub fn plan(path: &Path, plan: &Plan) -> Result<Self> {
        let directory = Self {
            path: path.to_owned(),
        };
        if directory.plan_file().exists() {
            if Plan::read(&directory.plan_file())? == *plan {
                return Ok(directory);
            }
            return Err(Failure::Usage(format!(
                "{} already has a different plan, and plans are immutable; choose another directory with -o DIR",
                path.display()
            )));
        }
        for required in [path.to_owned(), directory.units(), directory.runs()] {
            fs::create_dir_all(&required).map_err(|error| write_failure(&required, &error))?;
        }
        write_durably(&directory.plan_file(), plan.text().as_bytes())?;
        let is_read_only = fs::metadata(directory.plan_file()).and_then(|file| {
            let mut permissions = file.permissions();
            permissions.set_readonly(true);
            fs::set_permissions(directory.plan_file(), permissions)
        });
        is_read_only.map_err(|error| write_failure(&directory.plan_file(), &error))?;
        Ok(directory)
    }

    /// Opens the directory of a planned campaign run.
    ///
    /// # Errors
    /// [`Failure::Input`] if it has no plan.
    pub fn open(path: &Path) -> Result<Self> {
        let directory = Self {
            path: path.to_owned(),
        };
        if path.is_file() {
            return Err(Failure::Input(format!(
                "{} is a file; give the campaign directory that contains plan.jsonl",
                path.display()
            )));
        }
        if !directory.plan_file().is_file() {
            return Err(Failure::Input(format!(
                "{} is not a campaign directory: it has no plan.jsonl; create one with `splitbrain campaign plan \
                 FILE.toml -o {0}`",
                path.display()
            )));
        }
        Ok(directory)
    }

    /// Whether the path is the hunt corpus rather than a campaign run.
    #[must_use]
    pub fn is_memory(path: &Path) -> bool {
        path.ends_with(hunt::MEMORY) && !path.join("plan.jsonl").exists()
    }

    /// The directory's path.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The path of the plan.
    #[must_use]
    pub fn plan_file(&self) -> PathBuf {
        self.path.join("plan.jsonl")
    }

    /// The directory of unit results.
    #[must_use]
    pub fn units(&self) -> PathBuf {
        self.path.join("units")
    }

    /// The directory of run stores.
    #[must_use]
    pub fn runs(&self) -> PathBuf {
        self.path.join("runs")
    }

    /// The corpus directory of a hunt. It is next to the directories of the campaign runs, so that the next run resumes
    /// from it.
    ///
    /// # Errors
    /// [`Failure::Host`] if the parent directory cannot be determined.
    pub(crate) fn corpus(&self, unit: &Unit) -> Result<PathBuf> {
        let absolute = self.path.canonicalize();
        let absolute =
            absolute.map_err(|error| Failure::host(format!("{}: {error}", self.path.display())))?;
        let parent = absolute.parent().unwrap_or(&absolute);
        let subject = unit
            .argument("mutant")
            .map_or_else(|| unit.subject(), str::to_owned);
        Ok(hunt::memory(parent, &subject))
    }

    /// The store of a unit's run.
    #[must_use]
    pub fn store(&self, unit: &Unit) -> PathBuf {
        self.runs().join(&unit.id)
    }

    /// The path of a unit's result.
    #[must_use]
    pub fn record_file(&self, unit: &Unit) -> PathBuf {
        self.units().join(format!("{}.jsonl", unit.id))
    }

    /// The results of the units of `plan`, in plan order. `None` for a unit that was not run.
    ///
    /// # Errors
    /// [`Failure::Input`] if a record is corrupt, or belongs to no unit of the plan.
    pub fn records(&self, plan: &Plan) -> Result<Vec<Option<Record>>> {
        self.reject_unknown_units(plan)?;
        plan.units.iter().map(|unit| self.record(plan, unit)).collect()
    }

    /// The result of a unit of `plan`, or `None` if it was not run.
    ///
    /// # Errors
    /// [`Failure::Input`] if the record is corrupt, or belongs to another plan or unit.
    pub fn record(&self, plan: &Plan, unit: &Unit) -> Result<Option<Record>> {
        let path = self.record_file(unit);
        let fail = |problem: String| Failure::Input(format!("{}: {problem}", path.display()));
        match fs::read_to_string(&path) {
            Ok(text) => {
                let record = Record::parse(&text).map_err(fail)?;
                record.belongs_to(plan, unit).map_err(fail)?;
                Ok(Some(record))
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(fail(error.to_string())),
        }
    }

    /// Rejects results of units that are not in the plan.
    fn reject_unknown_units(&self, plan: &Plan) -> Result<()> {
        let known: std::collections::BTreeSet<&str> =
            plan.units.iter().map(|unit| unit.id.as_str()).collect();
        let entries = match fs::read_dir(self.units()) {
            Ok(entries) => entries,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            Err(error) => return Err(Failure::Input(format!("{}: {error}", self.units().display()))),
        };
        for entry in entries.flatten() {
            let name = entry.file_name().to_string_lossy().into_owned();
            // Other names are temporary files left by interrupted writes.
            if let Some(id) = name.strip_suffix(".jsonl")
                && !known.contains(id)
            {
                return Err(Failure::Input(format!(
                    "{} is the result of a unit that is not in the plan: the directory mixes two plans; use a \
                     separate directory for each",
                    entry.path().display()
                )));
            }
        }
        Ok(())
    }

    /// Stores the result of a unit atomically, even across a power failure.
    ///
    /// # Errors
    /// [`Failure::Host`] if it cannot be written.
    pub fn keep(&self, unit: &Unit, record: &Record) -> Result<()> {
        fs::create_dir_all(self.units()).map_err(|error| write_failure(&self.units(), &error))?;
        write_durably(&self.record_file(unit), record.text().as_bytes())
    }

    /// Locks the unit at this index of the plan. Returns `None` if another process is running it.
    ///
    /// # Errors
    /// [`Failure::Host`] if the lock file cannot be opened or locked.
    pub fn claim(&self, index: usize) -> Result<Option<Claimed>> {
        let path = self.path.join("lock");
        let file = OpenOptions::new()
            .create(true)
            .truncate(false)
            .write(true)
            .open(&path);
        let file = file.map_err(|error| write_failure(&path, &error))?;
        let byte = libc::flock {
            l_type: libc::F_WRLCK as libc::c_short,
            l_whence: libc::SEEK_SET as libc::c_short,
            l_start: libc::off_t::try_from(index).unwrap_or(libc::off_t::MAX),
            l_len: 1,
            l_pid: 0,
        };
        // The lock belongs to the open file description, so two units in one process do not share it.
        match fcntl(&file, FcntlArg::F_OFD_SETLK(&byte)) {
            Ok(_) => Ok(Some(Claimed { _file: file })),
            Err(Errno::EAGAIN | Errno::EACCES) => Ok(None),
            Err(error) => Err(Failure::host(format!(
                "{} cannot be locked: {error}",
                path.display()
            ))),
        }
    }

    /// Checks that the disk has enough free space.
    ///
    /// # Errors
    /// [`Failure::Host`] if there is not enough space for a run.
    pub fn check_room(&self) -> Result<()> {
        let free = statvfs(&self.path).map(|disk| disk.blocks_available() * disk.fragment_size());
        match free {
            Ok(free) if free < DISK_FREE_MIN => Err(Failure::Host {
                problem: format!(
                    "the disk is full: {} has {} MB left, and a run needs {}; finished runs are kept",
                    self.path.display(),
                    free >> 20,
                    DISK_FREE_MIN >> 20
                ),
                fix: Some("free disk space, then rerun the same command to continue".to_owned()),
            }),
            // If the free space is unknown, try anyway.
            _ => Ok(()),
        }
    }
}

/// Writes a file atomically and durably: writes and syncs a temporary file, renames it, and syncs the directory.
pub(crate) fn write_durably(path: &Path, bytes: &[u8]) -> Result<()> {
    // Pods that share a volume have the same process IDs.
    let temporary = path.with_extension(format!("part-{}", crate::config::draw_seed()));
    let write = || -> io::Result<()> {
        let mut file = File::create(&temporary)?;
        file.write_all(bytes)?;
        file.sync_all()?;
        fs::rename(&temporary, path)?;
        let directory = path
            .parent()
            .filter(|directory| !directory.as_os_str().is_empty());
        File::open(directory.unwrap_or(Path::new(".")))?.sync_all()
    };
    write().map_err(|error| {
        // Best-effort cleanup of the temporary file. The write error is the one to report.
        let _ = fs::remove_file(&temporary);
        write_failure(path, &error)
    })
}

fn write_failure(path: &Path, error: &io::Error) -> Failure {
    let is_full = error.raw_os_error() == Some(libc::ENOSPC);
    Failure::Host {
        problem: format!("cannot write {}: {error}", path.display()),
        fix: is_full.then(|| "free disk space; earlier results are intact".to_owned()),
    }
}
