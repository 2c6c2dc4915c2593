//! The registry: everything that can be selected by name.

use std::collections::BTreeSet;
use std::sync::OnceLock;

use splitbrain_checker::history::VersionScope;
use splitbrain_checker::model::BuiltIn;
use splitbrain_drivers::{DRIVERS, Driver};
use splitbrain_nemesis::node::NodeSet;
use splitbrain_nemesis::schedule::{CustomFault, FaultKind, Name};
use splitbrain_systems::{CATALOG, FileClient, System, TestedSystem, catalog_spec};

use crate::workload::checker::Checker;
use crate::workload::{Model, OPT_IN_WORKLOADS, WORKLOADS, Workload};

/// The systems, drivers, workloads, checkers and faults of a program. The default has the built-in ones.
#[derive(Clone)]
pub struct Registry {
    systems: Vec<TestedSystem>,
    /// The same and those of the catalog, whose files are parsed only if they are listed.
    with_catalog: OnceLock<Vec<TestedSystem>>,
    drivers: Vec<&'static dyn Driver>,
    workloads: Vec<&'static Workload>,
    checkers: Vec<&'static dyn Checker>,
    faults: Vec<&'static CustomFault>,
}

impl Default for Registry {
    fn default() -> Self {
        Self {
            systems: splitbrain_systems::systems()
                .iter()
                .map(|it| TestedSystem::of(*it))
                .collect(),
            with_catalog: OnceLock::new(),
            drivers: DRIVERS.to_vec(),
            workloads: WORKLOADS.iter().chain(OPT_IN_WORKLOADS).collect(),
            checkers: Vec::new(),
            faults: Vec::new(),
        }
    }
}

impl Registry {
    /// Adds a system.
    #[must_use]
    pub fn with_system(mut self, system: &'static dyn System) -> Self {
        self.systems.push(TestedSystem::of(system));
        self
    }

    /// Adds a driver, which system files can then select.
    #[must_use]
    pub fn with_driver(mut self, driver: &'static dyn Driver) -> Self {
        self.drivers.push(driver);
        self
    }

    /// Adds a workload, and its checker if that is a custom one.
    #[must_use]
    pub fn with_workload(mut self, workload: &'static Workload) -> Self {
        self.workloads.push(workload);
        match workload.ops.map(|ops| ops.model) {
            Some(Model::Custom(checker)) => self.with_checker(checker),
            _ => self,
        }
    }

    /// Adds a checker for `check --model`. Several workloads may share one.
    #[must_use]
    pub fn with_checker(mut self, checker: &'static dyn Checker) -> Self {
        let is_same = |known: &&dyn Checker| (known.name(), known.rule()) == (checker.name(), checker.rule());
        if !self.checkers.iter().any(is_same) {
            self.checkers.push(checker);
        }
        self
    }

    /// Adds a fault.
    #[must_use]
    pub fn with_fault(mut self, fault: &'static CustomFault) -> Self {
        self.faults.push(fault);
        self
    }

    /// Checks what was added.
    ///
    /// # Errors
    /// If a name is invalid or taken, or a system or workload refers to something unknown.
    pub fn check(&self) -> Result<(), String> {
        unique("system", self.systems.iter().map(|system| system.name()))?;
        unique("driver", self.drivers.iter().map(|driver| driver.name()))?;
        let aliases = self
            .workloads
            .iter()
            .filter_map(|workload| workload.maelstrom.filter(|name| *name != workload.name));
        unique(
            "workload",
            self.workloads.iter().map(|workload| workload.name).chain(aliases),
        )?;
        let models = BuiltIn::ALL.iter().map(|model| model.name());
        unique(
            "checker",
            models.chain(self.checkers.iter().map(|checker| checker.name())),
        )?;
        let faults = FaultKind::ALL.into_iter().map(FaultKind::name).chain(["none"]);
        unique("fault", faults.chain(self.faults.iter().map(|fault| fault.name)))?;
        if let Some(fault) = self
            .faults
            .iter()
            .find(|fault| fault.targets.iter().all(|set| *set == NodeSet::Named))
        {
            return Err(format!(
                "the fault {} has no targets; add one, such as NodeSet::One",
                fault.name
            ));
        }
        let unknown = |user: &str, name: &str| {
            format!("{user} refers to the unknown workload `{name}`; register it, or correct the name")
        };
        for workload in &self.workloads {
            if let Some(name) = workload
                .requests_of
                .filter(|name| self.registered_workload(name).is_none())
            {
                return Err(unknown(workload.name, name));
            }
        }
        for system in &self.systems {
            let (name, properties) = (system.name(), system.properties());
            if let Some(workload) = properties
                .workloads
                .iter()
                .copied()
                .flatten()
                .find(|name| self.registered_workload(name).is_none())
            {
                return Err(unknown(name, workload));
            }
            if system.read_modes().is_empty() || properties.workloads.is_some_and(<[_]>::is_empty) {
                return Err(format!(
                    "the system {name} needs at least one read mode and one workload; add them"
                ));
            }
            for action in properties.actions {
                action
                    .name
                    .parse::<Name>()
                    .map_err(|error| format!("the system {name}: {error}"))?;
            }
            if let Some(Err(error)) = properties.versions.map(str::parse::<VersionScope>) {
                return Err(format!("the system {name}: {error}"));
            }
        }
        Ok(())
    }

