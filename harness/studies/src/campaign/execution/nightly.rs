//! The directory of `campaign nightly`, which decides whether to plan a run or to resume one.
//!
//! ```text
//! DIR/2026-01-31/         a nightly run, as `campaign plan` creates it
//! DIR/2026-01-31/merged   present once it is in the database
//! DIR/nights.sqlite       the database, with campaign.html next to it
//! DIR/nightly.lock        locked while the command runs
//! ```

use std::fs::{self, File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use splitbrain_runner::config::registry::Registry;

use crate::campaign::execution::builds::Builds;
use crate::campaign::planning::file::CampaignFile;
use crate::campaign::planning::plan::{Plan, check_night};
use crate::campaign::storage::database::Nights;
use crate::campaign::storage::directory::CampaignDirectory;
use crate::campaign::storage::event::Event;
use crate::campaign::storage::expiry;
use crate::campaign::storage::results::Night;
use crate::campaign::storage::setup::{self, Setup};
use crate::config::draw_seed;
use crate::failure::{Failure, Result};
use crate::output;
use crate::rerun::quoted;
use crate::utc::Utc;

/// An interrupted run is resumed if it was planned this recently, even after midnight. The next daily start plans a new one.
const RESUMABLE_FOR: Duration = Duration::from_secs(20 * 3600);
const MERGED: &str = "merged";

/// The nightly runs of one campaign. Only one process has them open at a time.
#[derive(Debug)]
pub struct Nightly {
    path: PathBuf,
    /// When the command started, which may be long before it got the lock.
    started: Utc,
    _lock: File,
}

impl Nightly {
    /// Opens or creates the directory. If another process has it open, this waits until that one has finished.
    ///
    /// # Errors
    /// [`Failure::Host`] if the directory cannot be written or locked.
    pub fn open(path: &Path) -> Result<Self> {
        let started = Utc::now();
        let fail = |error: io::Error| Failure::not_writable(path, &error);
        fs::create_dir_all(path).map_err(fail)?;
        let lock = File::options()
            .create(true)
            .append(true)
            .open(path.join("nightly.lock"))
            .map_err(fail)?;
        match lock.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => {
                output::note(&format!(
                    "waiting for the other `campaign nightly` in {}",
                    path.display()
                ));
                lock.lock().map_err(fail)?;
            }
            Err(TryLockError::Error(error)) => {
                return Err(Failure::host(format!(
                    "cannot lock {}: {error}; choose a directory on a local file system with -o DIR",
                    path.display()
                )));
            }
        }
        Ok(Self {
            path: path.to_owned(),
            started,
            _lock: lock,
        })
    }

    /// The database of all its runs.
    #[must_use]
    pub fn database(&self) -> PathBuf {
        self.path.join("nights.sqlite")
    }

    /// Tonight's run, for the build with this label. It is planned with fresh seeds unless one exists, or if `is_extra` asks for
    /// another. A changed build or campaign file gets a new run, also on the same date.
    ///
    /// # Errors
    /// [`Failure::Usage`] if the file is invalid, or the directory belongs to another campaign.
    pub fn for_build(
        &self,
        file: &CampaignFile,
        build: Option<&str>,
        is_extra: bool,
        registry: &Registry,
    ) -> Result<(CampaignDirectory, Plan)> {
        let date = self.started.date();
        // An error in the file must not stay hidden until the next run is planned.
        let fingerprint = setup::fingerprint(file, registry)?;
        if let Some(latest) = &self.latest()? {
            let plan = Plan::read(&latest.plan_file())?;
            if plan.header.campaign != file.name {
                return Err(Failure::Usage(format!(
                    "{} holds the campaign {}, not {}; choose another directory with -o DIR",
                    self.path.display(),
                    plan.header.campaign,
                    file.name
                )));
            }
            // A later date means that the process that held the lock was started after this one.
            let is_of_today = plan.header.night >= date;
            if !is_extra && (is_of_today || !is_merged(latest) && is_recent(latest)) {
                let change = match Setup::read(latest)?.fingerprint {
                    Some(known) if known != fingerprint => {
                        Some("the budget, the campaign file or a system file has changed".to_owned())
                    }
                    _ => Builds::recorded(latest)?.and_then(|builds| builds.change(&plan, build, registry)),
                };
                match change {
                    Some(change) => output::note(&format!("{change}, so another run begins")),
                    None => return Ok((latest.clone(), plan)),
                }
            }
            if !is_merged(latest) && has_findings(latest)? {
                // The next run reports its findings, because nobody has seen them.
                Event::Abandoned.store(latest)?;
                self.merge(latest)?;
            } else if !is_merged(latest) && !self.has_results_of(latest)? {
                output::note(&format!(
                    "warning: the run {} was not finished, and is not in the database; see its results with `splitbrain campaign status {}`",
                    plan.header.night,
                    quoted(&latest.path().display().to_string())
                ));
            }
        }
        let label = self.free_label(&file.name, &date)?;
        let plan = Plan::make(file, &label, Some(draw_seed()), registry)?;
        let directory = setup::create_night(
            &self.path.join(&label),
            file,
            &plan,
            Some(&self.database()),
            registry,
        )?;
        Ok((directory, plan))
    }

    /// Adds a finished run to the database.
    ///
    /// # Errors
    /// As [`Nights::merge`].
    pub fn merge(&self, run: &CampaignDirectory) -> Result<()> {
        Nights::create(&self.database())?.merge(std::slice::from_ref(run))?;
        let marker = run.path().join(MERGED);
        fs::write(&marker, "").map_err(|error| Failure::not_writable(&marker, &error))
    }

    /// Whether the database has all results of a run. `campaign merge` adds them without marking the run's directory.
    fn has_results_of(&self, run: &CampaignDirectory) -> Result<bool> {
        let (database, night) = (Nights::create(&self.database())?, Night::of_folder(run)?);
        let header = &night.plan.header;
        if !database.is_directory_of(&header.campaign, &header.night, run.path())? {
            return Ok(false);
        }
        let merged = database.night(&header.campaign, &header.night)?;
        let mut pairs = night.records.iter().zip(&merged.records);
        Ok(pairs.all(|(own, merged)| own.is_none() || merged.is_some()))
    }

    /// Applies [`expiry::expire`], and also removes the evidence of old runs that were interrupted without a finding, which
    /// are not in the database.
    ///
    /// # Errors
    /// If the database cannot be read, or a directory cannot be removed.
    pub fn expire(&self, days: u32) -> Result<()> {
        let oldest = expiry::oldest_kept(days);
        for label in self.labels()?.iter().filter(|label| **label < oldest) {
            if let Ok(run) = CampaignDirectory::open(&self.path.join(label))
                && !is_merged(&run)
                && matches!(has_findings(&run), Ok(false))
            {
                expiry::remove_runs(run.path(), &[])?;
            }
        }
        expiry::expire(&self.database(), days)
    }

    /// The labels of the runs, in order. Directories that are not named after a past or current date are not runs of this
    /// command.
    fn labels(&self) -> Result<Vec<String>> {
        let entries = fs::read_dir(&self.path).and_then(Iterator::collect::<io::Result<Vec<_>>>);
        let entries = entries.map_err(|error| Failure::not_writable(&self.path, &error))?;
        let today = Utc::now().date();
        let is_label = |name: &String| check_night(name).is_ok() && name[..today.len()] <= *today;
        let names = entries
            .iter()
            .filter_map(|entry| entry.file_name().into_string().ok());
        let mut labels: Vec<String> = names.filter(is_label).collect();
        labels.sort();
        Ok(labels)
    }

    fn latest(&self) -> Result<Option<CampaignDirectory>> {
        Ok(self
            .labels()?
            .iter()
            .rev()
            .find_map(|label| CampaignDirectory::open(&self.path.join(label)).ok()))
    }

    /// The label of a new run on this date: the date itself, then `DATE.2` to `DATE.9`, and then `DATE.9010` and so on, which sort
    /// after those.
    fn free_label(&self, campaign: &str, date: &str) -> Result<String> {
        // The database remembers runs whose directories were removed.
        let known = Nights::create(&self.database())?.labels(campaign)?;
        let labels = [date.to_owned()].into_iter().chain(
            (2..=9)
                .chain(9010..=9999)
                .map(|number| format!("{date}.{number}")),
        );
        let is_free = |label: &String| {
            !known.contains(label) && CampaignDirectory::open(&self.path.join(label)).is_err()
        };
        // Labels must sort in the order of the runs, even if an earlier one was removed.
        labels.rev().take_while(is_free).last().ok_or_else(|| {
            Failure::Usage(format!(
                "{} already has 999 runs on {date}; choose another directory with -o DIR",
                self.path.display()
            ))
        })
    }
}

