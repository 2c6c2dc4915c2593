//! Images and compose files. The images are built from programs of the host.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;
use splitbrain_reports::assertions::Status;

use super::deploy::shell;
use crate::support::{Workspace, assert_contains, finish, repository, schedule, signal, wait_until};

const IDLE: &str = r#"{"Cmd": ["sleep", "1000"]}"#;

/// Builds `NAME.tar` with a shell, some tools and these items.
pub(super) fn build(workspace: &Workspace, name: &str, config: &str, items: &str) {
    shell(
        workspace,
        &format!(
            r#""$REPOSITORY/examples/compose/build-image" {name} '{config}' sh cat grep id sleep {items}"#
        ),
    );
}

pub(super) fn write_script(workspace: &Workspace, name: &str, script: &str) {
    fs::create_dir_all(workspace.path(name).parent().unwrap()).unwrap();
    workspace.write(name, &format!("#!/bin/sh\nset -e\n{script}\n"));
    fs::set_permissions(workspace.path(name), Permissions::from_mode(0o755)).unwrap();
}

/// A command with its own cache, which finds the images of the workspace by name.
fn command(workspace: &Workspace, line: &str) -> Command {
    let files = fs::read_dir(workspace.path(""))
        .unwrap()
        .map(|entry| entry.unwrap().path());
    let images =
        std::env::join_paths(files.filter(|path| path.extension().is_some_and(|it| it == "tar"))).unwrap();
    let mut command = workspace.command(line);
    command
        .env("SPLITBRAIN_CACHE", workspace.path("cache"))
        .env("SPLITBRAIN_IMAGES", images);
    command
}

/// Runs [`command`], and returns its output without line breaks.
#[track_caller]
pub(super) fn expect(workspace: &Workspace, line: &str, code: i32) -> String {
    unwrapped(&mut command(workspace, line), code)
}

#[track_caller]
fn unwrapped(command: &mut Command, code: i32) -> String {
    finish(command.spawn().unwrap(), code)
        .split_whitespace()
        .collect::<Vec<_>>()
        .join(" ")
}

#[test]
fn the_settings_of_an_image_apply() {
    let workspace = Workspace::with_faults(&["terminate one 200ms 1500ms n1"]);
    let script = r#"
        trap 'echo stopped; exit' USR1
        echo "$1 $COLOR $(id -u) $PWD $(cat /etc/hostname)"
        echo "$HOSTNAME" >>/tmp/overlay
        echo started >>/data/volume
        echo ready
        while :; do sleep 0.05; done"#;
    write_script(&workspace, "entry", script);
    let config = r#"{"Entrypoint": ["/entry"], "Cmd": ["argument"], "Env": ["COLOR=red"], "User": "app", "WorkingDir": "/etc",
        "Volumes": {"/data": {}}, "StopSignal": "SIGUSR1"}"#;
    build(&workspace, "box", config, "entry=/entry");
    let file = r#"
        name = "boxes"
        image = "box.tar"
        nodes = 2
        [[process]]
        ready.log = "ready"
        [[test]]
        on-node = true
        each-node = true
        command = ["sh", "-c", "! grep -v {{ node }} /tmp/overlay && grep n2 /etc/hosts && ! test -e {{ dir }}"]"#;
    workspace.write("system.toml", file);
    expect(
        &workspace,
        "run system.toml --schedule faults.toml --time-limit 2s",
        0,
    );
    let start = "argument red 999 /etc n1\nready\n";
    assert_eq!(
        workspace.read("store/latest/nodes/n1/stdout.log"),
        format!("{start}stopped\n{start}")
    );
    assert_eq!(
        shell(&workspace, "cat store/latest/nodes/n1/data/volumes/data-*/volume"),
        "started\nstarted\n"
    );
    assert_eq!(workspace.results().assertions[0].passes, 2);
}

