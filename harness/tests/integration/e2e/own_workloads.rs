//! Workloads and models in Python.

use std::fs;

use crate::support::{Workspace, assert_contains, concurrently, repository};

/// Two increments of `a`, of which the second times out, and then a read of `a`.
fn counter_history(read: u8) -> String {
    let events = [
        (0, "invoke", "add", r#"["a" 1]"#.to_owned()),
        (0, "ok", "add", "nil".to_owned()),
        (1, "invoke", "add", r#"["a" 2]"#.to_owned()),
        (1, "info", "add", "nil".to_owned()),
        (2, "invoke", "add", r#"["b" 4]"#.to_owned()),
        (2, "ok", "add", "nil".to_owned()),
        (2, "invoke", "add", r#"["a" 8]"#.to_owned()),
        (2, "fail", "add", "nil".to_owned()),
        (0, "invoke", "get", r#"["a"]"#.to_owned()),
        (0, "ok", "get", read.to_string()),
    ];
    let line =
        |(process, kind, f, value)| format!("{{:process {process} :type :{kind} :f :{f} :value {value}}}\n");
    events.into_iter().map(line).collect()
}

const COUNTER: &str = r#"
READS = {"get"}
def initial(): return {"sum": 0}
def partition(op): return op.value[0]
def step(state, op):
    return (state, state["sum"]) if op.f == "get" else ({"sum": state["sum"] + op.value[1]}, None)
"#;

const WHOLE_HISTORY: &str = r#"
from splitbrain import Violation
def check(history):
    adds = [op for op in history if op.f == "add" and op.value[0] == "a"]
    low = sum(op.value[1] for op in adds if op.outcome == "ok")
    high = sum(op.value[1] for op in adds if op.outcome != "fail")
    if not low <= history[-1].result <= high:
        return Violation("the sum is out of range", [*adds, history[-1]])
"#;

#[test]
#[ignore = "needs python3; run make test-systems"]
fn a_model_allows_indeterminate_operations_and_no_failed_ones() {
    let workspace = Workspace::new();
    workspace.write("steps.py", COUNTER);
    workspace.write("whole.py", WHOLE_HISTORY);
    for (read, code) in [(1, 0), (3, 0), (0, 1), (5, 1), (9, 1)] {
        workspace.write("history.edn", &counter_history(read));
        let steps = workspace.expect("check --model steps.py history.edn", code);
        let whole = workspace.expect("check --model whole.py history.edn", code);
        if code == 1 {
            assert_contains(&steps, &["{'sum':", &format!("-> {read}")]);
            assert_contains(&whole, &["the sum is out of range"]);
        }
    }
}

#[test]
#[ignore = "needs python3; run make test-systems"]
fn a_model_gets_its_state_and_its_values_unchanged() {
    let workspace = Workspace::new();
    let model = "def initial(): return {}
def step(state, op):
    return (state, next(iter(state), None)) if op.f == 'first' else ({**state, op.value: 1}, op.value)";
    fs::create_dir(workspace.path("models")).unwrap();
    workspace.write("models/model.py", model);
    workspace.write("types.py", "raise SystemExit");
    let large = 1_u128 << 100;
    for (first, read, code) in [(2, 2, 0), (large, large, 0), (large, large + 1, 1)] {
        let op = |(f, value)| {
            format!(
                "{{:process 0 :type :invoke :f :{f} :value {value}}}\n{{:process 0 :type :ok :f :{f} :value {value}}}\n"
            )
        };
        workspace.write(
            "history.edn",
            &[("add", first), ("add", 1), ("first", read)].map(op).concat(),
        );
        workspace.expect("check --model models/model.py history.edn", code);
    }
}

#[test]
#[ignore = "needs python3; run make test-systems"]
fn an_error_of_the_model_has_a_traceback_and_no_verdict() {
    let cases = [
        ("raise KeyError('lost')", "KeyError"),
        ("__import__('time').sleep(600)", "did not return"),
        ("state.append(1); return state, None", "modified its arguments"),
        ("return state, __import__('random').random()", "not deterministic"),
    ];
    concurrently(4, &cases, |(body, expected)| {
        let workspace = Workspace::new();
        workspace.write("history.edn", &counter_history(1));
        workspace.write(
            "model.py",
            &format!("def initial(): return []\ndef step(state, op):\n    {body}\n"),
        );
        let output = workspace.expect("check --model model.py history.edn", 2);
        let output = output.split_whitespace().collect::<Vec<_>>().join(" ");
        assert_contains(&output, &[expected, "Traceback", "model.py\", line", "in step"]);
        assert!(!output.contains("valid"), "{output}");
    });
}

#[test]
#[ignore = "needs python3 and ../shared; run make test-systems"]
fn a_python_register_gives_the_known_verdicts_on_etcd_histories() {
    let (workspace, histories) = (Workspace::new(), repository("../shared/histories"));
    let expected = fs::read_to_string(histories.join("expected.tsv")).unwrap();
    let rows = expected.lines().map(|line| line.split('\t').collect::<Vec<_>>());
    let rows: Vec<_> = rows
        .filter(|row| row[0].starts_with("etcd/") && histories.join(row[0]).exists())
        .collect();
    let mut check = workspace.command("check --json --model");
    check.arg(repository("harness/tests/programs/register_model.py"));
    let output = check
        .args(rows.iter().map(|row| histories.join(row[0])))
        .output()
        .unwrap();
    let verdict = |line| serde_json::from_str::<serde_json::Value>(line).unwrap()["verdict"].clone();
    let verdicts: Vec<_> = str::from_utf8(&output.stdout)
        .unwrap()
        .lines()
        .map(verdict)
        .collect();
    assert!(verdicts.len() > 10);
    assert_eq!(verdicts, rows.iter().map(|row| row[2]).collect::<Vec<_>>());
}

/// Servers start slowly on a busy machine, so this test runs alone.
mod exclusive {
    use std::fs;

    use crate::support::{Workspace, assert_contains, repository};

    #[test]
    #[ignore = "needs conda-forge; run make test-systems"]
    fn the_ledger_fails_without_locks_and_passes_with_them() {
        let workspace = Workspace::with_faults(&["kill all 2 3"]);
        for name in ["system.toml", "ledger.py"] {
            fs::copy(repository("examples/ledger").join(name), workspace.path(name)).unwrap();
        }
        workspace.expect(
            "run system.toml --schedule faults.toml --time-limit 6s --seed 1",
            0,
        );
        let naive = "run system.toml --option client=naive --rate 2000 --time-limit 4s --seed 1";
        assert_contains(&workspace.expect(naive, 1), &["no linearization explains"]);
        assert_contains(
            &workspace.read("store/latest/report.html"),
            &["in which the result is"],
        );

        let spy = format!("open({:?}, 'w')", workspace.path("executed"));
        workspace.write("ledger.py", &spy);
        let stored = workspace.read("store/latest/system-files.json");
        assert!(stored.contains("import psycopg"));
        workspace.write(
            "store/latest/system-files.json",
            &stored.replace("import psycopg", &spy.replace('"', "'")),
        );
        assert_contains(&workspace.expect("check store/latest", 3), &["--model"]);
        workspace.expect("report store/latest", 0);
        workspace.expect("report store/latest --bug", 0);
        assert!(!workspace.path("executed").exists());
    }
}
