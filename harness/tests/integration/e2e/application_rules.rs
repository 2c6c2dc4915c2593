//! Workloads in Python with a model and rules, also those that must hold only eventually.

use crate::support::{Workspace, assert_contains};

const SYSTEM: &str = r#"
    name = "shop"
    workload = "shop.py"
    nodes = 1
    clients = 2
    rate = 50
    op-timeout = "3s"
    env.DATA = "{{ tmp }}/orders"
    process = [{ command = ["sleep", "600"] }]"#;

/// A shop in a file. It ships its orders once it has been audited `AUDITS` times, and sells `SEATS` of each show.
const SHOP: &str = r#"
import collections, fcntl, itertools, os
from splitbrain import Violation
READS, numbers = {"sold", "audit"}, itertools.count()
def generate(random):
    number = next(numbers)
    return ("order", number // 16) if number % 2 == 0 else ("sold", number // 16)
def final(): return [("audit", None)]
class Client:
    def __init__(self, node): pass
    def invoke(self, op):
        with open(os.environ["DATA"], "a+") as file:
            fcntl.flock(file, fcntl.LOCK_EX)
            file.seek(0)
            lines = file.read().split()
            if op.f == "sold": return lines.count(str(op.value))
            if op.f == "order" and lines.count(str(op.value)) >= SEATS: return False
            print(op.value, file=file)
            return True if op.f == "order" else {"shipped": lines.count("None") >= AUDITS}
def oversold(history):
    sales = collections.defaultdict(list)
    for op in history:
        if op.f == "order" and op.result: sales[op.value].append(op)
    return next((Violation("a show was oversold", ops) for ops in sales.values() if len(ops) > 3), None)
def unshipped(history):
    audit = [op for op in history if op.f == "audit" and op.outcome == "ok"][-1]
    return None if audit.result["shipped"] else Violation("an order was not shipped", [audit])
"#;

const MODEL: &str = r#"
def initial(): return 0
def partition(op): return op.value
def step(sold, op):
    if op.f == "order": return min(sold + 1, 3), sold < 3
    return sold, sold if op.f == "sold" else op.result
"#;

fn shop(seats: u8, audits: u16, definitions: &str) -> Workspace {
    let workspace = Workspace::new();
    workspace.write("system.toml", SYSTEM);
    workspace.write(
        "shop.py",
        &format!("SEATS, AUDITS = {seats}, {audits}{SHOP}{definitions}"),
    );
    workspace
}

fn output(workspace: &Workspace, command: &str, code: i32) -> String {
    Vec::from_iter(workspace.expect(command, code).split_whitespace()).join(" ")
}

const RUN: &str = "run system.toml --time-limit 3s --seed 1";

#[test]
#[ignore = "needs python3; run make test-systems"]
fn the_final_reads_are_repeated_until_a_rule_holds() {
    let definitions = format!("{MODEL}check, eventually = oversold, unshipped");
    output(&shop(3, 7, &definitions), RUN, 0);
    let never = output(
        &shop(3, 999, &definitions),
        &format!("{RUN} --recovery-time 2s"),
        1,
    );
    assert_contains(&never, &["an order was not shipped"]);
}

#[test]
#[ignore = "needs python3; run make test-systems"]
fn a_model_and_rules_are_all_checked() {
    let workspace = shop(4, 999, &format!("{MODEL}check, eventually = oversold, unshipped"));
    let found = output(&workspace, &format!("{RUN} --recovery-time 1s"), 1);
    assert_contains(
        &found,
        &[
            "no linearization explains",
            "a show was oversold",
            "an order was not shipped",
        ],
    );
}

#[test]
#[ignore = "needs python3; run make test-systems"]
fn a_violation_that_needs_no_final_reads_stands_without_them() {
    let failing = "class Client(Client):\n    def invoke(self, op): return 1 / 0 if op.f == 'audit' else super().invoke(op)\n";
    let unaudited = "def check(history):\n    if all(op.f != 'audit' or op.outcome != 'ok' for op in history):\n        \
        return Violation('an order is in no audit', history[:1])";
    let unshipped_pair = "def check(history):\n    audits = [op for op in history if op.f == 'audit' and op.outcome == 'ok']\n    \
        if not audits and len(history) > 1: return Violation('a paid order was not shipped', history[:2])";
    for (rules, code, expected) in [
        ("check = oversold", 1, "a show was oversold"),
        (
            "check, eventually = oversold, unshipped",
            1,
            "a show was oversold",
        ),
        ("eventually = unshipped", 3, "`eventually` was not checked"),
        (unshipped_pair, 3, "a paid order was not shipped"),
        (unaudited, 3, "an order is in no audit"),
    ] {
        let workspace = shop(4, 1, &format!("{failing}{rules}"));
        output(&workspace, &format!("{RUN} --recovery-time 1s"), code);
        assert_contains(&serde_json::to_string(&workspace.results()).unwrap(), &[expected]);
    }
}

#[test]
#[ignore = "needs python3; run make test-systems"]
fn doctor_runs_the_model_the_rules_and_the_final_reads() {
    let doctor = |definitions: &str, code| output(&shop(3, 999, definitions), "doctor system.toml", code);
    assert_contains(
        &doctor(&format!("{MODEL}eventually = unshipped"), 0),
        &["audit (final)", "model and rules"],
    );
    for (definitions, expected) in [
        ("def eventually(history): return history[99]", "IndexError"),
        (
            "def initial(): return 0\ndef step(state, op): return state, 7",
            "no linearization explains",
        ),
        (
            "check = oversold\ndef final(): return ['audit']",
            "an operation is a name and a value",
        ),
    ] {
        assert_contains(&doctor(definitions, 5), &[expected]);
    }
}

#[test]
#[ignore = "needs python3; run make test-systems"]
fn a_long_value_is_abbreviated() {
    let workspace = Workspace::new();
    let rows = Vec::from_iter((1000..2000).map(|row| row.to_string())).join(" ");
    workspace.write(
        "history.edn",
        &format!(
            "{{:process 0 :type :invoke :f :audit}}\n{{:process 0 :type :ok :f :audit :value [{rows}]}}"
        ),
    );
    workspace.write(
        "model.py",
        "from splitbrain import Violation\ndef check(history): return Violation('wrong', history)",
    );
    let found = output(&workspace, "check --model model.py history.edn", 1);
    assert!(
        found.contains("1999] (1000 elements)") && !found.contains("1500"),
        "{found}"
    );
}