#[test]
fn services_start_in_order_and_cannot_change_the_files_of_the_user() {
    let workspace = Workspace::new();
    build(&workspace, "box", IDLE, "");
    shell(&workspace, "mkdir in out; echo original | tee in/file >out/file");
    let file = r#"
x-box: &box { image: box, volumes: ["shared:/shared", "./in:/in:ro", "./out:/out", "./absent:/absent", "/dev/null:/etc/masked:ro"] }
services:
  init:
    <<: *box
    command: sh -c 'sleep 0.2; echo init >>/shared/order'
  db:
    <<: *box
    command: sh -c 'sleep 0.1; echo db >>/shared/order; exec sleep 1000'
    healthcheck: { test: grep db /shared/order, interval: 100ms, retries: 500 }
    depends_on: { init: { condition: service_completed_successfully } }
    ports: ["80:80"]
  app:
    <<: *box
    command: sh -c 'echo app >>/shared/order; echo changed >/out/file; echo new >/absent/file; exec sleep 1000'
    healthcheck: { test: [CMD, grep, new, /absent/file] }
    depends_on: { db: { condition: service_healthy } }
volumes: { shared: }
x-splitbrain:
  test:
    - { service: db, command: [sh, -c, 'test "$$(echo $$(cat /shared/order /out/file /in/file))" = "init db app changed original"'] }
    - { service: app, command: [sh, -c, '! (echo changed >/in/file) && grep -w db /etc/hosts'] }
    - { service: app, command: [sh, -c, 'cat /etc/masked && ! test -e /proc/1/cwd/compose.yaml'] }
"#;
    workspace.write("compose.yaml", file);
    assert_contains(
        &expect(&workspace, "run compose.yaml --time-limit 1s", 0),
        &["ignored keys: ports (db)", "3 passed"],
    );
    assert_eq!(shell(&workspace, "cat in/* out/*"), "original\noriginal\n");
    assert!(!workspace.path("absent").exists());
}

#[test]
#[ignore = "slow; run make test-exhaustive"]
fn a_health_check_follows_its_timing() {
    let workspace = Workspace::new();
    build(&workspace, "box", IDLE, "");
    let run = |check: &str, code| {
        let file = format!(
            "services: {{ db: {{ image: box, healthcheck: {{ {check} }} }}, app: {{ image: box, depends_on: {{ db: {{ condition: service_healthy }} }} }} }}\n\
             x-splitbrain: {{ forbidden-logs: [panic], start-timeout: 20s }}"
        );
        workspace.write("compose.yaml", &file);
        expect(&workspace, "run compose.yaml --time-limit 100ms", code)
    };
    let began = Instant::now();
    assert!(!run("test: 'true', interval: 3s", 0).contains("ignored keys"));
    assert!(began.elapsed() >= Duration::from_secs(3));
    let third_succeeds = "test: 'echo >>/tmp/runs; test $$(grep -c ^ /tmp/runs) = 3', interval: 50ms";
    run(&format!("{third_succeeds}, retries: 3"), 0);
    assert_contains(
        &run(&format!("{third_succeeds}, retries: 2"), 4),
        &["(db) is unhealthy"],
    );
    run(
        &format!("{third_succeeds}, retries: 1, start_period: 1m, start_interval: 50ms"),
        0,
    );
    assert_contains(
        &run("test: [CMD, sleep, '5'], interval: 50ms, timeout: 50ms", 4),
        &["is unhealthy"],
    );
    assert_contains(&run("test: 'true', interval: soon", 2), &["1m30s"]);
}

#[test]
fn a_container_has_names_a_route_and_interfaces_of_its_own() {
    let workspace = Workspace::new();
    build(&workspace, "box", IDLE, "getent");
    let file = r#"
name: shop
services:
  db: { image: box, scale: 2, networks: { back: { aliases: [store] } } }
  app: { image: box, user: app }
networks: { back: }
x-splitbrain:
  test:
    - { service: app, command: [sh, -c, 'test $$(getent -s dns hosts store.shop_back | grep -c 10.77) = 2'] }
    - { service: app, command: [sh, -c, 'getent -s dns hosts 10.77.0.2 | grep db-1 && getent hosts app.shop_default'] }
    - { service: app, command: [sh, -c, '! getent -s dns hosts absent'] }
    - { service: app, command: [grep, '^eth0.00000000.FE004D0A', /proc/net/route] }
    - { service: app, command: [sh, -c, 'cd /sys/class/net; test -e lo && ! test -e sb0 && grep 02:53:0a:4d:00:01 eth0/address'] }
    - { name: the gateway has no other route, command: [sh, -c, 'test $$(grep -c ^ /proc/net/route) = 2 && grep ^sb0.00004D0A /proc/net/route'] }
"#;
    workspace.write("compose.yaml", file);
    assert_contains(
        &expect(&workspace, "run compose.yaml --time-limit 100ms", 0),
        &["6 passed"],
    );
}

