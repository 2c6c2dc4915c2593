//! Pooling: the runs of one contestant in one shape of the cluster, taken together.

use std::path::PathBuf;

use splitbrain_check::{Input, OpKind, Operation, Operations, Registers, check};
use splitbrain_checker::consistency::Consistency;
use splitbrain_checker::history::{History, Outcome, ReadModeId, VersionScope};
use splitbrain_checker::lost_writes::LostWrites;
use splitbrain_checker::staleness::{Staleness, staleness};
use splitbrain_checker::versions::Ordered;
use splitbrain_reports::comparison::{Example, Outcome as CellOutcome, Row, Updates};
use splitbrain_reports::results::{Claim, ClaimVerdict, Counterexample, LatencyMs, RunResults};

use super::available::{Counts, NearCuts};
use super::scenarios::{Column, Observation};
use super::{example, joint};
use crate::assess::run_times;
use crate::check::claims::context;
use crate::check::invariants::DURABILITY;
use crate::check::long::Long;
use crate::check::sessions::{clients_moved, is_reportable};
use crate::check::{RunHistory, results, run_options};
use crate::claims::model_of;
use crate::config::defaults::OK_OPS_MIN;
use crate::config::plan::Plan;
use crate::failure::{Failure, Result};
use crate::load::Latencies;
use crate::report::quorums::Cuts;
use crate::store::RunDirectory;
use crate::store::compaction;
use crate::units::Span;

/// Points of a curve that are kept: more than a plot can show.
const CURVE_POINTS_MAX: usize = 160;

/// The runs so far of one contestant in one shape.
#[derive(Debug)]
pub(super) struct Pool {
    label: String,
    /// Whether it is told how stale reads were, and what was lost. Of other workloads only the claims tell that.
    is_of_registers: bool,
    /// By read mode.
    modes: Vec<ModePool>,
    /// Of reads by read mode, and last of updates.
    latencies: Latencies,
    updates: Counts,
    ok_cas: u64,
    acknowledged: u64,
    lost: u64,
    lost_reason: Option<String>,
    /// How many of its runs overloaded the host.
    pub(super) overloaded: usize,
}

/// The runs so far of one read mode.
#[derive(Debug, Default)]
struct ModePool {
    staleness: Staleness,
    /// The same without the final reads.
    of_load: Staleness,
    availability: Counts,
    judged: Vec<Judged>,
    worst_ns: u64,
    stale_example: Option<Example>,
    counterexample: Option<Example>,
}

impl ModePool {
    /// Keeps the first counterexample to its claim, which may involve other read modes too.
    fn keep_counterexample(
        &mut self,
        claim: &Claim,
        results: &RunResults,
        example: &dyn Fn(Counterexample) -> Example,
    ) {
        if claim.verdict == ClaimVerdict::Invalid && self.counterexample.is_none() {
            self.counterexample = joint::counterexample(results, &claim.read_mode).map(example);
        }
    }
}

/// What one run found of a read mode.
#[derive(Clone, Debug)]
struct Judged {
    seed: u64,
    claim: Claim,
    /// Its ok reads.
    reads: u64,
    /// `None` if it is too long to load, or only its verdict counts.
    history: Option<PathBuf>,
    mode: ReadModeId,
    check_time_limit: Span,
    versions: VersionScope,
    /// Whether no two writes may share a version.
    must_differ: bool,
    clients_moved: bool,
}

impl Pool {
    /// Without a run.
    pub(super) fn new(label: String, modes: usize, is_of_registers: bool) -> Self {
        Self {
            label,
            is_of_registers,
            modes: (0..modes).map(|_| ModePool::default()).collect(),
            latencies: Latencies::new(modes + 1),
            updates: Counts::default(),
            ok_cas: 0,
            acknowledged: 0,
            lost: 0,
            lost_reason: None,
            overloaded: 0,
        }
    }

