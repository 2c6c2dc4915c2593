use serde_json::{Value, json};
use splitbrain_check::isolation::{self, strongest_held};
use splitbrain_check::{Claim, Input, Outcome, check};
use splitbrain_checker::history::{CompletionDetails, Outcome as OpOutcome, ProcessId};
use splitbrain_reports::results::ClaimVerdict;

use super::{Streamed, WINDOW_OPS};
use crate::check::claim_checker::ClaimChecker;
use crate::check::claims::context;
use crate::check::{RunHistory, run_history, run_options};
use crate::config::options::Options;
use crate::config::plan::Plan;
use crate::config::registry::Registry;
use crate::history::{Buffer, Event, Response};
use crate::workload::ops::{EVENTUAL, Effect, OWN_RULE, Op};
use crate::workload::{Random, Thread};

const LOAD_STEPS: u64 = 150;

/// Serves every streamed workload, and makes a mistake in about one of `odds` opportunities.
struct Server {
    random: Random,
    odds: u64,
    /// The updates that took effect: a key and a value. The position of each is its offset, or its revision minus 1.
    updates: Vec<(Value, Value)>,
    has_lists: bool,
    queue: Vec<Value>,
    /// The token of the holder of the only lock.
    holder: Option<Value>,
}

impl Server {
    fn errs(&mut self) -> bool {
        self.random.below(self.odds) == 0
    }

    /// Sometimes drops, repeats, swaps or alters the elements of a list.
    fn garble(&mut self, mut list: Vec<Value>) -> Vec<Value> {
        if !list.is_empty() && self.errs() {
            let at = list.len() - 1 - self.random.below(list.len().min(3) as u64) as usize;
            match self.random.below(6) {
                0 => list.push(list[at].clone()),
                1 => list.swap(at, 0),
                2 => {
                    let field = self.random.below(3) as usize;
                    let number = if list[at].is_array() {
                        list[at].get_mut(field)
                    } else {
                        list.get_mut(at)
                    };
                    number
                        .into_iter()
                        .for_each(|number| *number = json!(number.as_i64().unwrap() + 1));
                }
                _ => _ = list.remove(at),
            }
        }
        list
    }

    fn update(&mut self, key: &Value, value: &Value) -> usize {
        let mut at = self.updates.len();
        match self.errs().then(|| self.random.below(5)) {
            Some(0) => return at,
            Some(1) => self.updates.push((key.clone(), value.clone())),
            Some(2) => at = at.saturating_sub(1),
            // A message for another log fills the offset.
            Some(3) => {
                self.updates.push((json!("none"), value.clone()));
                return at;
            }
            _ => {}
        }
        self.updates.insert(at, (key.clone(), value.clone()));
        at
    }

    fn transact(&mut self, steps: &Value) -> Value {
        let mut steps = steps.clone();
        for step in steps.as_array_mut().unwrap() {
            if step[0] != "r" {
                self.update(&step[1], &step[2]);
                continue;
            }
            let own = self.updates.iter().filter(|(key, _)| *key == step[1]);
            let mut values: Vec<Value> = own.map(|(_, value)| value.clone()).collect();
            if self.errs() {
                values.pop();
            }
            step[2] = match self.has_lists {
                true => values.into(),
                false => values.pop().into(),
            };
        }
        steps
    }

    fn respond(&mut self, op: &Op) -> Value {
        let request = Value::from(op.request.clone().unwrap());
        let updates = self.updates.clone();
        let updates = (0_u64..).zip(&updates).filter(|(_, (key, _))| key != "none");
        let mut response = match op.f {
            "add" => json!({"offset": self.update(&Value::Null, &op.value)}),
            "send" => json!({"offset": self.update(&request["key"], &request["msg"])}),
            "put" => json!({"revision": 1 + self.update(&request["key"], &request["value"])}),
            "read" if request["workload"] == "bank" => {
                json!({"value": {"0": 3, "1": i64::from(self.errs()) - 3}})
            }
            "read" if request["workload"] == "counter" => {
                let deltas = self.garble(updates.map(|(_, (_, value))| value.clone()).collect());
                json!({"value": deltas.iter().filter_map(Value::as_i64).sum::<i64>()})
            }
            "enqueue" => {
                self.queue.push(op.value.clone());
                self.queue = self.garble(self.queue.clone());
                json!({})
            }
            "dequeue" if self.queue.is_empty() || self.errs() => json!({"value": null}),
            "dequeue" => json!({"value": self.queue.remove(0)}),
            "acquire" => {
                self.holder = Some(self.update(&Value::Null, &Value::Null).into());
                json!({"token": self.holder})
            }
            "release" => {
                self.holder.take_if(|token| *token == op.value);
                json!({})
            }
            "txn" => json!({"txn": self.transact(&op.value)}),
            "read" => json!({"value": self.garble(updates.map(|(_, (_, value))| value.clone()).collect())}),
            "poll" => {
                let mut logs = request["offsets"].clone();
                for (log, from) in logs.as_object_mut().unwrap() {
                    let own = updates
                        .clone()
                        .filter(|(at, (key, _))| key == log && Some(*at) >= from.as_u64());
                    *from = self
                        .garble(own.map(|(at, (_, value))| json!([at, value])).take(4).collect())
                        .into();
                }
                json!({"msgs": logs})
            }
            "watch" => {
                let new = updates.filter(|(at, _)| Some(at + 1) >= request["from"].as_u64());
                json!({"events": self.garble(new.map(|(at, (key, value))| json!([at + 1, key, value])).collect())})
            }
            "generate" => json!({"id": [self.update(&Value::Null, &Value::Null)]}),
            "echo" if self.errs() => json!({"echo": "something else"}),
            _ => json!({"echo": op.value}),
        };
        response["type"] = format!("{}_ok", op.f).into();
        response
    }
}

