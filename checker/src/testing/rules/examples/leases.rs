//! Small histories on both sides of the rules for leases and guarded registers.

use super::*;

/// The verdict on leases of one second. Each operation is its time in milliseconds, key, function and result.
fn lease_verdict(mut ops: Vec<(u64, u64, &str, &str)>) -> &'static str {
    ops.sort_unstable();
    let mut text = String::new();
    for (process, (ms, key, f, result)) in (0..).zip(ops) {
        let requested = if f == "grant" { "1000" } else { "nil" };
        let outcome = if result == "nil" { "info" } else { "ok" };
        for (end, line) in (0..).zip(op(process, f, requested, outcome, result).lines()) {
            writeln!(text, "{{:time {} :key {key} {}", ms * 1_000_000 + end, &line[1..]).unwrap();
        }
    }
    verdict(BuiltIn::LeaseExpiry, &[&text])
}

#[test]
fn a_repeated_grant_neither_hides_nor_causes_a_violation() {
    let other = [
        (0, 2, "grant", "1000"),
        (10, 2, "read", "true"),
        (1500, 2, "read", "false"),
    ];
    let early = [
        (0, "grant", "nil"),
        (10, "read", "true"),
        (100, "read", "false"),
        (5000, "grant", "1000"),
    ];
    let late = [
        (0, "grant", "nil"),
        (10, "grant", "1000"),
        (1500, "read", "false"),
        (1600, "read", "true"),
    ];
    for ops in [early, late] {
        let ops = ops.map(|(ms, f, result)| (ms, 1, f, result));
        assert_eq!(lease_verdict([&ops[..], &other].concat()), "unknown");
    }
}

#[test]
fn a_lease_lasts_for_its_ttl_after_each_renewal() {
    let start = [(0, 1, "grant", "1000"), (10, 1, "read", "true")];
    for (ops, expected) in [
        (&[][..], "unknown"),
        (&[(1000, 1, "read", "false")], "valid"),
        (&[(900, 1, "read", "false")], "early-expiry"),
        (&[(900, 1, "renew", "false")], "early-expiry"),
        (
            &[(800, 1, "renew", "true"), (1700, 1, "read", "false")],
            "early-expiry",
        ),
        (&[(800, 1, "renew", "nil"), (1700, 1, "read", "false")], "valid"),
        (
            &[(1000, 1, "read", "false"), (1100, 1, "read", "true")],
            "revived-lease",
        ),
        (
            &[(2000, 1, "read", "false"), (2500, 1, "renew", "true")],
            "revived-lease",
        ),
    ] {
        assert_eq!(lease_verdict([&start, ops].concat()), expected, "{ops:?}");
    }
}

#[test]
fn a_lease_is_late_only_after_one_leader_was_available_for_long() {
    let late = |interval_ms: usize, later_term, more: &[_]| {
        let mut ops = vec![
            (0, 1, "grant", "1000"),
            (10_001, 1, "read", "true"),
            (10_002, 1, "read", "false"),
        ];
        for ms in (100..10_000).step_by(interval_ms) {
            ops.push((
                ms,
                ms,
                "grant",
                if ms < 5_000 {
                    "{:ttl 1000 :term 1}"
                } else {
                    later_term
                },
            ));
        }
        ops.extend_from_slice(more);
        lease_verdict(ops)
    };
    let (same, next) = ("{:ttl 1000 :term 1}", "{:ttl 1000 :term 2}");
    assert_eq!(late(100, same, &[]), "late-expiry");
    assert_eq!(late(100, next, &[]), "valid");
    assert_eq!(late(2_500, same, &[]), "valid");
    assert_eq!(late(1_250, same, &[]), "unknown");
    assert_eq!(late(100, same, &[(50, 1, "renew", "nil")]), "valid");
    assert_eq!(late(100, same, &[(5_050, 1, "renew", "true")]), "valid");
}

#[test]
fn a_lease_is_measured_only_with_timestamps() {
    let (first, second) = (op(0, "acquire", "5", "ok", "1"), op(1, "acquire", "5", "ok", "2"));
    let lock = |ops: &[&str]| verdict(BuiltIn::LeasedLock, ops);
    assert_eq!(lock(&[&first, &second]), "unknown");
    assert_eq!(lock(&[&first, &ok(0, "release", "1"), &second]), "valid");
    assert_eq!(lock(&[&first, &ok(0, "release", "nil"), &second]), "valid");
    assert_eq!(lock(&[&first, &ok(1, "release", "nil"), &second]), "unknown");
    assert_eq!(
        lock(&[&first, &op(0, "release", "1", "ok", "false"), &second]),
        "unknown"
    );
    assert_eq!(lock(&[&second, &first]), "token-went-back");
    let timed = |step_ms: u64| {
        let mut text = String::new();
        for (at, line) in (0..).zip(first.lines().chain(second.lines())) {
            writeln!(text, "{{:time {} {}", at * step_ms * 1_000_000, &line[1..]).unwrap();
        }
        text
    };
    assert_eq!((lock(&[&timed(1)]), lock(&[&timed(2)])), ("held-twice", "valid"));
    let unlimited = report(BuiltIn::LeasedLock, &[&op(0, "acquire", "nil", "ok", "1")]);
    assert!(unlimited.warnings[0].contains("not checked"), "{unlimited:?}");
}

