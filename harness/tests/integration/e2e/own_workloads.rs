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
        ("return state, op.start_ns", "available only in"),
        ("return state, {(1, 2): 3}", "cannot be compared with JSON"),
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
#[ignore = "needs python3; run make test-systems"]
fn a_model_that_would_give_a_wrong_verdict_is_rejected() {
    let workspace = Workspace::new();
    let history = counter_history(3).replace("1 :type :invoke :f :add", "1 :type :invoke :f :bump");
    workspace.write("history.edn", &history.replace(":info :f :add", ":info :f :bump"));
    let unequal = "import dataclasses\n@dataclasses.dataclass(eq=False)\nclass State: sum: int\n\
        def initial(): return State(0)\ndef step(state, op): return state, None";
    for (model, expected) in [
        (
            COUNTER.replace("\"get\"}", "\"get\", \"bump\"}").as_str(),
            "`bump` changed the state",
        ),
        (unequal, "the default `repr` and `eq`"),
    ] {
        workspace.write("model.py", model);
        let output = workspace.expect("check --model model.py history.edn", 2);
        assert_contains(&Vec::from_iter(output.split_whitespace()).join(" "), &[expected]);
    }
}

#[test]
#[ignore = "needs python3; run make test-systems"]
fn a_wrong_result_of_check_is_named() {
    let workspace = Workspace::new();
    workspace.write("history.edn", &counter_history(1));
    for (body, code, expected) in [
        ("yield Violation('wrong sum', history)", 1, "wrong sum"),
        ("yield 'wrong sum'", 2, "return None, or Violations"),
        (
            "return Violation('wrong sum', history[0])",
            2,
            "list of operations",
        ),
        ("return Violation('wrong sum', iter(history))", 1, "wrong sum"),
    ] {
        workspace.write(
            "model.py",
            &format!("from splitbrain import Violation\ndef check(history): {body}\n"),
        );
        let output = workspace.expect("check --model model.py history.edn", code);
        assert_contains(&Vec::from_iter(output.split_whitespace()).join(" "), &[expected]);
    }
}

#[test]
#[ignore = "needs python3; run make test-systems"]
fn each_rule_has_a_name_that_other_edits_keep() {
    let workspace = Workspace::new();
    workspace.write("history.edn", &counter_history(1));
    let rules = |prefix: &str| {
        let check = "from splitbrain import Violation\ndef check(history):\n    \
                     yield Violation('too many', history)\n    yield Violation('too few', history)\n    \
                     for op in history: yield Violation(f'{op.f} is late', [op], rule='late')\n";
        workspace.write("model.py", &format!("{prefix}{check}"));
        violated_rules(&workspace)
    };
    let names = rules("");
    assert!(names.len() == 3 && names[0] != names[1], "{names:?}");
    assert!(names[0].starts_with("check#") && names[2] == "late", "{names:?}");
    assert_eq!(rules("import os\n\n"), names);
}

#[test]
#[ignore = "needs python3; run make test-systems"]
fn the_name_of_a_rule_does_not_depend_on_the_depth_of_a_recursion() {
    let workspace = Workspace::new();
    workspace.write("history.edn", &counter_history(1));
    let check = "from splitbrain import Violation\ndef visit(ops, depth):\n    if depth: return visit(ops, depth - 1)\n    \
                 return Violation('a cycle', ops)\ndef check(history): return [visit(history, depth) for depth in range(3)]\n";
    workspace.write("model.py", check);
    assert_eq!(violated_rules(&workspace).len(), 1);
}

fn violated_rules(workspace: &Workspace) -> Vec<String> {
    let output = workspace
        .command("check --model model.py history.edn --json")
        .output();
    let report: serde_json::Value = serde_json::from_slice(&output.unwrap().stdout).unwrap();
    let rules = report["assessment"]["findings"].as_array().unwrap();
    rules
        .iter()
        .map(|it| it["message"].as_str().unwrap().to_owned())
        .collect()
}