    /// Takes a run into account. `report` is where its page is, seen from the comparison's.
    ///
    /// # Errors
    /// [`Failure::Host`] if its history cannot be read.
    pub(super) fn add(
        &mut self,
        test: &Plan,
        voters: usize,
        folder: &RunDirectory,
        results: &RunResults,
        report: &str,
    ) -> Result<()> {
        self.overloaded += usize::from(results.overloaded);
        // This process names the nodes of all systems from n1.
        let mut faults = results.faults.clone();
        for name in faults.iter_mut().flat_map(|fault| &mut fault.nodes) {
            if let Ok(node) = splitbrain_nemesis::node::Node::named(name, test.first_node()) {
                *name = node.name(1);
            }
        }
        let cuts = Cuts::of_faults(test.all_nodes().len(), voters, &test.faults.schedule, &faults);
        let example = |ops| Example {
            seed: test.seed,
            report: Some(report.to_owned()),
            ops,
        };
        let (file, scope, must_differ) = (folder.history(), test.versions()?, test.has_exact_versions());
        let (mut near_cuts, mut ok_reads) = (NearCuts::default(), vec![0; self.modes.len()]);
        let (mut versions, mut have_moved) = (VersionScope::default(), vec![false; self.modes.len()]);
        let load_end_ns = results.load_end_ns.unwrap_or(u64::MAX);
        let loss = results.claims.iter().find(|it| DURABILITY.is_subject_of(it));
        let (context, times, mut lost) = (context(test)?, run_times(folder)?, 0);
        let mut add_part = |part: &RunHistory<'_>| {
            let recorded = &part.operations;
            near_cuts.add(&cuts, recorded);
            for (mode, have_moved) in have_moved.iter_mut().enumerate() {
                *have_moved = *have_moved || clients_moved(recorded, &[mode]);
            }
            self.add_ops(recorded, load_end_ns, &mut ok_reads);
            if let Some(registers) = part.registers() {
                let ordered = Ordered::new(registers, scope, must_differ);
                versions = ordered.versions.unwrap_or_default();
                let run = context.circumstances(ordered.versions, &times);
                lost += loss.map_or(0, |_| LostWrites::find(&ordered.history, &run).count());
                self.add_staleness(&ordered.history, &results.claims, load_end_ns, &example);
            }
        };
        let long = Long::of(test, &file, Some(results.ops.total));
        match &long {
            Some(long) => long.requests(&mut add_part),
            None => RunHistory::read(test, &file)
                .map(|run| add_part(&run.into_requests()))
                .map_err(|error| Failure::Input(error.to_string())),
        }
        .map_err(|failure| Failure::host(failure.to_string()))?;
        if let Some(loss) = loss {
            // The wait for convergence proves one loss, and counts no others.
            self.lost += lost.max(1);
            self.lost_reason
                .get_or_insert_with(|| format!("seed {}: {}", test.seed, loss.reason));
        }
        let near_cuts = near_cuts.finish();
        self.updates
            .add(&cuts, &near_cuts, test.load.rate, |op| !op.is_read());
        for (index, (mode, claim)) in self.modes.iter_mut().zip(&results.claims).enumerate() {
            let together = joint::violation(claim, &results.claims);
            let claim = together.as_ref().unwrap_or(claim);
            let id = ReadModeId(index as u8);
            let reads = if self.is_of_registers {
                claim.staleness.reads
            } else {
                ok_reads[index]
            };
            let is_read = |op: &Operation| op.is_read() && op.read_mode == Some(id);
            mode.availability.add(&cuts, &near_cuts, test.load.rate, is_read);
            mode.keep_counterexample(claim, results, &example);
            mode.judged.push(Judged {
                seed: test.seed,
                claim: claim.clone(),
                reads,
                history: long.is_none().then(|| file.clone()),
                mode: id,
                check_time_limit: test.check_time_limit,
                versions,
                must_differ,
                clients_moved: have_moved[index],
            });
        }
        Ok(())
    }

    /// Adds only the violated claims of a run.
    pub(super) fn add_violations(&mut self, test: &Plan, results: &RunResults, report: &str) {
        let example = |ops| Example {
            seed: test.seed,
            report: Some(report.to_owned()),
            ops,
        };
        for (index, (mode, claim)) in self.modes.iter_mut().zip(&results.claims).enumerate() {
            let together = joint::violation(claim, &results.claims);
            let claim = together.as_ref().unwrap_or(claim);
            if claim.verdict == ClaimVerdict::Invalid {
                mode.keep_counterexample(claim, results, &example);
                mode.judged.push(Judged {
                    seed: test.seed,
                    claim: claim.clone(),
                    reads: 0,
                    history: None,
                    mode: ReadModeId(index as u8),
                    check_time_limit: test.check_time_limit,
                    versions: VersionScope::default(),
                    must_differ: false,
                    clients_moved: false,
                });
            }
        }
    }

    /// Adds the reads of a history, or of some of its keys.
    fn add_staleness(
        &mut self,
        history: &History,
        claims: &[Claim],
        load_end_ns: u64,
        example: &dyn Fn(Counterexample) -> Example,
    ) {
        for (index, (mode, claim)) in self.modes.iter_mut().zip(claims).enumerate() {
            let part = history.for_read_mode(ReadModeId(index as u8));
            let found = staleness(&part);
            let worst_ns = found.reads.iter().map(|read| read.behind_ns).max().unwrap_or(0);
            if worst_ns > mode.worst_ns {
                mode.worst_ns = worst_ns;
                mode.stale_example = example::stalest(&part, &found, &claim.read_mode).map(example);
            }
            let of_load = found.reads.iter().filter(|read| read.invoked_ns <= load_end_ns);
            mode.of_load.reads.extend(of_load);
            mode.staleness.reads.extend(found.reads);
            mode.staleness.unjudged += found.unjudged;
        }
    }

    /// Adds the latencies of some operations, and counts their `ok_reads` by read mode.
    fn add_ops(&mut self, history: &Operations, load_end_ns: u64, ok_reads: &mut [u64]) {
        for op in history.ops.iter().filter(|op| op.outcome == Outcome::Ok) {
            let kind = match (op.kind, op.read_mode) {
                (OpKind::Read, Some(ReadModeId(mode))) => usize::from(mode),
                (OpKind::Read, None) => continue,
                _ => self.modes.len(),
            };
            ok_reads.get_mut(kind).into_iter().for_each(|count| *count += 1);
            self.ok_cas += u64::from(op.kind == OpKind::Cas);
            // The final reads are a burst, whose latency is mostly queueing.
            if op.invoked_ns <= load_end_ns {
                self.latencies
                    .record(Some(kind), op.invoked_ns, op.invoked_ns, op.end_ns());
            }
        }
        let is_update = |op: &&Operation| !op.is_read() && op.outcome == Outcome::Ok;
        self.acknowledged += history.ops.iter().filter(is_update).count() as u64;
    }

    /// What became of the updates.
    pub(super) fn updates(&self) -> Updates {
        Updates {
            contestant: self.label.clone(),
            ok_cas: self.ok_cas,
            acknowledged: self.acknowledged,
            lost: self.lost,
            lost_reason: self.lost_reason.clone(),
            latency_ms: self.latency(self.modes.len()),
            availability: self.updates.clone().finish(),
        }
    }

    /// A row for each read mode that was checked at all. The scenarios count only for its verdict and its strongest model.
    ///
    /// # Errors
    /// [`Failure::Host`] if a history has to be read again, and cannot be.
    pub(super) fn rows(&self, columns: &[Column]) -> Result<Vec<Row>> {
        let judged = |(_, mode): &(usize, &ModePool)| !mode.judged.is_empty();
        let modes = self.modes.iter().enumerate().filter(judged);
        modes
            .map(|(index, mode)| self.row(index, mode, columns))
            .collect()
    }

    fn row(&self, index: usize, mode: &ModePool, columns: &[Column]) -> Result<Row> {
        let claim = &mode.judged[0].claim;
        let (mut verdict, mut reason) = verdict(&mode.judged);
        let mut anomaly = mode.judged.iter().find_map(|run| run.claim.anomaly.clone());
        let (mut counterexample, mut scenarios) = (mode.counterexample.clone(), Vec::new());
        for column in columns {
            let observation = column.observation(&self.label, &claim.read_mode);
            let violation = observation.filter(|it| it.cell.outcome == CellOutcome::Violation);
            if let Some(Observation { cell, .. }) = violation.filter(|_| verdict != ClaimVerdict::Invalid) {
                verdict = ClaimVerdict::Invalid;
                (anomaly, counterexample) = (cell.anomaly.clone(), cell.example.clone());
                reason = format!("in the scenario {}: {}", column.scenario.name(), cell.reason);
            }
            scenarios.extend(observation);
        }
        let have_moved = mode.judged.iter().any(|run| run.clients_moved)
            || scenarios.iter().any(|it| it.cell.clients_moved);
        let mut figures = results::figures(&mode.staleness);
        results::set_rates(&mut figures, &mode.of_load.summary());
        let reads = &mode.of_load.reads;
        let ms: Vec<f64> = reads.iter().map(|read| read.ms_behind()).collect();
        let versions: Vec<f64> = reads.iter().map(|read| read.versions_behind as f64).collect();
        Ok(Row {
            contestant: self.label.clone(),
            read_mode: claim.read_mode.clone(),
            claim: claim.claim.clone(),
            promise: claim.promise.clone(),
            verdict,
            reason,
            strongest_model: match self.is_of_registers {
                true => strongest(&mode.judged, &scenarios, have_moved)?.map(|model| model.name().to_owned()),
                false => (verdict == ClaimVerdict::Valid).then(|| claim.claim.clone()),
            },
            staleness: figures,
            reads: (!self.is_of_registers).then(|| mode.judged.iter().map(|run| run.reads).sum()),
            read_latency_ms: self.latency(index),
            availability: mode.availability.clone().finish(),
            staleness_ms_ccdf: ccdf(ms),
            staleness_versions_ccdf: ccdf(versions),
            stale_example: mode.stale_example.clone(),
            counterexample,
            anomaly,
            clients_moved: have_moved,
            trusts_clocks: false,
            overloaded: self.overloaded > 0,
        })
    }

    fn latency(&self, kind: usize) -> LatencyMs {
        results::latency_ms(self.latencies.reads(kind))
    }
}

