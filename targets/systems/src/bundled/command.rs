//! The command that starts a node of a bundled system.

use std::process::Command;

use splitbrain_consensus::NodeId;

use crate::system::NodeSpec;

/// Builds the command for a node of a bundled system: the hidden `node` subcommand of the harness's own
/// executable.
pub(super) fn bundled_command(protocol: &str, spec: &NodeSpec<'_>) -> Command {
    let mut command = Command::new(spec.binary);
    // Under a memory fault, a panic before the node has installed its own hook would deadlock while printing a backtrace.
    command.env("RUST_BACKTRACE", "0");
    let list = |nodes: &[NodeId]| {
        let numbers: Vec<_> = nodes.iter().map(|NodeId(id)| id.to_string()).collect();
        numbers.join(",")
    };
    command
        .args(["node", "--protocol", protocol])
        .arg(format!("--id={}", spec.id.0))
        .arg(format!("--members={}", list(spec.members)))
        .arg(format!("--client-addr={}", spec.addrs().client))
        .arg(format!("--seed={}", spec.seed))
        .arg(format!("--log={}", spec.log))
        .arg("--data")
        .arg(spec.data);
    if !spec.observers.is_empty() {
        command.arg(format!("--observers={}", list(spec.observers)));
    }
    if let Some(path) = spec.clock_control {
        command.arg("--clock-control").arg(path);
    }
    for node in spec.nodes {
        command.arg(format!("--peer={}={}", node.id.0, node.peer));
    }
    if let Some(mutant) = spec.mutant {
        command.arg(format!("--mutant={mutant}"));
    }
    for (key, value) in spec.options {
        command.arg(format!("--option={key}={value}"));
    }
    command
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;
    use std::path::Path;

    use super::*;
    use crate::{NodeAddrs, Raft, System as _};

    #[test]
    fn a_node_command_has_all_required_arguments() {
        let ip = |last| IpAddr::from([10, 77, 0, last]);
        let nodes = [NodeAddrs::at(NodeId(1), ip(1)), NodeAddrs::at(NodeId(2), ip(2))];
        let command = Raft.node_command(&NodeSpec {
            binary: Path::new("splitbrain"),
            id: NodeId(2),
            nodes: &nodes,
            members: &[NodeId(2)],
            observers: &[NodeId(1)],
            data: Path::new("data"),
            seed: 7,
            mutant: Some("commit-older-term"),
            options: &[("heartbeat_ms".to_owned(), "20".to_owned())],
            log: "info",
            clock_control: Some(Path::new("clock")),
            services: None,
            program: None,
        });
        let args: Vec<_> = command.get_args().map(|arg| arg.to_str().unwrap()).collect();
        let expected = [
            "node",
            "--protocol",
            "raft",
            "--id=2",
            "--members=2",
            "--client-addr=10.77.0.2:7000",
            "--seed=7",
            "--log=info",
            "--data",
            "data",
            "--observers=1",
            "--clock-control",
            "clock",
            "--peer=1=10.77.0.1:7001",
            "--peer=2=10.77.0.2:7001",
            "--mutant=commit-older-term",
            "--option=heartbeat_ms=20",
        ];
        assert_eq!(args, expected);
    }
}
