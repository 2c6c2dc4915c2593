//! The SQLite database of all campaign runs.
//!
//! Merging is commutative and idempotent: rows are keyed by their contents and are only added. If two machines without
//! a shared directory ran the same unit, both results are kept and the worse one counts. A result that explicitly
//! replaces host failures supersedes them.

mod events;
mod folders;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use rusqlite::{Connection, ErrorCode, OpenFlags, Transaction, TransactionBehavior, params};

pub(crate) use self::folders::relative;
use crate::campaign::planning::plan::{Header, Plan, sha256};
use crate::campaign::storage::directory::{CampaignDirectory, write_durably};
use crate::campaign::storage::record::Record;
use crate::campaign::storage::results::Night;
use crate::failure::{Failure, Result};
use crate::output;

/// The application ID in the SQLite header, which identifies a campaign database: "SplB".
const APPLICATION_ID: i64 = 0x5370_6c42;
/// The version of the schema. 2 added the table `folder`, and 3 the table `event`.
const VERSION: i64 = 3;
/// How long to wait for another merge into the same file.
const BUSY_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(60);

const TABLES: &str = "
CREATE TABLE night (
    campaign TEXT NOT NULL, night TEXT NOT NULL, plan TEXT NOT NULL, header TEXT NOT NULL,
    PRIMARY KEY (campaign, night)
) WITHOUT ROWID;
CREATE TABLE unit (
    campaign TEXT NOT NULL, night TEXT NOT NULL, place INTEGER NOT NULL, id TEXT NOT NULL, unit TEXT NOT NULL,
    PRIMARY KEY (campaign, night, place)
) WITHOUT ROWID;
CREATE TABLE result (
    campaign TEXT NOT NULL, night TEXT NOT NULL, unit TEXT NOT NULL, hash TEXT NOT NULL, verdict TEXT NOT NULL,
    record TEXT NOT NULL,
    PRIMARY KEY (campaign, night, unit, hash)
) WITHOUT ROWID;
";

/// A campaign database.
#[derive(Debug)]
pub struct Nights {
    connection: Connection,
    name: String,
    path: PathBuf,
}

impl Nights {
    /// Opens the database, and creates it if it does not exist.
    ///
    /// # Errors
    /// [`Failure::Input`] if the file is not a campaign database or is from a newer version; [`Failure::Host`] if it
    /// cannot be read or written.
    pub fn create(path: &Path) -> Result<Self> {
        let flags = OpenFlags::SQLITE_OPEN_READ_WRITE | OpenFlags::SQLITE_OPEN_CREATE;
        let mut database = Self::connect(path, flags)?;
        if database.is_empty()? {
            database.create_tables()?;
        }
        database.check_version()?;
        database.upgrade()?;
        Ok(database)
    }

    /// Opens an existing database.
    ///
    /// # Errors
    /// As [`Self::create`], and if it is missing.
    pub fn open(path: &Path) -> Result<Self> {
        if !path.is_file() {
            return Err(Failure::Input(format!(
                "{} is neither a campaign directory nor a campaign database; create a directory with `splitbrain \
                 campaign plan FILE.toml -o DIR`, or a database with `splitbrain campaign merge DIR... -o FILE`",
                path.display()
            )));
        }
        // An interrupted merge leaves a journal, which only a writable connection can roll back. SQLite falls back to
        // reading if the file is write-protected.
        let database = Self::connect(path, OpenFlags::SQLITE_OPEN_READ_WRITE)?;
        let guarded = database.connection.pragma_update(None, "query_only", true);
        guarded.map_err(|error| database.failure(&error))?;
        if database.is_empty()? {
            return Err(no_runs(&database.name));
        }
        database.check_version()?;
        Ok(database)
    }

    fn connect(path: &Path, flags: OpenFlags) -> Result<Self> {
        let name = path.display().to_string();
        let connection = Connection::open_with_flags(path, flags | OpenFlags::SQLITE_OPEN_NO_MUTEX);
        let connection = connection.map_err(|error| failure(&name, &error))?;
        connection
            .busy_timeout(BUSY_TIMEOUT)
            // Prevents a merge from modifying the file before it commits.
            .and_then(|()| connection.pragma_update(None, "cache_spill", false))
            .map_err(|error| failure(&name, &error))?;
        Ok(Self {
            connection,
            name,
            path: path.to_owned(),
        })
    }

