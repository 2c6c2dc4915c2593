use std::net::IpAddr;

use splitbrain_consensus::NodeId;

use super::*;
use crate::system::NodeAddrs;

/// The arguments that node `id` of three is started with.
fn arguments(id: u16) -> Vec<String> {
    let nodes = [1, 2, 3].map(|id| NodeAddrs::at(NodeId(id), IpAddr::from([10, 77, 0, id as u8])));
    let command = Galera.node_command(&NodeSpec {
        binary: Path::new("splitbrain"),
        id: NodeId(id),
        nodes: &nodes,
        members: &[1, 2, 3].map(NodeId),
        observers: &[],
        data: Path::new("data"),
        seed: 7,
        mutant: None,
        options: &[("innodb_flush_log_at_trx_commit".to_owned(), "0".to_owned())],
        log: "info",
        clock_control: None,
        services: None,
        program: None,
    });
    let told = command.get_args().map(|arg| arg.to_string_lossy().into_owned());
    told.collect()
}

#[test]
fn servers_know_each_other_and_listen_in_the_network_of_the_run_alone() {
    let told = arguments(2);
    for setting in [
        "--bind-address=10.77.0.2",
        "--wsrep-cluster-address=gcomm://10.77.0.1:7001,10.77.0.2:7001,10.77.0.3:7001",
        "--wsrep-node-address=10.77.0.2:7001",
        "--innodb_flush_log_at_trx_commit=0",
    ] {
        assert!(
            told.iter().any(|arg| arg == setting),
            "{setting} is not in {told:?}"
        );
    }
    let group = told.last().unwrap();
    assert!(group.contains("gmcast.listen_addr=tcp://10.77.0.2:7001;ist.recv_addr=10.77.0.2:7002;"));
}

/// They form it only if they agree on it.
#[test]
fn servers_begin_with_one_component_and_each_with_a_name_of_its_own() {
    let components = [1, 2, 3].map(|id| {
        let told = arguments(id);
        let component = told.iter().find(|arg| arg.starts_with("my_uuid")).unwrap();
        let (name, view) = component.split_once('\n').unwrap();
        (
            name.replace("my_uuid", "member").replace("LIFE", "000") + " 0",
            view.to_owned(),
        )
    });
    for (name, view) in &components {
        assert_eq!(view, &components[0].1);
        assert_eq!(view.matches(name.as_str()).count(), 1, "{name} is not in {view}");
    }
}
