use serde_json::{Value, json};
use splitbrain_checker::history::{Answer, Outcome, ProcessId};
use splitbrain_reports::results::ClaimVerdict;

use super::{Stage, Streamed, Suspects};
use crate::check::claim_checker::{ClaimChecker, Finding};
use crate::check::claims::context;
use crate::check::isolation::strongest_held;
use crate::check::{JudgeOptions, RunHistory};
use crate::config::options::RunOptions;
use crate::config::test_file::Test;
use crate::history::{Buffer, Event, Response};
use crate::workload::ops::{Effect, Op};
use crate::workload::{Random, Thread};

const LOAD_STEPS: u64 = 150;

/// Serves every screened workload, and makes a mistake in about one of `odds` opportunities.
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
fn history(test: &Test, seed: u64) -> Vec<u8> {
    let mut generator = (test.ops().unwrap().generator)(&test.mix, seed);
    let odds = [20, 60, 200, u64::MAX][seed as usize % 4];
    let mut server = Server {
        random: Random::new(seed, "server"),
        odds,
        updates: Vec::new(),
        has_lists: test.workload == "list-append",
        queue: Vec::new(),
        holder: None,
    };
    let (mut random, mut buffer, threads) = (
        Random::new(seed, "schedule"),
        Buffer::new(&test.header()),
        test.concurrency,
    );
    let mut processes: Vec<u64> = (0..threads as u64).collect();
    let mut open: Vec<Option<(Op, Option<Response>)>> = vec![None; threads];
    let mut finals: Vec<Option<Value>> = vec![None; threads];
    for time in 0..2 * LOAD_STEPS + 50 {
        let thread = random.below(threads as u64) as usize;
        let read_mode = test
            .read_modes
            .iter()
            .position(|mode| mode.name == test.threads[thread].read_mode)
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
                    [Outcome::Info, Outcome::Fail, Outcome::Ok][random.below(odds).min(2) as usize];
                let mut value = Err("error, \"quoted\"".to_owned());
                if op.is_local() {
                    value = generator.act(Thread(thread), &op);
                    outcome = if value.is_ok() { Outcome::Ok } else { Outcome::Fail };
                } else if op.f == "acquire" && server.holder.is_some() && !server.errs() {
                    outcome = Outcome::Fail;
                } else if outcome == Outcome::Ok {
                    value = generator.complete(Thread(thread), &op, server.respond(&op).as_object().unwrap());
                    assert!(value.is_ok(), "{value:?}");
                } else if op.effect != Effect::Reads
                    && (server.errs() || outcome == Outcome::Info && random.below(2) == 0)
                {
                    server.respond(&op);
                }
                Some((
                    op,
                    Some(Response {
                        outcome,
                        answer: Answer::default(),
                        value,
                    }),
                ))
            }
            Some((op, Some(response))) => {
                record(&op, Some(&response));
                processes[thread] += threads as u64 * u64::from(response.outcome == Outcome::Info);
                if time >= LOAD_STEPS + 50 {
                    finals[thread] = response.value.ok().or(finals[thread].take());
                }
                None
            }
        };
    }
    buffer.take().1
}

fn test_of(workload: &str) -> Test {
    let keys = match workload {
        "log" | "watch" | "bank" => "--keys 2",
        "lock" | "unfenced-lock" => "--keys 1",
        "list-append" | "rw-register" => "--keys 1 --ops-per-key 3",
        _ => "",
    };
    let line = format!(
        "splitbrain run --workload {workload} {keys} --read-mode log,read-index --concurrency 4 --nodes 1"
    );
    crate::config::resolve(RunOptions::from_command(&line).unwrap()).unwrap()
}

fn assert_agrees(found: &Finding, expected: &Finding, whole: &RunHistory<'_>, case: &str) {
    // Without final reads, only the whole check can accept the last read of each process instead.
    if !found.reason.starts_with("no read marked as final") || expected.verdict == ClaimVerdict::Invalid {
        assert_eq!(found.verdict, expected.verdict, "{case}: {found:?} {expected:?}");
    }
    for shown in found.counterexample.iter().flat_map(|found| &found.ops) {
        assert_eq!(
            shown.start_ns, whole.history.ops[shown.index as usize].invoked_ns,
            "{case}"
        );
    }
}

