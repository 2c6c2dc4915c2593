//! Whether what was taken fails often enough to be left, and giving it back where it does not.

use super::player::Stop;
use super::rule::{self, Tally};
use super::setup::Setup;
use super::trial::{Best, Shrinker, empty_step};
use crate::output;
use crate::trials::retention::remove;

/// A smaller run that stands, and how often it failed in fresh runs.
struct Confirmed {
    best: Best,
    fresh: Tally,
}

impl Shrinker {
    /// Sees whether what was taken stands. The runs that chose it do not count: of many that are tried some fail by luck. What
    /// does not stand is given back, up to the smallest, by bisection, that does. Whether nothing was given back: else the next
    /// round goes another way.
    pub(super) fn confirm(&mut self) -> Result<bool, Stop> {
        let taken = std::mem::take(&mut self.taken);
        if taken.is_empty() {
            return Ok(true);
        }
        let (smallest, weak) = self.smallest_that_stands(&taken);
        self.drop_best();
        if let Some(Confirmed { best, fresh }) = smallest {
            remove(&self.standing.folder);
            self.standing = best;
            self.fresh = Some(fresh);
        }
        self.best = self.standing.clone();
        if matches!(weak, Err(Stop::Budget)) {
            let text = "the budget ended before the last steps were confirmed, so they are reverted";
            self.bench.progress.say(text);
        }
        let weak = weak?;
        let given_back = &taken[weak..];
        if !given_back.is_empty() {
            self.passed.extend(given_back.iter().map(Setup::fingerprint));
            let steps = output::plural(given_back.len() as u64, "step");
            self.bench
                .progress
                .say(&format!("{steps} reverted: the result fails too rarely"));
        }
        Ok(given_back.is_empty())
    }

    /// Gives back what is not known to stand.
    pub(super) fn fall_back(&mut self) {
        self.drop_best();
        self.best = self.standing.clone();
        self.taken.clear();
    }

    /// Removes the run of the best, unless it is the one that stands.
    pub(super) fn drop_best(&self) {
        if self.best.folder != self.standing.folder {
            remove(&self.best.folder);
        }
    }

    /// Looks for the last of what was taken that stands: the very last first, then by bisection. Beside it the place of the
    /// first that does not, or why that is not known.
    fn smallest_that_stands(&mut self, taken: &[Setup]) -> (Option<Confirmed>, Result<usize, Stop>) {
        // Those before `firm` stand, as what it began with does; those from `weak` on do not.
        let (mut firm, mut weak) = (0, taken.len());
        let mut place = weak - 1;
        let mut smallest: Option<Confirmed> = None;
        while firm < weak {
            let what = match place + 1 == taken.len() {
                true => "the smallest run again",
                false => "the previously accepted run again",
            };
            match self.stands(what, &taken[place]) {
                Ok(Some(confirmed)) => {
                    smallest.iter().for_each(|before| remove(&before.best.folder));
                    smallest = Some(confirmed);
                    firm = place + 1;
                }
                Ok(None) => weak = place,
                Err(stop) => return (smallest, Err(stop)),
            }
            place = usize::midpoint(firm, weak);
        }
        (smallest, Ok(weak))
    }

