//! Property tests: for every model, the verdict survives an export, and a renaming of keys, values and processes. A
//! counterexample is invalid by itself.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use splitbrain_check::{CheckOptions, Claim, Host, Input, Outcome, Registers, check};
use splitbrain_checker::ClaimVerdict;
use splitbrain_checker::codec::{Content, Format, Imported, read_bytes};
use splitbrain_checker::consistency::Consistency;
use splitbrain_checker::history::VersionScope;
use splitbrain_checker::model::BuiltIn;
use splitbrain_workloads::Random;

const SEEDS: u64 = 50;

const REGISTER: &str = "0 write [K1 V1]; 1 read [K1 nil] > [K1 V1]; 0 write [K1 V2]; 1 read [K1 nil] > [K1 V2]; \
    1 write [K2 V3]; 0 read [K2 nil] > [K2 V3]; 0 read [K1 nil] > [K1 V2]; 2 read [K1 nil] > [K1 V2]";
const CAS_REGISTER: &str = "0 write [K1 V1]; 1 cas [K1 [V1 V2]]; 0 read [K1 nil] > [K1 V2]; 0 write [K2 V3]; \
    1 read [K2 nil] > [K2 V3]; 1 read [K1 nil] > [K1 V2]";
const VERSIONED: &str = "0 write [K1 [nil V1]] > [K1 [1 V1]]; 1 write [K1 [nil V2]] > [K1 [2 V2]]; \
    0 write [K1 [nil V1]] > [K1 [3 V1]]; 1 read [K1 [nil nil]] > [K1 [3 V1]]; 1 read [K1 [nil nil]] > [K1 [3 V1]]";

/// A valid history of a model, as `process f argument > result`. `K1` is a key and `V1` a value of any type.
fn script(model: BuiltIn) -> &'static str {
    match model.name() {
        "register" => REGISTER,
        "cas-register" => CAS_REGISTER,
        "multi-register" | "long-fork" => {
            "0 txn [[:w K1 V1]]; 1 txn [[:r K1 nil] [:r K2 nil]] > [[:r K1 V1] [:r K2 nil]]; 1 txn [[:w K2 V2]]; \
             2 txn [[:r K1 nil] [:r K2 nil]] > [[:r K1 V1] [:r K2 V2]]"
        }
        "list-append" => {
            "0 txn [[:append K1 V1]]; 1 txn [[:append K1 V2] [:append K2 V3]]; 2 txn [[:r K1 nil]] > [[:r K1 [V1 V2]]]"
        }
        "kv" => r#"0 put [K1 "a"]; 1 append [K1 "b"]; 2 get [K1 nil] > [K1 "ab"]; 2 get [K2 nil] > [K2 ""]"#,
        "set" | "set-full" | "causal-reverse" => {
            "0 add V1; 1 read nil > [V1]; 1 add V2; 2 read nil > [V1 V2]"
        }
        "broadcast" => {
            "0 broadcast V1; 1 broadcast V2; 0 final-read nil > [V1 V2]; 1 final-read nil > [V1 V2]"
        }
        "counter" => "0 add [K1 2]; 1 read [K1 nil] > [K1 2]; 1 add [K1 1]; 2 read [K1 nil] > [K1 3]",
        "queue" | "fifo-queue" => "0 enqueue V1; 1 enqueue V2; 2 dequeue nil > V1; 2 dequeue nil > V2",
        "stack" => "0 push V1; 1 push V2; 2 pop nil > V2; 2 pop nil > V1",
        "lock" => "0 acquire nil; 0 release nil; 1 acquire nil; 1 release nil; 2 acquire nil",
        "fenced-lock" => "0 acquire nil > 1; 0 release 1; 1 acquire nil > 2; 1 release 2; 2 acquire nil > 3",
        "leased-lock" => {
            "0 acquire 9000 > 1; 0 read nil > 0; 0 write 1; 0 release 1; 1 acquire 9000 > 2; 1 read nil > 1"
        }
        "bank" | "overdraft-bank" => {
            "0 read nil > {K1 2 K2 2}; 1 transfer {:from K1 :to K2 :amount 1}; 2 read nil > {K1 1 K2 3}"
        }
        "unique-ids" => "0 generate nil > V1; 1 generate nil > V2; 2 generate nil > V3",
        "echo" => "0 echo V1; 1 echo V2 > V2; 2 echo V3 > V3",
        "kafka" => {
            "0 send [[:send K1 V1]] > [[:send K1 [0 V1]]]; 0 send [[:send K1 V2]] > [[:send K1 [1 V2]]]; \
             1 poll [[:poll]] > [[:poll {K1 [[0 V1] [1 V2]]}]]"
        }
        "sequential" => "1 read K1 > [K1 [V2 V3 V1 V1]]; 2 read K1 > [K1 [V2 V1 V1 V3]]; 0 write K1",
        "adya-g2" => "0 insert [K1 [V1 nil]]; 1 insert [K2 [nil V2]]; 2 insert [K3 [nil V3]]",
        "watch" => {
            "0 put [nil K1 V1] > [1 K1 V1]; 1 put [nil K2 V2] > [2 K2 V2]; 2 watch 1 > [[1 K1 V1] [2 K2 V2]]"
        }
        "lease-expiry" => {
            "0 grant 120 > 120; 1 read nil > true; 1 renew nil > true; 2 read nil > true; 2 read nil > false"
        }
        other => panic!("add a history of the model `{other}`"),
    }
}