/// Compares the screen and its excerpt with a check of the whole history.
fn agrees(workload: &str, claims: &[&str], seeds: u64) {
    let (test, file) = (test_of(workload), tempfile::NamedTempFile::new().unwrap());
    let factor = std::env::var("SPLITBRAIN_TEST_FACTOR").map_or(1, |factor| factor.parse().unwrap());
    let (mut invalid, mut valid) = (0, 0);
    for seed in 0..seeds * factor {
        let limits = JudgeOptions::of_run(test.check_time_limit);
        std::fs::write(&file, history(&test, seed)).unwrap();
        let (whole, streamed) = (
            RunHistory::read(&test, file.path()).unwrap(),
            Streamed::of(&test, file.path()).unwrap(),
        );
        let checker = whole.checker(context(&test).unwrap());
        for (claim, modes) in claims
            .iter()
            .flat_map(|claim| [(claim, &[0, 1][..]), (claim, &[1])])
        {
            let case = format!("{workload}, seed {seed}, {claim} {modes:?}");
            let expected = checker.check(claim, modes, &limits).unwrap();
            let found = streamed
                .check_by_screen(claim, modes, &limits)
                .unwrap()
                .expect(&case);
            assert_agrees(&found, &expected, &whole, &case);
            invalid += u64::from(found.verdict == ClaimVerdict::Invalid);
            valid += u64::from(found.verdict == ClaimVerdict::Valid);
        }
    }
    assert!(
        invalid * 8 > valid && valid * 8 > invalid,
        "{workload}: {invalid} invalid, {valid} valid"
    );
}

#[test]
fn screens_of_sets_agree_with_the_checker() {
    agrees("set", &["linearizable", "eventual"], 200);
}

#[test]
fn screens_of_logs_agree_with_the_checker() {
    agrees("log", &["own-rule"], 200);
    agrees("watch", &["own-rule"], 120);
}

#[test]
fn screens_of_independent_ops_agree_with_the_checker() {
    for workload in ["bank", "echo", "unique-ids"] {
        agrees(workload, &["own-rule"], 60);
    }
}

/// Compares the verdicts with those of the whole history. Most valid histories must be decided without loading them.
fn decides(workload: &str, claims: &[&str]) {
    let (test, file) = (test_of(workload), tempfile::NamedTempFile::new().unwrap());
    let factor = std::env::var("SPLITBRAIN_TEST_FACTOR").map_or(1, |factor| factor.parse().unwrap());
    let (mut invalid, mut valid, mut loaded) = (0, 0, 0);
    for seed in 0..100 * factor {
        let limits = JudgeOptions::of_run(test.check_time_limit);
        std::fs::write(&file, history(&test, seed)).unwrap();
        let whole = RunHistory::read(&test, file.path()).unwrap();
        let checker = whole.checker(context(&test).unwrap());
        let Some(streamed) = Streamed::of(&test, file.path()) else {
            loaded += 1;
            continue;
        };
        for claim in claims {
            let case = format!("{workload}, seed {seed}, {claim}");
            let expected = checker.check(claim, &[0, 1], &limits).unwrap();
            let found = streamed.check(claim, &[0, 1], &limits).unwrap();
            assert_agrees(&found, &expected, &whole, &case);
            invalid += u64::from(found.verdict == ClaimVerdict::Invalid);
            if found.verdict == ClaimVerdict::Valid {
                valid += 1;
                let screened = streamed.check_by_screen(claim, &[0, 1], &limits).unwrap();
                loaded += u64::from(streamed.cuts.is_empty() && screened.is_none());
            } else if !streamed.cuts.is_empty() {
                let model = streamed.ops.model.built_in().unwrap();
                assert_eq!(
                    streamed.strongest_held(&[0, 1], &limits),
                    strongest_held(whole.calls().unwrap(), model, &limits),
                    "{case}"
                );
            }
        }
    }
    assert!(
        invalid * 12 > valid && valid * 12 > invalid && loaded * 3 < valid,
        "{workload}: {invalid} invalid, {valid} valid, {loaded} loaded"
    );
}