/// The verdict over all runs: broken where any run broke the claim, unknown where any could not tell.
fn verdict(judged: &[Judged]) -> (ClaimVerdict, String) {
    let first = |verdict| judged.iter().find(|run| run.claim.verdict == verdict);
    for verdict in [ClaimVerdict::Invalid, ClaimVerdict::Unknown] {
        if let Some(run) = first(verdict) {
            let count = judged.iter().filter(|run| run.claim.verdict == verdict).count();
            let of = format!("in {count} of {} runs; seed {}: ", judged.len(), run.seed);
            return (verdict, of + &run.claim.reason);
        }
    }
    let reads: u64 = judged.iter().map(|run| run.reads).sum();
    let runs = match judged.len() {
        1 => "1 run".to_owned(),
        n => format!("each of {n} runs"),
    };
    (ClaimVerdict::Valid, format!("held in {runs}, over {reads} reads"))
}

/// The strongest model that held in every scenario, and in every run with enough reads; none if no run had enough.
fn strongest(judged: &[Judged], scenarios: &[&Observation], have_moved: bool) -> Result<Option<Consistency>> {
    let runs: Vec<&Judged> = (judged.iter())
        .filter(|run| run.claim.staleness.reads >= OK_OPS_MIN)
        .collect();
    let Some(first) = runs.first() else {
        return Ok(None);
    };
    let is_candidate = |model: &Consistency| {
        let mut of_scenarios = scenarios
            .iter()
            .filter_map(|observation| observation.held.as_ref());
        is_reportable(*model, &first.claim.claim, have_moved) && of_scenarios.all(|held| held.contains(model))
    };
    'candidates: for candidate in Consistency::ALL.into_iter().filter(is_candidate) {
        // What the results already show saves reading a history.
        if runs.iter().any(|run| run.known(candidate) == Some(false)) {
            continue;
        }
        for run in runs.iter().filter(|run| run.known(candidate).is_none()) {
            if !run.holds(candidate)? {
                continue 'candidates;
            }
        }
        return Ok(Some(candidate));
    }
    Ok(None)
}

