//! Verdicts on systems that are slow, keep nothing, or crash behind a wrapper script.

use std::fs;
use std::path::Path;

use crate::support::{self, Store, Workspace, said};
use splitbrain_reports::results::{RunResults, SystemError};
use splitbrain_runner::config::registry::Registry;

/// A system file for `programs/flawed.py` behind a wrapper script.
struct System {
    directory: Store,
}

impl System {
    /// The script runs `before` and then the node, with this flaw. `$2` is the data directory.
    fn new(flaw: &str, before: &str, keys: &str) -> Self {
        let directory = Store::new();
        let node = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/programs/flawed.py");
        let script = format!("{before}\nexec python3 '{}' \"$1\" {flaw} \"$2\"", node.display());
        fs::write(directory.path().join("node.sh"), script).unwrap();
        let file = format!(
            "name = 'flawed'\ncommand = ['sh', '{{folder}}/node.sh', '{{client}}', '{{data}}']\nversions = 'none'\n\
             workloads = ['register', 'log']\n{keys}\n[[read-mode]]\nname = 'any'\n"
        );
        fs::write(directory.path().join("system.toml"), file).unwrap();
        Self { directory }
    }

    /// The exit code and the output of a command.
    fn command(&self, command: &str, options: &str) -> (Option<i32>, String) {
        let mut command = support::splitbrain(&[command, "system.toml"]);
        let output = command
            .args(options.split(' '))
            .current_dir(&self.directory)
            .output()
            .unwrap();
        (output.status.code(), said(&output))
    }

    #[track_caller]
    fn run(&self, options: &str, code: i32, texts: &[&str]) -> RunResults {
        let (exit, output) = self.command("run", options);
        assert_eq!(exit, Some(code), "{output}");
        for text in texts {
            assert!(output.contains(text), "{text}: {output}");
        }
        results(&self.directory.path().join("store"))
    }
}

fn results(store: &Path) -> RunResults {
    serde_json::from_slice(&fs::read(store.join("latest/results.json")).unwrap()).unwrap()
}

fn unmet(results: &RunResults) -> Vec<&str> {
    let unmet = results.evidence.iter().filter(|condition| !condition.met);
    unmet.map(|condition| condition.name.as_str()).collect()
}

const ONE_NODE: &str = "--nodes 1 --rate 200 --keys 5 --time-limit 3s";

#[test]
#[ignore = "needs Python; run make test-systems"]
fn a_hunt_does_not_pass_a_store_that_keeps_nothing() {
    let options = "--nodes 1 --nemesis pause --workload log --budget 5s";
    let (exit, output) = System::new("keeps-nothing", "", "").command("hunt", options);
    assert!(
        exit == Some(3) && output.contains("no final poll returned"),
        "{output}"
    );
}

#[test]
#[ignore = "needs Python; run make test-systems"]
fn no_failover_is_recorded_if_the_leader_is_fixed() {
    let options = "--nodes 3 --rate 200 --nemesis pause:primaries --time-limit 4s --seed 1";
    let results = System::new("fixed-leader", "", "").run(options, 0, &["limit: no failover happened"]);
    assert_eq!((results.failovers, unmet(&results)), (Some(0), vec!["failover"]));
}

/// No election can end within 3 s, and no default fault lasts that long.
#[test]
fn the_leader_is_isolated_until_a_slow_system_has_failed_over() {
    let options = "--read-mode leader-local --consistency linearizable --nemesis partition --keys 5 --stop-on-violation \
                   --option election-timeout-ms=3000 --option leader-quorum-timeout-ms=600000";
    let (results, output) = Workspace::new().run(options, 1);
    let isolation = results.faults[0].in_force_ns();
    assert!(isolation.end - isolation.start > 2_500_000_000, "{output}");
}

