//! `check` of transactions against isolation levels.

use serde_json::{Value, json};

use crate::support;

/// A read that misses a write which had returned: serializable, but not strictly.
const STALE: &str = "{:process 0, :type :invoke, :f :txn, :value [[:append :x 1]]}
{:process 0, :type :ok, :f :txn, :value [[:append :x 1]]}
{:process 1, :type :invoke, :f :txn, :value [[:r :x nil]]}
{:process 1, :type :ok, :f :txn, :value [[:r :x nil]]}
{:process 2, :type :invoke, :f :txn, :value [[:r :x nil]]}
{:process 2, :type :ok, :f :txn, :value [[:r :x [1]]]}
";

fn check(args: &[&str], text: &str) -> (Option<i32>, Value) {
    let args = [&["check", "--json"], args, &["-"]].concat();
    let found = support::output_of(&args, text);
    let line = serde_json::from_slice(&found.stdout).unwrap_or_default();
    (found.status.code(), line)
}

#[test]
fn transactions_are_judged_by_the_level_asked_for() {
    let (exit, line) = check(&["--consistency", "serializable"], STALE);
    assert_eq!(
        (exit, &line["verdict"], &line["consistency"]),
        (Some(0), &json!("valid"), &json!("serializable"))
    );
    let (exit, line) = check(&["--consistency", "strict-serializable"], STALE);
    assert_eq!((exit, &line["verdict"]), (Some(1), &json!("invalid")));
    let reason = line["reason"].as_str().unwrap();
    assert!(
        reason.contains("T2 read nil from :x before T1 appended 1 to :x"),
        "{reason}"
    );
    assert!(reason.contains("T1 had returned before T2 began"), "{reason}");
}

#[test]
fn a_cycle_is_drawn_and_its_transactions_are_named() {
    let folder = tempfile::tempdir().unwrap();
    let page = folder.path().join("page.html");
    let args = [
        "--consistency",
        "strong-snapshot-isolation",
        "--html",
        page.to_str().unwrap(),
    ];
    assert_eq!(check(&args, STALE).0, Some(1));
    let page = std::fs::read_to_string(page).unwrap();
    for part in [
        "<svg class=\"cycle\"",
        ">realtime</text>",
        ">rw</text>",
        "T1: append 1 to :x",
        "T2: read :x",
    ] {
        assert!(page.contains(part), "{part}");
    }
}

#[test]
fn the_levels_that_held_are_told_where_none_is_asked_for() {
    let (exit, line) = check(&[], STALE);
    assert_eq!((exit, &line["verdict"]), (Some(1), &json!("invalid")));
    assert_eq!(line["isolation"]["broken"], json!(["strong-read-atomic"]));
    let held = line["isolation"]["held"].as_array().unwrap();
    assert!(held.contains(&json!("strong-session-serializable")), "{held:?}");
    let fresh = STALE.replace(
        ":ok, :f :txn, :value [[:r :x nil]]",
        ":ok, :f :txn, :value [[:r :x [1]]]",
    );
    let (exit, line) = check(&[], &fresh);
    assert_eq!(
        (exit, &line["reason"]),
        (Some(0), &json!("held over 3 ops on 1 object"))
    );
    assert_eq!(line["isolation"]["held"], json!(["strict-serializable"]));
}

/// For people, who would look for the read that proves it.
#[test]
fn a_long_list_is_shown_by_what_tells() {
    let appended: String = (1..=30)
        .map(|value| {
            format!(
                "{{:process 0, :type :invoke, :f :txn, :value [[:append 5 {value}]]}}
                 {{:process 0, :type :ok, :f :txn, :value [[:append 5 {value}]]}}\n"
            )
        })
        .collect();
    let read = |last: u32| {
        let list: Vec<String> = (1..=last).map(|value| value.to_string()).collect();
        format!(
            "{{:process {last}, :type :invoke, :f :txn, :value [[:r 5 nil]]}}
             {{:process {last}, :type :ok, :f :txn, :value [[:r 5 [{}]]]}}\n",
            list.join(" ")
        )
    };
    let text = appended + &read(30) + &read(29);
    let found = support::output_of(&["check", "--consistency", "strict-serializable", "-"], &text);
    let said = support::said(&found);
    assert!(
        said.contains("✗ invalid  strict-serializable list-append"),
        "{said}"
    );
    assert!(
        said.contains("read [… 29] from 5 before") && said.contains("read 5 -> [… 29]"),
        "{said}"
    );
    let said = support::said(&support::output_of(&["check", "-"], &text));
    assert!(
        said.contains("strict-serializable list-append") && !said.contains("linearizable"),
        "{said}"
    );
}