/// A history of the workload's own generator, as the recorder writes it. Some ops fail or time out, and a few of those that fail
/// take effect.
fn history(plan: &Plan, seed: u64) -> Vec<u8> {
    let mut generator = (plan.ops().unwrap().generator)(&plan.load.mix, seed);
    let odds = [20, 60, 200, u64::MAX][seed as usize % 4];
    let mut server = Server {
        random: Random::new(seed, "server"),
        odds,
        updates: Vec::new(),
        has_lists: plan.load.workload == "list-append",
        queue: Vec::new(),
        holder: None,
    };
    let (mut random, mut buffer, threads) = (
        Random::new(seed, "schedule"),
        Buffer::new(&plan.header()),
        plan.load.concurrency,
    );
    let mut processes: Vec<u64> = (0..threads as u64).collect();
    let mut open: Vec<Option<(Op, Option<Response>)>> = vec![None; threads];
    let mut finals: Vec<Option<Value>> = vec![None; threads];
    for time in 0..2 * LOAD_STEPS + 50 {
        let thread = random.below(threads as u64) as usize;
        let read_mode = plan
            .read_modes
            .iter()
            .position(|mode| mode.name == plan.load.threads[thread].read_mode)
            .unwrap();
        let process = ProcessId(processes[thread]);
        let mut record = |op: &Op, response: Option<&Response>| {
            buffer.push(
                time,
                &Event {
                    process,
                    op,
                    node: 0,
                    read_mode,
                    response,
                },
            );
        };
        open[thread] = match open[thread].take() {
            None => match time {
                ..LOAD_STEPS => Some(generator.next(Thread(thread), false)),
                _ if time < LOAD_STEPS + 50 || seed.is_multiple_of(7) => None,
                _ => generator.last(Thread(thread), finals[thread].as_ref()),
            }
            .inspect(|op| record(op, None))
            .map(|op| (op, None)),
            Some((op, None)) => {
                // Refuting a queue with many indeterminate removals takes a long search.
                let odds = if op.f == "dequeue" { 48 } else { 16 };
                let mut outcome =
                    [OpOutcome::Info, OpOutcome::Fail, OpOutcome::Ok][random.below(odds).min(2) as usize];
                let mut value = Err("error, \"quoted\"".to_owned());
                if op.is_local() {
                    value = generator.act(Thread(thread), &op);
                    outcome = if value.is_ok() {
                        OpOutcome::Ok
                    } else {
                        OpOutcome::Fail
                    };
                } else if op.f == "acquire" && server.holder.is_some() && !server.errs() {
                    outcome = OpOutcome::Fail;
                } else if outcome == OpOutcome::Ok {
                    value = generator.complete(Thread(thread), &op, server.respond(&op).as_object().unwrap());
                    assert!(value.is_ok(), "{value:?}");
                } else if op.effect != Effect::Reads
                    && (server.errs() || outcome == OpOutcome::Info && random.below(2) == 0)
                {
                    server.respond(&op);
                }
                Some((
                    op,
                    Some(Response {
                        outcome,
                        answer: CompletionDetails::default(),
                        value,
                    }),
                ))
            }
            Some((op, Some(response))) => {
                record(&op, Some(&response));
                processes[thread] += threads as u64 * u64::from(response.outcome == OpOutcome::Info);
                if time >= LOAD_STEPS + 50 {
                    finals[thread] = response.value.ok().or(finals[thread].take());
                }
                None
            }
        };
    }
    buffer.take().1
}

fn test_of(workload: &str) -> Plan {
    let keys = match workload {
        "log" | "watch" | "bank" => "--keys 2",
        "lock" | "unfenced-lock" => "--keys 1",
        "list-append" | "rw-register" => "--keys 1 --ops-per-key 3",
        _ => "",
    };
    let line = format!(
        "splitbrain run --workload {workload} {keys} --read-mode log,read-index --concurrency 4 --nodes 1"
    );
    crate::config::configure(Options::from_command(&line).unwrap(), &Registry::default()).unwrap()
}

