//! The cases of Elle's own tests (<https://github.com/jepsen-io/elle>, `test/elle`: list-append, rw-register, core),
//! rewritten, with the verdict that it expects of each: the weakest violated levels. If our verdict differs, the case
//! says why.
//!
//! What Elle calls consistent view is parallel snapshot isolation here. Some of its cases read unwritten values; these
//! have an additional writer.

use super::cases::found;

/// Its name, its transactions, and the levels that are broken: as Elle has it, and here, with the reason for the difference.
struct Case(
    &'static str,
    &'static str,
    &'static str,
    Option<(&'static str, &'static str)>,
);

/// `x+1` appends 1 to x, and `x[1,2]` reads that list; `x=1` writes 1 to the register x, and `x?1` reads it. Prefixes
/// are as in [`super::cases`].
fn lines(txns: &str) -> String {
    let word = |word: &str| match word.split_at_checked(1) {
        Some((key, rest)) if rest.starts_with(['+', '=', '?', '[']) => match rest.split_at(1) {
            ("+", value) => format!("[:append :{key} {value}]"),
            ("=", value) => format!("[:w :{key} {value}]"),
            ("?", "") => format!("[:r :{key} nil]"),
            ("?", value) => format!("[:r :{key} {value}]"),
            _ => format!("[:r :{key} {rest}]"),
        },
        _ => word.to_owned(),
    };
    let line = |txn: &str| {
        let words: Vec<String> = txn.split_whitespace().map(word).collect();
        let first = words
            .iter()
            .position(|word| word.starts_with('['))
            .expect("a step");
        format!("{} [{}]\n", words[..first].join(" "), words[first..].join(" "))
    };
    txns.split('|').map(line).collect()
}

const PART: &str = "the reader saw a part of one transaction, which weaker levels forbid too";
const NO_ORDER: &str =
    "Elle looks at one transaction alone here, and no order of all appends explains both reads";
const ON_TOP: &str =
    "Elle looks at one transaction alone here, and another appended on top of what it had not committed";
const BACK: &str = "Elle looks at one transaction alone here, which went back to before what it had seen";
const EXPECTED: &str =
    "Elle is told that each key by itself keeps the order of sessions or real time; here levels say so";
const STALE: &str = "a read that misses what it must see needs no snapshot";

