//! Small histories on both sides of the rules for the final reads of sets and counters.

use super::*;

#[test]
fn the_last_reads_must_agree_about_an_indeterminate_update() {
    for (model, without, with) in [(BuiltIn::Set, "#{1}", "#{1 2}"), (BuiltIn::Counter, "1", "3")] {
        let added = ok(0, "add", "1") + &info(9, "add", "2");
        let after = |reads: &[(u32, &str)]| {
            let read = |(process, value): &(u32, &str)| op(*process, "read", "nil :final? true", "ok", value);
            verdict(model, &[&added, &reads.iter().map(read).collect::<String>()])
        };
        assert_eq!(after(&[(1, without), (2, without)]), "valid");
        assert_eq!(after(&[(1, without), (2, with), (1, with)]), "valid");
        assert_eq!(after(&[(1, with), (2, without)]), "unknown");
        assert_eq!(after(&[(1, with), (1, without)]), "unknown");
    }
}

fn final_read(process: u32, outcome: &str, value: &str) -> String {
    op(process, "read", "nil :final? true", outcome, value)
}

#[test]
fn only_a_broadcast_must_keep_an_indeterminate_update_that_was_read() {
    for (model, f, without, with, expected) in [
        (BuiltIn::Broadcast, "broadcast", "[]", "[4]", "lost"),
        (BuiltIn::Set, "add", "[]", "[4]", "valid"),
        (BuiltIn::Counter, "add", "0", "4", "valid"),
    ] {
        let (added, read) = (info(9, f, "4"), |value| op(1, "read", "nil", "ok", value));
        let after = |first, last| verdict(model, &[&added, &read(first), &final_read(1, "ok", last)]);
        assert_eq!(after(with, without), expected);
        assert_eq!(
            [after(with, with), after(without, with), after(without, without)],
            ["valid"; 3]
        );
        let warnings = report(model, &[&added, &read(with), &final_read(1, "ok", without)]).warnings;
        assert_eq!(
            warnings.iter().any(|it| it.contains("rollback")),
            expected == "valid"
        );
    }
}

#[test]
fn only_decrements_explain_a_lower_final_count() {
    let added = info(9, "add", "7") + &ok(0, "add", "-2");
    let after = |(first, last)| {
        let read = op(1, "read", "nil", "ok", first);
        report(BuiltIn::Counter, &[&added, &read, &final_read(1, "ok", last)])
            .warnings
            .len()
    };
    assert_eq!([("5", "-2"), ("7", "5"), ("0", "-2")].map(after), [1, 0, 0]);
}

#[test]
fn every_client_must_complete_a_final_read_after_the_updates() {
    for (model, empty, all) in [(BuiltIn::Set, "[]", "[4]"), (BuiltIn::Counter, "0", "4")] {
        let added =
            op(1, "read", "nil", "ok", empty) + &op(2, "read", "nil", "ok", empty) + &ok(0, "add", "4");
        for (reads, expected) in [
            (&[(0, "ok"), (1, "info")][..], "unknown"),
            (&[(1, "fail"), (0, "ok")], "unknown"),
            (&[(1, "fail"), (1, "ok")], "valid"),
            (&[(1, "info"), (11, "info"), (21, "ok")], "valid"),
            (&[(0, "ok"), (1, "info"), (11, "info")], "unknown"),
            (&[(1, "info"), (2, "info"), (11, "ok")], "unknown"),
            (&[(2, "fail"), (1, "info"), (11, "ok"), (2, "ok")], "valid"),
            (&[(1, "ok"), (1, "info"), (11, "info")], "valid"),
        ] {
            let text = String::from_iter(
                reads
                    .iter()
                    .map(|(process, outcome)| final_read(*process, outcome, all)),
            );
            assert_eq!(verdict(model, &[&added, &text]), expected, "{model}: {reads:?}");
        }
        assert_eq!(verdict(model, &[&final_read(0, "ok", empty), &added]), "unknown");
        let retried = [(1, "ok"), (1, "info"), (7, "ok"), (2, "info")];
        let retried = String::from_iter(retried.map(|(process, outcome)| final_read(process, outcome, all)));
        assert_eq!(verdict(model, &[&added, &retried]), "unknown");
    }
}

#[test]
fn an_unmarked_read_after_the_last_update_must_succeed() {
    let (added, read) = (ok(0, "add", "4"), |process| {
        op(process, "read", "nil", "ok", "[4]")
    });
    let failed = info(1, "read", "nil");
    let set = |ops: &[&str]| verdict(BuiltIn::Set, ops);
    assert_eq!(set(&[&added, &read(0), &failed]), "unknown");
    assert_eq!(set(&[&added, &read(0), &failed, &read(11)]), "valid");
    assert_eq!(set(&[&failed, &added, &read(0)]), "valid");
}

#[test]
fn a_final_read_is_retried_only_by_a_read_of_its_key() {
    let of_key = |key: &str, ops: &str| ops.replace(":f ", &format!(":key {key} :f "));
    let complete = ok(0, "add", "4") + &final_read(0, "ok", "[4]");
    let before = of_key("7", &complete) + &of_key("8", &(complete + &final_read(1, "info", "nil")));
    let retry = |key| {
        verdict(
            BuiltIn::Set,
            &[&before, &of_key(key, &final_read(11, "ok", "[4]"))],
        )
    };
    assert_eq!(["7", "8"].map(retry), ["unknown", "valid"]);
}

#[test]
fn a_final_read_before_the_last_update_has_a_warning() {
    let before = final_read(1, "ok", "[]") + &ok(0, "add", "4");
    let warnings = |process| {
        report(BuiltIn::Set, &[&before, &final_read(process, "ok", "[4]")])
            .warnings
            .len()
    };
    assert_eq!([0, 1].map(warnings), [1, 0]);
}

#[test]
fn a_reader_without_a_final_read_has_a_warning() {
    let before = op(1, "read", "nil", "ok", "[]") + &ok(0, "broadcast", "4");
    let warnings = |process| {
        report(BuiltIn::Broadcast, &[&before, &final_read(process, "ok", "[4]")])
            .warnings
            .len()
    };
    assert_eq!([0, 1, 11].map(warnings), [1, 0, 0]);
}
