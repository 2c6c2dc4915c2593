//! What is understood here is what the readers of all formats say.

use super::read_transactions;
use crate::call::{Call, Calls};
use crate::codec::{Content, Format, read_bytes};

const PLAIN: &str = "{:index 0, :time 3, :type :invoke, :process 0, :f :txn, :value [[:r 1 nil] [:append 2 7]]}
{:type :info, :f :kill, :value {:n1 :killed}, :time 4, :process :nemesis}
{:type :invoke, :f :txn, :value [[:r 2 nil] [:r 3 nil] [:w 3 -5]], :time 5, :process 1, :index 2}
{:type :ok, :f :txn, :value [[:r 1 nil] [:append 2 7]], :time 7, :process 0, :index 3}

{:type :ok, :f :txn, :value [[:r 2 [7]] [:r 3 4] [:w 3 -5]], :time 9, :process 1, :index 4}
{:type :invoke, :f :txn, :value [[:append 2 8]], :time 9, :process 0, :index 5}
{:type :info, :f :txn, :value [[:append 2 8]], :time 12, :process 0, :index 6, :error [:timeout \"no answer\"]}
{:type :invoke, :f :txn, :value [[:w 3 6]], :time 13, :process 20, :index 7}
{:type :fail, :f :txn, :value nil, :time 14, :process 20, :index 8}
{:type :invoke, :f :txn, :value [[:r 2 nil]], :time 15, :process 1, :index 9}
";

/// The calls of a history, without the details that only their events have.
fn calls(text: &str) -> Option<Calls> {
    let read = read_bytes(text.as_bytes(), Format::JepsenEdn, "test").ok()?;
    let (Content::Calls(mut calls), true) = (read.content, read.warnings.is_empty()) else {
        return None;
    };
    for call in &mut calls.calls {
        (call.error, call.events) = (None, (0, None));
        if call.outcome != crate::history::Outcome::Ok {
            call.answer = None;
        }
    }
    Some(calls)
}

#[test]
fn plain_histories_are_understood() {
    let txns = read_transactions(PLAIN.as_bytes()).expect("it is plain");
    let found: Vec<Call> = (0..txns.len() as u32).map(|at| txns.call(at)).collect();
    let expected = calls(PLAIN).expect("it is a history");
    assert_eq!((found, txns.has_times()), (expected.calls, expected.has_times));
    assert_eq!(
        (txns.len(), txns.keys(), &txns.lists()[1][..]),
        (5, &[1, 2, 3][..], &[7][..])
    );
}

#[test]
fn what_is_not_plain_is_left_to_others() {
    for (plain, other) in [
        (":process 0", ":process :a"),
        (":f :txn", ":f :txn :f :txn"),
        ("[:append 2 7]", "[:add 2 7]"),
        (":time 12", ":time 2"),
        ("[:w 3 6]", "[:w 3 \"6\"]"),
        (":process 20", ":process 1"),
    ] {
        let text = PLAIN.replacen(plain, other, 1);
        assert_ne!(text, PLAIN);
        assert!(read_transactions(text.as_bytes()).is_none(), "{other}");
    }
    assert!(read_transactions(&b""[..]).is_none());
}

/// Whatever the text.
#[test]
fn what_is_understood_is_what_the_other_readers_say() {
    let mut seed = 5_u64;
    let mut random = |n: usize| {
        seed = seed
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (seed >> 33) as usize % n
    };
    let (mut accepted, mut others) = (0, 0);
    for _ in 0..20_000 {
        let mut text: Vec<char> = PLAIN.chars().collect();
        for _ in 0..1 + random(3) {
            let at = random(text.len());
            let new = "{}[]()\":,;#\\ \n0123-+.eNr_anwl\u{1}é"
                .chars()
                .nth(random(32))
                .unwrap_or(' ');
            match random(3) {
                0 => text[at] = new,
                1 => text.insert(at, new),
                _ => drop(text.remove(at)),
            }
        }
        let text: String = text.into_iter().collect();
        let Some(txns) = read_transactions(text.as_bytes()) else {
            others += 1;
            continue;
        };
        let found: Vec<Call> = (0..txns.len() as u32).map(|at| txns.call(at)).collect();
        assert_eq!(Some(found), calls(&text).map(|calls| calls.calls), "{text}");
        accepted += 1;
    }
    assert!(
        accepted > 500 && others > 2_000,
        "{accepted} understood, {others} others"
    );
}