/// Whether the run has ended and is in the database.
#[must_use]
pub fn is_merged(run: &CampaignDirectory) -> bool {
    run.path().join(MERGED).exists()
}

fn has_findings(run: &CampaignDirectory) -> Result<bool> {
    let is_finding = |event: &Event| matches!(event, Event::Found(_) | Event::Unconfirmed { .. });
    // An unconfirmed finding of a unit is only in its record.
    let has_failure = |night: Night| night.clean_records().any(|(_, it)| !it.findings.is_empty());
    Ok(Event::all(run)?.iter().any(is_finding) || has_failure(Night::of_folder(run)?))
}

fn is_recent(run: &CampaignDirectory) -> bool {
    let planned = fs::metadata(run.plan_file()).and_then(|file| file.modified());
    planned.is_ok_and(|planned| planned.elapsed().is_ok_and(|age| age < RESUMABLE_FOR))
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use splitbrain_reports::results::RunVerdict;

    use super::*;
    use crate::campaign::synthetic;

    fn file(name: &str) -> CampaignFile {
        CampaignFile::parse(&format!(
            "name = '{name}'\n[[matrix]]\nsystems = ['raft']\nfirst-seed = 1\nrepeats = 1"
        ))
        .unwrap()
    }

    /// A directory with a run of an earlier date that was planned so many hours ago.
    fn with_earlier_run(hours: u64) -> (tempfile::TempDir, Nightly, CampaignDirectory) {
        let directory = tempfile::tempdir().unwrap();
        let plan = Plan::make(&file("x"), "2020-01-31", None, &Registry::default()).unwrap();
        let run = CampaignDirectory::plan(&directory.path().join("2020-01-31"), &plan).unwrap();
        let planned = SystemTime::now() - Duration::from_secs(hours * 3600);
        File::open(run.plan_file())
            .unwrap()
            .set_modified(planned)
            .unwrap();
        let nightly = Nightly::open(directory.path()).unwrap();
        (directory, nightly, run)
    }

    fn label(nightly: &Nightly, is_extra: bool) -> String {
        nightly
            .for_build(&file("x"), None, is_extra, &Registry::default())
            .unwrap()
            .1
            .header
            .night
    }

    #[test]
    fn an_interrupted_run_is_resumed_after_midnight_but_not_a_day_later() {
        let (_directory, nightly, run) = with_earlier_run(5);
        assert_eq!(label(&nightly, false), "2020-01-31");
        nightly.merge(&run).unwrap();
        assert_eq!(label(&nightly, false), nightly.started.date());

        let (_directory, nightly, _) = with_earlier_run(24);
        assert_eq!(label(&nightly, false), nightly.started.date());
    }

    #[test]
    fn an_interrupted_run_expires_unless_it_has_a_finding() {
        for has_finding in [false, true] {
            let (_directory, nightly, run) = with_earlier_run(24);
            Nights::create(&nightly.database()).unwrap();
            if has_finding {
                let finding = Event::Unconfirmed {
                    summary: "n1 crashed".to_owned(),
                    run: "runs/a".into(),
                };
                finding.store(&run).unwrap();
            }
            nightly.expire(30).unwrap();
            assert_eq!(run.path().join("runs").exists(), has_finding);
        }
    }

    #[test]
    fn a_date_has_one_plan_unless_another_is_requested() {
        let (_directory, nightly, _) = with_earlier_run(24);
        let tonight = |is_extra| {
            nightly
                .for_build(&file("x"), None, is_extra, &Registry::default())
                .unwrap()
                .1
        };
        let first = tonight(false);
        assert_eq!(tonight(false), first);
        let second = tonight(true);
        assert_eq!(second.header.night, format!("{}.2", first.header.night));
        assert_eq!(tonight(false), second);
    }

    #[test]
    fn removed_and_misdated_runs_do_not_block_later_ones() {
        let (directory, nightly, _) = with_earlier_run(24);
        for name in ["2999-01-01", "rc1"] {
            let plan = Plan::make(&file("x"), "2999-01-01", None, &Registry::default()).unwrap();
            CampaignDirectory::plan(&directory.path().join(name), &plan).unwrap();
        }
        let (run, plan) = nightly
            .for_build(&file("x"), None, false, &Registry::default())
            .unwrap();
        assert_eq!(plan.header.night, nightly.started.date());
        nightly.merge(&run).unwrap();
        fs::remove_dir_all(run.path()).unwrap();
        assert_eq!(label(&nightly, false), format!("{}.2", plan.header.night));
    }

    #[test]
    fn the_directory_of_another_campaign_is_rejected() {
        let (_directory, nightly, _) = with_earlier_run(24);
        let failure = nightly
            .for_build(&file("y"), None, false, &Registry::default())
            .unwrap_err()
            .to_string();
        assert!(failure.contains("holds the campaign x, not y"), "{failure}");
    }

    #[test]
    fn a_run_that_another_command_merged_is_in_the_database() {
        let (_directory, nightly, run) = with_earlier_run(24);
        let merge = || {
            Nights::create(&nightly.database())
                .unwrap()
                .merge(std::slice::from_ref(&run))
                .unwrap();
        };
        assert!(!nightly.has_results_of(&run).unwrap());
        merge();
        let plan = Plan::read(&run.plan_file()).unwrap();
        let record = synthetic::record(&plan, &plan.units[0], RunVerdict::Pass, "");
        run.keep(&plan.units[0], &record).unwrap();
        assert!(!nightly.has_results_of(&run).unwrap());
        merge();
        assert!(nightly.has_results_of(&run).unwrap());
    }
}