#[test]
fn a_guarded_register_does_not_return_less_than_was_written() {
    let written = ok(0, "write", "1") + &ok(0, "write", "2") + &info(5, "write", "3");
    let after = |value| {
        verdict(
            BuiltIn::LeasedLock,
            &[&written, &op(1, "read", "nil", "ok", value)],
        )
    };
    assert_eq!(
        ["nil", "1", "2", "3"].map(after),
        ["lost-update", "lost-update", "valid", "valid"]
    );
    let read = op(1, "read", "nil", "ok", "0");
    let (invoked, completed) = read.split_once('\n').unwrap();
    assert_eq!(
        verdict(BuiltIn::LeasedLock, &[invoked, &written, completed]),
        "valid"
    );
}

#[test]
fn a_guarded_register_keeps_what_was_read() {
    let after = |(first, second)| {
        let read = |value| op(1, "read", "nil", "ok", value);
        verdict(
            BuiltIn::LeasedLock,
            &[&info(5, "write", "3"), &read(first), &read(second)],
        )
    };
    assert_eq!(
        [("3", "2"), ("2", "3"), ("2", "9"), ("9", "9")].map(after),
        ["lost-update", "valid", "unknown", "valid"]
    );
    let reads = ok(1, "write", "1") + &op(1, "read", "nil", "ok", "1") + &op(1, "read", "nil", "ok", "7");
    assert_eq!(
        verdict(BuiltIn::LeasedLock, &[&reads, &ok(1, "write", "8")]),
        "unknown"
    );
}

#[test]
fn a_holder_does_not_overwrite_a_later_increment() {
    let holders = op(0, "acquire", "nil", "ok", "1") + &op(1, "acquire", "nil", "ok", "2");
    let lock = |ops: &[&str]| verdict(BuiltIn::LeasedLock, &[&holders, &ops.concat()]);
    let read = |value| op(2, "read", "nil", "ok", value);
    let observed = info(1, "write", "5") + &read("5");
    assert_eq!(lock(&[&observed, &ok(0, "write", "5")]), "lost-update");
    assert_eq!(lock(&[&ok(1, "write", "6"), &ok(0, "write", "5")]), "lost-update");
    let initialized = info(0, "write", "0") + &read("nil");
    assert_eq!(lock(&[&initialized, &ok(1, "write", "0")]), "valid");
    assert_eq!(lock(&[&observed, &ok(0, "write", "0")]), "lost-update");
    // A retry, a write that may be the only one, and an initialization.
    assert_eq!(lock(&[&observed, &ok(1, "write", "5")]), "valid");
    assert_eq!(lock(&[&info(0, "write", "5"), &ok(1, "write", "5")]), "valid");
    assert_eq!(lock(&[&read("nil"), &ok(1, "write", "0")]), "valid");
}

#[test]
fn an_adjusted_timestamp_does_not_shorten_a_lease() {
    // The first event is out of order, so the later ones are placed after it.
    let shifted = |model, shift_ms: u64, text: String, times_ms: &[u64]| {
        let mut timed = format!(
            "{{:time {} :process :nemesis :type :info :f :start}}\n",
            shift_ms * 1_000_000
        );
        for (ms, line) in times_ms.iter().zip(text.lines()) {
            writeln!(timed, "{{:time {} {}", ms * 1_000_000, &line[1..]).unwrap();
        }
        verdict(model, &[&timed])
    };
    let lease = || ok(0, "grant", "1000") + &op(1, "read", "nil", "ok", "false");
    let lock = || op(0, "acquire", "1000", "ok", "1") + &op(1, "acquire", "1000", "ok", "2");
    let (expired, held) = (&[0, 1, 1100, 1101], &[0, 1, 100, 101]);
    assert_eq!(shifted(BuiltIn::LeaseExpiry, 500, lease(), expired), "unknown");
    assert_eq!(shifted(BuiltIn::LeaseExpiry, 5, lease(), held), "early-expiry");
    assert_eq!(shifted(BuiltIn::LeasedLock, 500, lock(), expired), "unknown");
    assert_eq!(shifted(BuiltIn::LeasedLock, 5, lock(), held), "held-twice");
    let released = lock() + &ok(0, "release", "1");
    assert_eq!(
        shifted(BuiltIn::LeasedLock, 2, released, &[0, 1, 99, 100, 101, 102]),
        "held-twice"
    );
    // One leader grants a lease every 100 ms, and the first is still held after 10 s.
    let grant = |key: u32| op(0, "grant", &format!("1000 :key {key}"), "ok", "1000");
    let late = (0..100).map(grant).collect::<Vec<_>>().concat() + &op(1, "read", "nil :key 0", "ok", "true");
    let times_ms: Vec<u64> = (0..=100).flat_map(|at| [100 * at, 100 * at + 1]).collect();
    assert_eq!(
        shifted(BuiltIn::LeaseExpiry, 2, late.clone(), &times_ms),
        "late-expiry"
    );
    assert_eq!(shifted(BuiltIn::LeaseExpiry, 50, late, &times_ms), "unknown");
}
