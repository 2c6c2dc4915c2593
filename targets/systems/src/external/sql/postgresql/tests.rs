use std::net::IpAddr;

use splitbrain_consensus::NodeId;

use super::*;

/// The arguments that node `id` of three is started with, of which the first is the primary.
fn arguments(id: u16, options: &[(String, String)]) -> Vec<String> {
    let nodes = [1, 2, 3].map(|id| NodeAddrs::at(NodeId(id), IpAddr::from([10, 77, 0, id as u8])));
    let command = PostgreSql.node_command(&NodeSpec {
        binary: Path::new("splitbrain"),
        id: NodeId(id),
        nodes: &nodes,
        members: &[NodeId(1)],
        observers: &[NodeId(2), NodeId(3)],
        data: Path::new("data"),
        seed: 7,
        mutant: None,
        options,
        log: "info",
        clock_control: None,
        services: None,
        program: Some(Path::new("/opt/pg/bin/postgres")),
    });
    let told = command.get_args().map(|arg| arg.to_string_lossy().into_owned());
    told.collect()
}

#[test]
fn a_standby_copies_the_primary_which_copies_nobody() {
    let source = |id| {
        let told = arguments(id, &[]);
        let folder = told.iter().position(|arg| arg == "data/postgresql").unwrap();
        assert_eq!(told[folder - 1], "/opt/pg/bin");
        told[folder + 1].clone()
    };
    assert_eq!(source(1), "");
    assert_eq!(
        source(3),
        "host=10.77.0.1 port=7000 user=splitbrain dbname=postgres"
    );
}

#[test]
fn a_server_listens_in_the_network_of_the_run_alone() {
    let told = arguments(2, &[("fsync".to_owned(), "0".to_owned())]);
    for setting in [
        "listen_addresses=10.77.0.2",
        "port=7000",
        "unix_socket_directories=",
        "fsync=0",
    ] {
        assert!(
            told.iter().any(|arg| arg == setting),
            "{setting} is not in {told:?}"
        );
    }
}

#[test]
fn several_primaries_are_refused_with_what_to_give_instead() {
    let check = |voters| PostgreSql.check_cluster(voters, &BTreeMap::new());
    assert_eq!(check(1), Ok(Vec::new()));
    assert!(check(3).unwrap_err().contains("--nodes 1 --observers 2"));
}
