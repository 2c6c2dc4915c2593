//! The faults of a run that may be in effect, in a file that survives a crash of the process or the machine.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::Path;

use serde::{Deserialize, Serialize};
use splitbrain_systems::{Injection, Placement};

use crate::failure::{Failure, Result};

/// It exists only while a fault is pending.
const FILE: &str = "pending-heals.json";

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Pending {
    pub(super) placement: Placement,
    faults: Vec<Fault>,
    /// The faults whose `inject` command this process has killed. It may still take effect on another host.
    #[serde(skip)]
    pub(super) timed_out: Vec<Injection>,
}

#[derive(Debug, Serialize, Deserialize)]
struct Fault {
    #[serde(flatten)]
    injection: Injection,
    /// The heal command without its secrets, for a reader. What runs is rendered again from the system file.
    heal: String,
}

impl Pending {
    pub(super) fn new(placement: Placement) -> Self {
        Self {
            placement,
            faults: Vec::new(),
            timed_out: Vec::new(),
        }
    }

    pub(super) fn read(directory: &Path) -> Result<Option<Self>> {
        let path = directory.join(FILE);
        match fs::read_to_string(&path).and_then(|text| Ok(serde_json::from_str(&text)?)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            read => read.map_err(|error| {
                Failure::Input(format!(
                    "cannot read {}: {error}; faults.log lists the commands that ran",
                    path.display()
                ))
            }),
        }
    }

    /// In the order of their injection.
    pub(super) fn injections(&self) -> Vec<Injection> {
        self.faults.iter().map(|fault| fault.injection.clone()).collect()
    }

    pub(super) fn add(
        &mut self,
        injection: Injection,
        heal: String,
        directory: &Path,
    ) -> std::result::Result<(), String> {
        self.faults.push(Fault { injection, heal });
        self.store(directory)
    }

    pub(super) fn remove(
        &mut self,
        injection: &Injection,
        directory: &Path,
    ) -> std::result::Result<(), String> {
        self.faults.retain(|fault| fault.injection != *injection);
        self.store(directory)
    }

    fn store(&self, directory: &Path) -> std::result::Result<(), String> {
        let path = directory.join(FILE);
        let replace = || -> io::Result<()> {
            if self.faults.is_empty() {
                return if path.exists() {
                    fs::remove_file(&path)
                } else {
                    Ok(())
                };
            }
            let new = path.with_added_extension("new");
            let mut file = File::create(&new)?;
            file.write_all(&serde_json::to_vec_pretty(self)?)?;
            file.sync_all()?;
            fs::rename(new, &path)?;
            // `heal` needs the system file too.
            File::open(directory.join("test.json"))
                .iter()
                .try_for_each(File::sync_all)?;
            File::open(directory)?.sync_all()
        };
        replace().map_err(|error| Failure::not_writable(&path, &error).to_string())
    }
}
