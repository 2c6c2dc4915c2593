//! The conformance suite: every scenario, for every driver, through a relay in front of a real server or a mock.
//!
//! `rows` has one row per driver, `scenarios` the columns, and `probes` the operations that each cell performs.

mod mocks;
mod probes;
mod relay;
mod rows;
mod run;
mod scenarios;
mod servers;

use std::sync::Arc;

use splitbrain_drivers::DRIVERS;
use tokio::task::JoinSet;

use rows::Row;
use run::Target;
use scenarios::Scenario;

/// Runs all cells of a row against one server, and reports every one that fails.
async fn conforms(row: &'static Row, test: &'static str) {
    if let Ok(addr) = std::env::var(scenarios::TRUSTED_SERVER) {
        return scenarios::connect_to_trusted_server(row, addr.parse().unwrap()).await;
    }
    let target = Arc::new(Target::start(row, test).await);
    let mut cells = JoinSet::new();
    for scenario in Scenario::ALL {
        if let Some((_, reason)) = row.not_applicable.iter().find(|(it, _)| *it == scenario) {
            eprintln!("{scenario:?} does not apply: {reason}");
            continue;
        }
        for probe in scenario.probes(target.probes()) {
            let name = format!("{scenario:?}, {}", probe.name);
            let task = tokio::spawn(scenario.check(Arc::clone(&target), probe));
            cells.spawn(async move { task.await.err().map(|error| format!("{name}: {error}")) });
        }
    }
    let failures: Vec<String> = cells.join_all().await.into_iter().flatten().collect();
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

/// Defines the test of each row, and the list of the rows that have one.
macro_rules! suite {
    ($($(#[$attribute:meta])* $test:ident: $row:ident,)*) => {
        const TESTED: &[&Row] = &[$(&rows::$row),*];
        $(
            #[tokio::test]
            $(#[$attribute])*
            async fn $test() {
                conforms(&rows::$row, concat!("conformance::", stringify!($test))).await;
            }
        )*
    };
}

suite! {
    amqp: AMQP,
    http: HTTP,
    json_lines: JSON_LINES,
    s3: S3,
    #[ignore = "needs python3; run make test-smoke"]
    command: COMMAND,
    #[ignore = "needs python3; run make test-smoke"]
    python_workload: PYTHON_WORKLOAD,
    #[ignore = "needs etcd; run make test-smoke"]
    etcd: ETCD,
    #[ignore = "needs MongoDB; run make test-smoke"]
    mongodb: MONGODB,
    #[ignore = "needs MariaDB; run make test-smoke"]
    mysql: MYSQL,
    #[ignore = "needs NATS; run make test-smoke"]
    nats: NATS,
    #[ignore = "needs PostgreSQL; run make test-smoke"]
    postgres: POSTGRES,
    #[ignore = "needs Valkey; run make test-smoke"]
    resp: RESP,
    #[ignore = "needs ZooKeeper; run make test-smoke"]
    zookeeper: ZOOKEEPER,
}

#[test]
fn every_driver_has_a_row() {
    for name in DRIVERS.iter().map(|driver| driver.name()) {
        assert!(
            TESTED.iter().any(|row| (row.client)()["driver"] == name),
            "the driver {name} is not in the conformance suite; add it to rows.rs and to `suite!`"
        );
    }
}
