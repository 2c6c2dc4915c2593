//! Removed members. n1 is the server, the other nodes are relays, and each member has a file in the directory `members`.

use splitbrain::results::{RunResults, RunVerdict};

use crate::support::{SERVER, Workspace};

/// Removes n3 until `stop`. It executes `reaction` one second after its removal.
fn run(reaction: &str, stop: u32) -> RunResults {
    let workspace = Workspace::new();
    let system = format!(
        r#"name = 'removable'
        nodes = 3
        leader = false
        versions = 'none'
        read-mode = [{{ name = 'read', claim = 'linearizable' }}]
        setup = [{{ command = ['mkdir', '-p', "{{{{ nodes | each('/run/members/{{name}}') }}}}"] }}]
        [membership]
        list = ['ls', '/run/members']
        add = ['mkdir', '-p', '/run/members/{{{{ member.name }}}}']
        remove = ['rm', '-rf', '/run/members/{{{{ member.name }}}}']
        [[process]]
        ready = {{ port = 7000 }}
        command = ['sh', '-c', '''
            serve() {{ exec {SERVER} tcp correct . {{{{ ip }}}}:7000; }}
            [ {{{{ node }}}} = n1 ] && serve
            {SERVER} relay {{{{ ip }}}}:7000 n1:7000 &
            until [ -e /run/members/{{{{ node }}}} ]; do sleep 0.1; done
            while [ -e /run/members/{{{{ node }}}} ]; do sleep 0.1; done
            sleep 1; {reaction}''']"#
    );
    workspace.write("system.toml", &system);
    let schedule = format!(
        "wait-for-load = true
        fault = [{{ kind = 'membership', variant = 'leave', nodes = ['n3'], start = '1s', stop = '{stop}s' }}]"
    );
    workspace.write("faults.toml", &schedule);
    let line = format!(
        "run system.toml --json --time-limit {}s --rate 60 --keys 2 --seed 1 --schedule faults.toml --stop-on-violation",
        stop + 1
    );
    serde_json::from_str(&workspace.execute(&line).1).unwrap()
}

#[test]
fn a_removed_member_that_forms_its_own_cluster_is_a_violation() {
    let results = run("kill $!; wait; serve", 50);
    assert_eq!(results.verdict, RunVerdict::Violation, "{}", results.reason);
}

#[test]
fn a_removed_member_may_keep_forwarding_or_exit() {
    for reaction in ["wait", "exit 0"] {
        let results = run(reaction, 3);
        assert_eq!(results.verdict, RunVerdict::Pass, "{}", results.reason);
    }
}
