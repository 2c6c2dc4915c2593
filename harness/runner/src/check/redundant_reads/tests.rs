use std::path::Path;

use serde_json::json;
use splitbrain_reports::results::ClaimVerdict;

use super::Redundant;
use crate::check::claim_checker::ClaimChecker;
use crate::check::claims::context;
use crate::check::{JudgeOptions, RunHistory};
use crate::config::options::RunOptions;
use crate::config::test_file::Test;
use crate::workload::Random;

/// A history of a set that now and then returns a wrong element, omits one, or keeps one whose addition failed.
fn history(test: &Test, seed: u64) -> String {
    let mut random = Random::new(seed, "set");
    let (mut set, mut text, mut next) = (Vec::<u64>::new(), String::new(), 0);
    let mut open = vec![None; test.concurrency];
    for time in 0..400_u64 {
        let thread = if time < 150 {
            random.below(open.len() as u64) as usize
        } else {
            time as usize % open.len()
        };
        let is_final = time >= 300;
        let mut write = |kind: &str, f: &str, value: &serde_json::Value| {
            let mode = &test.threads[thread].read_mode;
            let line = json!({"time": time, "type": kind, "process": thread, "f": f, "value": value, "final?": is_final, "read_mode": mode});
            text += &format!("{line}\n");
        };
        open[thread] = match open[thread].take() {
            None if time >= 150 && !(300..310).contains(&time) => None,
            None => {
                next += 1;
                let (f, value) = if is_final || random.below(2) == 0 {
                    ("read", json!(null))
                } else {
                    ("add", json!(next))
                };
                write("invoke", f, &value);
                Some((f, value, None))
            }
            Some(("read", _, None)) => {
                let mut seen = set.clone();
                match (random.below(60), seen.len()) {
                    (0 | 1, count @ 1..) => {
                        _ = seen.remove(count - 1 - random.below(count.min(3) as u64) as usize);
                    }
                    (2, _) if seed.is_multiple_of(3) => seen.push(next + random.below(2)),
                    _ => {}
                }
                Some(("read", json!(seen), Some("ok")))
            }
            Some((f, value, None)) => {
                let outcome = ["info", "fail", "ok"][random.below(10).min(2) as usize];
                if outcome == "ok" || random.below(if outcome == "info" { 2 } else { 20 }) == 0 {
                    set.extend(value.as_u64());
                }
                Some((f, value, Some(outcome)))
            }
            Some((f, value, Some(outcome))) => {
                write(outcome, f, &value);
                None
            }
        };
    }
    text
}

#[test]
fn the_checker_reaches_the_same_verdicts_without_the_redundant_reads() {
    let line = "splitbrain run --workload set --read-mode log,read-index --concurrency 4 --nodes 1";
    let test = crate::config::resolve(RunOptions::from_command(line).unwrap()).unwrap();
    let (ops, limits) = (test.ops().unwrap(), JudgeOptions::of_run(test.check_time_limit));
    let (mut left_out, mut invalid, mut checks) = (0, 0, 0);
    for seed in 0..300 {
        let text = history(&test, seed);
        let redundant = Redundant::find(&test, ops, &mut text.as_bytes()).unwrap();
        left_out += redundant.reads().count();
        let read = |redundant| {
            RunHistory::of_lines(&test, ops, &mut text.as_bytes(), "h", Path::new("h"), redundant).unwrap()
        };
        let (whole, reduced) = (read(Redundant::default()), read(redundant));
        assert_eq!(whole.history, reduced.history, "seed {seed}");
        let [whole, reduced] = [&whole, &reduced].map(|run| run.checker(context(&test).unwrap()));
        for (claim, modes) in [
            ("linearizable", &[0][..]),
            ("linearizable", &[1]),
            ("linearizable", &[0, 1]),
            ("eventual", &[1]),
        ] {
            let verdict = |checker: &dyn ClaimChecker| checker.check(claim, modes, &limits).unwrap().verdict;
            let expected = verdict(&*whole);
            assert_eq!(
                verdict(&*reduced),
                expected,
                "{claim} {modes:?}, seed {seed}:\n{text}"
            );
            invalid += u32::from(expected == ClaimVerdict::Invalid);
            checks += 1;
        }
    }
    assert!(
        left_out > 5000 && invalid * 8 > checks && invalid * 3 < checks * 2,
        "{left_out} left out, {invalid} of {checks} invalid"
    );
}
