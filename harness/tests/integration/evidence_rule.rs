//! `check` passes a history only if it could have failed, and names only the levels that held.

use serde_json::Value;

use crate::ignored_evidence::history;
use crate::support::{self, Workspace};

const NO_DEPENDENCE: &str = "no result depends on an update";

/// The `--json` output for the file `history.edn` of a workspace.
fn checked(workspace: &Workspace, options: &str, code: i32) -> Value {
    let text = workspace.expect(&format!("check --json history.edn {options}"), code);
    let line = text.lines().find(|line| line.starts_with('{'));
    serde_json::from_str(line.unwrap_or_default()).unwrap_or_else(|error| panic!("{error}: {text}"))
}

/// Sequential operations, each as `outcome f argument` or `outcome f argument > result`.
fn sequence(ops: &str) -> Workspace {
    let events = ops.split("; ").enumerate().map(|(process, op)| {
        let (request, result) = op
            .split_once(" > ")
            .map_or((op, None), |(it, result)| (it, Some(result)));
        let [outcome, f, argument] = Vec::from_iter(request.splitn(3, ' ')).try_into().unwrap();
        format!(
            "{process} invoke {f} {argument}; {process} {outcome} {f} {}",
            result.unwrap_or(argument)
        )
    });
    history(&Vec::from_iter(events).join("; "))
}

fn assert_reason(workspace: &Workspace, options: &str, reason: &str) {
    let report = checked(workspace, options, if reason == "held" { 0 } else { 3 });
    assert!(report["reason"].as_str().unwrap().starts_with(reason), "{report}");
    assert!(reason == "held" || report["isolation"].is_null(), "{report}");
}

#[test]
fn each_kind_must_take_effect_and_a_result_must_depend_on_an_update() {
    let transfer = "transfer {:from 0 :to 1 :amount 1}";
    for (model, ops, reason) in [
        (
            "cas-register",
            "fail write 1; fail cas [1 2]; info read nil",
            "no operation succeeded",
        ),
        (
            "cas-register",
            "ok write 1; ok cas [1 2]; fail read nil",
            "no `read` operation",
        ),
        (
            "cas-register",
            "ok write :a; ok cas [:a :b]; info read nil",
            "no `read` operation",
        ),
        ("cas-register", "ok write 1; ok cas [1 2]", "held"),
        (
            "cas-register",
            "ok write 1; fail cas [2 3]; ok read nil > 1",
            "held",
        ),
        ("register", "fail write 1; ok read nil", "no `write` operation"),
        ("register", "info write 1; ok read nil", "no `write` operation"),
        ("register", "info write 1; ok read nil > 1", "held"),
        ("register", "info write :a; ok read nil > :a", "held"),
        ("register", "ok read nil; ok write 1", NO_DEPENDENCE),
        (
            "register --consistency sequential",
            "ok write 1; ok read nil",
            NO_DEPENDENCE,
        ),
        (
            "register --initial 0",
            "ok read nil > 0; ok write 1",
            NO_DEPENDENCE,
        ),
        ("set", "ok add 1", NO_DEPENDENCE),
        (
            "set",
            "ok add 1; ok contains 1 > true; fail read nil",
            "no `read` operation",
        ),
        ("counter", "ok add 1 > 1; ok add 1 > 2", "held"),
        ("queue", "ok dequeue nil; ok enqueue 1", NO_DEPENDENCE),
        (
            "lock",
            "ok acquire nil; info release nil",
            "no `release` operation",
        ),
        ("broadcast", "ok final-read nil > []", NO_DEPENDENCE),
        ("bank", &format!("ok {transfer}"), "no read"),
        (
            "bank",
            &format!("fail {transfer}; ok read nil > {{0 1, 1 1}}"),
            "no `transfer` operation",
        ),
        ("leased-lock", "ok write 1", "no lock was acquired"),
        (
            "list-append",
            "fail txn [[:append 1 1]]; ok txn [[:r 1 nil]]",
            NO_DEPENDENCE,
        ),
        (
            "list-append",
            "ok txn [[:append 1 1] [:r 1 nil]] > [[:append 1 1] [:r 1 [1]]]",
            NO_DEPENDENCE,
        ),
        (
            "rw-register --consistency serializable",
            "ok txn [[:w 1 1]]; ok txn [[:r 1 nil]]",
            NO_DEPENDENCE,
        ),
        (
            "rw-register",
            "ok txn [[:inc 1 1]]; fail txn [[:r 1 nil]]",
            NO_DEPENDENCE,
        ),
    ] {
        assert_reason(&sequence(ops), &format!("--model {model}"), reason);
    }
    // Without a model, transactions are read into flat arrays.
    assert_reason(
        &sequence("fail txn [[:w 1 1]]; ok txn [[:r 1 nil]]"),
        "",
        NO_DEPENDENCE,
    );
    assert_reason(
        &sequence("fail txn [[:w 1 1]]; info txn [[:r 1 nil]]"),
        "",
        "no operation succeeded",
    );
}

