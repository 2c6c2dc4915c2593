//! The system file of a unit, if it has one. The file's contents determine what runs, so the plan stores their hash and
//! identifies the unit by it, regardless of the path.

use std::fs;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::campaign::planning::plan::sha256;
use crate::failure::{Failure, Result};

/// A file as it was when the campaign was planned.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlannedFile {
    /// The file's path.
    pub path: PathBuf,
    /// The SHA-256 of its contents.
    pub sha256: String,
}

impl PlannedFile {
    /// Hashes the current contents of a file.
    pub(crate) fn read(path: &Path) -> Result<Self> {
        let text = fs::read(path).map_err(|error| Failure::Input(format!("{}: {error}", path.display())))?;
        Ok(Self {
            path: path.to_owned(),
            sha256: sha256(&text),
        })
    }

    /// Checks that the file has not changed since planning.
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
