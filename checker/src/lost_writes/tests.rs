use super::*;
use crate::history::{Key, NodeName, ProcessId, ReadModeId, Value, Version};
use crate::linearizable::{Options, check_linearizable};

/// A run whose operations follow each other, 10 ns apart. Each is a node's number and a word: `w5` writes 5, `r5` reads it, `c4-5`
/// is a successful cas, and `i5` a write without an outcome. `x` is a rejected read, and `?` one that timed out. The suffixes
/// `k2`, `t3`, `v7` and `m1` set the key, the term, the version and the read mode, of which only mode 0 claims linearizability.
/// `heal` ends the faults, `restart1` restarts n1, `end` ends the load, and `wait` also the wait for missed writes.
fn run(text: &str) -> (History, Circumstances) {
    let mut history = History {
        read_modes: vec!["log".into(), "local".into()],
        nodes: ["n0", "n1", "n2"].map(str::to_owned).into(),
        ..History::default()
    };
    let (mut faults, mut restarts, mut load_end_ns) = (FaultTimes::default(), Vec::new(), None);
    let mut reading_again_ns = None;
    for (time_ns, word) in (10..).step_by(10).zip(text.split(' ')) {
        match word.strip_prefix("restart") {
            Some(node) => {
                let (nodes, period_ns) = (Some(vec![format!("n{node}")]), time_ns..time_ns + 1);
                faults.healed_ns = period_ns.end;
                restarts.push(Restart { nodes, period_ns });
            }
            None if word == "heal" => faults.healed_ns = time_ns,
            None if word == "end" => load_end_ns = Some(time_ns),
            None if word == "wait" => (load_end_ns, reading_again_ns) = (Some(time_ns), Some(time_ns)),
            None => history.ops.push(op(word, time_ns)),
        }
    }
    faults.restarts = restarts.into();
    let (versions, is_linearizable) = (VersionScope::AllKeys, vec![true, false]);
    (
        history,
        Circumstances {
            versions,
            is_linearizable,
            load_end_ns,
            reading_again_ns,
            faults,
        },
    )
}

fn op(word: &str, time_ns: u64) -> Op {
    let number = |letter: char| {
        let digits = word
            .split_once(letter)?
            .1
            .split(|it: char| !it.is_ascii_digit())
            .next()?;
        digits.parse::<u64>().ok()
    };
    let value = |letter| number(letter).map(|it| Value(it.cast_signed()));
    let (node, kind) = (
        Some(NodeName(word[..1].parse().unwrap())),
        word.chars().nth(1).unwrap(),
    );
    let (action, outcome, error) = match kind {
        'w' => (
            Action::Write {
                value: value('w').unwrap(),
            },
            Outcome::Ok,
            None,
        ),
        'i' => (
            Action::Write {
                value: value('i').unwrap(),
            },
            Outcome::Info,
            None,
        ),
        'c' => (
            Action::Cas {
                from: value('c').unwrap(),
                to: value('-').unwrap(),
            },
            Outcome::Ok,
            None,
        ),
        'r' => (Action::Read, Outcome::Ok, None),
        _ => (
            Action::Read,
            Outcome::Fail,
            Some(if kind == 'x' { 11 } else { 0 }),
        ),
    };
    Op {
        process: ProcessId(time_ns),
        key: Key(number('k').unwrap_or(1)),
        action,
        outcome,
        invoked_ns: time_ns,
        completed_ns: Some(time_ns + 5),
        observed: (kind == 'r').then(|| value('r')),
        version: number('v').map(Version),
        read_mode: Some(ReadModeId(number('m').unwrap_or(0) as u8)),
        node,
        served_by: node,
        term: number('t'),
        error,
    }
}

fn lost(text: &str) -> u64 {
    let (history, run) = run(text);
    LostWrites::find(&history, &run).count()
}

