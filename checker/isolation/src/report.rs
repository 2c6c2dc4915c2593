//! The verdicts of a history for each level.

use splitbrain_checker::ClaimVerdict;
use splitbrain_checker::call::Calls;
use splitbrain_checker::codec::Transactions;
use splitbrain_checker::model::BadCall;

use crate::anomaly::{Anomalies, Anomaly};
use crate::cycles::Cycle;
use crate::decide::{Found, LevelChecker};
use crate::details::TxnDetails;
use crate::explain::explain;
use crate::facts::Facts;
use crate::flat::{self, Flat};
use crate::graph::TXNS_MAX;
use crate::level::{Isolation, Level, Order};
use crate::limits::{LimitExceeded, Limits, Options};
use crate::naming;
use crate::observe::observe;
use crate::quick;
use crate::rows::Rows;
use crate::txns::Txns;
use crate::{absent, ambiguous};

/// The result of checking a history against isolation levels.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Report {
    /// The requested levels, each with its verdict.
    pub levels: Vec<(Level, ClaimVerdict)>,
    /// The anomalies found, one for each name, most severe first.
    pub anomalies: Vec<Anomaly>,
    /// Anomalies that the requested levels may allow, but that usually indicate a bug: a transaction that missed its
    /// own write, and reads of a list in incompatible orders.
    pub suspicious: Vec<Anomaly>,
    /// Why a level may be undecided although no limit was reached.
    pub unclear: Option<String>,
    /// The limit that prevented a verdict, if any.
    pub limit: Option<String>,
    /// Why some versions that the system reported were not used. They might have revealed more violations.
    pub unused: Option<String>,
    /// The number of groups of keys that no transaction connects.
    pub groups: usize,
}

impl Report {
    fn undecided(requested: &[Level], exceeded: LimitExceeded) -> Self {
        Self {
            levels: requested
                .iter()
                .map(|level| (*level, ClaimVerdict::Unknown))
                .collect(),
            anomalies: Vec::new(),
            suspicious: Vec::new(),
            unclear: None,
            limit: Some(exceeded.to_string()),
            unused: None,
            groups: 0,
        }
    }

    /// The verdict for a level, or `None` if it was not requested.
    #[must_use]
    pub fn verdict(&self, level: Level) -> Option<ClaimVerdict> {
        let found = self.levels.iter().find(|(of, _)| *of == level);
        found.map(|(_, verdict)| *verdict)
    }

    pub(crate) fn levels_with(&self, expected: ClaimVerdict) -> Vec<Level> {
        let levels = self.levels.iter().filter(|(_, verdict)| *verdict == expected);
        levels.map(|(level, _)| *level).collect()
    }

    /// The strongest levels that held.
    #[must_use]
    pub fn strongest_held(&self) -> Vec<Level> {
        Level::strongest(&self.levels_with(ClaimVerdict::Valid))
    }

    /// The weakest levels that were violated.
    #[must_use]
    pub fn weakest_violated(&self) -> Vec<Level> {
        Level::weakest(&self.levels_with(ClaimVerdict::Invalid))
    }
}

/// Like [`check_level`](crate::check_level), for transactions in the flat representation. Returns `None` if a read is
/// anomalous in itself or does not identify its writer; check the calls then.
#[must_use]
pub fn check_transactions(txns: &Transactions, level: Level, options: &Options) -> Option<Report> {
    let limits = Limits::new(options);
    if quick::is_kept(txns, level, &limits) {
        return Some(Report {
            levels: vec![(level, ClaimVerdict::Valid)],
            anomalies: Vec::new(),
            suspicious: Vec::new(),
            unclear: None,
            limit: None,
            unused: None,
            groups: flat::groups(txns),
        });
    }
    let flat = Flat::of(txns)?;
    let (facts, anomalies) = flat.facts()?;
    let levels = Levels::new(&flat, anomalies, None);
    Some(levels.report(&facts, &[level], &limits, flat::groups(txns)))
}

/// Checks transactions without counters, whose reads identify their writers.
pub(crate) fn check_traceable(
    calls: &Calls,
    requested: &[Level],
    limits: &Limits,
) -> Result<Report, BadCall> {
    let checked = Txns::of(calls, limits)?.and_then(|txns| check_txns(&txns, requested, limits));
    Ok(checked.unwrap_or_else(|exceeded| Report::undecided(requested, exceeded)))
}

/// Checks translated transactions on rows. The result refers to the original calls.
pub(crate) fn check_rows(rows: &Rows, requested: &[Level], limits: &Limits) -> Result<Report, BadCall> {
    let origin = |call: u32| rows.origins[call as usize];
    let txns = Txns::of(&rows.calls, limits).map_err(|bad| BadCall {
        call: origin(bad.call),
        ..bad
    })?;
    let checked = txns.and_then(|txns| check_txns(&txns.with_rows(rows), requested, limits));
    let mut report = checked.unwrap_or_else(|exceeded| Report::undecided(requested, exceeded));
    for anomaly in report.anomalies.iter_mut().chain(&mut report.suspicious) {
        anomaly.calls.iter_mut().for_each(|call| *call = origin(*call));
    }
    Ok(report)
}

