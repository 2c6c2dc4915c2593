//! Values, and the keys that may be in them.

use splitbrain_checker::Verdict;
use splitbrain_checker::call::Calls;
use splitbrain_checker::codec::{Content, Format};
use splitbrain_checker::linearizable::Options;
use splitbrain_checker::model::{BuiltIn, check_calls};

use super::{calls, exported, read};

#[test]
fn values_that_clojure_calls_equal_are_one_value_and_keep_their_form() {
    let text = "{:index 0 :time 0 :type :invoke :process 0 :f :write :value (1 2)}
{:index 1 :time 1 :type :ok :process 0 :f :write :value (1 2)}
{:index 2 :time 2 :type :invoke :process 0 :f :read :value nil}
{:index 3 :time 3 :type :ok :process 0 :f :read :value [1 2]}
{:index 4 :time 4 :type :invoke :process 0 :f :cas :value [[1 2] 1.00]}
{:index 5 :time 5 :type :ok :process 0 :f :cas :value [[1 2] 1.00]}
{:index 6 :time 6 :type :invoke :process 0 :f :read :value nil}
{:index 7 :time 7 :type :ok :process 0 :f :read :value 1.0}
";
    let read = calls(text, Format::JepsenEdn);
    let report = check_calls(&read, BuiltIn::CasRegister, &Options::default()).expect("they are registers");
    assert!(matches!(report.verdict, Verdict::Valid), "{report:?}");
    let written = exported(&read, Format::JepsenEdn);
    for form in ["(1 2)}", " [1 2]}", "1.00]}", " 1.0}"] {
        assert!(written.contains(form), "{form} is not in {written}");
    }
    // Values of different kinds stay different.
    let other = calls(&text.replace(":value 1.0}", ":value 1}"), Format::JepsenEdn);
    let report = check_calls(&other, BuiltIn::CasRegister, &Options::default()).expect("they are registers");
    assert!(matches!(report.verdict, Verdict::Invalid(_)), "{report:?}");
}

#[test]
fn numbers_are_distinguished_and_lone_surrogates_are_rejected() {
    let json = |value: &str| {
        let line =
            |kind: &str| format!("{{\"process\":0,\"type\":\"{kind}\",\"f\":\"write\",\"value\":{value}}}\n");
        read(&(line("invoke") + &line("ok")), Format::ElleJson)
    };
    // Two doubles, one after the other.
    let value = |text: &str| match json(text).unwrap().content {
        Content::Calls(calls) => calls.calls[0].argument.clone(),
        Content::Native(_) => panic!("no header"),
    };
    assert_ne!(value("2.0152126368576326e-10"), value("2.0152126368576329e-10"));
    assert_eq!(value("387.60858561195045"), value("3.87608585611950446e+02"));
    // Integers of any length, beside strings that look like numbers.
    assert_ne!(value("18446744073709551616"), value("18446744073709551617"));
    assert_eq!(value("18446744073709551616").to_string(), "18446744073709551616");
    assert_eq!(
        value(r#"{"7\\\"8": [1, -0, 2.50, 1e30], "b": "9", "c": -99999999999999999999}"#),
        value(r#"{"b": "9", "c": -99999999999999999999, "7\\\"8": [1, 0, 2.5, 1.0e30]}"#)
    );
    assert_eq!((value("-0"), value("0")), (value("0"), value("-0")));
    assert_ne!(value("-0.0"), value("0"));
    assert!(json("[18446744073709551616, 01]").is_err() && json("1e999").is_err());
    let long = "9".repeat(400);
    assert_eq!(value(&long).to_string(), long);
    assert_eq!(
        value(&format!("[{long}, 1.50, \"0\", -7]")).to_string(),
        format!("[{long} 1.5 \"0\" -7]")
    );
    let edn = |value: &str| {
        read(
            &format!("{{:process 0 :type :invoke :f :write :value {value}}}\n"),
            Format::JepsenEdn,
        )
    };
    for half in [r#""\ud800""#, r#""\udc00""#, r#""\ud800\u0041""#, r#""\u+041""#] {
        assert!(edn(half).is_err(), "{half}");
    }
    assert!(edn(r#""\ud83d\ude00""#).is_ok());
}

/// A history of ops one after the other, each with what it was invoked with and what it returned.
fn one_by_one(ops: &[(&str, &str, &str)]) -> Calls {
    let line = |(f, invoked, returned): &(&str, &str, &str)| {
        format!(
            "{{:process 0 :type :invoke :f :{f} :value {invoked}}}\n{{:process 0 :type :ok :f :{f} :value {returned}}}\n"
        )
    };
    calls(&ops.iter().map(line).collect::<String>(), Format::JepsenEdn)
}

fn holds(model: BuiltIn, ops: &[(&str, &str, &str)]) -> bool {
    let report = check_calls(&one_by_one(ops), model, &Options::default()).unwrap();
    match report.verdict {
        Verdict::Valid => true,
        Verdict::Invalid(_) => false,
        other => panic!("{other:?}"),
    }
}

#[test]
fn keys_are_inferred_from_every_invocation() {
    let (a, b) = (r#"["a" nil]"#, r#"["b" nil]"#);
    for (acquire, release) in [("acquire", "release"), ("lock", "unlock")] {
        assert!(holds(
            BuiltIn::Lock,
            &[(acquire, a, a), (acquire, b, b), (release, a, a)]
        ));
        assert!(!holds(
            BuiltIn::Lock,
            &[(acquire, a, a), (release, b, b), (acquire, a, a)]
        ));
    }
    let (a5, b5) = (r#"["a" 5]"#, r#"["b" 5]"#);
    assert!(holds(
        BuiltIn::FencedLock,
        &[("acquire", a, a5), ("acquire", b, b5), ("release", a5, a5)]
    ));
    let (a1, b2) = (r#"["a" 1]"#, r#"["b" 2]"#);
    assert!(holds(
        BuiltIn::CasRegister,
        &[("w", a1, a1), ("w", b2, b2), ("r", a, a1)]
    ));
    assert!(holds(
        BuiltIn::Set,
        &[("add", a1, a1), ("add", b2, b2), ("read-all", a, r#"["a" [1]]"#)]
    ));
}

#[test]
fn a_lock_whose_pairs_may_be_keys_or_not_is_refused() {
    let calls = one_by_one(&[("acquire", r#"["a" 1]"#, r#"["a" 1]"#)]);
    let error = check_calls(&calls, BuiltIn::Lock, &Options::default()).unwrap_err();
    assert!(
        error
            .to_string()
            .contains("it is ambiguous whether the first element is a key"),
        "{error}"
    );
}

/// What an acquisition returns as it was sent is no token, which would have to grow, nor is the owner.
#[test]
fn a_lock_without_new_result_values_has_no_tokens() {
    let model = |ops| BuiltIn::of_calls(&one_by_one(ops));
    let echoed = [
        ("acquire", "1", "1"),
        ("release", "1", "1"),
        ("acquire", "1", "1"),
    ];
    assert_eq!(model(&echoed), Some(BuiltIn::Lock));
    assert!(holds(BuiltIn::Lock, &echoed));
    // The process of all these is 0.
    let owned = [
        ("acquire", "nil", "0"),
        ("release", "nil", "nil"),
        ("acquire", "nil", "0"),
    ];
    assert_eq!(model(&owned), Some(BuiltIn::Lock));
    let given = [
        ("acquire", "nil", "1"),
        ("release", "nil", "nil"),
        ("acquire", "nil", "1"),
    ];
    assert_eq!(model(&given), Some(BuiltIn::FencedLock));
    assert!(!holds(BuiltIn::FencedLock, &given));
}