#[test]
fn any_user_can_append_to_the_output() {
    let workspace = Workspace::new();
    build(&workspace, "box", IDLE, "");
    let file = r#"
services:
  db:
    image: box
    user: app
    command: sh -ec 'echo a; echo b >/dev/stdout; echo c >>/proc/1/fd/1; echo d >/proc/1/fd/2; echo >/tmp/done; exec sleep 1000'
    healthcheck: { test: test -e /tmp/done }
x-splitbrain:
  test: [{ service: db, command: [sh, -ec, 'echo e; echo f >/dev/stdout; echo g >>/dev/stderr'] }]"#;
    workspace.write("compose.yaml", file);
    expect(&workspace, "run compose.yaml --time-limit 100ms", 0);
    let logs = ["stdout", "stderr"].map(|name| workspace.read(&format!("store/latest/nodes/n1/{name}.log")));
    assert_eq!(logs, ["a\nb\nc\n", "d\n"]);
    assert_contains(
        &workspace.read("store/latest/commands.log"),
        &["status 0\ne\nf\ng\n"],
    );
}

#[test]
fn a_schedule_can_name_services() {
    let workspace = Workspace::new();
    build(&workspace, "box", IDLE, "");
    let services = "cache: { image: box }, db: { image: box, scale: 2 }, tool: { image: box }";
    let file =
        format!("services: {{ {services} }}\nx-splitbrain: {{ forbidden-logs: [panic], exempt: [tool] }}");
    workspace.write("compose.yaml", &file);
    let run = |name: &str, target: &str, code| {
        let faults = schedule(&[&format!("pause named 100ms 400ms {name}"), "kill one 500ms 800ms"]);
        workspace.write(
            "faults.toml",
            &format!("{faults}at = {{ event = 'now', target = '{target}' }}"),
        );
        expect(
            &workspace,
            "run compose.yaml --schedule faults.toml --time-limit 1s",
            code,
        )
    };
    run("db", "db-2", 0);
    let targets: Vec<String> = workspace
        .results()
        .faults
        .iter()
        .map(|fault| fault.nodes.join(" "))
        .collect();
    assert_eq!(targets, ["n2 n3", "n3"]);
    assert_contains(&run("tool", "cache", 2), &["tool is exempt from faults"]);
    assert_contains(&run("bd", "cache", 2), &["cache, db-1, db-2"]);
    assert_contains(&run("cache", "db", 2), &["db has several replicas"]);
}

#[test]
fn a_link_of_a_container_does_not_lead_to_the_host_at_a_restart() {
    let workspace = Workspace::with_faults(&["kill one 200ms 500ms"]);
    build(&workspace, "box", IDLE, "ln");
    workspace.write("own", "original");
    let file = r#"
        name = "boxes"
        image = "box.tar"
        nodes = 1
        file = [{ path = "conf", once = false, template = "changed" }]
        process = [{ command = ["sh", "-c", "ln -sf {{ dir }}/own {{ data }}/conf; echo ready; exec sleep 1000"], ready.log = "ready" }]
        forbidden-logs = ["panic"]"#;
    workspace.write("system.toml", file);
    expect(
        &workspace,
        "run system.toml --schedule faults.toml --time-limit 2s",
        0,
    );
    assert_eq!(workspace.read("own"), "original");
}

