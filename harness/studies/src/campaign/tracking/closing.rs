//! The user's decisions about bugs, for `campaign close`.

use std::path::Path;

use crate::campaign::storage::database::Nights;
use crate::campaign::storage::event::Event;
use crate::failure::{Failure, Result};
use crate::names;

/// Closes a bug in a database, or makes it a duplicate of another. Returns a sentence that says so.
///
/// # Errors
/// [`Failure::Usage`] if an ID is unknown, or both name the same bug.
pub fn close(
    database: &Path,
    campaign: Option<&str>,
    id: &str,
    duplicate_of: Option<&str>,
) -> Result<String> {
    let nights = Nights::open(database)?.of_campaign(campaign)?;
    let (file, Some(latest)) = (Nights::create(database)?, nights.last()) else {
        return Err(Failure::Usage(format!(
            "{} has no nightly runs yet",
            database.display()
        )));
    };
    let header = &latest.plan.header;
    let ledger = file.ledger_before(&header.campaign, "~")?;
    let find = |id: &str| match ledger.position(&id.trim().to_ascii_lowercase()) {
        Some(at) => Ok(&ledger.bugs[at]),
        None => Err(names::unknown(
            "bug",
            id,
            ledger.bugs.iter().map(|it| it.id.as_str()),
        )),
    };
    let (bug, original) = (find(id)?, duplicate_of.map(find).transpose()?);
    let sentence = match original {
        Some(original) if original.id == bug.id || original.system != bug.system => {
            return Err(Failure::Usage(format!(
                "{id} cannot be a duplicate of {}; name another bug of {}",
                original.id, bug.system
            )));
        }
        Some(original) => format!("The bug {} is now a part of {}.", bug.id, original.id),
        None => format!(
            "The bug {} is closed. It regresses if a run shows it again.",
            bug.id
        ),
    };
    let earlier = file.events(&header.campaign, &header.night)?;
    let event = Event::Closed {
        number: earlier
            .iter()
            .filter(|it| matches!(it, Event::Closed { .. }))
            .count(),
        bug: bug.id.clone(),
        duplicate_of: original.map(|it| it.id.clone()),
    };
    file.add_event(header, &event).map(|()| sentence)
}