#[test]
#[ignore = "slow; run make test-exhaustive"]
fn the_stored_run_has_the_faults_that_were_scaled_to_the_measured_failover() {
    let workspace = Workspace::new();
    let options = "--read-mode read-index --nemesis partition --option election-timeout-ms=2000 --time-limit 24s --rate 100";
    let (results, output) = workspace.run(options, 0);
    let test = splitbrain_runner::read_plan(
        &splitbrain_runner::store::RunDirectory::open(&workspace.path("store/latest")).unwrap(),
        &Registry::default(),
    )
    .unwrap();
    assert!(
        results.failovers > Some(0) && test.faults.measured_failover_time.is_some(),
        "{output}"
    );
    assert_eq!(test.faults.schedule.events.len(), results.faults.len());
    assert_eq!(test.faults.schedule.validate(3), Ok(()));
}

/// A background process that aborts once the node is under load.
const ABORTS: &str = "python3 -c 'import os, sys, time
while not os.path.exists(sys.argv[1]): time.sleep(0.01)
print(\"assertion failed\", file=sys.stderr, flush=True); os.abort()' \"$2/loaded\" &";

#[test]
#[ignore = "needs Python; run make test-systems"]
fn a_crash_behind_a_wrapper_is_named_and_is_the_result_of_a_hunt() {
    let system = System::new("none", ABORTS, "");
    let crash = "was killed by signal 6 (SIGABRT): assertion failed";
    let results = system.run(ONE_NODE, 4, &["⊘ node crashed", "n1: python", crash]);
    assert_eq!(results.system_error, Some(SystemError::Crash));
    let (exit, output) = system.command(
        "hunt",
        "--nodes 1 --nemesis pause --workload register --budget 60s",
    );
    assert!(
        exit == Some(1) && output.contains("✗ flawed: node crashed"),
        "{output}"
    );
    assert!(system.directory.path().join("store/corpus/flawed.json").is_file());
}

#[test]
#[ignore = "needs Python; run make test-systems"]
fn a_server_that_fails_behind_a_wrapper_is_a_crash() {
    // The wrapper starts the node only once the server listens.
    let server = "mkdir -p \"$2\"; python3 -c 'import os, socket, sys, time
listener = socket.create_server((\"\", 9000)); open(sys.argv[1] + \"/listens\", \"w\")
while not os.path.exists(sys.argv[1] + \"/loaded\"): time.sleep(0.01)
sys.exit(\"disk full\")' \"$2\" &
until [ -e \"$2/listens\" ]; do sleep 0.01; done";
    System::new("none", server, "").run(
        ONE_NODE,
        4,
        &["⊘ node crashed", "exited with status 1: disk full"],
    );
}

#[test]
#[ignore = "needs Python; run make test-systems"]
fn a_helper_that_fails_is_no_crash() {
    System::new("none", "sh -c 'sleep 0.2; exit 1' &\nfalse", "").run(ONE_NODE, 0, &[]);
}

#[test]
fn a_server_that_does_not_start_is_named_with_its_status_and_log() {
    // Nothing collects the exit status of the background process.
    let before = "sh -c 'echo bad configuration >&2; sleep 0.2; exit 9' &\nexec sleep 600";
    let texts = [
        "⊘ system did not start",
        "n1: sh exited with status 9",
        "bad configuration",
        "`start-timeout`",
    ];
    let results = System::new("none", before, "start-timeout = '2s'").run(ONE_NODE, 4, &texts);
    assert_eq!(results.system_error, Some(SystemError::NoStart));
}

#[test]
#[ignore = "needs Python; run make test-systems"]
fn a_malformed_response_under_load_is_an_error_of_the_system() {
    let results =
        System::new("malformed", "", "").run(ONE_NODE, 4, &["⊘ malformed response", "n1's response to"]);
    assert_eq!(results.system_error, Some(SystemError::MalformedResponse));
}

#[test]
fn a_short_run_without_faults_continues_until_enough_operations_are_served() {
    let options = "--nodes 1 --read-mode log --mix read=1,write=1 --readers 0 --rate 5 --time-limit 1s";
    let (results, output) = Workspace::new().run(options, 0);
    assert!(results.ops.ok_writes >= 10, "{output}");
}

#[test]
fn a_hunt_that_cannot_save_its_corpus_does_not_start() {
    let system = System::new("none", "", "");
    let (exit, output) = system.command("hunt", "--corpus node.sh/corpus.json");
    assert!(
        exit == Some(4) && output.contains("cannot save the corpus"),
        "{output}"
    );
}
