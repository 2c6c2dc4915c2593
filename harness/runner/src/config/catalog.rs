//! What can be chosen by name: systems, read modes, mutants, consistency models, faults, workloads.

use std::collections::BTreeSet;
use std::path::Path;

use splitbrain_checker::consistency::Consistency;
use splitbrain_checker::history::VersionScope;
use splitbrain_drivers::Driver;
use splitbrain_drivers::settings::SettingError;
use splitbrain_systems::compose::is_compose_file;
use splitbrain_systems::{Install, MutantInfo, OfferedMode, Properties, REGISTER, SystemSpec, catalog_spec};

use super::registry::Registry;
use crate::failure::{Failure, Result};
use crate::fetch;
use crate::fetch::newest;
use crate::names;
use crate::user_workload;
use crate::workload::{WORKLOADS, Workload};
use splitbrain_systems::TestedSystem;

/// The system where none is asked for.
pub const SYSTEM_DEFAULT: &str = "raft";
/// The workload of comparisons where none is asked for.
pub const WORKLOAD_DEFAULT: &str = REGISTER;
/// How to test a system that is not known.
const OTHERS: &str = "to test any other system, describe it in a system file: splitbrain init (see docs/guides/your-own-system.md)";
/// What distinguishes a system file from the built-in system of the same name. No file's `name` can contain it.
pub const FILE_SUFFIX: &str = ".toml";

/// The argument that [`Registry::system`] resolves to this system: its file if it has one, else its name.
pub fn reference(system: &TestedSystem) -> String {
    system.spec().reference()
}

/// The error for two files that give their systems the same name, in a command that reports by name.
pub fn duplicate_name(name: &str, first: &str, second: &str) -> Failure {
    Failure::Usage(format!(
        "{first} and {second} both describe a system called {name}; give one of them another name"
    ))
}

/// Whether this names a file that describes a system, and no system.
pub fn names_a_file(system: &str) -> bool {
    let extension = Path::new(system).extension();
    // A symbolic link may have led to a file without the extension, and stored commands name that file.
    extension.is_some_and(|extension| extension == "toml")
        || is_compose_file(Path::new(system))
        || system.starts_with('/')
}

/// Reads a system file or a compose file. References to secrets remain.
pub(super) fn read_spec(file: &Path) -> Result<SystemSpec> {
    let fail = |error: &dyn std::fmt::Display| {
        Failure::Usage(format!("cannot use the system {}: {error}", file.display()))
    };
    if !file.exists() {
        return Err(Failure::Usage(format!(
            "the system file {} does not exist\n  `splitbrain unpack` writes examples, such as \
             examples/quorum/system.toml, and docs/guides/your-own-system.md",
            file.display()
        )));
    }
    match is_compose_file(file) {
        true => super::compose::spec(file),
        false => SystemSpec::read(file).map_err(|error| fail(&error)),
    }
}

/// Whether a system file with this driver may list the workload.
fn can_serve(driver: &dyn Driver, workload: &str) -> bool {
    driver.workloads().is_empty()
        || driver.workloads().contains(&workload)
        || driver.opt_in_workloads().contains(&workload)
}

/// The error for the value at `path` in a system file.
pub(super) fn invalid(file: &SystemSpec, path: &[&str], error: &dyn std::fmt::Display) -> Failure {
    Failure::Usage(file.explain(&SettingError::at(path, error.to_string())))
}

/// How a system counts the versions that it reports, where that is said.
pub fn versions(system: &TestedSystem) -> Option<VersionScope> {
    let known = |name: &str| {
        name.parse()
            .expect("a system's file was checked, and what the program says of others is known")
    };
    system.properties().versions.map(known)
}

/// The consistency model of this name.
///
/// # Errors
/// [`Failure::Usage`] if there is none, with the known ones.
pub fn model(name: &str) -> Result<Consistency> {
    names::find(
        "consistency model",
        name,
        &Vec::from_iter(Consistency::all()),
        |model| model.name(),
    )
    .copied()
}

/// The system that is asked for; where none is, that of the planted bug `raft/commit-older-term`, or the usual one.
#[must_use]
pub fn asked_for<'a>(system: Option<&'a str>, mutant: Option<&'a str>) -> &'a str {
    let owner = || mutant.and_then(|mutant| Some(mutant.split_once('/')?.0));
    system.or_else(owner).unwrap_or(SYSTEM_DEFAULT)
}

