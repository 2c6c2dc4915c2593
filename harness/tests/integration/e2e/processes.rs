//! System files with `[[process]]` tables. The servers are bundled nodes.

use crate::support::{Workspace, assert_contains, finish};

/// A Raft cluster of bundled nodes, followed by `more`.
fn raft(workspace: &Workspace, top: &str, more: &str) {
    let file = format!(
        r#"
        name = "mine"
        {top}

        [[process]]
        name = "raft"
        command = [
          "{}", "node", "--protocol=raft", "--id={{{{ id }}}}", "--data={{{{ data }}}}/raft", "--seed={{{{ seed }}}}",
          "--members={{{{ nodes | each('{{id}}') | join(',') }}}}", "{{{{ nodes | each('--peer={{id}}={{ip}}:7001') }}}}",
          "--client-addr={{{{ ip }}}}:7000",
        ]
        ready = {{ port = 7000 }}

        [[read-mode]]
        name = "read-index"
        {more}
        "#,
        env!("CARGO_BIN_EXE_splitbrain")
    );
    workspace.write("mine.toml", &file);
}

#[test]
#[ignore = "slow; run make test-exhaustive"]
fn nodes_have_their_own_files_and_names_and_exempt_ones_are_never_restarted() {
    let workspace = Workspace::with_faults(&["kill all 1s 2s"]);
    let more = r#"
        [[group]]
        name = "witness"
        count = 1
        faults = false

        [[group]]
        name = "cache"
        count = 1

        [[file]]
        path = "conf/greeting"
        template = "{{ greeting }} {{ index }} of {{ count }}"

        [[setup]]
        when = "before-start"
        command = ["sh", "-c", "echo $WHO >> /tmp/owner; cat /tmp/owner /proc/sys/kernel/hostname >> set-up"]

        [[setup]]
        each-node = true
        if = "index > 0"
        command = ["getent", "hosts", "{{ node }}"]

        [[process]]
        group = "witness"
        command = ["sh", "-c", "echo {{ group }} | tee -a starts; exec sleep 600"]
        ready = { log = "witness" }

        [[process]]
        group = "cache"
        command = ["sh", "-c", "echo {{ group }} >> starts; test -e again || { touch again; exit 3; }; exec sleep 600"]
        ready = { command = ["sh", "-c", "test $(wc -l < starts) -ge 2"] }
        restart = true
    "#;
    raft(
        &workspace,
        "expected-exits = ['status 3$']\noptions.greeting = 'hello'\nenv.WHO = '{{ node }}'",
        more,
    );
    let options = "mine.toml --option greeting=hi --schedule faults.toml --time-limit 5s";
    let (results, output) = workspace.run(options, 0);
    assert_eq!(results.faults[0].nodes, ["n1", "n2", "n3", "n4"], "{output}");
    let read = |node: &str, file: &str| workspace.read(&format!("store/latest/nodes/{node}/data/{file}"));
    assert_eq!(
        [read("n2", "conf/greeting"), read("n2", "set-up")],
        ["hi 1 of 3", "n2\nn2\n"]
    );
    assert_eq!(
        [read("n4", "starts"), read("n5", "starts")],
        ["cache\ncache\ncache\n", "witness\n"]
    );
    let resolved = workspace.read("store/latest/after-start.log");
    assert_eq!(
        resolved.split_whitespace().collect::<Vec<_>>(),
        ["10.77.0.2", "n2", "10.77.0.3", "n3"]
    );
    assert!(!results.command.contains("--observers"), "{}", results.command);
}

#[test]
#[ignore = "needs /dev/fuse; run make test-systems"]
fn supervised_nodes_survive_a_power_failure_and_a_shutdown() {
    let workspace = Workspace::with_faults(&["power all 1s 2s", "terminate one 3s 4s"]);
    raft(
        &workspace,
        "unprivileged = true",
        "[[process]]\ncommand = ['sleep', '600']",
    );
    workspace.run("mine.toml --schedule faults.toml --time-limit 7s", 0);
}

#[test]
fn a_process_that_exits_or_never_becomes_ready_is_named() {
    let workspace = Workspace::new();
    let sidecar = |rest: &str| format!("[[process]]\nname = 'sidecar'\n{rest}");
    raft(
        &workspace,
        "",
        &sidecar("command = ['sh', '-c', 'echo bad flag >&2; exit 7']\nready.port = 9"),
    );
    assert_contains(
        &workspace.run("mine.toml --nodes 1", 4).1,
        &["n1: sidecar exited with status 7"],
    );
    let never = "[[process]]\nname = 'sidecar'\ncommand = ['sleep', '600']\nready.port = 9\n[[process]]";
    workspace.write(
        "mine.toml",
        &workspace
            .read("mine.toml")
            .replacen("[[process]]", &format!("start-timeout = '3s'\n{never}"), 1),
    );
    let (results, _) = workspace.run("mine.toml --nodes 1", 4);
    assert_contains(
        &results.reason,
        &["the process `sidecar` to be ready: nothing listens on port 9"],
    );
}

