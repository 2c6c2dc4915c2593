//! The types by which Rust programs refer to six systems of the catalog. Unlike a registered file, they start a node without a
//! supervisor, so that a program can run their commands itself or wrap them in a [`System`] of its own.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;
use std::sync::OnceLock;

use splitbrain_drivers::sql::{mysql, postgresql};
use splitbrain_drivers::{Driver, etcd, nats, zookeeper};

use crate::catalog::catalog_spec;
use crate::file::{Cluster, Site};
use crate::installation::{Missing, PROGRAM};
use crate::released::Release;
use crate::system::{NodeSpec, Program, Properties, ReadModeInfo, System};

/// Enters the data directory, writes each pair of a path and its content, and executes the words after `--`.
const START: &str = r#"set -e; mkdir -p "$1"; cd "$1"; shift
while [ "$1" != -- ]; do mkdir -p "${1%/*}"; printf %s "$2" >"$1"; chmod 700 "$1"; shift 2; done
shift; exec "$@""#;

fn node_command(system: &dyn System, driver: &'static dyn Driver, spec: &NodeSpec<'_>) -> Command {
    let file = system.spec().expect("a file describes it");
    let program = spec
        .program
        .map(|path| (PROGRAM.to_owned(), path.display().to_string()));
    let options: Vec<_> = program.into_iter().chain(spec.options.iter().cloned()).collect();
    let data = std::path::absolute(spec.data).unwrap_or_else(|_| spec.data.to_owned());
    let site = Site {
        data: &|_| data.clone(),
        ..Site::sample(spec.nodes.len() as u16, &options, None)
    };
    let cluster = Cluster {
        spares: 0,
        observers: spec.observers.len() as u16,
        ip: &|id| spec.nodes[usize::from(id.0) - 1].client.ip(),
        needs_secrets: false,
        placement: None,
    };
    let plan = file
        .render(driver, &site, cluster)
        .expect("the templates of the catalog are valid");
    let node = &plan.nodes[usize::from(spec.id.0) - 1];
    let mut command = Command::new("sh");
    command.args(["-c", START, "start"]).arg(&data);
    for (path, content, _) in &node.files {
        command.arg(path).arg(content);
    }
    command.arg("--");
    if node.unprivileged {
        command.args([
            "unshare",
            "--user",
            "--map-user=65534",
            "--map-group=65534",
            "--ipc",
        ]);
    }
    command
        .args(&node.processes[0].words)
        .envs(node.processes[0].env.iter().cloned());
    command
}

macro_rules! external {
    ($($(#[$doc:meta])* $type:ident = $name:literal, $driver:expr;)*) => {$(
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, Default)]
        pub struct $type;

        impl $type {
            fn registered() -> &'static dyn System {
                static SYSTEM: OnceLock<&'static dyn System> = OnceLock::new();
                *SYSTEM.get_or_init(|| {
                    let spec = catalog_spec($name).and_then(Result::ok);
                    spec.and_then(|it| it.register($driver, None).ok()).expect("the catalog is valid")
                })
            }
        }

        impl System for $type {
            fn name(&self) -> &'static str {
                $name
            }

            fn summary(&self) -> &'static str {
                Self::registered().summary()
            }

            fn read_modes(&self) -> &'static [ReadModeInfo] {
                Self::registered().read_modes()
            }

            fn properties(&self) -> Properties<'_> {
                Properties {
                    driver: $driver,
                    file: None,
                    program: self,
                    membership: Properties::DEFAULT.membership,
                    ..Self::registered().properties()
                }
            }

            fn check_option(&self, name: &str, value: &str) -> Result<(), String> {
                Self::registered().check_option(name, value)
            }

            fn check_cluster(&self, voters: u16, options: &BTreeMap<String, String>) -> Result<Vec<String>, String> {
                Self::registered().check_cluster(voters, options)
            }

            fn node_command(&self, spec: &NodeSpec<'_>) -> Command {
                node_command(Self::registered(), $driver, spec)
            }
        }

        impl Program for $type {
            fn missing(&self, program: Option<&Path>) -> Option<Missing> {
                Self::registered().properties().program.missing(program)
            }

            fn version_command(&self, program: Option<&Path>) -> Option<Command> {
                Self::registered().properties().program.version_command(program)
            }

            fn releases(&self) -> &'static [Release] {
                Self::registered().properties().program.releases()
            }
        }
    )*};
}

external! {
    /// The catalog's `etcd`.
    Etcd = "etcd", &etcd::Etcd;
    /// The catalog's `zookeeper`.
    ZooKeeper = "zookeeper", &zookeeper::ZooKeeper;
    /// The catalog's `nats`.
    Nats = "nats", &nats::NATS;
    /// The catalog's `postgresql`.
    PostgreSql = "postgresql", &postgresql::POSTGRES;
    /// The catalog's `mariadb`.
    MariaDb = "mariadb", &mysql::MYSQL;
    /// The catalog's `galera`.
    Galera = "galera", &mysql::MYSQL;
}