impl Judged {
    /// Whether the run's part of this mode certainly satisfies `model`, if its results show that.
    fn known(&self, model: Consistency) -> Option<bool> {
        let Some(strongest) = self.claim.strongest_model.as_deref().and_then(model_of) else {
            return Some(false);
        };
        let was_rejected = model < strongest && is_reportable(model, &self.claim.claim, self.clients_moved);
        (strongest.implies(model) || was_rejected).then_some(!was_rejected)
    }

    /// The same by its history; `false` if that is too long to load.
    fn holds(&self, model: Consistency) -> Result<bool> {
        let Some(history) = &self.history else {
            return Ok(false);
        };
        let parsed = compaction::read_history(history).map_err(|error| Failure::host(error.to_string()))?;
        let options = run_options(self.check_time_limit).verdict_only();
        let ordered = Ordered::new(&parsed.history, Some(self.versions), self.must_differ);
        let part = ordered.history.for_read_mode(self.mode);
        let registers = Input::Registers(Registers::new(&part, Some(self.versions)));
        Ok(check(registers, &model.into(), &options)?.verdict == ClaimVerdict::Valid)
    }
}

/// The complementary distribution of the positive among `values`: for each the share of all that are at least as
/// great. Thinned evenly by the logarithm of the rank, always with the greatest and the least.
fn ccdf(mut values: Vec<f64>) -> Vec<(f64, f64)> {
    let all = values.len();
    values.retain(|value| *value > 0.0);
    values.sort_by(|a, b| b.total_cmp(a));
    // For equal values the last rank counts: it tells how many there are.
    let is_last = |at: &usize| values.get(at + 1) != values.get(*at);
    let ranks: Vec<usize> = (0..values.len()).filter(is_last).collect();
    let mut points: Vec<(f64, f64)> = Vec::new();
    let step = (values.len() as f64).ln() / CURVE_POINTS_MAX as f64;
    let mut next = 0.0;
    for (number, rank) in ranks.iter().enumerate() {
        let place = ((rank + 1) as f64).ln();
        if place >= next || number + 1 == ranks.len() {
            points.push((values[*rank], (rank + 1) as f64 / all as f64));
            next = place + step;
        }
    }
    points.reverse();
    points
}