const LISTS: [Case; 43] = [
    Case(
        "G0",
        "x+1 y+1 | x+2 y+2 | x[1,2] y[2,1]",
        "read-uncommitted",
        None,
    ),
    Case("G1a", "fail x+1 | x[1]", "read-committed", None),
    Case(
        "G1a of two readers",
        "x[1] x+2 | x[1,2] y[3] | fail x+1 | y+3",
        "read-committed",
        None,
    ),
    Case("G1b", "x+1 x+2 | x[1]", "read-committed", None),
    Case(
        "G1b beside whole reads",
        "x[1] | x[1,2] y[3] | x+1 x+2 | x[1,2,3] | x+3 | y+3",
        "read-committed",
        None,
    ),
    Case("own writes half done", "x+1 x[1] x+2", "", None),
    Case("G1c", "x+1 y[1] | x+2 y+1 | x[1,2] y[1]", "read-committed", None),
    Case(
        "G-single",
        "x+1 y+1 | x+2 y[] | x[1,2]",
        "repeatable-read parallel-snapshot-isolation",
        None,
    ),
    Case("G2", "x+1 y[] | y+1 x[]", "repeatable-read", None),
    Case(
        "G2 with a reader",
        "x[] y+1 | y[] x+1 | x[1] y[1]",
        "repeatable-read",
        None,
    ),
    Case(
        "strong snapshots",
        "p0 0-1 x+1 | p1 2-3 x+2 | p2 4-5 x[1] | p3 6-7 x[1,2]",
        "strong-snapshot-isolation",
        Some(("strong-read-atomic", STALE)),
    ),
    Case(
        "strong session snapshots",
        "p0 0-1 x+1 | p1 2-3 x+2 | p1 4-5 x[1] | p2 6-7 x[1,2]",
        "strong-session-snapshot-isolation",
        Some(("strong-session-read-atomic", STALE)),
    ),
    Case(
        "G-nonadjacent by a session",
        "p0 0-9 x[] z[1] | p1 1-2 x+1 | p1 3-4 z[] | p2 5-6 z+1",
        "strong-session-snapshot-isolation",
        Some((
            "strong-session-repeatable-read strong-session-snapshot-isolation strong-causal",
            "Elle was not asked for the others",
        )),
    ),
    Case(
        "reads that contradict",
        "x+1 y[1] | x+2 | x+3 y+1 | x[1,3] | x[1,2,3]",
        "read-committed",
        None,
    ),
    Case("nothing but a failure", "fail x+1", "", None),
    Case("dirty update", "fail x+1 | x+2 | x[1,2]", "read-committed", None),
    Case(
        "dirty update over another",
        "fail x+1 | info x+2 | x+3 | x[1,2,3]",
        "read-committed",
        None,
    ),
    Case(
        "duplicates",
        "x+1 y[1] | x+2 y+1 | x[1,2,1]",
        "read-uncommitted",
        None,
    ),
    Case(
        "interleaved appends",
        "x+1 x+2 x+4 | x+3 x[1,2,3,4]",
        "read-uncommitted",
        None,
    ),
    Case(
        "appends that nobody read",
        "x+1 y+1 | x+2 y+2 | x+3 y+3 | x[1,2] | y[2]",
        "read-uncommitted",
        None,
    ),
    Case(
        "G-nonadjacent",
        "x+1 | x[1] y[] | y+1 | y[1] x[]",
        "repeatable-read snapshot-isolation",
        None,
    ),
    Case(
        "adjacent ones",
        "x[5] y+1 | y[] z+2 | z[] t+3 | t[3] u+4 | u[] x+5",
        "",
        None,
    ),
    Case(
        "lost update",
        "x+0 | x[0] x+1 | x[0] x+2",
        "cursor-stability",
        None,
    ),
    Case(
        "two updates of one",
        "p0 0-1 x[] x+1 x+2 | p0 2-3 x[1,2]",
        "",
        None,
    ),
    Case(
        "G1c by a session",
        "p1 0-1 x[1] y+1 | p2 2-3 y[1] | p2 4-5 x+1",
        "strong-session-read-committed",
        None,
    ),
    Case(
        "G-single of items",
        "x+1 y+1 | x[1] y[]",
        "repeatable-read parallel-snapshot-isolation",
        Some(("monotonic-atomic-view", PART)),
    ),
    Case(
        "G-nonadjacent of items",
        "x+1 t+1 | x[1] y[] | y+1 z+2 | z[2] t[]",
        "repeatable-read snapshot-isolation",
        None,
    ),
    Case("future read", "x[1] x+1", "read-committed", None),
    Case(
        "Adya's figure 3",
        "z+1 x+1 y+1 | x[1] y+2 | y[1,2] z+3 | z[1,3]",
        "",
        None,
    ),
    Case(
        "a read without an answer",
        "info x+2 y[] | x+1 y+1 | x[1,2] y[1]",
        "",
        None,
    ),
    Case("appends in no order", "x[] | x+1 | x+2", "", None),
    Case(
        "own appends",
        "y[5,6] x+3 x[1,2,3] x+4 x[1,2,3,4] | y+5 y+6 | x+1 x+2",
        "",
        None,
    ),
    Case("nothing, then something", "x[] x[2] | x+2", "read-atomic", None),
    Case(
        "own append missed",
        "x[1,2] x+3 x[1,2] | x+1 x+2",
        "read-atomic",
        None,
    ),
    Case(
        "another beginning",
        "x[1,2] x+3 x[0,2,3] | x+1 x+2 | x+0",
        "read-atomic",
        Some(("read-committed", NO_ORDER)),
    ),
    Case(
        "more than its own",
        "x[1,2] x+3 x[1,2,3,4] | x+1 x+2 | x+4",
        "read-atomic",
        Some(("read-committed", ON_TOP)),
    ),
    Case(
        "less than before",
        "x[1,2] x+3 x[1] | x+1 | x+2",
        "read-atomic",
        Some(("monotonic-atomic-view", BACK)),
    ),
    Case(
        "more after its own",
        "x+3 x[1,2,3,4] | x+1 x+2 | x+4",
        "read-atomic",
        Some(("read-committed", ON_TOP)),
    ),
    Case("nothing after its own", "x+3 x[]", "read-atomic", None),
    Case("FaunaDB", "x+6 x[]", "read-atomic", None),
    Case(
        "future read among others",
        "x[0,1,2] x+1 | x+0 | x+2",
        "read-committed",
        None,
    ),
    Case(
        "future read after its own",
        "x+1 x[0,1] x+0 x+3",
        "read-committed",
        None,
    ),
    Case(
        "fork of growing keys",
        "x+1 | y+1 | x[1] y[] | x[] y[1]",
        "repeatable-read snapshot-isolation",
        None,
    ),
];

