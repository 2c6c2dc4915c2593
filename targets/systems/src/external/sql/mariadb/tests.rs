use std::net::IpAddr;

use splitbrain_consensus::NodeId;

use super::*;
use crate::system::NodeAddrs;

#[test]
fn a_server_is_told_its_place_and_every_setting() {
    let nodes = [NodeAddrs::at(NodeId(1), IpAddr::from([10, 77, 0, 1]))];
    let options = [SNAPSHOT_ISOLATION, SYNC_BINLOG].map(|name| (name.to_owned(), "1".to_owned()));
    let spec = NodeSpec {
        binary: Path::new("splitbrain"),
        id: NodeId(1),
        nodes: &nodes,
        members: &[NodeId(1)],
        observers: &[],
        data: Path::new("data"),
        seed: 7,
        mutant: None,
        options: &options,
        log: "info",
        clock_control: None,
        services: None,
        program: None,
    };
    let told = configuration(&spec, Path::new("data"));
    for setting in [
        "--bind-address=10.77.0.1",
        "--port=7000",
        "--log-bin=binlog",
        "--sync_binlog=1",
        "--innodb_snapshot_isolation=1",
        "--innodb_flush_log_at_trx_commit=1",
    ] {
        assert!(
            told.iter().any(|arg| arg == setting),
            "{setting} is not in {told:?}"
        );
    }
    let by_default = configuration(&NodeSpec { options: &[], ..spec }, Path::new("data"));
    assert!(
        !by_default.concat().contains(SNAPSHOT_ISOLATION) && !by_default.concat().contains("binlog"),
        "{by_default:?}"
    );
}

#[test]
fn snapshot_isolation_is_rejected_for_a_server_that_lacks_it() {
    // Its help lists nothing.
    let program = (PROGRAM.to_owned(), "/bin/true".to_owned());
    let setting = (SNAPSHOT_ISOLATION.to_owned(), "1".to_owned());
    assert_eq!(
        MariaDb.check_cluster(1, &[program.clone()].into()),
        Ok(Vec::new())
    );
    let error = MariaDb.check_cluster(1, &[program, setting].into()).unwrap_err();
    assert!(
        error.contains("does not support innodb_snapshot_isolation"),
        "{error}"
    );
}