/// Successful operations in sequence, each as `process f key argument result`.
fn sequence(ops: &[(u8, &str, u8, &str, &str)]) -> String {
    let op = |(process, f, key, argument, result): &(u8, &str, u8, &str, &str)| {
        let common = format!(":process {process} :f :{f} :key {key}");
        format!("{{{common} :type :invoke :value {argument}}}\n{{{common} :type :ok :value {result}}}\n")
    };
    ops.iter().map(op).collect()
}

#[test]
#[ignore = "needs python3; run make test-systems"]
fn a_model_means_what_its_author_wrote() {
    let workspace = Workspace::new();
    // The body of `step`, and a correct and a wrong result of the second operation.
    for (body, first, correct, wrong) in [
        ("return state, op.process", "0", "1", "0"),
        ("return state, tuple(op)[5]", "0", "1", "0"),
        ("return state + 1, state", "0", "1", "0"),
        ("if op.key: return state, 7\n    yield state, 0", "0", "7", "0"),
        (
            "return state, {(1, 2), 9, 10**19}",
            "[9 [1 2] 10000000000000000000]",
            "#{10000000000000000000 9 [1 2]}",
            "[9 9 [1 2]]",
        ),
        (
            "return state, {'a': (10, 9)}",
            "{:a #{9 10}}",
            "{:a [10 9]}",
            "{:a [9 10]}",
        ),
        (
            "return state, [[2], [1], [op.key]]",
            "[[2] [1] [0]]",
            "[[2] [1] [1]]",
            "#{[1] [2]}",
        ),
        (
            "return state, __import__('decimal').Decimal('2000000000000000.01')",
            "2000000000000000.01",
            "2000000000000000.01M",
            "2000000000000000.00M",
        ),
        (
            "return state, 2**100 + op.key",
            "1267650600228229401496703205376",
            "1267650600228229401496703205377N",
            "1267650600228229401496703205378",
        ),
        (
            "return state, op.key == 0 or op.result > 2**99 and op.result",
            "true",
            "1267650600228229401496703205377",
            "7",
        ),
        (
            "return state, {1: op.outcome == 'ok'}",
            "{1 true}",
            "{1 1}",
            "{1 false}",
        ),
    ] {
        workspace.write(
            "model.py",
            &format!("def initial(): return 0\ndef step(state, op):\n    {body}\n"),
        );
        for (second, code) in [(correct, 0), (wrong, 1)] {
            workspace.write(
                "history.edn",
                &sequence(&[(0, "f", 0, "nil", first), (1, "f", 1, "nil", second)]),
            );
            workspace.expect("check --model model.py history.edn", code);
        }
    }
}

#[test]
#[ignore = "needs python3; run make test-systems"]
fn a_model_receives_exact_decimals() {
    let workspace = Workspace::new();
    for model in [
        "def initial(): return 0\ndef step(state, op): return state, op.value * 3\n",
        "from splitbrain import Violation\ndef check(ops):\n    if ops[0].value * 3 != ops[0].result: return Violation('wrong', ops)\n",
    ] {
        workspace.write("model.py", model);
        for (result, code) in [("3.3M", 0), ("3.3000000000000003M", 1)] {
            workspace.write("history.edn", &sequence(&[(0, "f", 0, "1.1M", result)]));
            workspace.expect("check --model model.py history.edn", code);
        }
    }
}

