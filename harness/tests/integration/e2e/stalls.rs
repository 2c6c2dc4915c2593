//! Thread stalls and coverage in real runs.
#![cfg(target_arch = "x86_64")]

use std::process::Command;

use crate::support::{Workspace, assert_contains, repository, schedule};

const SYSTEM: &str = r#"
name = "program"
nodes = 1
test = [{ command = ["sleep", "0.2"] }]
process = [{ command = ["{{ dir }}/program"] }]
"#;

/// It reports a write that began and ended in the middle of another thread's slow sync.
const WRITER: &str = r#"
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <unistd.h>
static atomic_int file, syncs;
static void *write_all(void *unused) {
    for (int count = 0, last = 0;; usleep(2000)) {
        write(file, "x", 1);
        count = syncs == last && last % 2 ? count + 1 : 0;
        last = syncs;
        if (count == 5) write(1, "overlap\n", 8);
    }
}
int main(void) {
    pthread_t writer;
    file = open("rows", O_CREAT | O_WRONLY | O_APPEND, 0644);
    pthread_create(&writer, 0, write_all, 0);
    for (;; usleep(1000)) { syncs++; fsync(file); syncs++; }
}
"#;

/// A workspace with a system whose program these shell commands build.
fn built(source: &str, commands: &str) -> Workspace {
    let workspace = Workspace::new();
    workspace.write("system.toml", SYSTEM);
    workspace.write("race.c", source);
    let mut shell = Command::new("sh");
    shell.args(["-ec", commands]).current_dir(workspace.path(""));
    assert!(shell.status().unwrap().success(), "{commands}");
    workspace
}

/// Its program crashes once a thread has been stalled in `publish`.
fn racing() -> Workspace {
    let source = std::fs::read_to_string(repository("nemesis/stall/tests/programs/race.c")).unwrap();
    built(
        &source.replace("exit(0)", "abort()"),
        "cc -O2 -g -pthread race.c -o program",
    )
}

fn stall_at(workspace: &Workspace, site: &str) {
    let settings = format!("sites = ['{site}']\nstall-time = '1s'\n");
    workspace.write("faults.toml", &(schedule(&["stall all 300ms 20s"]) + &settings));
}

#[test]
fn a_finding_names_the_place_of_its_stall() {
    let workspace = racing();
    stall_at(&workspace, "publish");
    let (_, text) = workspace.run(
        "system.toml --schedule faults.toml --time-limit 21s --coverage",
        4,
    );
    assert_contains(
        &text,
        &["a thread of n1 was stopped for", "`publish`", "race.c:1"],
    );
    assert!(
        workspace
            .read("store/latest/unreached.txt")
            .contains("program\tnever_called\n")
    );
    // Released runs have the option under this name.
    assert_contains(&workspace.read("store/latest/test.json"), &[r#""sights": true"#]);
}

#[test]
fn a_site_that_does_not_exist_is_an_error() {
    let workspace = racing();
    stall_at(&workspace, "publsih");
    let text = workspace.expect("run system.toml --schedule faults.toml --time-limit 21s", 2);
    assert_contains(&text, &["has the site `publsih`"]);
}

#[test]
fn a_program_whose_code_cannot_be_located_is_an_error_if_stall_is_named() {
    let workspace = built(
        "#include <unistd.h>\nint main(void) { pause(); }",
        "cc -s race.c -o program; objcopy -R .eh_frame -R .eh_frame_hdr program",
    );
    for command in ["run", "hunt"] {
        let text = workspace.expect(&format!("{command} system.toml --nemesis stall"), 2);
        assert_contains(
            &text,
            &["the code of program cannot be located", "omit the fault"],
        );
    }
}

#[test]
fn raft_passes_while_it_is_stalled_paused_and_killed() {
    let faults = [
        "stall all 1s 7s",
        "pause one 2s 2500ms",
        "kill one 4s 4500ms",
        "slow-cpu one 5s 6s",
    ];
    let workspace = Workspace::with_faults(&faults);
    workspace.hold_until_failover();
    let (results, _) = workspace.run("raft --nodes 3 --schedule faults.toml --time-limit 9s", 0);
    assert!(!results.faults[0].stalls.is_empty());
}

#[test]
#[ignore = "needs /dev/fuse; run make test-systems"]
fn a_write_does_not_wait_for_the_slow_sync_of_another_thread() {
    let workspace = built(WRITER, "cc -w -pthread race.c -o program");
    workspace.write("faults.toml", &schedule(&["slow-disk all 300ms 3s"]));
    workspace.run("system.toml --schedule faults.toml --time-limit 4s", 0);
    assert_contains(&workspace.read("store/latest/nodes/n1/stdout.log"), &["overlap"]);
}
