//! A pass of `check` never rests on evidence that a rule ignored, and a model in Python gets what was recorded.

use crate::support::Workspace;

/// Events, given as `process type f value`. The value may be followed by other fields.
pub(crate) fn history(events: &str) -> Workspace {
    let line = |event: &str| {
        let [process, kind, f, value] = Vec::from_iter(event.trim().splitn(4, ' ')).try_into().unwrap();
        format!("{{:process {process} :type :{kind} :f :{f} :value {value}}}\n")
    };
    let workspace = Workspace::new();
    workspace.write("history.edn", &events.split(';').map(line).collect::<String>());
    workspace
}

fn check(options: &str, events: &str, code: i32) {
    history(events).expect(&format!("check history.edn {options}"), code);
}

fn check_with_model(model: &str, events: &str, code: i32) {
    let workspace = history(events);
    workspace.write("model.py", model);
    workspace.expect("check history.edn --model model.py", code);
}

#[test]
fn a_verdict_must_hold_in_the_order_of_the_file_and_of_the_timestamps() {
    let write = "0 invoke write 7 :time 10; 0 ok write 7 :time 20";
    let read = |value, time: u32| {
        format!(
            "1 invoke read nil :time {time}; 1 ok read {value} :time {}",
            time + 1
        )
    };
    check("", &format!("{}; {write}", read("nil", 30)), 3);
    check("", &format!("{write}; {}", read("nil", 1)), 3);
    check("", &format!("{write}; {}", read("7", 15)), 0);
    check("", &format!("{write}; {}", read("8", 15)), 1);
    // An invocation may be stamped before it is logged.
    check(
        "",
        &format!("{write}; 1 invoke read nil :time 1; 1 ok read nil :time 30"),
        1,
    );
}

#[test]
fn one_guarantee_does_not_pass_by_reversing_the_writes_of_a_process() {
    let reads = "2 invoke read nil; 2 ok read 6; 2 invoke read nil; 2 ok read 5";
    for (second_writer, code) in [(0, 3), (1, 0)] {
        let writes = format!(
            "0 invoke write 5; 0 ok write 5; {second_writer} invoke write 6; {second_writer} ok write 6"
        );
        check(
            "--consistency monotonic-reads",
            &format!("{writes}; {reads}"),
            code,
        );
    }
}

#[test]
fn the_results_of_updates_must_be_possible() {
    for (first, second, code) in [(3, 6, 0), (0, 3, 0), (3, 3, 0), (6, 6, 3)] {
        let adds = format!("0 invoke add 3; 0 ok add {first}; 1 invoke add 3; 1 ok add {second}");
        check(
            "--model counter",
            &format!("{adds}; 2 invoke read nil; 2 ok read 6"),
            code,
        );
    }
    // Without a read, mere acknowledgements show nothing.
    check(
        "--model counter",
        "0 invoke add 3; 0 ok add 3; 1 invoke add 3; 1 ok add 3",
        3,
    );
    for (second, code) in [(false, 0), (true, 3)] {
        let adds = format!("0 invoke add 3; 0 ok add true; 1 invoke add 3; 1 ok add {second}");
        check("--model set", &adds, code);
    }
}

#[test]
fn only_the_holder_or_its_successor_releases_a_lock() {
    let held = "0 invoke acquire nil; 0 ok acquire nil; 0 invoke release nil; 0 ok release nil; \
        1 invoke acquire nil; 1 ok acquire nil";
    let release = "2 invoke release nil; 2 ok release nil";
    check("", &format!("{held}; {release}"), 3);
    check(
        "",
        &format!("{held}; 1 invoke release nil; 1 info release nil; {release}"),
        0,
    );
}

#[test]
fn a_watch_counts_whatever_its_outcome() {
    let put =
        "0 invoke put [nil :k 1]; 0 ok put [4 :k 1]; 1 invoke watch 4 :final? true; 1 ok watch [[4 :k 1]]";
    let hung = "2 invoke watch 4 :final? true; 2 info watch 4";
    check(
        "",
        &format!("{put}; 2 invoke watch 4; 2 info watch [[4 :k 1] [5 :k 9]]"),
        1,
    );
    check(
        "",
        &format!("{put}; 2 invoke watch 4; 2 info watch [:timeout 4]"),
        0,
    );
    check("", &format!("{put}; {hung}"), 3);
    // A concurrent watcher does not continue for the one that hangs.
    let concurrent = "2 invoke watch 4 :final? true; 7 invoke watch 4 :final? true; 7 ok watch [[4 :k 1]]";
    check("", &format!("{put}; {concurrent}; 2 info watch 4"), 3);
    check(
        "",
        &format!("{put}; {hung}; 7 invoke watch 4 :final? true; 7 ok watch [[4 :k 1]]"),
        0,
    );
    check(
        "",
        &format!("{put}; 2 invoke watch 4; 2 ok watch [[:compacted 70]]"),
        3,
    );
    check(
        "",
        "0 invoke put [nil :k 1]; 0 ok put [4 :k 1]; 1 invoke watch 4; 1 ok watch []",
        3,
    );
}

