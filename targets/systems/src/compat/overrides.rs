//! Applies the overrides of the deprecated methods of [`System`].
#![expect(deprecated, reason = "this is the only caller of those methods")]

use std::collections::BTreeMap;
use std::process::Command;

use super::{Definition, Dialect, Enough};
use crate::{MembershipChanges, MutantInfo, NodeSpec, Properties, ReadModeInfo, System, SystemSpec};

/// A system whose properties are what its deprecated methods return.
struct Overridden {
    inner: &'static dyn System,
    workloads: Option<Vec<&'static str>>,
    modes_that_trust_nodes: Vec<&'static str>,
    register_only_modes: Vec<&'static str>,
}

impl dyn System {
    /// The same system, whose [`properties`](System::properties) include its overrides of deprecated methods.
    #[doc(hidden)]
    pub fn with_overrides(&'static self) -> &'static dyn System {
        let modes = |selects: fn(&Self, &ReadModeInfo) -> bool| {
            let selected = self.read_modes().iter().filter(|mode| selects(self, mode));
            selected.map(|mode| mode.name).collect()
        };
        Box::leak(Box::new(Overridden {
            inner: self,
            workloads: self.workloads(),
            modes_that_trust_nodes: modes(System::trusts_nodes),
            register_only_modes: modes(System::is_for_registers),
        }))
    }
}

/// These properties are function pointers, which cannot refer to an override.
impl dyn System + '_ {
    /// Calls [`Properties::byzantine_nodes_max`], or the method that overrides it.
    pub fn byzantine_nodes_max(&self, voters: usize) -> usize {
        self.traitors_borne(voters)
    }

    /// Calls [`Properties::fallback_claim`], or the method that overrides it.
    pub fn fallback_claim(&self, mode: &ReadModeInfo) -> Option<&'static str> {
        self.isolation(mode)
    }

    /// Calls [`Properties::write_quorum`], or the method that overrides it.
    pub fn write_quorum(
        &self,
        voters: u16,
        spans_objects: bool,
        options: &BTreeMap<String, String>,
    ) -> Option<usize> {
        Some(self.enough(voters, spans_objects, options)?.writes)
    }
}

macro_rules! forward {
    ($(fn $name:ident($($argument:ident: $type:ty),*) -> $result:ty;)*) => {$(
        fn $name(&self, $($argument: $type),*) -> $result {
            self.inner.$name($($argument),*)
        }
    )*};
}

impl System for Overridden {
    fn properties(&self) -> Properties<'_> {
        let (system, declared) = (self.inner, self.inner.properties());
        Properties {
            driver: match system.dialect() {
                dialect if dialect == Dialect::of(declared.driver) => declared.driver,
                dialect => dialect.driver(),
            },
            workloads: self.workloads.as_deref(),
            modes_that_trust_nodes: &self.modes_that_trust_nodes,
            register_only_modes: &self.register_only_modes,
            versions: system.versions(),
            default_size: system.usual_size(),
            simulated_voters: system.simulated_voters(),
            has_leader: system.tells_roles(),
            has_cas: system.has_cas(),
            is_eventual: system.is_eventual(),
            rate_max: system.rate_max(),
            file: system.own(),
            release: system.released(),
            clocks: system.clocks(),
            needs_real_disks: system.needs_real_disks(),
            ..declared
        }
    }

    fn spec(&self) -> Option<&SystemSpec> {
        self.inner
            .spec()
            .or_else(|| super::spec_of(self.definition(), self.inner.own()))
    }

    fn has_sessions(&self) -> bool {
        let (driver, declared) = (self.properties().driver, self.inner.properties().driver);
        self.inner.has_sessions() || driver.has_sessions() && !declared.has_sessions()
    }

    forward! {
        fn name() -> &'static str;
        fn summary() -> &'static str;
        fn read_modes() -> &'static [ReadModeInfo];
        fn node_command(spec: &NodeSpec<'_>) -> Command;
        fn definition() -> Option<&Definition>;
        fn check_option(name: &str, value: &str) -> Result<(), String>;
        fn check_cluster(voters: u16, options: &BTreeMap<String, String>) -> Result<Vec<String>, String>;
        fn mutants() -> &'static [MutantInfo];
        fn era() -> &'static str;
        fn has_observers() -> bool;
        fn has_election_safety() -> bool;
        fn coming_and_going() -> MembershipChanges;
        fn is_bundled() -> bool;
        fn traitors_borne(voters: usize) -> usize;
        fn isolation(mode: &ReadModeInfo) -> Option<&'static str>;
        fn enough(voters: u16, spans_objects: bool, options: &BTreeMap<String, String>) -> Option<Enough>;
    }
}