fn check_txns(txns: &Txns<'_>, requested: &[Level], limits: &Limits) -> Result<Report, LimitExceeded> {
    let mut observed = observe(txns);
    absent::observe(txns, &mut observed, limits)?;
    let facts = Facts::of(txns, &observed);
    let anomalies = std::mem::take(&mut observed.anomalies);
    let levels = Levels {
        reads_determine_order: txns.is_list.contains(&true) || !txns.versions.of_reads.is_empty(),
        ..Levels::new(txns, anomalies, observed.unclear.clone())
    };
    let mut report = levels.report(&facts, requested, limits, txns.groups());
    drop(facts);
    ambiguous::resolve(txns, &mut observed, &mut report, limits, &|facts, requested| {
        Levels::new(txns, Anomalies::default(), None).report(facts, requested, limits, 0)
    });
    let is_open = !report.levels_with(ClaimVerdict::Unknown).is_empty();
    Ok(Report {
        unused: observed.unused,
        suspicious: observed.suspicious.0,
        limit: limits
            .reached()
            .filter(|_| is_open)
            .map(|exceeded| exceeded.to_string()),
        ..report
    })
}

/// The verdicts for all levels so far.
struct Levels<'t> {
    txns: &'t dyn TxnDetails,
    of: Vec<(Level, Option<ClaimVerdict>)>,
    anomalies: Anomalies,
    unclear: Option<String>,
    /// Whether reads determine the order of writes, through lists or versions, so that an unresolved one may hide a G0.
    reads_determine_order: bool,
}

/// With up to this many transactions on cycles, all anomalies are searched for, even for levels that are already
/// violated.
const THOROUGH_MAX: usize = 20_000;

/// With more transactions, a search may use up the time limit, so the levels that need none are decided first.
const SHORT_MAX: usize = 2_000;

/// At most this many cycles of a level are minimized to find their names.
const RENAMED_MAX: usize = 4;

impl<'t> Levels<'t> {
    fn new(txns: &'t dyn TxnDetails, anomalies: Anomalies, unclear: Option<String>) -> Self {
        let mut levels = Self {
            txns,
            of: Level::all().map(|level| (level, None)).collect(),
            anomalies,
            unclear,
            reads_determine_order: false,
        };
        levels.take_anomalies();
        levels
    }

    fn report(mut self, facts: &Facts, requested: &[Level], limits: &Limits, groups: usize) -> Report {
        self.decide(facts, requested, limits);
        let of = |level: &Level| (*level, self.verdict(*level).unwrap_or(ClaimVerdict::Unknown));
        let levels: Vec<(Level, ClaimVerdict)> = requested.iter().map(of).collect();
        let is_open = levels
            .iter()
            .any(|(_, verdict)| *verdict == ClaimVerdict::Unknown);
        let mut anomalies = self.anomalies.0;
        anomalies.retain(|anomaly| requested.iter().any(|level| anomaly.breaks(*level)));
        anomalies.sort_by_key(|anomaly| (anomaly.order, anomaly.kind));
        Report {
            levels,
            anomalies,
            suspicious: Vec::new(),
            unclear: self.unclear,
            limit: limits
                .reached()
                .filter(|_| is_open)
                .map(|exceeded| exceeded.to_string()),
            unused: None,
            groups,
        }
    }

    fn verdict(&self, level: Level) -> Option<ClaimVerdict> {
        self.of.iter().find(|(of, _)| *of == level)?.1
    }

    /// Records the verdict for a level, and for the levels that it implies a verdict for.
    fn mark(&mut self, level: Level, verdict: ClaimVerdict) {
        for (other, known) in &mut self.of {
            let follows = match verdict {
                ClaimVerdict::Valid => level.implies(*other),
                ClaimVerdict::Invalid => other.implies(level),
                ClaimVerdict::Unknown => *other == level,
            };
            if follows && matches!(known, None | Some(ClaimVerdict::Unknown)) {
                *known = Some(verdict);
            }
        }
    }

    fn take_anomalies(&mut self) {
        for (level, verdict) in &mut self.of {
            if self.anomalies.0.iter().any(|anomaly| anomaly.breaks(*level)) {
                *verdict = Some(ClaimVerdict::Invalid);
            }
        }
    }

    /// A proof is valid only if every read identifies its writer. Read uncommitted depends only on the order of writes.
    fn hold(&mut self, level: Level) {
        if self.unclear.is_none() {
            return self.mark(level, ClaimVerdict::Valid);
        }
        // The other reads cannot violate a weaker level either, so those need no check.
        for (_, verdict) in self.of.iter_mut().filter(|(other, _)| level.implies(*other)) {
            verdict.get_or_insert(ClaimVerdict::Unknown);
        }
        if !self.reads_determine_order {
            let isolation = Isolation::ReadUncommitted;
            self.mark(Level { isolation, ..level }, ClaimVerdict::Valid);
        }
    }