/// Sets, counters, versions, and registers beside lists: the verdict must not depend on whether a search is needed.
#[test]
fn transactions_on_several_kinds_of_objects_are_judged_where_they_are_broken_too() {
    for (wrote, missed, read) in [
        ("[:add :x 1]", "[:r :x #{}]", "[:r :x #{1}]"),
        ("[:inc :x 2] [:w :y 1]", "[:r :x 0]", "[:r :x 2]"),
        ("[:w :x 1 17]", "[:r :x nil]", "[:r :x 1 17]"),
        ("[:append :x 1] [:w :y 1]", "[:r :x []]", "[:r :x [1]]"),
    ] {
        for (seen, exit, verdict) in [(read, 0, "valid"), (missed, 1, "invalid")] {
            let text = format!(
                "{{:process 0, :type :invoke, :f :txn, :value [{wrote}]}}
                 {{:process 0, :type :ok, :f :txn, :value [{wrote}]}}
                 {{:process 0, :type :invoke, :f :txn, :value [[:r :x nil]]}}
                 {{:process 0, :type :ok, :f :txn, :value [{seen}]}}\n"
            );
            let (code, line) = check(&[], &text);
            assert_eq!((code, &line["verdict"]), (Some(exit), &json!(verdict)), "{line}");
        }
    }
}

/// Of a file transactions are read into flat arrays, of a pipe they are not.
#[test]
fn a_file_is_judged_as_a_pipe_is() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("history.edn");
    let fresh = STALE.replace(
        ":ok, :f :txn, :value [[:r :x nil]]",
        ":ok, :f :txn, :value [[:r :x [1]]]",
    );
    let (stale, fresh) = (STALE.replace(":x", "3"), fresh.replace(":x", "3"));
    let skew = "{:process 0, :type :invoke, :f :txn, :value [[:r 1 nil] [:w 2 1]]}
{:process 1, :type :invoke, :f :txn, :value [[:r 2 nil] [:w 1 1]]}
{:process 0, :type :ok, :f :txn, :value [[:r 1 nil] [:w 2 1]]}
{:process 1, :type :ok, :f :txn, :value [[:r 2 nil] [:w 1 1]]}
";
    for text in [&stale, &fresh, skew] {
        std::fs::write(&file, text).unwrap();
        for args in [
            &[][..],
            &["--consistency", "strict-serializable"],
            &["--consistency", "snapshot-isolation"],
        ] {
            let (exit, mut expected) = check(args, text);
            let args = [&["check", "--json"], args, &[file.to_str().unwrap()]].concat();
            let found = support::output_of(&args, "");
            let mut line: Value = serde_json::from_slice(&found.stdout).unwrap();
            for told in [&mut line, &mut expected] {
                for field in ["file", "parse_ms", "check_ms"] {
                    told.as_object_mut().unwrap().remove(field);
                }
            }
            assert_eq!((found.status.code(), line), (exit, expected), "{args:?} {text}");
        }
    }
}

#[test]
fn a_level_has_a_witness_whether_it_held_or_not() {
    let folder = tempfile::tempdir().unwrap();
    let [history, witness] =
        ["history.edn", "witness.json"].map(|name| folder.path().join(name).display().to_string());
    std::fs::write(&history, STALE).unwrap();
    let ends = |args: &[&str], code: i32, words: &str| {
        let found = support::output(&[&["check"], args, &[&witness, &history]].concat());
        assert!(
            found.status.code() == Some(code) && support::said(&found).contains(words),
            "{args:?}: {found:?}"
        );
    };
    for (level, code, other) in [
        ("causal", 0, "strong-read-atomic"),
        ("strong-read-atomic", 1, "causal"),
    ] {
        ends(&["--consistency", level, "--witness"], code, level);
        ends(&["--verify"], code, "accepted");
        ends(&["--consistency", other, "--verify"], 2, "it is for the level");
        let text = std::fs::read_to_string(&witness).unwrap();
        std::fs::write(&witness, text.replace(level, other)).unwrap();
        ends(&["--verify"], 2, "shows nothing");
    }
}