fn seeds(count: u64) -> std::ops::Range<u64> {
    0..count * std::env::var("SPLITBRAIN_TEST_FACTOR").map_or(1, |factor| factor.parse().unwrap())
}

/// What a comparison of streamed and loaded histories covered.
#[derive(Debug, Default)]
struct Coverage {
    invalid: u64,
    valid: u64,
    /// The checks that had to load the history.
    loaded: u64,
}

/// Checks that streamed and loaded histories get the same verdicts. A rule must also give the same explanation.
fn compare(workload: &str, claims: &[&str], count: u64) -> Coverage {
    let (plan, file) = (test_of(workload), tempfile::NamedTempFile::new().unwrap());
    let mut coverage = Coverage::default();
    for seed in seeds(count) {
        let limits = run_options(plan.check_time_limit);
        std::fs::write(&file, history(&plan, seed)).unwrap();
        let whole = RunHistory::read(&plan, file.path()).unwrap();
        let checker = whole.checker(context(&plan).unwrap());
        let Some(streamed) = Streamed::of(&plan, file.path()) else {
            coverage.loaded += 1;
            continue;
        };
        for (claim, modes) in claims
            .iter()
            .flat_map(|claim| [(*claim, &[0, 1][..]), (*claim, &[1])])
        {
            let case = format!("{workload}, seed {seed}, {claim} {modes:?}");
            let expected = checker.check(claim, modes, &limits).unwrap();
            let found = match streamed.check_streamed(claim, modes, &limits) {
                Err(splitbrain_check::Error::NeedsCalls) => None,
                found => Some(found.expect(&case)),
            };
            // Only the whole history shows whether a kind of operation took effect although it never succeeded.
            let calls = &whole.calls().unwrap().calls;
            let has_succeeded = |f| calls.iter().any(|it| it.f == f && it.outcome == OpOutcome::Ok);
            coverage.loaded +=
                u64::from(found.is_none() && calls.iter().all(|it| has_succeeded(it.f.clone())));
            let found = found.unwrap_or_else(|| streamed.check(claim, modes, &limits).unwrap());
            assert_eq!(found.verdict, expected.verdict, "{case}: {found:?} {expected:?}");
            assert_refers_to(&whole, &found, &case);
            if claim == EVENTUAL || claim == OWN_RULE {
                assert_eq!(format!("{found:?}"), format!("{expected:?}"), "{case}");
            } else if streamed.cuts.is_empty() {
                assert_eq!(found.anomaly, expected.anomaly, "{case}");
            } else if found.verdict != ClaimVerdict::Valid && modes.len() == 2 {
                let strongest = strongest_held(
                    whole.calls().unwrap(),
                    streamed.ops.model.built_in().unwrap(),
                    &isolation::limits(&limits),
                );
                assert_eq!(streamed.strongest_levels(modes, &limits), strongest, "{case}");
            }
            coverage.invalid += u64::from(found.verdict == ClaimVerdict::Invalid);
            coverage.valid += u64::from(found.verdict == ClaimVerdict::Valid);
        }
    }
    let Coverage { invalid, valid, .. } = coverage;
    assert!(
        invalid * 12 > valid && valid * 12 > invalid,
        "{workload}: {coverage:?}"
    );
    coverage
}

fn assert_refers_to(whole: &RunHistory<'_>, found: &Outcome, case: &str) {
    for shown in found.counterexample.iter().flat_map(|found| &found.ops) {
        let op = &whole.operations.ops[shown.index as usize];
        assert_eq!(shown.start_ns, op.invoked_ns, "{case}");
    }
}

/// No history may be loaded.
fn agrees(workload: &str, claims: &[&str], count: u64) {
    assert_eq!(compare(workload, claims, count).loaded, 0, "{workload}");
}

/// Most histories must be decided without loading them.
fn mostly_decides(workload: &str, claims: &[&str]) {
    let coverage = compare(workload, claims, 100);
    assert!(coverage.loaded * 3 < coverage.valid, "{workload}: {coverage:?}");
}

#[test]
fn streamed_and_loaded_sets_agree() {
    agrees("set", &["linearizable", EVENTUAL], 200);
}

#[test]
#[ignore = "slow; run make test-exhaustive"]
fn streamed_and_loaded_logs_agree() {
    agrees("log", &[OWN_RULE], 200);
    agrees("watch", &[OWN_RULE], 120);
}

#[test]
fn streamed_and_loaded_independent_ops_agree() {
    for workload in ["bank", "echo", "unique-ids"] {
        agrees(workload, &[OWN_RULE], 60);
    }
}