#[test]
fn a_service_keeps_a_name_that_a_node_has_too() {
    let workspace = Workspace::new();
    build(&workspace, "box", IDLE, "");
    let file = r#"
services: { n0: { image: box, depends_on: [n1] }, n1: { image: box } }
x-splitbrain: { test: [{ service: n0, command: [sh, -c, '! grep -w n0 /etc/hosts | grep -w n1'] }] }"#;
    workspace.write("compose.yaml", file);
    expect(&workspace, "run compose.yaml --time-limit 1s", 0);
}

#[test]
fn an_upgrade_replaces_the_image_and_keeps_the_volumes() {
    let workspace = Workspace::with_faults(&["upgrade forward 200ms 1500ms", "action mark 2s 3s"]);
    for name in ["old", "new"] {
        let config =
            format!(r#"{{"Cmd": ["sh", "-c", "echo {name} >>/data/log; echo ready; exec sleep 1000"]}}"#);
        build(&workspace, name, &config, "");
    }
    let file = r#"
        name = "boxes"
        nodes = 1
        options.release = "old"
        container = [{ image = "{{ release }}", volumes = ["/data"] }]
        process = [{ ready.log = "ready" }]
        action = [{ name = "mark", on-node = true, command = ["sh", "-c", "echo action >>/data/log"] }]
        test = [{ on-node = true, command = ["cat", "/data/log"] }]"#;
    workspace.write("system.toml", file);
    expect(
        &workspace,
        "run system.toml --schedule faults.toml --upgrade-to release=new --time-limit 3s",
        0,
    );
    assert_contains(
        &workspace.read("store/latest/commands.log"),
        &["status 0\nold\nnew\naction\n"],
    );
}

#[test]
#[ignore = "needs /dev/fuse; run make test-systems"]
fn disk_faults_apply_to_volumes_and_need_one() {
    let workspace = Workspace::with_faults(&["power all 200ms 1500ms"]);
    build(&workspace, "box", IDLE, "");
    let file = r#"
services:
  db: { image: box, user: app, volumes: [/data] }
x-splitbrain:
  test:
    - { service: db, when: before, command: [sh, -c, "echo kept >/data/file"] }
    - { service: db, command: [sh, -c, "grep kept /data/file && grep ' /data fuse' /proc/mounts"] }
"#;
    workspace.write("compose.yaml", file);
    let run = "run compose.yaml --schedule faults.toml --time-limit 2s";
    assert_contains(&expect(&workspace, run, 3), &["wrote nothing to the disk"]);
    workspace.write(
        "compose.yaml",
        &file.replace("grep kept", "echo >/data/other; grep kept"),
    );
    expect(&workspace, run, 0);
    workspace.write(
        "compose.yaml",
        "services: { db: { image: box, volumes: ['./faults.toml:/etc/db.conf'] } }\nx-splitbrain: { forbidden-logs: [panic] }",
    );
    assert_contains(&expect(&workspace, run, 3), &["no container has a volume"]);
}

#[test]
#[ignore = "needs /dev/fuse; run make test-systems"]
fn data_outside_the_volumes_is_not_tested_by_disk_faults() {
    let workspace = Workspace::with_faults(&["power all 1500ms 2s"]);
    build(&workspace, "box", IDLE, "");
    for (data, code) in [("/data/rows", 0), ("/tmp/rows", 3), ("/tmp/wal.log", 3)] {
        let server = format!(
            "cat {data}; echo >/tmp/config; while sleep 0.05; do for file in {data} /data/own /tmp/debug.log /tmp/db.pid; do echo >>$$file; done; done"
        );
        let file = format!(
            "services: {{ db: {{ image: box, volumes: [/data], command: [sh, -c, '{server}'], healthcheck: {{ test: test -e /tmp/db.pid }} }} }}\n\
             x-splitbrain: {{ forbidden-logs: [panic] }}"
        );
        workspace.write("compose.yaml", &file);
        let output = expect(
            &workspace,
            "run compose.yaml --schedule faults.toml --time-limit 2s",
            code,
        );
        assert_eq!(
            output.contains(&format!("n1 wrote {data} outside")),
            code == 3,
            "{output}"
        );
    }
}

#[test]
fn a_name_is_pulled_once_through_an_engine() {
    let workspace = Workspace::new();
    build(&workspace, "box", IDLE, "");
    let docker = r#"
        echo "$1" >>calls
        case $1 in
        image) test -e pulled && echo sha256:1234 ;;
        pull) : >pulled ;;
        save) cp box.tar "$3" ;;
        esac"#;
    write_script(&workspace, "bin/docker", docker);
    write_script(&workspace, "bin/podman", "exit 1");
    let run = |service: &str, code| {
        workspace.write(
            "compose.yaml",
            &format!("services: {{ db: {service} }}\nx-splitbrain: {{ forbidden-logs: [panic] }}"),
        );
        let path = format!(
            "{}:{}",
            workspace.path("bin").display(),
            std::env::var("PATH").unwrap()
        );
        unwrapped(
            command(&workspace, "run compose.yaml --time-limit 1s").env("PATH", path),
            code,
        )
    };
    assert_contains(
        &run("{ build: ., image: own }", 4),
        &["has not been built", "compose.yaml' build db"],
    );
    run("{ image: 'remote:1' }", 0);
    run("{ image: 'remote:1' }", 0);
    assert_eq!(
        workspace.read("calls"),
        "image\nimage\npull\nimage\nsave\nimage\n"
    );
}