impl Registry {
    /// The system of this name, which may tell a released version (`etcd@3.4.16`, `etcd@newest`), or the one that this file describes.
    /// A bare name never means a system file; for the system of a run, use [`super::plan::Plan::system`].
    ///
    /// # Errors
    /// [`Failure::Usage`] if there is none, with the known ones, or if the file describes none.
    pub fn system(&self, name: &str) -> Result<TestedSystem> {
        if names_a_file(name) {
            return self.own_system(Path::new(name));
        }
        let newest = newest::resolved(name)?;
        let name = newest.as_deref().unwrap_or(name);
        let base = name.split('@').next().unwrap_or(name);
        if let Some(file) = catalog_spec(name).filter(|_| !self.replaces(base)) {
            return self.of_spec(&file.map_err(|error| Failure::Usage(format!("`{name}`: {error}")))?);
        }
        if base != name {
            let versioned = self
                .systems()
                .iter()
                .filter(|it| !it.spec().releases().is_empty());
            return Err(Failure::Usage(format!(
                "`{name}`: no version of {base} can be downloaded; versions are available for {}",
                Vec::from_iter(versioned.map(|it| it.name())).join(", ")
            )));
        }
        if let Some(system) = self.registered(name) {
            return Ok(system);
        }
        names::find("system", name, self.systems(), |system| system.name())
            .cloned()
            .map_err(|failure| Failure::Usage(format!("{failure}\n  {OTHERS}")))
    }

    /// `label`, with a suffix if it stands for a system file that has the name of a built-in system.
    pub fn distinct(&self, system: &TestedSystem, label: &str) -> String {
        // Failure signatures contain the label, and never had a suffix for the catalog's systems that use `install`.
        let is_built_in = |other: &TestedSystem| other.spec().install.is_none();
        let is_namesake = system.spec().path().is_some()
            && self
                .systems()
                .iter()
                .any(|other| other.name() == system.name() && is_built_in(other));
        match is_namesake {
            true => format!("{label}{FILE_SUFFIX}"),
            false => label.to_owned(),
        }
    }

    /// What `raft`, `raft/commit-older-term` or a file names: a system, and perhaps a bug to plant into it.
    ///
    /// # Errors
    /// [`Failure::Usage`] if there is no such system or planted bug.
    pub fn subject(&self, text: &str) -> Result<(TestedSystem, Option<&'static MutantInfo>)> {
        match text.split_once('/') {
            Some((name, _)) if !names_a_file(text) => {
                let system = self.system(name)?;
                let mutant = self.mutant(&system, text)?;
                Ok((system, Some(mutant)))
            }
            _ => Ok((self.system(text)?, None)),
        }
    }

    /// The system that a file describes.
    fn own_system(&self, file: &Path) -> Result<TestedSystem> {
        let own = super::secrets::references::restored(read_spec(file)?)?;
        let system = self.of_spec(&own)?;
        if own.has_workload() {
            return Ok(system);
        }
        let invalid = |path: &[&str], error: &dyn std::fmt::Display| invalid(&own, path, error);
        let driver = system.properties().driver;
        for (index, name) in own.workloads.iter().enumerate() {
            let path = ["workloads", &index.to_string()];
            let workload = self.workload(name).map_err(|error| invalid(&path, &error))?;
            if !can_serve(driver, workload.requests_of.unwrap_or(workload.name)) {
                let served = [driver.workloads(), driver.opt_in_workloads()]
                    .concat()
                    .join(", ");
                let problem = format!(
                    "the {} driver cannot serve {name} with these settings; use only {served}",
                    driver.name()
                );
                return Err(invalid(&path, &problem));
            }
        }
        let served = self.served(&system);
        let is_shown = |claim: &str| {
            (served.iter()).any(|workload| workload.ops.is_some_and(|ops| ops.claims().contains(&claim)))
        };
        for (index, mode) in own.read_modes.iter().enumerate() {
            if let Some(claim) = mode.claim.as_deref().filter(|claim| !is_shown(claim)) {
                model(super::claims::split(claim).0)
                    .map_err(|error| invalid(&["read-mode", &index.to_string(), "claim"], &error))?;
            }
        }
        if let Some(versions) = &own.versions {
            versions
                .parse::<VersionScope>()
                .map_err(|error| invalid(&["versions"], &error))?;
        }
        Ok(system)
    }

