//! A system that was written for release 3574462 overrides methods that are now deprecated.
#![expect(deprecated, reason = "they are the subject of the test")]

use std::collections::BTreeMap;
use std::process::Command;

use splitbrain_runner::config::catalog;
use splitbrain_runner::config::registry::Registry;
use splitbrain_systems::{Dialect, Enough, NodeSpec, Raft, ReadModeInfo, System};

struct Old;

impl System for Old {
    fn name(&self) -> &'static str {
        "old"
    }

    fn summary(&self) -> &'static str {
        ""
    }

    fn read_modes(&self) -> &'static [ReadModeInfo] {
        Raft.read_modes()
    }

    fn node_command(&self, _spec: &NodeSpec<'_>) -> Command {
        Command::new("old")
    }

    fn dialect(&self) -> Dialect {
        Dialect::Etcd
    }

    fn workloads(&self) -> Option<Vec<&str>> {
        Some(vec!["set"])
    }

    fn tells_roles(&self) -> bool {
        false
    }

    fn is_for_registers(&self, mode: &ReadModeInfo) -> bool {
        mode.name == "lease"
    }

    fn enough(&self, voters: u16, _: bool, _: &BTreeMap<String, String>) -> Option<Enough> {
        Some(Enough {
            reads: 1,
            writes: voters.into(),
        })
    }
}

#[test]
fn the_overrides_of_a_registered_system_take_effect() {
    let registry = Registry::default().with_system(&Old);
    let system = *registry.systems().iter().find(|it| it.name() == "old").unwrap();
    let properties = system.properties();
    assert_eq!((properties.driver.name(), properties.has_leader), ("etcd", false));
    assert_eq!(properties.register_only_modes, ["lease"]);
    assert_eq!(system.write_quorum(5, false, &BTreeMap::new()), Some(5));
    assert_eq!(catalog::workload_of(system, None).unwrap().name, "set");
}
