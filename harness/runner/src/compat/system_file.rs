//! The released forms of a system file, which are also the ones that `test.json` stores.

use std::path::Path;

use splitbrain_drivers::Driver;
use splitbrain_systems::{Definition, System, SystemFile, SystemSpec};

use crate::config::test_file::Test;
use crate::config::{catalog, compose};
use crate::failure::Result;

impl Test {
    /// The file that describes its system, as it was when the run was configured.
    #[must_use]
    pub fn spec(&self) -> Option<&'static SystemSpec> {
        // Programs may change these fields at any time, so the test cannot keep the result.
        Some(Definition::intern(
            self.own_system.as_ref()?,
            &self.system_extensions,
        ))
    }

    pub(crate) fn set_spec(&mut self, spec: Option<SystemSpec>) {
        let parts = spec
            .map(Definition::from)
            .map(|it| (Some(it.file), it.extensions));
        (self.own_system, self.system_extensions) = parts.unwrap_or_default();
    }

    /// Derives what the `stored` form of an earlier release lacks.
    pub(crate) fn upgrade(&mut self, stored: &serde_json::Value) {
        if stored.get("has_all_read_modes").is_none() {
            self.has_all_read_modes = !self.command.contains(" --read-mode ");
        }
        // Some systems of the catalog were described in Rust.
        if self.spec().is_none()
            && let Some(Ok(spec)) = splitbrain_systems::catalog_spec(&self.system)
            && spec.has_server()
        {
            self.set_spec(Some(spec));
        }
    }

    /// See [`Self::spec`].
    pub fn definition(&self) -> Option<Definition> {
        self.spec().cloned().map(Definition::from)
    }
}

/// The driver that a system file selects, without its settings.
pub fn driver_of(file: &SystemFile) -> Result<&'static dyn Driver> {
    catalog::driver(&file.clone().into())
}

/// The system that the content of a system file describes.
pub fn of_file(file: &SystemFile) -> Result<&'static dyn System> {
    catalog::of_spec(&file.clone().into())
}

/// See [`compose::spec`].
pub fn system(path: &Path) -> Result<SystemFile> {
    compose::spec(path).map(SystemFile::from)
}

/// See [`external::spec`](crate::config::external::spec).
pub fn definition(system: &dyn System) -> Option<&Definition> {
    system.definition().filter(|it| it.extensions.is_external())
}