fn survived(text: &str) -> usize {
    let (history, run) = run(text);
    Survivors::new(&history, &run).missed_by(|_| true).len()
}

#[test]
fn final_reads_prove_a_loss_only_at_nodes_that_have_caught_up() {
    let after_loss = |rest| lost(&format!("0w1 0w2 0w3 wait 0w9k2 {rest}"));
    assert_eq!(after_loss("0r9k2 1r9k2 0r1 1r1"), 2);
    assert_eq!(after_loss("0r9k2 1r9k2 0r 1r2"), 1);
    // A node may be behind, has the writes, or is not read in the end.
    assert_eq!(after_loss("0r9k2 0r1 1r1"), 0);
    assert_eq!(after_loss("0r9k2 wait 0r1"), 0);
    assert_eq!(after_loss("0r9k2 1r9k2 0r1 1r3"), 0);
    assert_eq!(after_loss("0r9k2 1r9k2 0r1"), 0);
    // A standby rejects reads, but a node that does not respond may have the writes.
    assert_eq!(after_loss("0r9k2 0r1 1x"), 2);
    assert_eq!(after_loss("0r9k2 0r1 1?"), 0);
    // A weak read mode may have a cache.
    assert_eq!(after_loss("0r9k2m1 0r1m1"), 0);
}

#[test]
fn final_reads_without_a_wait_prove_a_loss_only_in_a_later_term() {
    let at_once = |term| lost(&format!("0w1t1 heal 0w9k2t{term} 0r9k2t{term} end 0rt{term}"));
    assert_eq!([0, 1, 2].map(at_once), [0, 0, 1]);
    assert_eq!(lost("0w1t1 0w9k2t2 0r9k2t2 restart0 end 0rt2"), 0);
}

#[test]
fn final_reads_that_a_cache_explains_prove_no_loss() {
    let after = |start| lost(&format!("0w1 {start} wait 0w9k2 0r9k2 0r1"));
    assert_eq!(
        ["0r1 0w2", "0w2", "0r1 0w2 0r2", "0r1 0w2 restart0"].map(after),
        [0, 1, 1, 1]
    );
}

#[test]
fn an_update_that_was_applied_again_is_no_loss() {
    let ending = "wait 0w9k2 0r9k2";
    assert_eq!(lost(&format!("0w1v1 0w2v2 {ending} 0r1v1")), 1);
    assert_eq!(lost(&format!("0w1v1 0w2v2 {ending} 0r1v3")), 0);
    assert_eq!(lost(&format!("0i1 0r1 0w2 {ending} 0r1")), 0);
}

#[test]
fn a_cas_proves_a_loss_only_on_the_side_that_continued() {
    assert_eq!(lost("0w1 0w2 0w3 0c1-4"), 2);
    assert_eq!(lost("0w1t1 0w2t1 1c1-4t2"), 1);
    // The cas may have been sent to a deposed leader.
    assert_eq!(lost("0w1 0w2 1c1-4"), 0);
    assert_eq!(lost("0w1t1 0w2t2 1c1-4t1"), 0);
    assert_eq!(lost("0w1 0w2 0w3 0c1-4 0r3"), 0);
    assert_eq!(lost("0w1 0w2 0c1-4m1"), 0);
}

#[test]
fn a_node_that_goes_back_in_a_later_term_proves_a_loss_unless_it_has_restarted() {
    let after_read = |rest| lost(&format!("0w1t1 0w2t1 1r2t1m1 {rest} 0w3t2"));
    assert_eq!(after_read("1r1t2m1"), 1);
    // A node of the earlier term does not know yet.
    assert_eq!(after_read("restart0 1r1t2m1 2r2t1m1"), 1);
    assert_eq!(after_read("restart1 1r1t2m1"), 0);
    assert_eq!(after_read("1r1t2m1 0r2t2"), 0);
    assert_eq!(after_read("1r1t1m1"), 0);
    assert_eq!(after_read("2r1t2m1"), 0);
}

