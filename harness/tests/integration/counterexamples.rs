//! What the counterexamples of `check` show, and which operation they mark.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use splitbrain_workloads::Random;

use crate::ignored_evidence::history;
use crate::support::Workspace;

const DEQUE: &str = "
def initial():
    return (9,)

def step(items, op):
    if op.f == 'prepend':
        return (op.value, *items), 'done'
    if op.f == 'last':
        return items, items[-1] if items else None
    return items[1:], items[0] if items else None
";

/// Overlapping operations of [`DEQUE`], of which one takes effect twice. Each event has the index of its operation.
fn deque_events(seed: u64) -> Vec<(u64, Value)> {
    let (mut random, mut items, mut events) = (Random::new(seed, "deque"), vec![9], Vec::new());
    let repeated = random.below(10);
    for at in 0..10 {
        let f = ["prepend", "shift", "last"][random.below(3) as usize];
        let result = match f {
            "prepend" => json!("done"),
            "shift" => json!(items.last()),
            _ => json!(items.first()),
        };
        for _ in 0..1 + u8::from(at == repeated) {
            match f {
                "prepend" => items.push(at % 3),
                "shift" => _ = items.pop(),
                _ => {}
            }
        }
        let event = |kind, value| json!({"process": at, "type": kind, "f": f, "value": value});
        let argument = json!((f == "prepend").then_some(at % 3));
        events.push((100 + 10 * at - random.below(25), at, event("invoke", argument)));
        events.push((101 + 10 * at + random.below(25), at, event("ok", result)));
    }
    events.sort_by_key(|(time, ..)| *time);
    events.into_iter().map(|(_, at, event)| (at, event)).collect()
}

fn reports(workspace: &Workspace, arguments: &str, code: i32) -> Vec<Value> {
    let text = workspace.expect(&format!("check --json {arguments}"), code);
    text.lines()
        .filter_map(|line| serde_json::from_str(line).ok())
        .collect()
}

#[test]
fn the_operations_shown_for_a_model_in_python_are_invalid_by_themselves() {
    let workspace = Workspace::new();
    workspace.write("deque.py", DEQUE);
    let check = |histories: &[Vec<(u64, Value)>]| {
        let mut arguments = "--model deque.py".to_owned();
        for (number, events) in histories.iter().enumerate() {
            let text = String::from_iter(events.iter().map(|(_, event)| format!("{event}\n")));
            workspace.write(&format!("{number}.json"), &text);
            arguments += &format!(" {number}.json");
        }
        reports(&workspace, &arguments, 1)
    };
    let histories = Vec::from_iter((0..200).map(deque_events));
    let shown = |(events, report): (&Vec<(u64, Value)>, Value)| {
        let ops = report["counterexample"]["ops"].as_array()?;
        let processes = BTreeSet::from_iter(ops.iter().map(|op| op["process"].as_u64()));
        Some(Vec::from_iter(
            events
                .iter()
                .filter(|(at, _)| processes.contains(&Some(*at)))
                .cloned(),
        ))
    };
    let parts = Vec::from_iter(histories.iter().zip(check(&histories)).filter_map(shown));
    assert!(parts.len() > 20, "{}", parts.len());
    for (part, report) in parts.iter().zip(check(&parts)) {
        assert_eq!(report["verdict"], "invalid", "{part:?}");
    }
}

#[test]
fn versions_or_terms_decide_which_read_is_marked() {
    let workspace = Workspace::new();
    // Value 1 is read after write 2, and then 2 is read again. The values fit either order of the writes.
    for (field, [first, second], marked) in [
        ("version", [5, 8], 2),
        ("version", [8, 5], 3),
        ("term", [3, 4], 2),
    ] {
        let mut lines = vec![json!({"splitbrain": "history", "version": 1, "model": "register"})];
        let ops = [
            ("write", 1, first),
            ("write", 2, second),
            ("read", 1, first),
            ("read", 2, second),
        ];
        for (process, (f, value, order)) in ops.into_iter().enumerate() {
            let mut event =
                json!({"time": 10 * process, "type": "invoke", "process": process, "f": f, "key": 0});
            if f == "write" {
                event["value"] = json!(value);
            }
            lines.push(event.clone());
            (event["time"], event["type"], event["value"]) =
                (json!(10 * process + 5), json!("ok"), json!(value));
            event[field] = json!(order);
            lines.extend((process > 0).then_some(event));
        }
        workspace.write(
            "history.jsonl",
            &String::from_iter(lines.iter().map(|line| format!("{line}\n"))),
        );
        let report = &reports(&workspace, "history.jsonl", 1)[0];
        let ops = report["counterexample"]["ops"].as_array().unwrap();
        assert_eq!(
            ops.iter().find(|op| op["culprit"] == true).unwrap()["process"],
            marked,
            "{report}"
        );
    }
}

#[test]
fn long_values_are_shown_with_their_difference() {
    let text = |middle: &str| format!("\"{0}{middle}{0}\"", "x".repeat(300));
    let (right, wrong) = (text("RIGHT"), text("WRONG"));
    let model = format!("initial = int\ndef step(state, op):\n    return state, {right}\n");
    for (name, events) in [
        ("model.py", format!("0 invoke get nil; 0 ok get {wrong}")),
        ("echo", format!("0 invoke echo {right}; 0 ok echo {wrong}")),
    ] {
        let workspace = history(&events);
        workspace.write("model.py", &model);
        let report = &reports(&workspace, &format!("history.edn --model {name}"), 1)[0];
        let (reason, op) = (
            report["reason"].as_str().unwrap(),
            &report["counterexample"]["ops"][0],
        );
        assert!(
            reason.contains("xRIGHTx") && reason.contains("xWRONGx") && reason.len() < 500,
            "{reason}"
        );
        assert!(
            op["in_short"]
                .as_str()
                .or(op["text"].as_str())
                .unwrap()
                .contains("xWRONGx"),
            "{op}"
        );
    }
}

#[test]
fn the_allowed_results_are_named_or_counted() {
    for (count, expected) in [(3, "0 or 1 or 2"), (500, "4 or 5 or one of 494 others")] {
        let workspace = history("0 invoke draw nil; 0 ok draw -1");
        let model = format!(
            "initial = int\ndef step(state, op):\n    yield from ((state, n) for n in range({count}))\n"
        );
        workspace.write("model.py", &model);
        let report = &reports(&workspace, "history.edn --model model.py", 1)[0];
        assert!(report["reason"].as_str().unwrap().ends_with(expected), "{report}");
    }
}

#[test]
fn a_result_of_false_shows_that_the_results_of_a_set_count() {
    let add = |result| format!("0 invoke add 1; 0 ok add {result}");
    // The second history says whether the element was present.
    for (results, code) in [
        ([true, false, false], 0),
        ([false, true, true], 3),
        ([true, true, false], 1),
        ([true; 3], 3),
    ] {
        history(&results.map(add).join("; ")).expect("check history.edn --model set", code);
    }
}