/// One node without a driver, whose process runs this script and has a restart policy.
fn restarted_script(workspace: &Workspace, script: &str) {
    let file = format!(
        r#"
        name = "script"
        nodes = 1
        process = [{{ command = ["sh", "-c", "{script}"], ready.log = "ready", restart = true }}]
        test = [{{ command = ["true"] }}]"#
    );
    workspace.write("script.toml", &file);
}

#[test]
fn a_restart_policy_does_not_excuse_a_signal_during_shutdown() {
    let workspace = Workspace::with_faults(&["terminate one 500ms 2500ms"]);
    restarted_script(
        &workspace,
        "trap 'kill -USR1 $$' TERM; echo ready; sleep 600 & wait",
    );
    let (results, output) = workspace.run("script.toml --nodes 1 --schedule faults.toml --time-limit 3s", 4);
    assert_contains(&output, &["SIGUSR1"]);
    assert_eq!(results.faults[0].nodes, ["n1"]);
}

#[test]
fn an_exit_under_a_restart_policy_is_a_crash_unless_it_is_declared() {
    let workspace = Workspace::with_faults(&["terminate one 500ms 2500ms"]);
    let run = |message: &str, declaration: &str, code| {
        let script = format!("trap 'echo {message}; exit 2' TERM; echo ready; sleep 600 & wait");
        restarted_script(&workspace, &script);
        workspace.write(
            "script.toml",
            &format!("{declaration}{}", workspace.read("script.toml")),
        );
        workspace
            .run(
                "script.toml --nodes 1 --schedule faults.toml --time-limit 3s",
                code,
            )
            .1
    };
    let declaration = r#"expected-exits = ["panic: nil map"]"#;
    assert_contains(
        &run("panic: nil map", declaration, 0),
        &["status 2: panic: nil map (expected"],
    );
    assert_contains(
        &run("lost the quorum", "", 4),
        &["n1: sh exited with status 2: lost the quorum", "expected-exits"],
    );
}

/// A node with etcd's HTTP gateway, and these requests.
fn gateway(workspace: &Workspace, client: &str) {
    let file = format!(
        r#"
        name = "mine"
        nodes = 1
        [[process]]
        command = [
          "{}", "node", "--protocol=kv", "--id=1", "--members=1", "--peer=1={{{{ ip }}}}:7001", "--data=kv",
          "--client-addr={{{{ ip }}}}:2379",
        ]
        ready.port = 2379
        [client]
        port = 2379
        {client}
        "#,
        env!("CARGO_BIN_EXE_splitbrain")
    );
    workspace.write("mine.toml", &file);
}

const HTTP: &str = r#"
    driver = "http"
    write = { post = "/v3/kv/put", body = '{"key": "{{ key | b64encode }}", "value": "{{ value | b64encode }}"}' }
    [client.read]
    post = "/v3/kv/range"
    body = '{"key": "{{ key | b64encode }}"}'
    value = "json.kvs[0].value | b64decode"
    missing = "status == 200 and not json.kvs | default([])"
"#;

fn doctor(workspace: &Workspace, code: i32) -> String {
    let mut command = workspace.command("doctor mine.toml --workload register --json");
    finish(command.env("TMPDIR", workspace.path("")).spawn().unwrap(), code)
}

#[test]
fn declared_http_requests_pass_and_doctor_shows_them() {
    let workspace = Workspace::new();
    gateway(&workspace, HTTP);
    assert_contains(
        &doctor(&workspace, 0),
        &["> 10.77.0.1:2379 POST /v3/kv/put", "< HTTP 200", "ok, 1"],
    );
    workspace.run("mine.toml --nodes 1 --time-limit 2s", 0);
}

#[test]
fn a_response_that_does_not_fit_the_mapping_is_an_error_before_the_load() {
    let workspace = Workspace::new();
    gateway(&workspace, &HTTP.replace(" | b64decode", ""));
    let expected = [
        "does not select an integer",
        "correct `value`, `missing` or `ok` of `read`",
    ];
    assert_contains(&doctor(&workspace, 5), &expected);
    let (results, _) = workspace.run("mine.toml --nodes 1", 4);
    assert_contains(&results.reason, &expected);
    assert_eq!(results.ops.ok, 0);
}

/// Compares revisions. `cas` is the rest of that request's table.
fn gateway_with_versions(workspace: &Workspace, cas: &str) {
    let client = format!("{HTTP}version = '/kvs/0/mod_revision'\n[client.cas]\n{cas}");
    gateway(workspace, &client);
    // The preflight check repeats a request for a quarter of this time.
    let file = format!("start-timeout = '12s'\n{}", workspace.read("mine.toml"));
    workspace.write("mine.toml", &file);
}

