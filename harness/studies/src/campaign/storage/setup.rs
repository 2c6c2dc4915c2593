//! What a nightly run's directory holds beside its plan, so that a shard needs no access to the database.

use std::fs;
use std::io;
use std::path::Path;

use serde::{Deserialize, Serialize};
use splitbrain_reports::migrate;

use crate::campaign::planning::file::CampaignFile;
use crate::campaign::planning::plan::Plan;
use crate::campaign::storage::database::{Nights, relative};
use crate::campaign::storage::directory::{CampaignDirectory, write_durably};
use crate::campaign::tracking::Ledger;
use crate::failure::{Failure, Result};
use crate::store::DASHBOARD_LINK;
use splitbrain_runner::config::registry::Registry;

const SETUP: &str = "setup.json";

/// The file `setup.json`. It is optional.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Setup {
    /// Identifies the contents of the campaign file and its system files.
    pub(crate) fingerprint: Option<String>,
    /// The bugs before this nightly run, if it was planned with a database.
    pub(crate) ledger: Option<Ledger>,
}

impl Setup {
    pub(crate) fn read(directory: &CampaignDirectory) -> Result<Self> {
        let path = directory.path().join(SETUP);
        let fail = |error: &dyn std::fmt::Display| {
            Failure::Input(format!(
                "{}: {error}; plan the campaign again in another directory",
                path.display()
            ))
        };
        match fs::read_to_string(&path) {
            Ok(text) => {
                let mut json = serde_json::from_str(&text).map_err(|error| fail(&error))?;
                migrate::setup(&mut json);
                serde_json::from_value(json).map_err(|error| fail(&error))
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Self::default()),
            Err(error) => Err(fail(&error)),
        }
    }
}

/// The hash of a plan for a fixed date and seed. Unlike one of the text, it ignores comments and layout.
pub(crate) fn fingerprint(file: &CampaignFile, registry: &Registry) -> Result<String> {
    Ok(Plan::make(file, "2000-01-01", Some(1), registry)?.header.hash)
}

/// Creates the directory of a nightly run. With a `database`, the nightly run replays the bugs that this knows.
/// Planning the same nightly run again changes nothing.
///
/// # Errors
/// As [`CampaignDirectory::plan`], and if the database cannot be read.
pub fn create_night(
    path: &Path,
    file: &CampaignFile,
    plan: &Plan,
    database: Option<&Path>,
    registry: &Registry,
) -> Result<CampaignDirectory> {
    let header = &plan.header;
    if path.join(SETUP).exists() {
        return CampaignDirectory::plan(path, plan);
    }
    // The database is usually in the parent, which may not exist yet.
    fs::create_dir_all(path).map_err(|error| Failure::not_writable(path, &error))?;
    // If this fails, no plan may remain that would run without the known bugs.
    let ledger = database.map(|it| Nights::create(it)?.ledger_before(&header.campaign, &header.night));
    let setup = Setup {
        fingerprint: Some(fingerprint(file, registry)?),
        ledger: ledger.transpose()?,
    };
    let directory = CampaignDirectory::plan(path, plan)?;
    let way = database.and_then(|it| {
        Some(relative(
            &path.canonicalize().ok()?,
            it.canonicalize().ok()?.parent()?,
        ))
    });
    let dashboard = way.unwrap_or_default().join("campaign.html");
    write_durably(
        &path.join(DASHBOARD_LINK),
        dashboard.as_os_str().as_encoded_bytes(),
    )?;
    let text = serde_json::to_string(&setup).expect("it is plain data");
    write_durably(&path.join(SETUP), text.as_bytes()).map(|()| directory)
}
