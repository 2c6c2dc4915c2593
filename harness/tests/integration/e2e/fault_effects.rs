//! A type of fault counts only if it affected the system's own traffic or files.

use crate::support::{Workspace, assert_contains};

/// Each node sends datagrams to the listed `receivers`.
const SENDERS: &str = r#"
name = "senders"
nodes = 3
options = { receivers = "" }
test = [{ command = ["sleep", "0.2"] }]
[[process]]
command = ["bash", "-c", "while :; do for n in {{ receivers | replace('-', ' ') }}; do echo >/dev/udp/10.77.0.$n/9; done; sleep 0.02; done"]
"#;

/// Only the last node has files.
const ONE_DATABASE: &str = r#"
name = "service"
nodes = 3
test = [{ command = ["sleep", "0.2"] }]
group = [{ name = "db", count = 1 }]
process = [
    { command = ["sleep", "1000"] },
    { group = "db", command = ["sh", "-c", "while :; do echo >>{{ data }}/rows; sync {{ data }}/rows; sleep 0.02; done"] },
]
"#;

fn run(system: &str, faults: &[&str], options: &str, code: i32) -> String {
    let workspace = Workspace::with_faults(faults);
    workspace.write("system.toml", system);
    let line = format!(
        "system.toml --schedule faults.toml --time-limit {}s{options}",
        2 * faults.len()
    );
    workspace.run(&line, code).0.reason
}

/// Asserts that each of these faults has an effect if the nodes communicate, and that none has otherwise.
fn assert_needs_traffic(faults: &[&str]) {
    run(SENDERS, faults, " --option receivers=1-2-3", 0);
    let reason = run(SENDERS, faults, "", 3);
    for kind in faults.iter().filter_map(|fault| fault.split(' ').next()) {
        assert_contains(
            &reason,
            &[&format!(
                "{kind} had no effect, because the system sent no packets"
            )],
        );
    }
}

#[test]
fn a_network_fault_needs_packets_of_the_system() {
    assert_needs_traffic(&[
        "partition one 300ms 1300ms",
        "cut reset 2s 3s",
        "loss 30-percent 4s 5s",
    ]);
}

#[test]
fn a_queued_or_flapping_link_needs_packets_of_the_system() {
    assert_needs_traffic(&[
        "delay all-links 300ms 1300ms",
        "hold one 2s 3s",
        "cut flapping 3500ms 5500ms",
    ]);
}

#[test]
#[ignore = "needs tc; run make test-systems"]
fn a_slow_link_needs_packets_of_the_system() {
    assert_needs_traffic(&["slow all-links 300ms 1500ms"]);
}

#[test]
#[ignore = "needs /dev/fuse; run make test-systems"]
fn a_disk_fault_needs_the_files_of_any_node_once() {
    let (stateless, database) = ("power one 300ms 1s n1", "power one 2s 3s n4");
    assert_contains(
        &run(ONE_DATABASE, &[stateless, database], "", 0),
        &["1 more had no effect"],
    );
    assert_eq!(
        run(ONE_DATABASE, &[stateless, "slow-disk one 2s 3s n4"], "", 3),
        "power had no effect, because n1 wrote nothing to the disk"
    );
}

#[test]
#[ignore = "needs /dev/fuse; run make test-systems"]
fn a_slow_disk_is_only_a_limit_if_no_node_syncs() {
    let without_syncs = ONE_DATABASE.replace("sync {{ data }}/rows; ", "");
    run(&without_syncs, &["slow-disk one 300ms 1s n4"], "", 0);
    run(ONE_DATABASE, &["slow-disk one 300ms 1s n1"], "", 3);
}