/// The events of a script after a few random changes, with the placeholders still in place.
fn mutated(script: &str, seed: u64) -> String {
    let mut random = Random::new(seed, "invariance");
    let mut below = |bound: usize| random.below(bound as u64) as usize;
    let parse = |op: &str| {
        let (request, result) = op
            .split_once(" > ")
            .map_or((op, None), |(a, b)| (a, Some(b.to_owned())));
        let [process, f, argument] = Vec::from_iter(request.splitn(3, ' ').map(str::to_owned))
            .try_into()
            .unwrap();
        (process, f, argument, result, "ok")
    };
    let mut ops = Vec::from_iter(script.split("; ").map(parse));
    for _ in 0..seed.min(1 + seed % 3) {
        let (at, other, digit) = (below(ops.len()), below(ops.len()), (1 + below(3)).to_string());
        match (below(6), ops[at].3.clone()) {
            (0, _) => ops.swap(at, other),
            (1, _) => (ops[at].3, ops[at].4) = (None, "info"),
            (2, _) => ops.insert(other, ops[at].clone()),
            (_, Some(mut result)) => {
                let digits = Vec::from_iter(result.match_indices(['1', '2', '3']).map(|it| it.0));
                let place = digits
                    .get(below(digits.len().max(1)))
                    .filter(|it| !result[..**it].ends_with('K'));
                place
                    .copied()
                    .into_iter()
                    .for_each(|place| result.replace_range(place..=place, &digit));
                ops[at].3 = Some(if below(5) == 0 {
                    result.replace("V1", "nil")
                } else {
                    result
                });
            }
            (_, None) => ops[at].0 = below(3).to_string(),
        }
    }
    let mut text = String::new();
    for (step, (process, f, argument, result, outcome)) in (0_u64..).zip(&ops) {
        for (kind, value, ms) in [
            ("invoke", argument, 0),
            (outcome, result.as_ref().unwrap_or(argument), 50),
        ] {
            let time_ns = (100 * step + ms) * 1_000_000;
            text +=
                &format!("{{:process P{process} :type :{kind} :f :{f} :value {value} :time {time_ns}}}\n");
        }
    }
    text
}

/// Replaces each placeholder with the name of its letter and number.
fn named(text: &str, name: fn(char, u32) -> String) -> String {
    let placeholders = "KVP"
        .chars()
        .flat_map(|letter| (0..4).map(move |number| (letter, number)));
    placeholders.fold(text.to_owned(), |text, (letter, number)| {
        text.replace(&format!("{letter}{number}"), &name(letter, number))
    })
}

fn read(text: &[u8], format: Format) -> Option<Imported> {
    read_bytes(text, format, "history").ok()
}

/// `None` if the history is rejected.
fn verdict(read: Option<Imported>, model: BuiltIn, consistency: Consistency) -> Option<ClaimVerdict> {
    Some(outcome(read, model, consistency)?.verdict)
}

fn outcome(read: Option<Imported>, model: BuiltIn, consistency: Consistency) -> Option<Outcome> {
    let host = Host {
        available_memory: |limit| limit,
        quote: str::to_owned,
    };
    let (source, file) = (&read?, Path::new("history"));
    let history = match &source.content {
        Content::Native(parsed) => {
            Input::Registers(Registers::new(&parsed.history, Some(VersionScope::None)))
        }
        Content::Calls(calls) => Input::Calls { source, calls, file },
    };
    let claim = Claim::named(model.into(), consistency.name());
    let checked = check(
        history,
        &claim,
        &CheckOptions::new(Duration::from_secs(600), host),
    );
    checked.ok()
}