#[test]
#[ignore = "needs python3; run make test-systems"]
fn equal_dictionaries_are_one_state_unless_the_model_uses_their_order() {
    let workspace = Workspace::new();
    let mut history = String::new();
    for round in 0..30 {
        for kind in ["invoke", "ok"] {
            let event = |process| {
                format!(
                    "{{:process {process} :type :{kind} :f :add :value {}}}\n",
                    2 * round + process
                )
            };
            history += &(event(0) + &event(1));
        }
    }
    let check = |history: &str, read: &str, result: &str, code| {
        let step = format!("(state, {read}) if op.f == 'read' else ({{**state, op.value: 1}}, op.value)");
        workspace.write(
            "model.py",
            &format!("def initial(): return {{}}\ndef step(state, op): return {step}\n"),
        );
        let read = format!(
            "{{:process 0 :type :invoke :f :read}}\n{{:process 0 :type :ok :f :read :value {result}}}\n"
        );
        workspace.write("history.edn", &(history.to_owned() + &read));
        workspace.expect("check --model model.py history.edn", code);
    };
    check(&history, "len(state)", "59", 1);
    let first_round: String = history.split_inclusive('\n').take(4).collect();
    for (order, code) in [("[0 1]", 0), ("[1 0]", 0), ("[1]", 1)] {
        check(&first_round, "list(state)", order, code);
    }
    // The middle key of seven is either of the two concurrent ones.
    let add = |key| {
        format!(
            "{{:process 0 :type :invoke :f :add :value {key}}}\n{{:process 0 :type :ok :f :add :value {key}}}\n"
        )
    };
    let seven = (2..5).map(add).collect::<String>() + &first_round + &(5..7).map(add).collect::<String>();
    for (result, code) in [("0", 0), ("1", 0), ("2", 1)] {
        check(&seven, "list(state)[3]", result, code);
    }
    // Reversing three keys leaves the middle one in its place.
    let third = "{:process 0 :type :invoke :f :add :value 2}\n{:process 0 :type :ok :f :add :value 2}\n";
    for result in ["true", "false"] {
        check(
            &(first_round.clone() + third),
            "next(iter(state)) == 1 and len(state) == 3",
            result,
            0,
        );
    }
}

#[test]
#[ignore = "needs python3; run make test-systems"]
fn a_model_that_exceeds_the_time_limit_gives_no_verdict() {
    let workspace = Workspace::new();
    workspace.write("history.edn", &counter_history(1));
    for function in [
        "def check(history)",
        "def initial(): return 0\ndef step(state, op)",
    ] {
        workspace.write("model.py", &format!("import time\n{function}: time.sleep(600)\n"));
        workspace.expect("check --model model.py --check-time-limit 1s history.edn", 3);
    }
}

/// A queue in a directory, which `final` drains. With `LOSES`, it drops every job that is divisible by three.
const DRAINED_QUEUE: &str = r#"
import os
from splitbrain import Violation
READS = {"size"}
def generate(random): return random.choice([("put", random.getrandbits(40)), ("size", None)])
def final():
    while (yield "take", None) is not None: pass
def check(history):
    taken = {op.result for op in history if op.f == "take"}
    lost = [op for op in history if op.f == "put" and op.outcome == "ok" and op.value not in taken]
    return Violation("jobs are lost", lost) if lost else None
class Client:
    def __init__(self, node):
        os.makedirs(os.environ["DATA"], exist_ok=True)
        os.chdir(os.environ["DATA"])
    def invoke(self, op):
        if op.f == "put" and not (LOSES and op.value % 3 == 0): open(str(op.value), "w").close()
        for job in os.listdir() if op.f == "take" else []:
            try: os.remove(job)
            except FileNotFoundError: continue
            return int(job)
"#;

#[test]
#[ignore = "needs python3; run make test-systems"]
fn final_operations_receive_their_results() {
    let workspace = Workspace::new();
    let system = r#"
        name = "queue"
        workload = "jobs.py"
        nodes = 1
        clients = 2
        rate = 50
        op-timeout = "3s"
        env.DATA = "{{ tmp }}/jobs"
        process = [{ command = ["sleep", "600"] }]"#;
    workspace.write("system.toml", system);
    for (loses, code) in [("False", 0), ("True", 1)] {
        workspace.write("jobs.py", &format!("LOSES = {loses}{DRAINED_QUEUE}"));
        workspace.expect("run system.toml --time-limit 4s --seed 1", code);
    }
    let stalled = "def final(): return [('hang', None), ('take', None)]\n\
        class Client(Client):\n    def invoke(self, op): return 1 / 0 if op.f == 'hang' else super().invoke(op)";
    workspace.write("jobs.py", &format!("LOSES = False{DRAINED_QUEUE}{stalled}"));
    workspace.expect("run system.toml --time-limit 2s --recovery-time 2s --seed 1", 3);
    let results = serde_json::to_string(&workspace.results()).unwrap();
    assert!(results.contains("`final()` did not finish"), "{results}");
    workspace.expect("check --model jobs.py store/latest", 3);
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