#[test]
fn a_bank_is_judged_by_levels() {
    let bank = |balances: &str| {
        format!(
            "{{:process 0, :type :invoke, :f :transfer, :value {{:from 0, :to 1, :amount 3}}}}
             {{:process 0, :type :ok, :f :transfer, :value {{:from 0, :to 1, :amount 3}}}}
             {{:process 1, :type :invoke, :f :read, :value nil}}
             {{:process 1, :type :ok, :f :read, :value {balances}}}\n"
        )
    };
    for (balances, initial, level, code) in [
        ("{0 2, 1 8}", "{0 5, 1 5}", "strict-serializable", 0),
        ("{0 5, 1 5}", "{0 5, 1 5}", "strict-serializable", 1),
        ("{0 5, 1 5}", "{0 5, 1 5}", "serializable", 0),
        ("{0 5, 1 8}", "{0 5, 1 5}", "read-committed", 0),
        ("{0 5, 1 8}", "{0 5, 1 5}", "snapshot-isolation", 1),
        ("{0 2, 1 5}", "{0 5, 1 5}", "monotonic-atomic-view", 3),
        ("{0 2, 1 8}", "{0 5, 1 5}", "monotonic-atomic-view", 0),
        ("{0 -1, 1 8}", "{0 2, 1 5}", "strict-serializable", 1),
        ("{0 -1, 1 8}", "{0 2, 1 5}", "snapshot-isolation", 0),
        ("{0 2, 1 8}", "10", "snapshot-isolation", 0),
        ("{0 5, 1 8}", "10", "snapshot-isolation", 1),
        ("{0 5, 1 8}", "10", "read-committed", 3),
    ] {
        let (exit, line) = check(
            &["--model", "bank", "--initial", initial, "--consistency", level],
            &bank(balances),
        );
        assert_eq!(exit, Some(code), "{balances} {initial} {level}: {line}");
    }
}

#[test]
fn levels_are_refused_for_what_has_none() {
    let register =
        "{:process 0, :type :invoke, :f :write, :value 1}\n{:process 0, :type :ok, :f :write, :value 1}\n";
    for (args, text, why) in [
        (
            &["--consistency", "serializable"][..],
            register,
            "is a transaction isolation level",
        ),
        (
            &["--consistency", "serialisable"],
            STALE,
            "did you mean `serializable`?",
        ),
    ] {
        let found = support::output_of(&[&["check"], args, &["-"]].concat(), text);
        assert_eq!(found.status.code(), Some(2), "{found:?}");
        assert!(support::said(&found).contains(why), "{found:?}");
    }
}

/// A client: its process, its open steps, each with the register and what is written to it, if it writes, and what came of them.
type Client = (u64, Vec<(usize, Option<u64>)>, Option<String>);

/// Transactions of eight clients on six registers. Every third or so ends without an answer, whether it took effect or not.
fn half_answered(count: u64) -> String {
    let mut state = 1_u64;
    let mut below = |end: u64| {
        state = state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (state >> 33) % end
    };
    let shown = |value: Option<u64>| value.map_or("nil".to_owned(), |value| value.to_string());
    let event = |process: u64, kind: &str, steps: &str| {
        format!("{{:process {process}, :type :{kind}, :f :txn, :value [{steps}]}}\n")
    };
    let (mut text, mut held) = (String::new(), [None; 6]);
    let mut clients: Vec<Client> = (0..8).map(|process| (process, Vec::new(), None)).collect();
    let (mut begun, mut next) = (0, 8);
    while begun < count || clients.iter().any(|(_, steps, _)| !steps.is_empty()) {
        let (process, steps, answer) = &mut clients[below(8) as usize];
        if let Some(answer) = answer.take() {
            let is_answered = below(10) >= 3;
            text += &event(*process, if is_answered { "ok" } else { "info" }, &answer);
            steps.clear();
            if !is_answered {
                (*process, next) = (next, next + 1);
            }
        } else if !steps.is_empty() {
            let run = |(register, value): &(usize, Option<u64>)| match value {
                None => format!("[:r {register} {}]", shown(held[*register])),
                Some(value) => {
                    held[*register] = Some(*value);
                    format!("[:w {register} {value}]")
                }
            };
            *answer = Some(steps.iter().map(run).collect());
        } else if begun < count {
            begun += 1;
            *steps = (0..=below(4))
                .map(|step| (below(6) as usize, (below(2) == 0).then_some(10 * begun + step)))
                .collect();
            let asked = steps.iter().map(|(register, value)| match value {
                None => format!("[:r {register} nil]"),
                Some(value) => format!("[:w {register} {value}]"),
            });
            text += &event(*process, "invoke", &asked.collect::<String>());
        }
    }
    text
}

