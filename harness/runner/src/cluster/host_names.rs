//! Makes the names of the nodes resolve, by mounting another `/etc/hosts` in the sandbox.

use std::fs;
use std::io;

use nix::mount::{MsFlags, mount};
use splitbrain_nemesis::network::address;
use splitbrain_nemesis::node::Node;
use splitbrain_systems::NodePlan;

const HOSTS: &str = "/etc/hosts";
/// In the sandbox's own `/run`.
const COPY: &str = "/run/hosts";
/// The entries of the nodes alone, for containers.
pub(super) const NODES: &str = "/run/node-hosts";

/// Must be called inside the sandbox, whose mounts are private. `plans` is empty for a file in the short form.
pub(super) fn publish(nodes: &[Node], plans: &[NodePlan]) -> io::Result<()> {
    let names = |node: &Node| {
        plans
            .get(node.index())
            .map_or_else(|| node.to_string(), |plan| plan.names(plans).join(" "))
    };
    let entries: String = nodes
        .iter()
        .map(|node| format!("{} {}\n", address(*node), names(node)))
        .collect();
    fs::write(NODES, &entries)?;
    fs::write(COPY, entries + &fs::read_to_string(HOSTS)?)?;
    Ok(mount(
        Some(COPY),
        HOSTS,
        None::<&str>,
        MsFlags::MS_BIND,
        None::<&str>,
    )?)
}