#[test]
fn the_same_holds_for_a_model_in_python() {
    let stack = "initial = tuple\ndef step(items, op):\n    if op.f == 'push':\n        return (*items, op.value), 'done'\n    \
        return (items, len(items)) if op.f == 'depth' else (items[:-1], items[-1])\n";
    let ids = "initial = frozenset\ndef step(seen, op):\n    if op.result not in seen:\n        yield seen | {op.result}, op.result\n";
    let square = "initial = int\ndef step(state, op):\n    return state, op.value ** 2\n";
    for (model, ops, reason) in [
        (stack, "ok push 1 > :done", NO_DEPENDENCE),
        (
            stack,
            "ok push 1 > :done; ok depth nil > 1; fail pop nil",
            "no `pop` operation",
        ),
        // The model raises an exception for this `pop` in its initial state.
        (stack, "ok push 1 > :done; ok pop nil > 1", "held"),
        (stack, "info push 1; ok depth nil > 1", "held"),
        (ids, "ok next nil > 7", NO_DEPENDENCE),
        (ids, "ok next nil > 7; ok next nil > 3", "held"),
        (square, "ok square 3 > 9", "held"),
    ] {
        let workspace = sequence(ops);
        workspace.write("model.py", model);
        assert_reason(&workspace, "--model model.py", reason);
    }
}

#[test]
fn a_truncated_file_does_not_pass_in_any_format() {
    let workspace = sequence("ok write 1; ok read nil > 1; ok read nil > 1");
    let exported = ["native", "jepsen-edn", "elle-json"].map(|format| {
        workspace.expect(&format!("export history.edn --to {format} --output {format}"), 0);
        workspace.read(format)
    });
    let read = "1\t:invoke\t:read\tnil\n1\t:ok\t:read\t1\n";
    let log = format!("0\t:invoke\t:write\t1\n0\t:ok\t:write\t1\n{read}{read}");
    for text in exported.into_iter().chain([log]) {
        let last_read = text.rfind("read").unwrap();
        for (text, code) in [(&text[..], 0), (&text[..last_read + 2], 3)] {
            let output = support::output_of(&["check", "-"], text);
            assert_eq!(
                output.status.code(),
                Some(code),
                "{text}\n{}",
                support::said(&output)
            );
            assert_eq!(
                support::said(&output).contains("the file is truncated"),
                code == 3
            );
        }
    }
}

#[test]
fn no_level_has_held_in_a_truncated_file() {
    let workspace = sequence("ok txn [[:w 1 1]]; ok txn [[:r 1 nil]]; ok txn [[:r 1 nil]] > [[:r 1 1]]");
    let held = || {
        checked(&workspace, "", 1)["isolation"]["held"]
            .as_array()
            .unwrap()
            .len()
    };
    assert!(held() > 0);
    let text = workspace.read("history.edn");
    workspace.write("history.edn", &(text + "{:process 7 :ty"));
    assert_eq!(held(), 0);
}