#[test]
fn a_layer_beyond_the_limit_is_rejected() {
    let workspace = Workspace::new();
    workspace.write("large", &"x".repeat(1 << 20));
    build(&workspace, "box", IDLE, "large=/large");
    workspace.write(
        "system.toml",
        "name = 'boxes'\nimage = 'box'\nforbidden-logs = ['panic']",
    );
    let output = unwrapped(
        command(&workspace, "run system.toml").env("SPLITBRAIN_MAX_LAYER_MIB", "1"),
        2,
    );
    assert_contains(&output, &["more than 1 MiB; raise SPLITBRAIN_MAX_LAYER_MIB"]);
    assert_eq!(shell(&workspace, "find cache -type f"), "cache/images/.lock\n");
}

#[test]
fn a_killed_run_leaves_only_the_cache() {
    let workspace = Workspace::new();
    let marker = format!("1000.{}", std::process::id());
    build(
        &workspace,
        "box",
        &format!(r#"{{"Cmd": ["sleep", "{marker}"]}}"#),
        "",
    );
    workspace.write(
        "system.toml",
        "name = 'boxes'\nimage = 'box'\nforbidden-logs = ['panic']",
    );
    let running = || {
        let lines = fs::read_dir("/proc")
            .unwrap()
            .filter_map(|it| fs::read_to_string(it.ok()?.path().join("cmdline")).ok());
        lines.filter(|line| *line == format!("sleep\0{marker}\0")).count()
    };
    let mut child = command(&workspace, "run system.toml --time-limit 10m")
        .spawn()
        .unwrap();
    wait_until("the containers run", || running() == 3);
    assert_contains(&expect(&workspace, "gc --images", 0), &["0 images removed"]);
    signal(&child, Signal::SIGKILL);
    child.wait().unwrap();
    wait_until("the containers are gone", || running() == 0);
    assert!(
        !fs::read_to_string("/proc/self/mountinfo")
            .unwrap()
            .contains("/run/overlays")
    );
    wait_until("the image is unused", || {
        expect(&workspace, "gc --images", 0).contains("1 image removed")
    });
    assert_eq!(shell(&workspace, "find cache -type f"), "cache/images/.lock\n");
}

#[test]
#[ignore = "needs root and uidmap; run make test-systems"]
fn an_ordinary_user_can_switch_users_only_with_subordinate_ids() {
    let workspace = Workspace::new();
    let entry = "chown app /data\nexec setpriv --reuid app --regid app --clear-groups sh -c 'id -u >/data/id; exec sleep 1000'";
    write_script(&workspace, "entry", entry);
    build(
        &workspace,
        "box",
        r#"{"Cmd": ["/entry"], "Volumes": {"/data": {}}}"#,
        "chown setpriv entry=/entry",
    );
    let file = r#"
        name = "boxes"
        image = "box.tar"
        nodes = 1
        process = [{ ready.command = ["grep", "999", "/data/id"] }]
        forbidden-logs = ["not permitted"]"#;
    workspace.write("system.toml", file);
    // The ranges are visible only in a private mount namespace.
    let script = r#"
        touch splitbrain && chown -R nobody .
        unshare --mount sh -ec '
            mount --bind "$BINARY" splitbrain
            mount --bind ranges /etc/subuid
            mount --bind ranges /etc/subgid
            export SPLITBRAIN_CACHE=$PWD/cache COLUMNS=200
            as_nobody() { setpriv --reuid nobody --regid nogroup --clear-groups ./splitbrain "$@" || echo "status $?"; }
            as_nobody doctor
            as_nobody run system.toml --time-limit 1s'
        find . ! -user nobody -printf 'foreign: %p\n'"#;
    workspace.write("ranges", "");
    assert_contains(
        &shell(&workspace, script),
        &["/etc/subuid has no range", "without subordinate IDs", "status 4"],
    );
    workspace.write("ranges", "nobody:200000:65536\n");
    let output = shell(&workspace, script);
    assert_contains(&output, &["entrypoints can chown", "✓ pass"]);
    assert!(!output.contains("foreign"), "{output}");
}

/// The command that runs an example of the guides with `faults.toml`.
fn example(workspace: &Workspace, path: &str) -> String {
    format!(
        "run {} --schedule {}",
        repository("examples").join(path).display(),
        workspace.path("faults.toml").display()
    )
}

/// Servers start slowly on a busy machine, so these tests run alone.
mod exclusive {
    use super::*;

    #[test]
    #[ignore = "needs Python and PyPI; run make test-systems"]
    fn the_python_suite_fails_only_with_its_bug() {
        let workspace = Workspace::with_faults(&["kill one 500ms 3s n1"]);
        shell(&workspace, r#""$REPOSITORY/examples/antithesis/build""#);
        let run = example(&workspace, "antithesis/compose.yaml") + " --time-limit 4s";
        unwrapped(command(&workspace, &run).env_remove("BUG"), 0);
        let results = workspace.results();
        let failure = results
            .assertions
            .iter()
            .find(|it| it.name == "Replication fails");
        assert_eq!(failure.unwrap().status, Status::Passed);
        let output = unwrapped(command(&workspace, &run).env("BUG", "1"), 1);
        assert_contains(&output, &["✗ always `The backup has every acknowledged key`"]);
    }

    #[test]
    #[ignore = "needs etcd; run make test-systems"]
    fn the_etcd_compose_file_passes() {
        let workspace = Workspace::with_failover(&["kill primaries 1s 4s"]);
        build(
            &workspace,
            "etcd-example",
            r#"{"Cmd": ["etcd"], "User": "app"}"#,
            "etcd etcdctl",
        );
        expect(
            &workspace,
            &(example(&workspace, "compose/compose.yaml") + " --time-limit 6s"),
            0,
        );
    }

    #[test]
    #[ignore = "needs conda-forge; run make test-systems"]
    fn valkey_with_sentinel_loses_writes() {
        let workspace = Workspace::with_failover(&["partition isolated-leader 1s 7s"]);
        // A test command finds the packages of its system file in `PATH`.
        let builder = r#"
            name = "builder"
            nodes = 1
            install = { version = "9.1.0", conda = ["valkey-server={{ version }}"] }
            process = [{ command = ["sleep", "1000"] }]
            test = [{ command = ["./build-image", "valkey-example", "{}", "valkey-server", "sh"] }]"#;
        workspace.write("builder.toml", builder);
        fs::copy(
            repository("examples/compose/build-image"),
            workspace.path("build-image"),
        )
        .unwrap();
        workspace.expect("run builder.toml --time-limit 100ms", 0);
        fs::rename(
            workspace.path("store/latest/valkey-example.tar"),
            workspace.path("valkey.tar"),
        )
        .unwrap();
        let run = example(&workspace, "compose/valkey.yaml") + " --workload set --time-limit 8s";
        assert_contains(&expect(&workspace, &run, 1), &["lost"]);
    }
}