    fn is_empty(&self) -> Result<bool> {
        let count = self
            .connection
            .query_row("SELECT count(*) FROM sqlite_schema", [], |row| {
                row.get::<_, i64>(0)
            });
        let count = count.map_err(|error| self.failure(&error))?;
        Ok(count == 0 && self.pragma("application_id")? == 0)
    }

    fn create_tables(&mut self) -> Result<()> {
        let name = self.name.clone();
        let create = |connection: &mut Connection| -> rusqlite::Result<()> {
            let transaction = connection.transaction_with_behavior(TransactionBehavior::Immediate)?;
            // A concurrent merge may have created the tables.
            let tables: i64 =
                transaction.query_row("SELECT count(*) FROM sqlite_schema", [], |row| row.get(0))?;
            if tables == 0 {
                transaction.execute_batch(TABLES)?;
                transaction.execute_batch(folders::TABLE)?;
                transaction.execute_batch(events::TABLE)?;
                transaction.pragma_update(None, "application_id", APPLICATION_ID)?;
                transaction.pragma_update(None, "user_version", VERSION)?;
            }
            transaction.commit()
        };
        create(&mut self.connection).map_err(|error| failure(&name, &error))
    }

    /// Adds the tables that an older schema lacks.
    fn upgrade(&mut self) -> Result<()> {
        if self.pragma("user_version")? == VERSION {
            return Ok(());
        }
        let name = self.name.clone();
        let add = |connection: &mut Connection| -> rusqlite::Result<()> {
            let transaction = connection.transaction_with_behavior(TransactionBehavior::Immediate)?;
            transaction.execute_batch(folders::TABLE)?;
            transaction.execute_batch(events::TABLE)?;
            transaction.pragma_update(None, "user_version", VERSION)?;
            transaction.commit()
        };
        add(&mut self.connection).map_err(|error| failure(&name, &error))?;
        output::note(&format!(
            "note: upgraded {name}; its earlier crashes have no signature, so each is reported as new once"
        ));
        Ok(())
    }

    fn check_version(&self) -> Result<()> {
        let fail = |problem: String| Err(Failure::Input(format!("{}: {problem}", self.name)));
        if self.pragma("application_id")? != APPLICATION_ID {
            return fail("this is not a campaign database; choose another file".to_owned());
        }
        match self.pragma("user_version")? {
            version if version > VERSION => fail(format!(
                "the file has version {version}, but this program supports only up to {VERSION}; upgrade Splitbrain"
            )),
            1..=VERSION => Ok(()),
            version => fail(format!(
                "the file has the invalid version {version}; restore it from a backup"
            )),
        }
    }

    fn pragma(&self, name: &str) -> Result<i64> {
        let value = self.connection.pragma_query_value(None, name, |row| row.get(0));
        value.map_err(|error| self.failure(&error))
    }

    fn failure(&self, error: &rusqlite::Error) -> Failure {
        failure(&self.name, error)
    }