    /// Runs it afresh until that tells whether it stands; if it does, the last run that failed.
    fn stands(&mut self, what: &str, setup: &Setup) -> Result<Option<Confirmed>, Stop> {
        let bench = &mut self.bench;
        let options = bench
            .player
            .options(&setup.as_result(), &bench.name)
            .map_err(Stop::Failed)?;
        let (each, left) = (bench.player.estimate(&setup.as_result()), bench.player.left());
        let further_repetitions = each.saturating_sub(bench.player.estimate(setup));
        bench.progress.trying(what, rule::FRESH_MAX, each, left);
        let (mut step, mut last) = (empty_step(what), None);
        // More repetitions must make it reliable, however seldom the original failed.
        let wanted = if setup.is_repeated() {
            Tally { failed: 1, of: 1 }
        } else {
            self.whole
        };
        let stands = loop {
            if let Some(stands) = rule::stands(wanted, step.tally) {
                break Ok(stands);
            }
            match self.once_with(setup, &options, further_repetitions, &mut step, &mut last) {
                Ok(failed) => step.tally.count(failed),
                Err(Stop::Budget)
                    if step.tally.of >= rule::FRESH_MIN && step.tally.failed == step.tally.of =>
                {
                    break Ok(true);
                }
                Err(stop) => break Err(stop),
            }
        };
        self.bench.discard(Some(&self.bug));
        let fresh = step.tally;
        // The runs that chose the starting point must not be the only ones that its rate is reported from.
        if matches!(stands, Ok(false)) && self.fresh.is_none() && *setup == self.standing.setup {
            self.whole.failed += fresh.failed;
            self.whole.of += fresh.of;
        }
        if fresh.of > 0 {
            self.bench.progress.counted(&step, self.bench.player.runs());
            self.bench.steps.push(step);
        }
        match (stands, last) {
            (Ok(true), Some(best)) => Ok(Some(Confirmed { best, fresh })),
            (stands, last) => {
                last.iter().for_each(|last| remove(&last.folder));
                stands.map(|_| None)
            }
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use std::fs;
    use std::path::{Path, PathBuf};
    use std::time::Duration;

    use tempfile::TempDir;

    use super::*;
    use crate::config::configure;
    use crate::config::registry::Registry;
    use crate::exit::Exit;
    use crate::failure::Result;
    use crate::options::Options;
    use crate::shrink::bug::Bug;
    use crate::shrink::player::{Play, Played};
    use crate::shrink::progress::Progress;
    use crate::shrink::record::End;
    use crate::shrink::target::tests::{breaking, drawn, target};
    use crate::shrink::trial::Bench;
    use crate::workload::Random;

    /// What a made-up run takes beyond its load.
    const BEYOND_LOAD: Duration = Duration::from_secs(4);
    pub(in crate::shrink) const HOURS: Duration = Duration::from_secs(100 * 3_600);

    /// Runs that fail at a rate which depends on what is run, and take as long as real ones on a clock of their own.
    struct Fake {
        /// Where runs leave folders, if they do.
        store: Option<PathBuf>,
        random: Random,
        rate: Rate,
        runs: u32,
        elapsed: Duration,
        budget: Duration,
        /// Ctrl-C comes after so many runs.
        interrupted_after: u32,
    }

    #[test]
    fn every_kind_of_finding_can_be_shrunk_and_is_kept_beside_another() {
        let (all, store) = (crate::samples::findings(), TempDir::new().unwrap());
        for (wanted, other) in all[..5]
            .iter()
            .flat_map(|it| all.iter().map(move |other| (it, other)))
        {
            let original = crate::samples::run(std::slice::from_ref(wanted));
            let bug = Bug::all(&original, false).pop().unwrap();
            assert!(bug.is_in(&original) && !bug.is_in(&crate::samples::run(&[])));
            if wanted.covers(other) {
                continue;
            }
            let fake = Fake {
                store: None,
                random: Random::new(1, "runs"),
                rate: |_| 0.0,
                runs: 0,
                elapsed: Duration::ZERO,
                budget: HOURS,
                interrupted_after: 0,
            };
            let mut bench = Bench::new(
                Box::new(fake),
                Progress::start(),
                String::new(),
                vec![bug.clone()],
            );
            let run = TempDir::new_in(&store).unwrap().keep().join("run");
            fs::create_dir(&run)
                .and_then(|()| fs::write(run.join("history.jsonl"), ""))
                .unwrap();
            let both = crate::samples::run(&[wanted.clone(), other.clone()]);
            bench.note_others(&both, &run, Some(&bug));
            remove(&run);
            assert!(bug.is_in(&both));
            assert_eq!(bench.others.len(), 1, "{wanted:?} {other:?}");
            assert!(bench.others[0].run.join("history.jsonl").exists());
        }
    }

    impl Play for Fake {
        fn options(&mut self, _setup: &Setup, _name: &str) -> Result<Options> {
            Ok(Options::default())
        }

        fn play(
            &mut self,
            setup: &Setup,
            _: &Options,
            reserve: Duration,
        ) -> std::result::Result<Played, Stop> {
            if self.runs == self.interrupted_after {
                return Err(Stop::Signal(Exit::Interrupted));
            }
            if self.estimate(setup) + reserve > self.left() {
                return Err(Stop::Budget);
            }
            self.runs += 1;
            self.elapsed += self.estimate(setup);
            let mut folder = PathBuf::from(self.runs.to_string());
            if let Some(store) = &self.store {
                folder = store.join(folder);
                fs::create_dir(&folder).unwrap();
            }
            if self.random.unit() >= (self.rate)(setup) {
                return Ok(Played::Judged(Box::new(breaking(&[])), folder));
            }
            let mut results = breaking(&[target("log", "lost-write")]);
            // It may be seen at any time.
            let seen_ns = self.random.below(setup.time_limit().0.as_nanos() as u64);
            results.counterexample = Some(drawn("log", &[Some(seen_ns)]));
            Ok(Played::Judged(Box::new(results), folder))
        }

        fn estimate(&self, setup: &Setup) -> Duration {
            setup.time_limit().0 + BEYOND_LOAD
        }

        fn left(&self) -> Duration {
            self.budget.saturating_sub(self.elapsed)
        }

        fn elapsed(&self) -> Duration {
            self.elapsed
        }

        fn runs(&self) -> u32 {
            self.runs
        }
    }

    pub(in crate::shrink) type Rate = fn(&Setup) -> f64;

    /// Runs without a budget that fail at this rate.
    pub(in crate::shrink) fn bench(rate: Rate, seed: u64) -> Bench {
        bench_within(rate, seed, HOURS)
    }

    pub(in crate::shrink) fn bench_within(rate: Rate, seed: u64, budget: Duration) -> Bench {
        let fake = Fake {
            store: None,
            random: Random::new(seed, "runs"),
            rate,
            runs: 0,
            elapsed: Duration::ZERO,
            budget,
            interrupted_after: u32::MAX,
        };
        Bench::new(
            Box::new(fake),
            Progress::silent(),
            String::new(),
            vec![crate::shrink::bug::tests::bug(&target("log", "lost-write"))],
        )
    }

    pub(crate) const WHOLE: &str =
        "splitbrain run --nemesis partition,kill --keys 64 --concurrency 60 --time-limit 12s --seed 3";

    /// Shrinks a whole by runs of such a rate.
    fn shrunk(
        rate: Rate,
        seed: u64,
        budget: Duration,
        interrupted_after: u32,
        store: Option<&Path>,
    ) -> Option<(End, Shrinker)> {
        shrunk_from(WHOLE, (rate, seed), budget, interrupted_after, store)
    }

    fn shrunk_from(
        command: &str,
        (rate, seed): (Rate, u64),
        budget: Duration,
        interrupted_after: u32,
        store: Option<&Path>,
    ) -> Option<(End, Shrinker)> {
        let test = configure(Options::from_command(command).unwrap(), &Registry::default()).unwrap();
        let whole = Setup::new(&test, test.faults.schedule.clone());
        let fake = Fake {
            store: store.map(Path::to_owned),
            random: Random::new(seed, "runs"),
            rate,
            runs: 0,
            elapsed: Duration::ZERO,
            budget,
            interrupted_after,
        };
        let lost = crate::shrink::bug::tests::bug(&target("log", "lost-write"));
        let mut bench = Bench::new(
            Box::new(fake),
            Progress::silent(),
            "x".to_owned(),
            vec![lost.clone()],
        );
        let measured = bench.measure(
            "whole",
            &whole,
            &[lost],
            (crate::shrink::measure::Goal::Rate, false),
        );
        let measured = measured.ok().flatten()?;
        let times = rule::tries_for(measured.tally.rate());
        let mut shrinker = Shrinker::new(bench, measured.bug, times, measured.best, measured.tally, false);
        let (end, failure) = crate::shrink::try_smaller(&mut shrinker);
        assert!(failure.is_none());
        assert!(shrinker.bug.is_in(&shrinker.best.results));
        Some((end, shrinker))
    }

    fn without_end(rate: Rate, seed: u64) -> (End, Shrinker) {
        let store = TempDir::new().unwrap();
        let (end, shrinker) = shrunk(rate, seed, HOURS, u32::MAX, Some(store.path())).unwrap();
        let left: Vec<PathBuf> = fs::read_dir(store.path())
            .unwrap()
            .map(|entry| entry.unwrap().path())
            .collect();
        assert_eq!(
            left,
            std::slice::from_ref(&shrinker.best.folder),
            "nothing else is left"
        );
        (end, shrinker)
    }

    fn faults(setup: &Setup) -> usize {
        setup.schedule().events.len()
    }

    #[test]
    fn varied_options_return_to_their_defaults_unless_the_failure_needs_them() {
        let options = "snapshot-count=50,experimental-compaction-batch-limit=10,election-timeout=700";
        let command = format!("{WHOLE} --system etcd --option {options}");
        let needs: Rate = |setup| setup.setting("snapshot-count").is_some().into();
        let (_, shrinker) = shrunk_from(&command, (needs, 1), HOURS, u32::MAX, None).unwrap();
        let kept: Vec<_> = shrinker.best.setup.options(None).option;
        assert_eq!(
            Vec::from_iter(kept.iter().filter_map(|it| it.split('=').next())),
            ["election-timeout", "snapshot-count"]
        );
    }

    #[test]
    fn what_always_fails_is_shrunk_to_what_it_needs() {
        // A fault, two keys and four clients of three nodes are needed.
        let needs = |setup: &Setup| {
            let is_enough =
                faults(setup) >= 1 && setup.keys() >= 2 && setup.clients() >= 4 && setup.voters() >= 3;
            f64::from(u8::from(is_enough))
        };
        let (end, shrinker) = without_end(needs, 1);
        assert_eq!(end, End::Minimal);
        let test = &shrinker.best.setup;
        assert_eq!(
            (
                faults(&shrinker.best.setup),
                test.voters(),
                test.read_modes().len()
            ),
            (1, 3, 1)
        );
        // Found by bisection, to within what is worth its runs.
        assert!((2..=3).contains(&test.keys()), "{}", test.keys());
        assert!((4..=5).contains(&test.clients()), "{}", test.clients());
        assert_eq!(shrinker.fresh, Some(Tally { failed: 6, of: 6 }));
    }

    #[test]
    fn a_whole_that_never_fails_smaller_stays_as_it_is() {
        let test = configure(Options::from_command(WHOLE).unwrap(), &Registry::default()).unwrap();
        let rate = |setup: &Setup| {
            let whole = configure(Options::from_command(WHOLE).unwrap(), &Registry::default()).unwrap();
            let is_whole = (setup.schedule(), setup.voters())
                == (
                    &whole.faults.schedule.clone().without_waits(),
                    whole.cluster.nodes.len(),
                )
                && (setup.clients(), setup.time_limit()) == (60, whole.load.time_limit);
            f64::from(u8::from(
                is_whole && setup.keys() == 64 && setup.rate().is_none() && setup.read_modes().len() == 6,
            ))
        };
        assert!(test.faults.schedule.events.len() > 1 && test.read_modes.len() == 6);
        let (end, shrinker) = without_end(rate, 1);
        assert_eq!((end, shrinker.fresh), (End::Minimal, None));
        assert_eq!(shrinker.best.setup.clients(), 60);
    }

    /// A system that fails the less often the less there is of a run: without its faults, and with few clients, only by luck.
    fn fading(setup: &Setup) -> f64 {
        let mut rate = 0.98;
        for is_gone in [
            faults(setup) == 0,
            setup.keys() < 8,
            setup.clients() < 12,
            setup.voters() < 5,
            setup.time_limit().as_millis() < 4_000,
        ] {
            rate *= if is_gone { 0.55 } else { 1.0 };
        }
        rate
    }

    /// A bug that needs a fault and a few clients, and then always shows.
    fn plain(setup: &Setup) -> f64 {
        let is_enough = faults(setup) > 0 && setup.clients() >= 6;
        if is_enough { 0.98 } else { 0.05 }
    }

    /// Whatever ends the search, what is left fails about as often as the whole, and not by luck.
    #[test]
    #[ignore = "slow; run make test-exhaustive"]
    fn what_is_left_was_not_chosen_by_luck() {
        const SEEDS: u32 = 200;
        const MINUTE: Duration = Duration::from_secs(60);
        let cases: [(Rate, Duration, bool, u32); 6] = [
            (fading, HOURS, false, 190),
            (fading, 4 * MINUTE, false, 15),
            (fading, HOURS, true, 100),
            (plain, 20 * MINUTE, false, 195),
            (plain, 4 * MINUTE, false, 170),
            (plain, HOURS, true, 170),
        ];
        let mut weak_in_all = 0;
        for (case, (rate, budget, is_interrupted, smaller_min)) in cases.into_iter().enumerate() {
            let (mut weak, mut smaller) = (0, 0);
            for seed in 0..SEEDS {
                let interrupted_after = if is_interrupted { 10 + seed } else { u32::MAX };
                let Some((_, shrinker)) = shrunk(rate, seed.into(), budget, interrupted_after, None) else {
                    continue;
                };
                weak += u32::from(rate(&shrinker.best.setup) < rule::too_seldom(shrinker.whole));
                smaller += u32::from(shrinker.fresh.is_some());
            }
            assert!(
                smaller >= smaller_min,
                "case {case}: only {smaller} became smaller"
            );
            weak_in_all += weak;
        }
        // Of 1,200.
        assert!(weak_in_all <= 12, "{weak_in_all} fail too seldom");
    }

    #[test]
    fn a_budget_that_ends_the_search_is_used() {
        let needs: Rate = |setup| f64::from(u8::from(faults(setup) >= 2));
        for seconds in (200..600).step_by(50) {
            let (end, shrinker) = shrunk(needs, 1, Duration::from_secs(seconds), u32::MAX, None).unwrap();
            let player = &shrinker.bench.player;
            let one_step = player.estimate(&shrinker.best.setup) * (rule::FRESH_MIN + 1);
            assert!(
                end != End::Budget || player.left() < one_step,
                "{:?} of {seconds} s",
                player.left()
            );
        }
    }

    #[test]
    fn a_result_that_sometimes_passes_repeats_its_faults() {
        let rate: Rate = |setup| match faults(setup) {
            0 => 0.0,
            _ if setup.is_repeated() => 1.0,
            _ => 0.7,
        };
        for (_, shrinker) in (0..20).filter_map(|seed| shrunk(rate, seed, HOURS, u32::MAX, None)) {
            assert!(
                shrinker.fresh.is_none_or(|it| it.failed == it.of),
                "{:?}",
                shrinker.fresh
            );
        }
    }
}