#[cfg(test)]
mod tests {
    use splitbrain_reports::comparison::Cell;
    use splitbrain_reports::results::StalenessFigures;

    use super::*;

    fn judged(seed: u64, verdict: ClaimVerdict, reads: u64, strongest: Option<&str>) -> Judged {
        Judged {
            seed,
            claim: Claim {
                rules: Vec::new(),
                system: "raft".into(),
                read_mode: "lease".into(),
                claim: "linearizable".into(),
                claim_overridden: false,
                lacks_operations: false,
                has_undecided_models: false,
                promise: String::new(),
                verdict,
                reason: format!("because of {seed}"),
                anomaly: None,
                shape: None,
                shown_by: Vec::new(),
                strongest_model: strongest.map(str::to_owned),
                staleness: StalenessFigures {
                    reads,
                    ..StalenessFigures::default()
                },
                read_latency_ms: LatencyMs::default(),
            },
            reads,
            history: Some(PathBuf::from("nowhere")),
            mode: ReadModeId(0),
            check_time_limit: Span::seconds(1),
            versions: VersionScope::AllKeys,
            must_differ: true,
            clients_moved: true,
        }
    }

    #[test]
    fn one_broken_run_breaks_the_claim() {
        use ClaimVerdict::{Invalid, Unknown, Valid};
        let runs = [
            judged(1, Valid, 50, None),
            judged(2, Unknown, 50, None),
            judged(3, Invalid, 50, None),
        ];
        assert_eq!(
            verdict(&runs),
            (Invalid, "in 1 of 3 runs; seed 3: because of 3".into())
        );
        assert_eq!(
            verdict(&runs[..2]),
            (Unknown, "in 1 of 2 runs; seed 2: because of 2".into())
        );
        assert_eq!(
            verdict(&runs[..1]),
            (Valid, "held in 1 run, over 50 reads".into())
        );
    }