    /// The driver that a system file selects, without its settings.
    ///
    /// # Errors
    /// [`Failure::Usage`] if it is unknown.
    pub(crate) fn driver(&self, file: &SystemSpec) -> Result<&'static dyn Driver> {
        let Some(client) = &file.client else {
            return Ok(Properties::DEFAULT.driver);
        };
        let found = names::find("driver", client.driver(), self.drivers(), |driver| driver.name());
        found
            .copied()
            .map_err(|error| invalid(file, &["client", "driver"], &error))
    }

    /// Downloads what a run needs, including the default release of a server that is not installed and that no `program` replaces.
    ///
    /// # Errors
    /// As [`fetch::provide`].
    pub fn provide(&self, system: &TestedSystem, program: Option<&Path>) -> Result<()> {
        fetch::provide_with(system, program)?;
        for included in system.spec().included() {
            self.provide(&self.of_spec(included)?, None)?;
        }
        match system.spec().with_default_release() {
            Some(release) if program.is_none() && system.properties().program.missing(None).is_some() => {
                fetch::provide(&self.of_spec(&release)?)
            }
            _ => Ok(()),
        }
    }

    /// The system that a file describes. It fails if a template is invalid, or the file does not fit its driver.
    pub(crate) fn of_spec(&self, file: &SystemSpec) -> Result<TestedSystem> {
        let driver = self.driver(file)?;
        let what = format!("read mode of the {} driver", driver.name());
        for (index, mode) in file
            .read_modes
            .iter()
            .enumerate()
            .filter(|_| !driver.read_modes().is_empty() && !file.has_workload())
        {
            names::find(&what, &mode.name, driver.read_modes(), |mode| mode.name)
                .map_err(|error| invalid(file, &["read-mode", &index.to_string(), "name"], &error))?;
        }
        let packages = file.install.as_ref().map(Install::packages).transpose();
        let system = packages.and_then(|_| file.register(driver, file.package_directory().as_deref()));
        system.map_err(|error| Failure::Usage(file.explain(&error)))
    }

    /// The read modes of these names, each once, in the order given; all where none is named.
    ///
    /// # Errors
    /// [`Failure::Usage`] if the system lacks one, with those that it has.
    pub fn read_modes(&self, system: &TestedSystem, wanted: &[String]) -> Result<Vec<OfferedMode>> {
        if wanted.is_empty() {
            return Ok(system.read_modes().to_vec());
        }
        let what = format!("read mode of {}", system.name());
        let mut modes: Vec<OfferedMode> = Vec::new();
        for name in wanted {
            let mode = names::find(&what, name.trim(), system.read_modes(), |mode| &mode.name)
                .map_err(|failure| self.with_owner(failure, name.trim()))?;
            if !modes.contains(mode) {
                modes.push(mode.clone());
            }
        }
        Ok(modes)
    }

    /// Says so where a read mode is one of another system.
    fn with_owner(&self, failure: Failure, name: &str) -> Failure {
        let has = |system: &&TestedSystem| system.read_modes().iter().any(|mode| mode.name == name);
        match self.systems().iter().find(has) {
            Some(owner) => Failure::Usage(format!(
                "{failure}\n  `{name}` is a read mode of {}; a system file declares its own in [[read-mode]] tables",
                owner.name()
            )),
            None => failure,
        }
    }

    /// The planted bug of `system` that is written `NAME`, or `SYSTEM/NAME`.
    ///
    /// # Errors
    /// [`Failure::Usage`] if there is none, or it is one of another system.
    pub fn mutant(&self, system: &TestedSystem, text: &str) -> Result<&'static MutantInfo> {
        let (owner, name) = match text.split_once('/') {
            Some((owner, name)) if owner != system.name() => (
                names::find("system", owner, self.systems(), |system| system.name())?,
                name,
            ),
            Some((_, name)) => (system, name),
            None => (system, text),
        };
        if owner.properties().mutants.is_empty() {
            return Err(Failure::Usage(format!(
                "{} has no mutants; only the bundled systems do (see `splitbrain list mutants`)",
                owner.name()
            )));
        }
        let named = |mutant: &MutantInfo| format!("{}/{}", owner.name(), mutant.name);
        let all: Vec<(String, &MutantInfo)> = owner
            .properties()
            .mutants
            .iter()
            .map(|mutant| (named(mutant), mutant))
            .collect();
        let text = format!("{}/{name}", owner.name());
        let (_, mutant) = names::find("mutant", &text, &all, |(name, _)| name)?;
        if owner.name() == system.name() {
            Ok(mutant)
        } else {
            let text = format!(
                "contradiction: the mutant {text} does not belong to the system {}; test it with --system {}",
                system.name(),
                owner.name()
            );
            Err(Failure::Usage(text))
        }
    }

    /// The workload of this name, which may be Maelstrom's.
    ///
    /// # Errors
    /// [`Failure::Usage`] if there is none, with the known ones.
    pub fn workload(&self, name: &str) -> Result<&'static Workload> {
        match self.registered_workload(name) {
            Some(workload) => Ok(workload),
            None => names::find("workload", name, self.workloads(), |workload| workload.name).copied(),
        }
    }

    /// The workloads that a system serves, its default first.
    pub fn served(&self, system: &TestedSystem) -> Vec<&'static Workload> {
        if let Some(name) = system.spec().own_workload() {
            return vec![user_workload::declared(name, &BTreeSet::new())];
        }
        let mut served: Vec<&Workload> = match system.workloads() {
            None => WORKLOADS.iter().collect(),
            Some(names) => names
                .iter()
                .filter_map(|name| self.registered_workload(name))
                .collect(),
        };
        for workload in self.workloads() {
            let is_served = |name| served.iter().any(|served| served.is_named(name));
            if workload.requests_of.is_some_and(is_served) && !is_served(workload.name) {
                served.push(workload);
            }
        }
        served
    }

    /// The workload of this name, or the usual one of the system.
    ///
    /// # Errors
    /// [`Failure::Usage`] if there is none, or the system does not serve it.
    pub fn workload_of(&self, system: &TestedSystem, name: Option<&str>) -> Result<&'static Workload> {
        let served = self.served(system);
        let Some(name) = name else {
            return Ok(served[0]);
        };
        if let Some(own) = system.spec().own_workload() {
            return names::find(&format!("workload of {}", system.name()), name, &[own], |it| it)
                .map(|_| served[0]);
        }
        let workload = self.workload(name)?;
        if served.iter().any(|served| served.name == workload.name) {
            return Ok(workload);
        }
        let names: Vec<&str> = served.iter().map(|workload| workload.name).collect();
        let driver = system.properties().driver;
        let fix = match system.spec() {
            own if own.has_file() && !can_serve(driver, workload.name) => {
                format!(
                    "; for the workloads of the {} driver and the settings that they need, see docs/reference/drivers.md",
                    driver.name()
                )
            }
            own if own.path().is_some() => {
                format!("; if it does, add it to `workloads` in {}", own.file.display())
            }
            _ => String::new(),
        };
        Err(Failure::Usage(format!(
            "{} does not support the workload {}, only {}{fix}",
            system.name(),
            workload.name,
            names.join(", ")
        )))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_client(driver: &str, mode: &str) -> Result<TestedSystem> {
        let file = format!(
            "name = 'x'\ncommand = ['x']\nclient.driver = '{driver}'\nread-mode = [{{ name = '{mode}' }}]"
        );
        Registry::default().of_spec(&toml::from_str(&file).unwrap())
    }

    #[test]
    fn a_system_file_selects_a_driver_and_its_read_modes() {
        assert_eq!(
            with_client("etcd", "serializable")
                .unwrap()
                .properties()
                .driver
                .name(),
            "etcd"
        );
        assert!(with_client("zookeeper", "local").unwrap().has_sessions());
        for (driver, mode, hint) in [
            ("etc", "serializable", "`etcd`"),
            ("etcd", "serialisable", "`serializable`"),
        ] {
            let error = with_client(driver, mode).err().unwrap().to_string();
            assert!(error.contains(&format!("did you mean {hint}?")), "{error}");
        }
    }
}
