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

/// n1 has no files, n2 syncs its file, and n3 does not.
const WRITERS: &str = r#"
name = "writers"
nodes = 3
test = [{ command = ["sleep", "0.2"] }]
process = [
    { if = "index == 0", command = ["sleep", "1000"] },
    { if = "index == 1", command = ["sh", "-c", "while :; do echo >>rows; sync rows; sleep 0.02; done"] },
    { if = "index == 2", command = ["sh", "-c", "while :; do echo >>rows; sleep 0.02; done"] },
]
"#;

fn run(faults: &[&str], options: &str, code: i32) -> String {
    let workspace = Workspace::with_faults(faults);
    workspace.write("system.toml", SENDERS);
    let line = format!(
        "system.toml --schedule faults.toml --time-limit {}s{options}",
        2 * faults.len()
    );
    workspace.run(&line, code).0.reason
}

/// Asserts that each of these faults has an effect if the nodes communicate, and that none has otherwise.
fn assert_needs_traffic(faults: &[&str]) {
    run(faults, " --option receivers=1-2-3", 0);
    let reason = run(faults, "", 3);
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
fn a_disk_fault_needs_the_files_of_its_node() {
    let workspace = Workspace::with_faults(&[
        "power one 300ms 1s n1",
        "power one 2s 3s n2",
        "slow-disk one 3500ms 4200ms n3",
        "slow-disk one 4500ms 5500ms n2",
    ]);
    workspace.write("system.toml", WRITERS);
    let (results, _) = workspace.run("system.toml --schedule faults.toml --time-limit 6s", 0);
    assert_eq!(
        Vec::from_iter(results.faults.iter().map(|it| it.no_effect.as_deref())),
        [
            Some("n1 wrote nothing to the disk"),
            None,
            Some("the disks rejected or delayed no request of a node"),
            None
        ]
    );
}
