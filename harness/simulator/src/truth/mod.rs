//! Tests explanations against the truth. Each simulated violation is assessed like the recording of a run, and what its results
//! say is compared with the states that the nodes really had.

mod load;
mod statements;
mod states;
mod violation;

use std::collections::BTreeMap;
use std::sync::Mutex;

use rayon::prelude::*;
use splitbrain_reports::results::RunResults;

pub(crate) use self::load::{MissWatch, RunLoad};
use self::statements::{Answer, Comparison, Statement, Truth};
use self::violation::Violation;
use crate::{named, simulated_systems};

/// The sums over many violations.
#[derive(Default)]
struct Totals {
    answers: BTreeMap<(Truth, Answer), u64>,
    /// The numbers of all statements of each type, and of the false ones.
    statements: BTreeMap<Statement, (u64, u64)>,
    false_statements: Vec<String>,
}

impl Totals {
    fn add(&mut self, violation: &Violation, results: &RunResults) {
        let comparison = Comparison::new(violation, results);
        *self
            .answers
            .entry((comparison.truth(), comparison.answer()))
            .or_default() += 1;
        for (statement, is_true, text) in comparison.statements() {
            let (all, wrong) = self.statements.entry(statement).or_default();
            (*all, *wrong) = (*all + 1, *wrong + u64::from(!is_true));
            self.false_statements
                .extend((!is_true).then(|| format!("{}: {statement:?}: {text}", violation.name)));
        }
    }

    #[expect(clippy::print_stdout, reason = "the totals are a measurement")]
    fn print(&self) {
        println!("{} violations", self.answers.values().sum::<u64>());
        for ((truth, answer), count) in &self.answers {
            println!("truth {truth:?}, answer {answer:?}: {count}");
        }
        for (statement, (all, wrong)) in &self.statements {
            println!("{statement:?}: {wrong} of {all} false");
        }
    }
}

/// Passes the violations of every mutant in the first seeds. Most mutants need another workload or a longer run to affect
/// clients, so one is abandoned while fewer than a third of its seeds do.
fn each_violation(seeds: u64, each: impl Fn(&Violation) + Sync) {
    let systems = Vec::from_iter(simulated_systems());
    let mutants = systems.iter().flat_map(|system| {
        let mutants = named(system).unwrap().system.properties().mutants.iter();
        mutants.map(move |mutant| (system, mutant.name))
    });
    Vec::from_iter(mutants)
        .into_par_iter()
        .with_max_len(1)
        .for_each(|(system, mutant)| {
            let (mut seed, mut found) = (0, 0);
            while seed < seeds.min(3 * (found + 4)) {
                found += u64::from(Violation::simulate(system, mutant, seed).inspect(&each).is_some());
                seed += 1;
            }
        });
}

/// Prints the totals with `--nocapture`. `SPLITBRAIN_TRUTH_SEEDS` sets the seeds of each mutant.
#[test]
#[ignore = "slow; run make test-exhaustive"]
fn no_statement_about_any_mutant_is_false() {
    let seeds = std::env::var("SPLITBRAIN_TRUTH_SEEDS").map_or(8, |it| it.parse().unwrap());
    let totals = Mutex::new(Totals::default());
    each_violation(seeds, |violation| {
        let results = violation.results();
        totals.lock().unwrap().add(violation, &results);
    });
    let totals = totals.into_inner().unwrap();
    totals.print();
    assert_eq!(totals.false_statements, [""; 0]);
}

#[test]
fn lost_writes_and_stale_reads_are_distinguished() {
    let mut totals = Totals::default();
    for (mutant, expected) in [
        ("majority-as-half", (Truth::Lost, Answer::Lost)),
        ("follower-read-without-wait", (Truth::NotLost, Answer::Survived)),
    ] {
        let violations = (0..20).filter_map(|seed| Violation::simulate("raft", mutant, seed));
        let mut violations = violations.map(|violation| (violation.results(), violation));
        let (results, violation) = violations
            .find(|(results, it)| Comparison::new(it, results).truth() == expected.0)
            .unwrap();
        totals.add(&violation, &results);
        assert_eq!(
            totals.answers.get(&expected),
            Some(&1),
            "{}: {:?}",
            violation.name,
            totals.answers
        );
    }
    assert_eq!(totals.false_statements, [""; 0]);
}