#[test]
#[ignore = "slow; run make test-exhaustive"]
fn streamed_and_loaded_counters_agree() {
    for workload in ["counter", "pn-counter"] {
        agrees(workload, &[EVENTUAL], 100);
        mostly_decides(workload, &["linearizable"]);
    }
}

#[test]
#[ignore = "slow; run make test-exhaustive"]
fn streamed_and_loaded_queues_agree() {
    agrees("queue", &[EVENTUAL], 100);
    for workload in ["queue", "fifo-queue"] {
        mostly_decides(workload, &["linearizable"]);
    }
}

#[test]
fn streamed_and_loaded_locks_agree() {
    for workload in ["lock", "unfenced-lock"] {
        agrees(workload, &[OWN_RULE], 100);
    }
}

#[test]
#[ignore = "slow; run make test-exhaustive"]
fn parts_of_transactions_agree_with_the_whole() {
    for workload in ["list-append", "rw-register"] {
        let claims = [
            "linearizable",
            "strong-session-snapshot-isolation",
            "read-committed",
        ];
        mostly_decides(workload, &claims);
    }
}

/// Takes the windows from other histories, as if the proof had failed at arbitrary points.
#[test]
#[ignore = "slow; run make test-exhaustive"]
fn excerpts_of_valid_histories_show_no_violation() {
    for workload in ["set", "counter", "pn-counter", "queue", "fifo-queue"] {
        let (plan, claim) = (test_of(workload), "linearizable");
        let mut checked = 0;
        for seed in seeds(100) {
            let limits = run_options(plan.check_time_limit);
            // The server makes the most mistakes with the first seed, and none with the second.
            let files = [4 * seed, 4 * seed + 3].map(|seed| {
                let file = tempfile::NamedTempFile::new().unwrap();
                std::fs::write(&file, history(&plan, seed)).unwrap();
                file
            });
            let [faulty, correct] = files
                .each_ref()
                .map(|file| Streamed::of(&plan, file.path()).unwrap());
            let proof = (faulty.select(&[0, 1], &limits)).linearize(
                faulty.ops.model.built_in().unwrap(),
                WINDOW_OPS,
                &limits.limits(),
            );
            let Some(Err(window)) = proof.unwrap() else {
                continue;
            };
            if correct.check(claim, &[0, 1], &limits).unwrap().verdict != ClaimVerdict::Valid {
                continue;
            }
            let selection = correct.select(&[0, 1], &limits);
            for excerpt in [selection.excerpt(&window), selection.prefix(&window)] {
                let (source, model) = (&excerpt.unwrap().history, correct.ops.model);
                let history = Input::Calls {
                    source,
                    calls: run_history::content(source).unwrap(),
                    file: &correct.file,
                };
                let found = check(history, &Claim::named(model, claim), &limits).unwrap();
                assert_ne!(
                    found.verdict,
                    ClaimVerdict::Invalid,
                    "{workload}, seed {seed}: {found:?}"
                );
                checked += u64::from(found.verdict == ClaimVerdict::Valid);
            }
        }
        assert!(checked > 20, "{workload}: {checked}");
    }
}

#[test]
fn a_sample_has_the_ops_and_descriptions_of_the_loaded_history() {
    for workload in [
        "set",
        "log",
        "watch",
        "bank",
        "echo",
        "unique-ids",
        "counter",
        "queue",
        "lock",
        "list-append",
    ] {
        let (plan, file) = (test_of(workload), tempfile::NamedTempFile::new().unwrap());
        std::fs::write(&file, history(&plan, 3)).unwrap();
        let (whole, streamed) = (
            RunHistory::read(&plan, file.path()).unwrap(),
            Streamed::of(&plan, file.path()).unwrap(),
        );
        let mut seen = 0;
        let mut sample = streamed
            .sample(1, &mut |batch| seen += batch.operations.ops.len())
            .unwrap();
        streamed.describe(&mut sample, &[]).unwrap();
        assert_eq!(
            (seen, &sample.operations),
            (whole.operations.ops.len(), &whole.operations)
        );
        assert_eq!(sample.texts(), whole.texts());
    }
}

#[test]
fn a_value_that_no_generator_produces_is_checked_like_any_other() {
    let (plan, file) = (test_of("log"), tempfile::NamedTempFile::new().unwrap());
    let text = String::from_utf8(history(&plan, 3)).unwrap();
    std::fs::write(&file, text.replacen("\"0\":[]", "\"0\":[[900,\"x\"]]", 1)).unwrap();
    let limits = run_options(plan.check_time_limit);
    let found = Streamed::of(&plan, file.path())
        .unwrap()
        .check(OWN_RULE, &[0, 1], &limits);
    assert_eq!(found.unwrap().verdict, ClaimVerdict::Invalid);
}