#[test]
fn an_indeterminate_renewal_extends_a_lease_only_once() {
    for (read_s, code) in [(12, 0), (18, 1)] {
        let op = |process: u64, f, key: u64, (argument, outcome, result), ms: u64| {
            let rest = format!(":key {key} :time {}", ms * 1_000_000);
            format!("{process} invoke {f} {argument} {rest}; {process} {outcome} {f} {result} {rest}")
        };
        let grant = |key| op(0, "grant", key, ("1000", "ok", "1000"), 400 * key);
        let mut ops = vec![grant(0), op(1, "renew", 0, ("nil", "info", "nil"), 100)];
        ops.extend((1..read_s * 5 / 2).map(grant));
        ops.push(op(2, "read", 0, ("nil", "ok", "true"), 1000 * read_s));
        ops.push(op(2, "read", 0, ("nil", "ok", "false"), 1000 * read_s + 100));
        check("", &ops.join(";"), code);
    }
}

#[test]
fn a_model_receives_a_name_in_the_case_that_it_uses() {
    for (recorded, spelled) in [("LEN", "LEN"), ("LEN", "len"), ("len", "LEN")] {
        let model = format!(
            "QUERIES = {{'{spelled}'}}\ninitial = int\n\
             def step(state, op):\n    return (state, state) if op.f in QUERIES else (state + 1, None)\n"
        );
        for (length, code) in [(1, 0), (2, 1)] {
            let events =
                format!("0 invoke PUSH 5; 0 ok PUSH 5; 1 invoke {recorded} nil; 1 ok {recorded} {length}");
            check_with_model(&model, &events, code);
        }
    }
}

#[test]
fn a_name_is_lowercased_unless_the_model_spells_it_in_uppercase() {
    for definition in [
        "def is_query(f):\n    return f.startswith('le')",
        "class F:\n    LEN = 'len'\ndef is_query(f):\n    return f == F.LEN",
        "is_query = (lambda name: lambda f: f == name)('LEN')",
        "class F:\n    @staticmethod\n    def test(f):\n        return f == 'LEN'\nit = F()\nis_query = lambda f: it.test(f)",
    ] {
        let model = format!(
            "{definition}\ninitial = int\n\
             def step(state, op):\n    return (state, state) if is_query(op.f) else (state + 1, None)\n"
        );
        check_with_model(
            &model,
            "0 invoke PUSH 5; 0 ok PUSH nil; 1 invoke LEN nil; 1 ok LEN 1",
            0,
        );
    }
}

#[test]
fn a_result_that_repeats_the_argument_counts_unless_all_do() {
    let model = "def initial():\n    return None\ndef step(state, op):\n    return op.value, state\n";
    check_with_model(
        model,
        "0 invoke swap 1; 0 ok swap 1; 0 invoke swap 2; 0 ok swap 1",
        1,
    );
}

#[test]
fn a_result_that_repeats_the_argument_counts_if_the_model_returns_it() {
    let model = "def initial():\n    return None\ndef step(owner, op):\n    \
        return (op.value, op.value) if owner is None else (owner, None)\n";
    for (second, code) in [("nil", 0), ("2", 1)] {
        let events = format!("0 invoke claim 1; 0 ok claim 1; 1 invoke claim 2; 1 ok claim {second}");
        check_with_model(model, &events, code);
    }
}

#[test]
fn a_model_that_stores_an_unknown_result_proves_no_violation() {
    let model = "initial = tuple\ndef step(state, op):\n    \
        return (state, op.value in state) if op.f == 'has' else ((*state, op.result), op.result)\n";
    for (completion, code) in [("info new nil", 3), ("ok new 8", 1)] {
        check_with_model(
            model,
            &format!("0 invoke new nil; 0 {completion}; 1 invoke has 9; 1 ok has true"),
            code,
        );
    }
}

#[test]
fn a_partition_by_a_key_that_is_part_of_the_value_is_an_error() {
    let model = "initial = int\ndef step(state, op):\n    return state, None\ndef partition(op):\n    return op.key\n";
    check_with_model(
        model,
        "0 invoke set [1 2]; 0 ok set nil; 0 invoke set [2 2]; 0 ok set nil",
        2,
    );
}