    /// Merges campaign directories atomically: if one is invalid, none is merged.
    ///
    /// # Errors
    /// [`Failure::Input`] if a plan or a result is invalid, or the campaign has another plan with the same label.
    pub fn merge(&mut self, directories: &[CampaignDirectory]) -> Result<()> {
        let name = self.name.clone();
        let fail = |error: rusqlite::Error| failure(&name, &error);
        let transaction = self
            .connection
            .transaction_with_behavior(TransactionBehavior::Immediate)
            .map_err(fail)?;
        for directory in directories {
            let night = Night::of_folder(directory)?;
            let header = &night.plan.header;
            let known = known_plan(&transaction, header).map_err(fail)?;
            if let Some(known) = known.filter(|known| *known != header.hash) {
                return Err(Failure::Input(format!(
                    "{} has the plan {} for {} on {}, but the database already has the plan {}: two plans for one \
                     date cannot be merged; plan one of them with another --night",
                    directory.path().display(),
                    &header.hash[..16],
                    header.campaign,
                    header.night,
                    known.get(..16).unwrap_or(&known),
                )));
            }
            insert(&transaction, &night).map_err(fail)?;
            events::merge(&transaction, &name, header, directory)?;
            let run_key = (header.campaign.as_str(), header.night.as_str());
            folders::note(&transaction, run_key, &self.path, directory).map_err(fail)?;
        }
        transaction.commit().map_err(fail)?;
        let marker = unfinished_marker(&self.path);
        match std::fs::remove_file(&marker) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                Err(Failure::not_writable(&marker, &error))
            }
            _ => Ok(()),
        }
    }

    /// Records why the latest nightly run is not in the database. The next merge removes the marker.
    ///
    /// # Errors
    /// [`Failure::Host`] if it cannot be written.
    pub fn mark_unfinished(path: &Path, reason: &str) -> Result<()> {
        write_durably(&unfinished_marker(path), reason.as_bytes())
    }

    /// The reason that [`Self::mark_unfinished`] recorded.
    pub(crate) fn unfinished(&self) -> Option<String> {
        std::fs::read_to_string(unfinished_marker(&self.path)).ok()
    }

    /// The names of all campaigns.
    ///
    /// # Errors
    /// If the file cannot be read.
    pub fn campaigns(&self) -> Result<Vec<String>> {
        self.strings("SELECT DISTINCT campaign FROM night ORDER BY campaign", &[])
    }

    /// The runs of a campaign, oldest first. The name is optional if the database has only one campaign.
    ///
    /// # Errors
    /// [`Failure::Usage`] if the campaign is missing or ambiguous; [`Failure::Input`] if the file is corrupt.
    pub fn of_campaign(&self, campaign: Option<&str>) -> Result<Vec<Night>> {
        let all = self.campaigns()?;
        let campaign = match (campaign, all.as_slice()) {
            (Some(campaign), _) => crate::names::find("campaign", campaign, &all, |name| name)?,
            (None, [only]) => only,
            (None, []) => return Err(no_runs(&self.name)),
            (None, several) => {
                return Err(Failure::Usage(format!(
                    "{} has several campaigns; choose one with --campaign: {}",
                    self.name,
                    several.join(", ")
                )));
            }
        };
        let labels = self.labels(campaign)?;
        labels.iter().map(|night| self.night(campaign, night)).collect()
    }

    /// The labels of a campaign's runs, oldest first.
    pub(crate) fn labels(&self, campaign: &str) -> Result<Vec<String>> {
        self.strings(
            "SELECT night FROM night WHERE campaign = ?1 ORDER BY night",
            &[campaign],
        )
    }

    fn strings(&self, query: &str, parameters: &[&str]) -> Result<Vec<String>> {
        let read = || -> rusqlite::Result<Vec<String>> {
            let mut statement = self.connection.prepare_cached(query)?;
            let rows = statement.query_map(rusqlite::params_from_iter(parameters), |row| row.get(0))?;
            rows.collect()
        };
        read().map_err(|error| self.failure(&error))
    }

    pub(crate) fn night(&self, campaign: &str, night: &str) -> Result<Night> {
        let corrupt = |error: String| {
            Failure::Input(format!("{}: {campaign}, nightly run {night}: {error}", self.name))
        };
        let header = self.strings(
            "SELECT header FROM night WHERE campaign = ?1 AND night = ?2",
            &[campaign, night],
        )?;
        let units = self.strings(
            "SELECT unit FROM unit WHERE campaign = ?1 AND night = ?2 ORDER BY place",
            &[campaign, night],
        )?;
        let lines: Vec<String> = header.into_iter().chain(units).collect();
        let plan = Plan::parse(&lines.join("\n")).map_err(corrupt)?;
        let records = self.strings(
            // Neither the hash nor the record contains a line break.
            "SELECT hash || char(10) || record FROM result WHERE campaign = ?1 AND night = ?2 ORDER BY unit, hash",
            &[campaign, night],
        )?;
        let mut found = Vec::new();
        for text in &records {
            let (hash, line) = text.split_once('\n').unwrap_or_default();
            if sha256(line.as_bytes()) != hash {
                return Err(corrupt(
                    "a result is corrupt: its hash does not match; restore the database from a backup, or merge the \
                     campaign directories into a new one"
                        .to_owned(),
                ));
            }
            let record = Record::parse_line(line).map_err(corrupt)?;
            record.is_of(&plan).map_err(corrupt)?;
            found.push((hash, record));
        }
        let replaced: BTreeSet<String> = found
            .iter()
            .flat_map(|(_, record)| record.replaces.clone())
            .collect();
        let mut by_unit: BTreeMap<String, Record> = BTreeMap::new();
        for (_, record) in found.into_iter().filter(|(hash, _)| !replaced.contains(*hash)) {
            match by_unit.get_mut(&record.unit) {
                Some(known) => known.join(record),
                None => drop(by_unit.insert(record.unit.clone(), record)),
            }
        }
        let records = plan.units.iter().map(|unit| by_unit.remove(&unit.id)).collect();
        Ok(Night { plan, records })
    }
}

