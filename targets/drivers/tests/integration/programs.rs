//! Client programs and the client half of Python workloads. None of these programs opens a connection.

use std::fs;
use std::net::SocketAddr;

use serde_json::{Value, json};
use splitbrain_drivers::Driver as _;

use crate::{configure_cluster, two_hosts};

fn unused_addr() -> SocketAddr {
    ([127, 0, 0, 1], 7000).into()
}

#[tokio::test]
async fn a_program_is_directed_to_the_node_that_host_names() {
    for (name, host) in [("n1", Value::Null), ("n2", json!("n2"))] {
        let client = json!({
            "driver": "command",
            "command": ["sh", "-c", r#"read -r line; echo "$line" >&2"#],
            "host": name,
            "status": {"command": ["true"]},
        });
        let logs = tempfile::tempdir().unwrap();
        let (driver, at) = configure_cluster(&client, &two_hosts(unused_addr()), 7000, logs.path(), None);
        // It returns when the program's output ends.
        drop(driver.connect(at, "c1").await.unwrap());
        let init = fs::read(logs.path().join("clients.log")).unwrap();
        let init: Value = serde_json::from_slice(&init).unwrap();
        assert_eq!(init["dest"], name);
        assert_eq!(init["body"]["host"], host);
        assert_eq!(init["body"]["node_id"], "n1");
    }
}
