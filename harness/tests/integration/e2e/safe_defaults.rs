//! Misbehavior fails unless the system file declares it, and Splitbrain's own limits accuse nobody.

use crate::support::{Workspace, assert_contains, finish};

/// A workspace with `programs/file_store.py` as its system, which has this flaw and these top-level keys.
fn store(flaw: &str, keys: &str) -> Workspace {
    let workspace = Workspace::new();
    workspace.write("store.py", include_str!("../../programs/file_store.py"));
    let file = format!(
        r#"name = "files"
{keys}

[[process]]
command = ["python3", "-S", "{{{{ dir }}}}/store.py", "{{{{ node }}}}", "{flaw}"]
ready = {{ port = 8000 }}
restart = true

[client]
driver = "http"
port = 8000
read = {{ get = "/{{{{ key }}}}", missing = 404 }}
write = {{ put = "/{{{{ key }}}}/{{{{ value }}}}" }}
counter-add = {{ put = "/counter/{{{{ value }}}}" }}
counter-read = {{ get = "/counter" }}

[[read-mode]]
name = "get"
claim = "linearizable"
"#
    );
    workspace.write("system.toml", &file);
    workspace
}

const RUN: &str = "run system.toml --rate 100 --time-limit 3s --seed 1";

#[test]
#[ignore = "needs Python; run make test-systems"]
fn a_restart_policy_does_not_declare_an_exit() {
    let (run, declaration) = (
        format!("{RUN} --nodes 1"),
        r#"expected-exits = ["the index has a hole"]"#,
    );
    assert_contains(&store("exits", "").expect(&run, 4), &[declaration]);
    store("exits", declaration).expect(&run, 0);
}

#[test]
#[ignore = "needs Python; run make test-systems"]
fn a_node_must_serve_what_its_peers_do_unless_it_is_a_standby() {
    let run = format!("{RUN} --nodes 3 --recovery-time 4s");
    let output = store("read-only", "").expect(&run, 1);
    assert_contains(&output, &["n2 has never served write", "standbys = true"]);
    store("read-only", "standbys = true").expect(&run, 0);
}

#[test]
#[ignore = "needs Python; run make test-systems"]
fn indeterminate_increments_do_not_hide_a_duplicate() {
    let run = format!("{RUN} --nodes 1 --workload counter --consistency eventual --recovery-time 2s");
    store("duplicates", "").expect(&run, 1);
    store("none", "").expect(&run, 0);
}

#[test]
#[ignore = "needs Python; run make test-systems"]
fn acknowledged_writes_must_survive_under_weak_claims() {
    for claim in ["legal", "eventual"] {
        let run = format!("{RUN} --nodes 1 --consistency {claim} --recovery-time 2s");
        assert_contains(
            &store("drops", "").expect(&format!("{run} --keys 30"), 1),
            &["was lost"],
        );
        store("none", "").expect(&run, 0);
    }
}

#[test]
#[ignore = "needs Python; run make test-systems"]
fn a_write_that_is_only_accepted_need_not_take_effect() {
    store("queues", "").expect(&format!("{RUN} --nodes 1"), 0);
}

#[test]
#[ignore = "needs Python; run make test-systems"]
fn writes_that_outlast_the_timeout_are_not_lost_service() {
    let output = store("slows-down", "").expect(&format!("{RUN} --nodes 1 --recovery-time 10s"), 3);
    assert_contains(&output, &["--op-timeout"]);
}

#[test]
#[ignore = "needs Python; run make test-systems"]
fn nodes_do_not_inherit_a_proxy() {
    let workspace = store("none", "");
    let mut command = workspace.command(&format!("{RUN} --nodes 1"));
    command.envs(["HTTP_PROXY", "https_proxy"].map(|name| (name, "http://127.0.0.1:9")));
    finish(command.spawn().unwrap(), 0);
}