    #[test]
    fn a_joint_violation_counts_against_the_modes_that_it_names() {
        let own = judged(1, ClaimVerdict::Valid, 50, None).claim;
        let with = |names: &str, verdict| {
            let mut other = judged(2, verdict, 50, None).claim;
            names.clone_into(&mut other.read_mode);
            joint::violation(&own, &[own.clone(), other]).map(|it| (it.read_mode, it.verdict))
        };
        assert_eq!(
            with("log + lease", ClaimVerdict::Invalid),
            Some(("lease".to_owned(), ClaimVerdict::Invalid))
        );
        assert_eq!(with("log + lease", ClaimVerdict::Unknown), None);
        assert_eq!(with("log + lease-local", ClaimVerdict::Invalid), None);
    }

    #[test]
    fn runs_that_agree_need_no_second_look() {
        let model = |name| judged(1, ClaimVerdict::Valid, 50, name);
        let strongest = |runs: &[Judged]| strongest(runs, &[], true).unwrap();
        let local = model(Some("monotonic-per-node"));
        assert_eq!(
            strongest(&[local.clone(), local.clone()]),
            Some(Consistency::MonotonicPerNode)
        );
        // Nothing held in one run; and too few reads have no say.
        assert_eq!(strongest(&[local.clone(), model(None)]), None);
        let few = judged(2, ClaimVerdict::Unknown, OK_OPS_MIN - 1, None);
        assert_eq!(
            strongest(&[local, few.clone()]),
            Some(Consistency::MonotonicPerNode)
        );
        assert_eq!(strongest(&[few]), None);
    }

    #[test]
    fn a_scenario_lowers_the_strongest_model() {
        let runs = [judged(1, ClaimVerdict::Valid, 50, Some("linearizable"))];
        let stale = Observation {
            cell: Cell::not_tested("raft", "lease", ""),
            held: Some(Consistency::ALL[2..].to_vec()),
            is_missed: false,
            is_unexcused: false,
        };
        let strongest = |scenario, have_moved| strongest(&runs, &[scenario], have_moved).unwrap();
        assert_eq!(strongest(&stale, true), Some(Consistency::OrderedSequential));
        assert_eq!(strongest(&stale, false), Some(Consistency::MonotonicPerNode));
        let excused = Observation {
            held: None,
            ..stale.clone()
        };
        assert_eq!(strongest(&excused, false), Some(Consistency::Linearizable));
    }

    #[test]
    fn where_runs_differ_the_histories_are_asked() {
        let runs = [
            judged(1, ClaimVerdict::Valid, 50, Some("regular")),
            judged(2, ClaimVerdict::Valid, 50, Some("ordered-sequential")),
        ];
        let failure = strongest(&runs, &[], true).unwrap_err().to_string();
        assert!(failure.contains("nowhere"), "{failure}");
    }

    #[test]
    fn a_distribution_counts_all_reads_and_draws_the_stale_ones() {
        assert_eq!(ccdf(vec![0.0, 2.0, 0.0, 1.0, 2.0]), [(1.0, 0.6), (2.0, 0.4)]);
        assert_eq!(ccdf(vec![0.0, 0.0]), []);
    }

    #[test]
    fn long_distributions_are_thinned_and_keep_their_ends() {
        let points = ccdf((0..100_000).map(f64::from).collect());
        assert!(points.len() <= CURVE_POINTS_MAX + 2, "{}", points.len());
        assert_eq!(points[0], (1.0, 0.99999));
        assert_eq!(points[points.len() - 1], (99_999.0, 0.00001));
        let falls = |pair: &[(f64, f64)]| pair[0].0 < pair[1].0 && pair[0].1 > pair[1].1;
        assert!(points.windows(2).all(falls));
    }
}