fn unfinished_marker(database: &Path) -> PathBuf {
    database.with_extension("unfinished")
}

fn known_plan(transaction: &Transaction<'_>, header: &Header) -> rusqlite::Result<Option<String>> {
    let mut statement =
        transaction.prepare_cached("SELECT plan FROM night WHERE campaign = ?1 AND night = ?2")?;
    let mut rows = statement.query(params![header.campaign, header.night])?;
    rows.next()?.map(|row| row.get(0)).transpose()
}

fn insert(transaction: &Transaction<'_>, night: &Night) -> rusqlite::Result<()> {
    let header = &night.plan.header;
    let (campaign, date) = (&header.campaign, &header.night);
    let mut insert_night =
        transaction.prepare_cached("INSERT OR IGNORE INTO night VALUES (?1, ?2, ?3, ?4)")?;
    insert_night.execute(params![campaign, date, header.hash, text(header)])?;
    let mut insert_unit =
        transaction.prepare_cached("INSERT OR IGNORE INTO unit VALUES (?1, ?2, ?3, ?4, ?5)")?;
    let mut insert_result =
        transaction.prepare_cached("INSERT OR IGNORE INTO result VALUES (?1, ?2, ?3, ?4, ?5, ?6)")?;
    for (index, (unit, record)) in (0_i64..).zip(night.units()) {
        insert_unit.execute(params![campaign, date, index, unit.id, text(unit)])?;
        if let Some(record) = record {
            let line = record.line();
            let (hash, verdict) = (sha256(line.as_bytes()), text(&record.verdict));
            insert_result.execute(params![
                campaign,
                date,
                unit.id,
                hash,
                verdict.trim_matches('"'),
                line
            ])?;
        }
    }
    Ok(())
}

fn text(value: &impl serde::Serialize) -> String {
    serde_json::to_string(value).expect("plans and verdicts are plain data")
}

fn no_runs(name: &str) -> Failure {
    Failure::Usage(format!(
        "{name} has no nightly runs yet; if `campaign nightly` was interrupted, run it again, and otherwise add them with \
         `splitbrain campaign merge DIR... -o {name}`"
    ))
}

fn failure(name: &str, error: &rusqlite::Error) -> Failure {
    match error.sqlite_error_code() {
        Some(ErrorCode::NotADatabase) => Failure::Input(format!(
            "{name}: this is not a campaign database; choose another file"
        )),
        Some(ErrorCode::DatabaseCorrupt) => Failure::Input(format!(
            "{name} is damaged: {error}; restore it from a backup, or merge the campaign directories into a new one"
        )),
        Some(ErrorCode::ReadOnly) => Failure::Host {
            problem: format!(
                "{name} is read-only, so it can neither be updated nor recover from an interrupted merge"
            ),
            fix: Some("make the file and its directory writable".to_owned()),
        },
        Some(ErrorCode::DiskFull) => Failure::Host {
            problem: format!("{name} cannot be written: the disk is full"),
            fix: Some("free disk space and merge again; its contents are intact".to_owned()),
        },
        _ => Failure::host(format!("{name}: {error}")),
    }
}
