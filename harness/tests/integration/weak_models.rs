//! Models weaker than linearizability on registers without versions, and deletes in transactions.

use crate::support::Workspace;

/// Checks operations that follow each other, given as process, name, argument and result.
fn check(options: &str, ops: &[(u8, &str, &str, &str)], code: i32) {
    let event =
        |process, kind, f, value| format!("{{:process {process} :type :{kind} :f :{f} :value {value}}}\n");
    let lines = ops.iter().map(|(process, f, argument, result)| {
        event(process, "invoke", f, argument) + &event(process, "ok", f, result)
    });
    let workspace = Workspace::new();
    workspace.write("history.edn", &lines.collect::<String>());
    workspace.expect(&format!("check history.edn {options}"), code);
}

#[test]
fn a_stale_read_is_sequential_unless_its_own_process_wrote() {
    let writes = [(0, "write", "1", "1"), (0, "write", "2", "2")];
    for (reader, code) in [(1, 0), (0, 1)] {
        check(
            "--consistency sequential",
            &[writes[0], writes[1], (reader, "read", "nil", "1")],
            code,
        );
    }
}

#[test]
fn a_read_from_the_future_is_not_causal() {
    check(
        "--consistency causal",
        &[(0, "read", "nil", "1"), (1, "write", "1", "1")],
        1,
    );
}

#[test]
fn a_cas_to_the_same_value_is_a_concurrent_write() {
    let ops = [
        (0, "write", "1", "1"),
        (0, "write", "2", "2"),
        (1, "cas", "[1 1]", "[1 1]"),
        (0, "read", "nil", "1"),
    ];
    check("--consistency causal", &ops, 0);
}

#[test]
fn a_delete_may_be_reordered_but_not_completed_as_a_write() {
    let read = (0, "txn", "[[:r :x nil]]", "[[:r :x nil]]");
    check(
        "",
        &[
            (0, "txn", "[[:delete :x] [:w :x 1]]", "[[:w :x 1] [:delete :x]]"),
            read,
            (0, "txn", "[[:w :x 2]]", "[[:w :x 2]]"),
            (0, "txn", "[[:r :x nil]]", "[[:r :x 2]]"),
        ],
        0,
    );
    check("", &[(0, "txn", "[[:delete :x]]", "[[:w :x 1]]"), read], 2);
}