/// A search would have to look at too many orders.
#[test]
fn what_the_levels_show_needs_no_search() {
    let text = half_answered(400);
    let small = ["--memory-limit", "1MiB"];
    let (exit, line) = check(&small, &text);
    assert_eq!((exit, &line["verdict"]), (Some(0), &json!("valid")), "{line}");
    let stale = "{:process 9999, :type :invoke, :f :txn, :value [[:r 0 nil]]}
                 {:process 9999, :type :ok, :f :txn, :value [[:r 0 nil]]}\n";
    let (exit, line) = check(&small, &(text + stale));
    assert_eq!((exit, &line["verdict"]), (Some(1), &json!("invalid")), "{line}");
}

#[test]
fn the_limit_that_kept_a_level_from_being_decided_is_named() {
    for (limit, expected) in [
        (["--memory-limit", "1"], "the memory limit"),
        (["--time-limit", "0s"], "the time limit"),
    ] {
        let (exit, line) = check(&[&limit[..], &["--consistency", "serializable"]].concat(), STALE);
        assert_eq!((exit, &line["verdict"]), (Some(3), &json!("unknown")), "{line}");
        assert!(line["reason"].as_str().unwrap().starts_with(expected), "{line}");
    }
}

#[test]
fn a_transfer_that_returns_false_is_rejected() {
    for (result, code) in [("false", 2), ("true", 0)] {
        let text = format!(
            "{{:process 0 :type :invoke :f :transfer :value {{:from 0 :to 1 :amount 2}}}}
{{:process 0 :type :ok :f :transfer :value {result}}}
{{:process 0 :type :invoke :f :read}}
{{:process 0 :type :ok :f :read :value {{0 3 1 7}}}}
"
        );
        assert_eq!(check(&["--consistency", "serializable"], &text).0, Some(code));
    }
}

#[test]
fn transactions_without_invocations_keep_the_order_of_their_process() {
    for (reader, code, without_times) in [(3, 1, 1), (4, 0, 3)] {
        let edn = format!(
            "{{:process 3 :type :ok :value [[:w :k 8]]}}\n{{:process {reader} :type :ok :value [[:r :k nil]]}}\n\
             {{:process 5 :type :ok :value [[:r :k 8]]}}\n"
        );
        assert_eq!(check(&[], &edn).0, Some(code));
        let plume = format!("w(5,8,3,0)\nr(5,0,{reader},1)\nr(5,8,5,2)\n");
        assert_eq!(
            check(&["--consistency", "linearizable"], &plume).0,
            Some(without_times)
        );
    }
}

#[test]
fn a_real_time_level_is_unknown_if_the_format_has_no_times() {
    for (level, is_unknown) in [
        ("linearizable", true),
        ("strong-snapshot-isolation", true),
        ("strong-session-serializable", false),
    ] {
        let (exit, line) = check(&["--consistency", level], "w(5,8,3,0)\nr(5,0,4,1)\nr(5,8,4,2)\n");
        let is_reported = line["reason"].to_string().contains("records no real time");
        assert_eq!(
            (exit, is_reported),
            (Some(if is_unknown { 3 } else { 0 }), is_unknown),
            "{line}"
        );
    }
}

#[test]
fn a_register_model_is_rejected_for_plume_with_the_alternatives() {
    let found = support::output_of(&["check", "--consistency=sequential", "-"], "w(5,8,3,0)\n");
    let error = support::said(&found);
    assert!(error.contains("or an isolation level"), "{error}");
}