/// Stops each screen at arbitrary points of valid histories, as if it had given up there.
#[test]
fn excerpts_of_valid_histories_show_no_violation() {
    for workload in ["counter", "pn-counter", "queue", "fifo-queue", "lock"] {
        let (test, file) = (test_of(workload), tempfile::NamedTempFile::new().unwrap());
        let (claim, limits) = (
            &test.read_modes[0].claim,
            JudgeOptions::of_run(test.check_time_limit),
        );
        let mut valid = 0;
        // With these seeds, the server makes no mistakes.
        for seed in (3..400).step_by(4) {
            std::fs::write(&file, history(&test, seed)).unwrap();
            let streamed = Streamed::of(&test, file.path()).unwrap();
            let (mut screen, mut suspects) = (streamed.screen(claim, &limits).unwrap(), Suspects::default());
            let mut left = 20 + seed % 97;
            streamed
                .visit(&mut |entry, stage| {
                    let went_on = match stage {
                        _ if left == 0 => None,
                        Stage::Invoked => screen.invoke(entry),
                        Stage::Ended => screen.end(entry, &mut suspects),
                    };
                    left = went_on.map_or(0, |()| left - 1);
                })
                .unwrap();
            suspects.add("tokens", &[0, 2, 3]);
            let suspects = screen.locate().unwrap_or(suspects);
            let found = streamed
                .check_excerpt(screen, &suspects, claim, &[0, 1], &limits, false)
                .unwrap();
            if streamed.check_whole(claim, &[0, 1], &limits).unwrap().verdict == ClaimVerdict::Valid {
                assert_eq!(
                    found.verdict,
                    ClaimVerdict::Valid,
                    "{workload}, seed {seed}: {found:?}"
                );
                valid += 1;
            }
        }
        assert!(valid > 10, "{workload}: {valid}");
    }
}

#[test]
fn counters_agree_with_the_checker() {
    for workload in ["counter", "pn-counter"] {
        decides(workload, &["linearizable", "eventual"]);
    }
}

#[test]
fn queues_agree_with_the_checker() {
    decides("queue", &["linearizable", "eventual"]);
    decides("fifo-queue", &["linearizable"]);
}

#[test]
fn locks_agree_with_the_checker() {
    for workload in ["lock", "unfenced-lock"] {
        decides(workload, &["own-rule"]);
    }
}

#[test]
fn parts_of_transactions_agree_with_the_whole() {
    for workload in ["list-append", "rw-register"] {
        decides(
            workload,
            &[
                "linearizable",
                "strong-session-snapshot-isolation",
                "read-committed",
            ],
        );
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
        let (test, file) = (test_of(workload), tempfile::NamedTempFile::new().unwrap());
        std::fs::write(&file, history(&test, 3)).unwrap();
        let (whole, streamed) = (
            RunHistory::read(&test, file.path()).unwrap(),
            Streamed::of(&test, file.path()).unwrap(),
        );
        let mut seen = 0;
        let mut sample = streamed.sample(1, &mut |batch| seen += batch.ops.len()).unwrap();
        streamed.describe(&mut sample, &[]).unwrap();
        assert_eq!((seen, &sample.history), (whole.history.ops.len(), &whole.history));
        assert_eq!(sample.texts(), whole.texts());
    }
}

#[test]
fn a_value_that_no_screen_expects_is_left_to_the_checker() {
    let (test, file) = (test_of("log"), tempfile::NamedTempFile::new().unwrap());
    let text = String::from_utf8(history(&test, 3)).unwrap();
    std::fs::write(&file, text.replacen("\"0\":[]", "\"0\":[[900,\"x\"]]", 1)).unwrap();
    let (streamed, limits) = (
        Streamed::of(&test, file.path()).unwrap(),
        JudgeOptions::of_run(test.check_time_limit),
    );
    assert!(
        streamed
            .check_by_screen("own-rule", &[0, 1], &limits)
            .unwrap()
            .is_none()
    );
    assert_eq!(
        streamed.check("own-rule", &[0, 1], &limits).unwrap().verdict,
        ClaimVerdict::Invalid
    );
}
