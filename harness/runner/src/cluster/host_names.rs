//! Makes the names of the nodes resolve, by mounting another `/etc/hosts` in the sandbox.

use std::fs;
use std::io;

use nix::mount::{MsFlags, mount};
use splitbrain_nemesis::network::address;
use splitbrain_nemesis::node::Node;

const HOSTS: &str = "/etc/hosts";
/// In the sandbox's own `/run`.
const COPY: &str = "/run/hosts";

/// Must be called inside the sandbox, whose mounts are private.
pub(super) fn publish(nodes: &[Node]) -> io::Result<()> {
    let entries = nodes.iter().map(|node| format!("{} {node}\n", address(*node)));
    let entries: Vec<String> = entries.chain([fs::read_to_string(HOSTS)?]).collect();
    fs::write(COPY, entries.concat())?;
    Ok(mount(
        Some(COPY),
        HOSTS,
        None::<&str>,
        MsFlags::MS_BIND,
        None::<&str>,
    )?)
}