const REGISTERS: [Case; 26] = [
    Case("own writes", "y?2 x=2 x?2 x=1 x?1 | y=2", "", None),
    Case("own write missed", "x?1 x=2 x?1 | x=1", "read-atomic", None),
    Case("nil, then something", "x? x?2 | x=2", "read-atomic", None),
    Case("two values", "x?1 x?2 | x=1 | x=2", "read-atomic", None),
    Case("G1a", "x?1 | fail x=1", "read-committed", None),
    Case("G1b", "x?2 | x=2 x=1", "read-committed", None),
    Case("no reads", "x=0 | x=0", "", None),
    Case(
        "a circle on one register",
        "x?0 x=1 | x?1 x=0",
        "read-committed",
        None,
    ),
    Case("a circle on two", "x?0 y=1 | y?1 x=0", "read-committed", None),
    Case("G1c", "x=1 y?1 | y=1 x?1", "read-committed", None),
    Case(
        "what nobody wrote",
        "p0 0-1 x=1 | p0 2-3 x?2",
        "",
        Some((
            "read-uncommitted",
            "Elle notes beside its test that this is a bug",
        )),
    ),
    Case(
        "what nobody wrote, then what somebody did",
        "p0 0-1 x=1 | p0 2-3 x?2 | p0 4-5 x?1",
        "read-uncommitted",
        None,
    ),
    Case("perhaps G0", "x=1 y=2 | x=2 y=1", "", None),
    Case(
        "G0 by the last reads",
        "p0 0-1 x=1 y=2 | p1 2-3 x=2 y=1 | p0 4-5 x?2 | p1 6-7 y?2",
        "read-uncommitted",
        Some(("strong-session-read-atomic", EXPECTED)),
    ),
    Case("versions in no order", "x? y=2 | x=3 y=4", "", None),
    Case(
        "more versions in no order",
        "x=1 y=2 z=3 | x?1 y=5 | z?3 x=4 | z=7 y=8",
        "",
        None,
    ),
    Case(
        "G2-item",
        "p9 0-1 x=1 y=1 | p0 2-3 x?1 y?1 | p1 4-9 x?1 y=2 | p2 5-8 y?1 x=2",
        "repeatable-read",
        None,
    ),
    Case(
        "G-single from nil",
        "x? y?1 | y=1 x=2",
        "repeatable-read parallel-snapshot-isolation",
        Some(("read-atomic", PART)),
    ),
    Case(
        "G-single by what was read before",
        "y?1 x=1 y=2 | x?1 y?1 | y=1",
        "repeatable-read parallel-snapshot-isolation",
        Some(("monotonic-atomic-view", PART)),
    ),
    Case(
        "versions in a circle",
        "p0 0-1 x=1 | p0 2-3 x=2 | p0 4-5 x?1",
        "read-uncommitted",
        Some(("strong-session-read-atomic", EXPECTED)),
    ),
    Case("lost update", "x=0 | x?0 x=1 | x?0 x=2", "cursor-stability", None),
    Case(
        "back to nil",
        "p1 0-9 x=1 | p0 1-2 x?1 | p0 3-4 x? | p0 5-6 x?4 x=3 | p0 7-8 x=4",
        "read-uncommitted",
        Some(("strong-session-read-committed", EXPECTED)),
    ),
    Case(
        "nil beside a write",
        "p0 0-5 x? | p1 1-6 x=4 | p0 8-9 x?4",
        "",
        None,
    ),
    Case(
        "growing keys",
        "p0 0-1 x? y? | p0 2-3 x=1 | p0 4-5 x?1 y?1 | p1 0-6 y=1",
        "",
        None,
    ),
    Case(
        "a fork of growing keys",
        "x=1 | y=1 | x?1 y? | x? y?1",
        "repeatable-read snapshot-isolation",
        None,
    ),
    Case(
        "keys that grow, and then do not",
        "p1 0-9 x=1 | p0 2-3 x?1 | p0 4-5 x?",
        "",
        Some((
            "strong-session-repeatable-read causal",
            "Elle's test names no level",
        )),
    ),
];

#[test]
fn verdicts_are_those_of_elle() {
    let mut others = Vec::new();
    for Case(name, txns, elle, ours) in LISTS.iter().chain(&REGISTERS) {
        let [violated, anomalies] = found(&lines(txns));
        let expected = ours.map_or(*elle, |(ours, _)| ours);
        if violated != expected {
            others.push(format!(
                "{name}: {txns}: {violated}, not {expected}, by {anomalies}"
            ));
        }
    }
    assert!(others.is_empty(), "{}", others.join("\n"));
}

/// One cycle with a single anti-dependency among a great many with two, in which Elle's search runs out of time: then it says that there
/// must be one.
#[test]
fn one_cycle_is_found_among_many() {
    const RING: i64 = 300;
    const LINKS: i64 = 30;
    let mut lines = String::new();
    for at in 0..RING {
        let step = match at {
            0 => "[:append :anti 1]".to_owned(),
            at if at == RING - 1 => "[:r :anti nil]".to_owned(),
            at => format!("[:append {at} 0]"),
        };
        lines += &format!("[[:append :ring {at}] {step}]\n");
    }
    let list = |end: i64| (0..end).map(|at| at.to_string()).collect::<Vec<_>>().join(" ");
    lines += &format!("[[:r :ring [{}]]]\n", list(RING));
    for at in 1..RING - 1 {
        (1..LINKS).for_each(|link| lines += &format!("[[:append {at} {link}]]\n"));
        lines += &format!("[[:r {at} [{}]] [:r [:anti {at}] nil]]\n", list(LINKS));
        lines += &format!("[[:append [:anti {at}] 0] [:r :ring nil]]\n");
    }
    let [violated, anomalies] = found(&lines);
    // The last transactions began after the first had ended.
    let expected = "repeatable-read parallel-snapshot-isolation strong-read-atomic";
    assert_eq!(violated, expected, "{anomalies}");
    assert!(
        anomalies.contains("G-single") && anomalies.contains("G2-item"),
        "{anomalies}"
    );
}