    fn decide(&mut self, facts: &Facts, requested: &[Level], limits: &Limits) {
        if facts.len() > TXNS_MAX {
            self.unclear = Some(format!("there are more than {TXNS_MAX} transactions"));
            return;
        }
        if limits.check(facts.graph_bytes()).is_err() {
            return;
        }
        if !facts.is_ordered() {
            self.decide_each(facts, requested, limits);
            return;
        }
        // Every remaining anomaly is a cycle.
        let cyclic_txns = LevelChecker::new(facts, limits).cyclic_txns();
        if cyclic_txns.is_empty() {
            self.hold(Level::STRICT);
        } else {
            self.decide_each(&facts.around(&cyclic_txns), requested, limits);
        }
    }

    /// Tries to prove the strong levels first. That is easier, because they constrain the version order more, and most
    /// systems that satisfy a level also do so in real time.
    fn prove(&mut self, checker: &LevelChecker<'_>, requested: &[Level]) {
        for order in Order::ALL.into_iter().rev() {
            for isolation in [Isolation::Serializable, Isolation::SnapshotIsolation] {
                let level = Level { isolation, order };
                let is_open =
                    |requested: &&Level| level.implies(**requested) && self.verdict(**requested).is_none();
                let is_useful =
                    self.verdict(level).is_none() && requested.iter().any(|requested| is_open(&requested));
                if is_useful && matches!(checker.decide(level), Found::Held) {
                    self.hold(level);
                }
            }
        }
    }

    fn decide_each(&mut self, facts: &Facts, requested: &[Level], limits: &Limits) {
        let checker = LevelChecker::new(facts, limits);
        let is_thorough = (requested.len() > 1 || facts.has_predicates()) && facts.len() <= THOROUGH_MAX;
        let is_early = |level: &&Level| level.isolation.is_quick() && facts.len() > SHORT_MAX;
        let (early, late): (Vec<Level>, Vec<Level>) = requested.iter().partition(is_early);
        self.decide_in_turn(&checker, facts, &early, is_thorough, limits);
        if !facts.is_ordered() && requested.iter().any(|level| !level.isolation.is_quick()) {
            self.prove(&checker, requested);
        }
        self.decide_in_turn(&checker, facts, &late, is_thorough, limits);
    }

    fn decide_in_turn(
        &mut self,
        checker: &LevelChecker<'_>,
        facts: &Facts,
        requested: &[Level],
        is_thorough: bool,
        limits: &Limits,
    ) {
        for level in requested {
            let known = self.verdict(*level);
            // A violated level may have further anomalies, but skip it if a weaker order is already violated.
            let is_violated = |order: Order| {
                order < level.order && self.verdict(Level { order, ..*level }) == Some(ClaimVerdict::Invalid)
            };
            let has_cycles = !level.isolation.is_quick() || level.isolation <= Isolation::ReadCommitted;
            let is_new = has_cycles && !Order::ALL.into_iter().any(is_violated);
            let is_reported = known == Some(ClaimVerdict::Invalid) && is_thorough && is_new;
            if known.is_some() && !is_reported {
                continue;
            }
            let found = match known {
                Some(_) if !level.isolation.is_quick() => checker.known_cycles(*level),
                _ => checker.decide(*level),
            };
            match found {
                Found::Held => self.hold(*level),
                Found::Undecided => self.mark(*level, ClaimVerdict::Unknown),
                Found::Refuted(_) if known.is_some() => {}
                Found::Refuted(core) => {
                    self.mark(*level, ClaimVerdict::Invalid);
                    self.anomalies
                        .merge(vec![naming::refutation(self.txns, facts, &core, *level, limits)]);
                }
                Found::Violated(mut cycles) => {
                    self.mark(*level, ClaimVerdict::Invalid);
                    cycles.retain(|cycle| known.is_none() || !cycle.is_inferred);
                    self.explain(facts, cycles, *level, limits);
                }
            }
        }
    }

    /// Explains the shortest cycle of each name, and counts the others.
    fn explain(&mut self, facts: &Facts, cycles: Vec<Cycle>, level: Level, limits: &Limits) {
        let mut found = Anomalies::default();
        let (mut named, others): (Vec<_>, Vec<_>) = cycles
            .into_iter()
            .partition(|cycle| naming::is_well_named(cycle, level));
        named.sort_by_key(|cycle| (cycle.kind, cycle.order, cycle.steps.len()));
        for alike in named.chunk_by(|a, b| (a.kind, a.order) == (b.kind, b.order)) {
            found.count(explain(self.txns, facts, &alike[0]), alike.len());
        }
        for cycle in others.iter().take(RENAMED_MAX) {
            found.count(naming::anomaly(self.txns, facts, cycle, level, limits), 1);
        }
        self.anomalies.merge(found.0);
    }
}