#[test]
fn no_number_of_stale_reads_proves_a_loss() {
    let writes = Vec::from_iter((2..60).map(|value| format!("0w{value}t2 1r1t1")));
    let text = format!("0w1t1 {} heal 0w99t2 end 0r99t2 1r99t2", writes.join(" "));
    assert_eq!((lost(&text), survived(&text)), (0, 0));
}

#[test]
fn a_write_has_survived_only_if_nothing_could_undo_it_afterwards() {
    assert_eq!(survived("0w1 0w2 1r1 heal 1r2"), 1);
    assert_eq!(survived("0w1t1 0w2t2 1r1t1 0r2t2 heal"), 1);
    assert_eq!(survived("0w1 0w2 1r2"), 0);
    // It is missed again, or a fault, an election or a restart follows.
    assert_eq!(survived("0w1 0w2 1r1 heal 1r2 2r1"), 0);
    assert_eq!(survived("0w1 0w2 1r1 1r2 heal"), 0);
    assert_eq!(survived("0w1t1 0w2t1 1r1t1 0r2t1 1w3t2"), 0);
    assert_eq!(survived("0w1t1 0w2t1 1r1t1 0r2t1 restart0"), 0);
    // An old primary may return it, and the replicas may have diverged.
    assert_eq!(survived("0w1 0w2 1r1 heal 0r2"), 0);
    assert_eq!(survived("0w1t1 0w2t1 end 1r1t1 0r2t1"), 0);
}

#[test]
fn a_write_that_most_nodes_lack_in_the_end_is_in_doubt() {
    let after = |reads| {
        let text = format!("0w1 0w2 end {reads}");
        let (history, run) = run(&text);
        (survived(&text), Survivors::new(&history, &run).has_doubt())
    };
    assert_eq!(
        [after("0r2 1r2 2r1"), after("0r2 1r1 2r1")],
        [(1, false), (0, true)]
    );
}

/// The class and the reason of the violation of linearizability.
fn named(text: &str) -> (AnomalyClass, String) {
    let (history, run) = run(text);
    let verdict = check_linearizable(&history, &Options::default()).verdict;
    let mut found = verdict.counterexample().unwrap().clone();
    LostWrites::find(&history, &run).classify(&mut found);
    (found.class, found.reason)
}

#[test]
fn a_violation_is_named_after_its_write_only_if_that_was_lost() {
    let stale =
        "process 40 read 1, but 1 was overwritten by write 2, which returned just before the read began";
    let after = |write, last| named(&format!("0w1 {write} 0r2 0r1 wait 0w9k2 0r9k2 {last}"));
    assert_eq!(after("0w2", "0r2"), (AnomalyClass::StaleRead, stale.to_owned()));
    assert_eq!(
        after("0w2", "0r1"),
        (AnomalyClass::LostWrite, format!("write 2 was lost: {stale}"))
    );
    let (class, reason) = after("0i2", "0r1");
    assert_eq!(class, AnomalyClass::StaleRead);
    assert!(
        reason.starts_with("write 2 was never acknowledged, but"),
        "{reason}"
    );
}

#[test]
fn the_counterexample_of_a_loss_is_not_linearizable() {
    for text in [
        "0w1 0c1-2 0c2-3 wait 0w9k2 0r9k2 0r2",
        "0w1 0w2 0c1-4",
        "0w1t1 0w2t1 1r2t1 1r1t2",
    ] {
        let (history, run) = run(text);
        let found = LostWrites::find(&history, &run).counterexample().unwrap();
        assert!(
            found
                .reason
                .starts_with("at least 1 acknowledged write was lost, namely"),
            "{}",
            found.reason
        );
        let verdict = check_linearizable(&found.history(&history), &Options::default()).verdict;
        assert!(
            verdict.counterexample().unwrap().class.may_miss_writes(),
            "{text}"
        );
    }
}