    /// All systems.
    #[must_use]
    pub fn systems(&self) -> &[TestedSystem] {
        self.with_catalog.get_or_init(|| {
            let names = CATALOG
                .iter()
                .map(|(name, _)| *name)
                .filter(|name| !self.replaces(name));
            let catalog = names.filter_map(|name| {
                let file = catalog_spec(name)?.ok()?;
                let driver = self
                    .drivers
                    .iter()
                    .find(|driver| Some(driver.name()) == file.client.as_ref().map(FileClient::driver))?;
                file.register(*driver, file.package_directory().as_deref()).ok()
            });
            self.systems.iter().cloned().chain(catalog).collect()
        })
    }

    /// Whether a registered system has this name, and so takes the place of one of the catalog.
    pub(crate) fn replaces(&self, name: &str) -> bool {
        self.registered(name).is_some()
    }

    /// The bundled or added system with this name. Unlike [`Self::systems`], this does not parse the catalog.
    pub(super) fn registered(&self, name: &str) -> Option<TestedSystem> {
        self.systems.iter().find(|system| system.name() == name).cloned()
    }

    /// All drivers.
    #[must_use]
    pub fn drivers(&self) -> &[&'static dyn Driver] {
        &self.drivers
    }

    /// All workloads.
    #[must_use]
    pub fn workloads(&self) -> &[&'static Workload] {
        &self.workloads
    }

    /// The workload of this name, which may be Maelstrom's.
    #[must_use]
    pub fn registered_workload(&self, name: &str) -> Option<&'static Workload> {
        self.workloads
            .iter()
            .copied()
            .find(|workload| workload.is_named(name))
    }

    /// The built-in fault types, and those that were added.
    #[must_use]
    pub fn fault_kinds(&self) -> Vec<FaultKind> {
        let added = self.faults.iter().copied().map(FaultKind::Custom);
        FaultKind::ALL.into_iter().chain(added).collect()
    }

    /// The custom checkers.
    #[must_use]
    pub fn checkers(&self) -> &[&'static dyn Checker] {
        &self.checkers
    }
}

/// Checks that the names differ, and that they can appear in options and file names.
fn unique<'a>(kind: &str, names: impl Iterator<Item = &'a str>) -> Result<(), String> {
    let mut seen = BTreeSet::new();
    for name in names {
        if name.is_empty()
            || !name
                .chars()
                .all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-')
        {
            return Err(format!(
                "`{name}` is not a valid {kind} name; use lowercase letters, digits and hyphens"
            ));
        }
        if !seen.insert(name) {
            return Err(format!("the {kind} name `{name}` is taken; choose another"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::workload::ops::ECHO;

    fn problem(workload: Workload) -> String {
        let registry = Registry::default().with_workload(Box::leak(Box::new(workload)));
        registry.check().unwrap_err()
    }

    #[test]
    fn names_must_be_valid_unique_and_known() {
        assert_eq!(Registry::default().check(), Ok(()));
        let named = |name| Workload::new(name, "", &ECHO);
        assert!(problem(named("lin-kv")).contains("`lin-kv` is taken"));
        assert!(problem(named("a,b")).contains("not a valid workload name"));
        let like_nothing = Workload {
            requests_of: Some("nothing"),
            ..named("ping")
        };
        assert!(problem(like_nothing).contains("unknown workload `nothing`"));
    }
}
