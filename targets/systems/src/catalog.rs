//! The system files that are embedded in the executable.

use splitbrain_drivers::Driver;

use crate::TestedSystem;
use crate::file::{SystemFileError, SystemSpec};
use crate::released::{find, unknown_version};

macro_rules! files {
    ($dir:literal: $($name:literal)*) => {
        &[$(($name, include_str!(concat!("../", $dir, "/", $name, ".toml")))),*]
    };
}

/// The name and text of each system file in the catalog.
pub const CATALOG: &[(&str, &str)] = files! {
    "catalog": "etcd" "zookeeper" "nats" "postgresql" "mariadb" "galera"
    "valkey-sentinel" "valkey-cluster" "mongodb" "mongodb-sharded" "patroni" "seaweedfs" "minio" "rabbitmq" "consul"
};

/// The name and text of each starter: a template system file for a driver, or for an existing cluster.
pub const STARTERS: &[(&str, &str)] = files! {
    "starters": "resp" "s3" "amqp" "http" "postgres" "mysql" "etcd" "zookeeper" "nats" "command" "json-lines" "ssh"
};

/// The programs that accompany a starter, as starter name, file name and file text.
pub const CLIENT_FILES: &[(&str, &str, &str)] = &[
    ("command", "client.py", include_str!("../starters/client.py")),
    ("command", "splitbrain.py", PYTHON_HELPER),
    ("json-lines", "node.py", include_str!("../starters/node.py")),
    ("json-lines", "splitbrain.py", PYTHON_HELPER),
    ("ssh", "ssh-fault.sh", include_str!("../starters/ssh-fault.sh")),
];

pub(crate) const PYTHON_HELPER: &str = include_str!("../starters/splitbrain.py");

/// The JSON Schema of system files.
pub const SCHEMA: &str = include_str!("../system.schema.json");

/// Parses the catalog's system file for `NAME` or `NAME@VERSION`. Returns `None` if the catalog has no such
/// system.
#[must_use]
pub fn catalog_spec(name: &str) -> Option<Result<SystemSpec, SystemFileError>> {
    let (base, version) = name
        .split_once('@')
        .map_or((name, None), |(base, version)| (base, Some(version)));
    let (_, text) = CATALOG.iter().find(|(known, _)| *known == base)?;
    Some(SystemSpec::parse(text).and_then(|mut spec| {
        if let (Some(version), Some(server)) = (version, &mut spec.server) {
            let releases = &server.releases();
            find(releases, version).ok_or_else(|| SystemFileError::Wrong(unknown_version(base, releases)))?;
            server.version = Some(version.to_owned());
            name.clone_into(&mut spec.name);
        }
        let (Some(version), Some(install)) = (version, &mut spec.install) else {
            return Ok(spec);
        };
        if !version.starts_with(|c: char| c.is_ascii_digit())
            || !version.chars().all(|c| c.is_ascii_alphanumeric() || c == '.')
        {
            let message = format!(
                "the version is invalid; write one such as {base}@{}",
                install.version
            );
            return Err(SystemFileError::Wrong(message));
        }
        version.clone_into(&mut install.version);
        name.clone_into(&mut spec.name);
        Ok(spec)
    }))
}

/// A system that the catalog is known to have.
pub(crate) fn catalog_system(name: &str, driver: &'static dyn Driver) -> TestedSystem {
    let spec = catalog_spec(name).and_then(Result::ok);
    spec.and_then(|it| it.register(driver, None).ok())
        .expect("the catalog is valid")
}
