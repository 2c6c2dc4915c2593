//! The file that describes a unit's system, where one does. Its text decides what is run, so a plan holds its hash, and a unit
//! is known by that, wherever the file lies.

use std::fs;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::campaign::planning::plan::sha256;
use crate::failure::{Failure, Result};

/// A file as it was when the campaign was planned.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlannedFile {
    /// Where it lies.
    pub path: PathBuf,
    /// The SHA-256 of its text.
    pub sha256: String,
}

impl PlannedFile {
    /// A file as it is.
    pub(crate) fn read(path: &Path) -> Result<Self> {
        let text = fs::read(path).map_err(|error| Failure::Input(format!("{}: {error}", path.display())))?;
        Ok(Self {
            path: path.to_owned(),
            sha256: sha256(&text),
        })
    }

    /// Refuses a file that is not what it was.
    ///
    /// # Errors
    /// [`Failure::Input`] if it was changed or cannot be read.
    pub(crate) fn check(&self) -> Result<()> {
        if Self::read(&self.path)? == *self {
            return Ok(());
        }
        Err(Failure::Input(format!(
            "{} was changed after the campaign was planned; restore it, or plan the campaign again in another directory",
            self.path.display()
        )))
    }
}