#[test]
fn a_server_that_rejects_outdated_versions_passes() {
    let workspace = Workspace::new();
    let cas = r#"
        post = "/v3/kv/txn"
        body = """{"compare": [{"key": "{{ key | b64encode }}", "target": "MOD", "result": "EQUAL", "mod_revision": "{{ version }}"}], \
            "success": [{"request_put": {"key": "{{ key | b64encode }}", "value": "{{ to | b64encode }}"}}]}"""
        mismatch = "not json.succeeded | default(false)"
    "#;
    gateway_with_versions(&workspace, cas);
    let output = doctor(&workspace, 0);
    assert_contains(&output, &["a cas that expects an overwritten value"]);
    assert_eq!(output.matches("POST /v3/kv/txn").count(), 2, "{output}");
    workspace.run("mine.toml --nodes 1 --keys 2 --time-limit 2s", 0);
}

#[test]
fn a_server_that_ignores_versions_fails_doctor_and_the_default_load() {
    let workspace = Workspace::new();
    let cas = r#"
        post = "/v3/kv/put"
        headers = { if-match = "{{ version }}" }
        body = '{"key": "{{ key | b64encode }}", "value": "{{ to | b64encode }}"}'
        mismatch = 412
    "#;
    gateway_with_versions(&workspace, cas);
    let expected = ["an overwritten value", "the server ignores the condition"];
    assert_contains(&doctor(&workspace, 5), &expected);
    // With one writer, only an outdated comparison can expose it.
    workspace.run(
        "mine.toml --nodes 1 --writers 1 --mix write=1,cas=3 --stop-on-violation",
        1,
    );
}

#[test]
fn a_driver_that_does_not_match_the_server_is_an_error() {
    let workspace = Workspace::new();
    gateway(&workspace, "driver = 'resp'");
    assert_contains(
        &workspace.run("mine.toml --nodes 1", 4).0.reason,
        &["not RESP; check `driver` and `port`"],
    );
}

#[test]
#[ignore = "needs Python; run make test-systems"]
fn the_python_helper_serves_a_node_and_a_client_program() {
    let workspace = Workspace::new();
    workspace.expect("init json-lines", 0);
    workspace.run("system.toml --nodes 1 --time-limit 2s", 0);
    // The client prints, which must not disturb the protocol, and outlives its node.
    let client = r#"
import json, socket, splitbrain
class Client(splitbrain.Store):
    def __init__(self, node):
        print("connecting to", node)
        self.lines = socket.create_connection((node, 7000)).makefile("rw")
    def ask(self, **body):
        print(json.dumps({"src": "c", "dest": "n1", "body": {"msg_id": 1, **body}}), file=self.lines, flush=True)
        return json.loads(self.lines.readline())["body"]
    def read(self, key, read_mode):
        return self.ask(type="read", key=key)["value"]
    def write(self, key, value):
        self.ask(type="write", key=key, value=value)
splitbrain.run_client(Client)
"#;
    workspace.write("client.py", client);
    let driver = "driver = 'command'\ncommand = ['python3', 'client.py']";
    workspace.write(
        "system.toml",
        &workspace
            .read("system.toml")
            .replace("driver = \"json-lines\"", driver),
    );
    workspace.write("pause.toml", &crate::support::schedule(&["pause all 1s 3s"]));
    let (results, _) = workspace.run("system.toml --nodes 1 --schedule pause.toml --time-limit 5s", 0);
    assert!(results.ops.fail > 0);
    // The node keeps its registers in memory.
    workspace.write("kill.toml", &crate::support::schedule(&["kill all 1s 2s"]));
    workspace.run("system.toml --nodes 1 --schedule kill.toml --time-limit 5s", 1);
    assert_contains(&workspace.read("store/latest/clients.log"), &["connecting to n1"]);
}

#[test]
fn a_shell_starts_programs_under_a_memory_fault() {
    let workspace = Workspace::new();
    let system = "name = 'script'\nnodes = 1\ntest = [{ command = ['true'] }]\nprocess = [\n\
        { command = ['sh', '-ec', 'sleep 600 & while :; do sleep 0.05; done'] },\n\
        { name = 'server', command = ['sleep', '600'] },\n]";
    workspace.write("system.toml", system);
    let (results, _) = workspace.run("system.toml --nemesis memory --time-limit 4s --seed 1", 3);
    assert_eq!(
        results.reason,
        "memory had no effect, because no node logged a failed allocation"
    );
}

#[test]
#[ignore = "needs libfaketime; run make test-systems"]
fn a_program_without_libfaketime_is_a_limit_beside_one_that_has_it() {
    let workspace = Workspace::new();
    for (wrapper, is_limit) in [("'env', '-u', 'LD_PRELOAD',", true), ("", false)] {
        let system = format!(
            "name = 'pair'\nnodes = 1\nlibfaketime = true\ntest = [{{ command = ['true'] }}]\nprocess = [\n\
            {{ name = 'sidecar', command = ['sleep', '600'] }},\n\
            {{ name = 'server', command = [{wrapper} 'sleep', '600'] }},\n]"
        );
        workspace.write("system.toml", &system);
        workspace.run(
            "system.toml --nemesis clock:one-ahead --time-limit 4s --seed 1",
            0,
        );
        let results = workspace.read("store/latest/results.json");
        assert_eq!(results.contains("clock faults missed"), is_limit, "{results}");
    }
}
