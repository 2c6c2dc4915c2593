//! The events of each nightly run, from which the state of the bugs is derived.

use rusqlite::{Connection, Transaction, params};

use super::{Nights, failure};
use crate::campaign::planning::plan::Header;
use crate::campaign::storage::directory::CampaignDirectory;
use crate::campaign::storage::event::{Event, StoredEvent};
use crate::campaign::tracking::Ledger;
use crate::failure::{Failure, Result};

/// The table, since version 3.
pub(super) const TABLE: &str = "
    CREATE TABLE IF NOT EXISTS event (
        campaign TEXT NOT NULL, night TEXT NOT NULL, hash TEXT NOT NULL, event TEXT NOT NULL,
        PRIMARY KEY (campaign, night, hash)
    ) WITHOUT ROWID;
";

/// Adds the events of a directory to the database `name`.
pub(super) fn merge(
    transaction: &Transaction<'_>,
    name: &str,
    header: &Header,
    directory: &CampaignDirectory,
) -> Result<()> {
    let (campaign, night) = (&header.campaign, &header.night);
    for (stored, _) in Event::files(directory)? {
        insert(transaction, name, header, &stored)?;
    }
    if Event::builds(&read(transaction, name, campaign, night)?).count() <= 1 {
        return Ok(());
    }
    Err(Failure::Input(format!(
        "{} has results of {campaign} on {night} for another build than its other shards; run all shards with the same \
         programs and the same label, or plan one of them with another --night",
        directory.path().display()
    )))
}

fn insert(
    connection: &Connection,
    name: &str,
    header: &Header,
    StoredEvent { hash, text }: &StoredEvent,
) -> Result<()> {
    let statement = connection.prepare_cached("INSERT OR IGNORE INTO event VALUES (?1, ?2, ?3, ?4)");
    let inserted =
        statement.and_then(|mut it| it.execute(params![header.campaign, header.night, hash, text]));
    inserted.map(drop).map_err(|error| failure(name, &error))
}

fn read(connection: &Connection, name: &str, campaign: &str, night: &str) -> Result<Vec<Event>> {
    let rows = || -> rusqlite::Result<Vec<StoredEvent>> {
        let query = "SELECT hash, event FROM event WHERE campaign = ?1 AND night = ?2 ORDER BY hash";
        let mut statement = connection.prepare_cached(query)?;
        statement
            .query_map([campaign, night], |row| {
                Ok(StoredEvent {
                    hash: row.get(0)?,
                    text: row.get(1)?,
                })
            })?
            .collect()
    };
    let rows = rows().map_err(|error| failure(name, &error))?;
    let events = rows.iter().filter_map(|stored| stored.decode().transpose());
    let damaged = |problem| Failure::Input(format!("{name}: {campaign}, nightly run {night}: {problem}"));
    events.collect::<std::result::Result<_, _>>().map_err(damaged)
}

impl Nights {
    /// The events of a nightly run, in the order of their hashes.
    pub(crate) fn events(&self, campaign: &str, night: &str) -> Result<Vec<Event>> {
        match self.pragma("user_version")? {
            ..3 => Ok(Vec::new()),
            _ => read(&self.connection, &self.name, campaign, night),
        }
    }

    /// Adds an event that no directory has to a nightly run.
    pub(crate) fn add_event(&self, header: &Header, event: &Event) -> Result<()> {
        insert(&self.connection, &self.name, header, &event.encode())
    }

    /// The bugs after all nightly runs whose labels sort before `end`.
    pub(crate) fn ledger_before(&self, campaign: &str, end: &str) -> Result<Ledger> {
        let mut ledger = Ledger::default();
        for night in self.labels(campaign)?.iter().filter(|night| night.as_str() < end) {
            ledger.add(&self.night(campaign, night)?, &self.events(campaign, night)?);
        }
        Ok(ledger)
    }
}