fn assert_invariant(
    script: &str,
    model: BuiltIn,
    consistency: Consistency,
    formats: &[Format],
) -> BTreeSet<String> {
    let names: [fn(char, u32) -> String; 3] = [
        |_, number| (40 - 7 * number).to_string(),
        |letter, number| format!("\"{}{}\"", letter.to_ascii_lowercase(), 9 - number),
        |letter, number| format!(":{}{number}", letter.to_ascii_lowercase()),
    ];
    let mut verdicts = BTreeSet::new();
    for seed in 0..SEEDS {
        let text = mutated(script, seed);
        let original = read(
            named(&text, |_, number| number.to_string()).as_bytes(),
            Format::JepsenEdn,
        );
        let expected = verdict(original.clone(), model, consistency);
        let case = format!("{model}, {consistency}, seed {seed}:\n{text}");
        assert!(
            seed > 0 || expected == Some(ClaimVerdict::Valid),
            "{expected:?} for {case}"
        );
        for name in names {
            let renamed = read(named(&text, name).as_bytes(), Format::JepsenEdn);
            assert_eq!(
                verdict(renamed, model, consistency),
                expected,
                "{} in {case}",
                name('V', 1)
            );
        }
        for (original, format) in original
            .iter()
            .flat_map(|it| formats.iter().map(move |format| (it, *format)))
        {
            let mut exported = Vec::new();
            original.export(format, &mut exported).unwrap();
            assert_eq!(
                verdict(read(&exported, format), model, consistency),
                expected,
                "{format} of {case}"
            );
        }
        verdicts.insert(format!("{expected:?}"));
    }
    verdicts
}

#[test]
fn the_verdict_of_every_model_survives_renaming_and_export() {
    for model in BuiltIn::ALL.iter().copied() {
        let formats = [Format::JepsenEdn, Format::ElleJson];
        let verdicts = assert_invariant(script(model), model, Consistency::Linearizable, &formats);
        assert!(verdicts.contains("Some(Invalid)"), "{model} was never violated");
    }
}

#[test]
fn the_verdict_of_every_consistency_model_survives_renaming_and_export() {
    for consistency in Consistency::all() {
        let formats = [Format::JepsenEdn, Format::ElleJson, Format::Native];
        let mut verdicts = assert_invariant(REGISTER, BuiltIn::Register, consistency, &formats);
        verdicts.extend(assert_invariant(
            CAS_REGISTER,
            BuiltIn::CasRegister,
            consistency,
            &formats,
        ));
        // An export reports that it loses the versions.
        verdicts.extend(assert_invariant(VERSIONED, BuiltIn::Register, consistency, &[]));
        assert!(
            verdicts.contains("Some(Invalid)"),
            "{consistency} was never violated"
        );
    }
}

#[test]
fn the_counterexample_of_every_model_is_invalid_by_itself() {
    let models = BuiltIn::ALL
        .iter()
        .map(|model| (script(*model), *model, Consistency::Linearizable));
    let weak =
        Consistency::all().flat_map(|it| [REGISTER, VERSIONED].map(|script| (script, BuiltIn::Register, it)));
    for (script, model, consistency) in models.chain(weak) {
        let check = |text: &str| outcome(read(text.as_bytes(), Format::JepsenEdn), model, consistency);
        for seed in 0..4 * SEEDS {
            let text = named(&mutated(script, seed), |_, number| number.to_string());
            let Some(found) = check(&text).and_then(|outcome| outcome.counterexample) else {
                continue;
            };
            let is_shown = |line: &u64| found.ops.iter().any(|op| op.index == line / 2);
            let lines = (0..).zip(text.split_inclusive('\n'));
            let part = String::from_iter(lines.filter(|(at, _)| is_shown(at)).map(|(_, line)| line));
            let verdict = check(&part).map(|outcome| outcome.verdict);
            // Without a read, nothing shows that the values include versions.
            if script == VERSIONED && !part.contains(":read") {
                continue;
            }
            assert_eq!(
                verdict,
                Some(ClaimVerdict::Invalid),
                "{model}, {consistency}:\n{part}of\n{text}"
            );
        }
    }
}
