//! Decides levels although some reads do not identify their versions, as after a delete, a repeated write or a predicate read.
//!
//! A level holds if it holds for some assignment of versions to these reads, and is violated if it is violated for every
//! assignment. For the strong levels, [`crate::schedule`] searches for one. For the others, a likely assignment is tried,
//! and all others if they are few.

use rustc_hash::FxHashMap;
use splitbrain_checker::ClaimVerdict;

use crate::anomaly::{Anomaly, AnomalyKind};
use crate::choices::{Choice, Choices};
use crate::cycles::{forbidden, level_graph};
use crate::facts::Facts;
use crate::level::{Isolation, Level, Order};
use crate::limits::Limits;
use crate::naming::{CHAIN, minimized};
use crate::observed::{INITIAL, Observed};
use crate::report::Report;
use crate::schedule::{self, Schedule};
use crate::txns::Txns;

/// All assignments are tried if their number times that of the transactions is at most this.
const WORK_MAX: usize = 1 << 16;

/// A violation is named after its weakest level if it has at most this many assignments.
const NAMED_MAX: usize = 64;

/// Decides levels for facts in which every read has a version.
type Check<'a> = &'a dyn Fn(&Facts, &[Level]) -> Report;

/// Decides, where possible, the levels that `report` left undecided.
pub(crate) fn resolve(
    txns: &Txns<'_>,
    observed: &mut Observed,
    report: &mut Report,
    limits: &Limits,
    check: Check<'_>,
) {
    let mut open = report.levels_with(ClaimVerdict::Unknown);
    open.retain(|level| level.isolation != Isolation::ReadUncommitted);
    let choices = (!open.is_empty()).then(|| Choices::of(txns, observed)).flatten();
    let Some(choices) = choices.filter(|it| !it.all.is_empty()) else {
        return;
    };
    let mut resolver = Resolver {
        txns,
        observed,
        report,
        limits,
        check,
        choices: &choices,
        open,
        violated: Vec::new(),
    };
    // A level that allows phantoms puts no constraint on a row that may not have existed yet.
    resolver.try_assignment(
        |level| !level.isolation.forbids_phantoms(),
        |choice| match choice.is_absent && choice.candidates.has_initial {
            true => Some(INITIAL),
            false => choice.likeliest().next(),
        },
    );
    // The oldest version adds the fewest constraints, if only the flow of data counts.
    resolver.try_assignment(
        |level| level.isolation == Isolation::ReadCommitted,
        |choice| choice.oldest(),
    );
    resolver.by_schedules();
    resolver.try_assignment(
        |level| level.isolation.forbids_phantoms(),
        |choice| choice.likeliest().next(),
    );
    resolver.try_all_assignments();
    resolver.finish();
}

struct Resolver<'r, 'a> {
    txns: &'r Txns<'a>,
    observed: &'r mut Observed,
    report: &'r mut Report,
    limits: &'r Limits,
    check: Check<'r>,
    choices: &'r Choices,
    /// The undecided levels.
    open: Vec<Level>,
    /// The levels that every assignment violates, each with the calls that show it, unless it takes all.
    violated: Vec<(Level, Option<Vec<u32>>)>,
}

impl Resolver<'_, '_> {
    fn decide(&mut self, is_decided: impl Fn(Level) -> bool, verdict: ClaimVerdict) {
        for level in self.open.extract_if(.., |level| is_decided(*level)) {
            let known = self.report.levels.iter_mut().filter(|(other, _)| *other == level);
            known.for_each(|(_, known)| *known = verdict);
        }
    }

    fn facts(&mut self, choose: impl Fn(&Choice) -> Option<u32>) -> Facts {
        self.choices.assign(self.txns, self.observed, choose);
        Facts::of(self.txns, self.observed)
    }

    /// The facts without these reads, in which every transaction that one of them may have seen is present.
    fn open_facts(&mut self) -> Facts {
        self.choices.assign(self.txns, self.observed, |_| None);
        self.observed.is_shown.fill(true);
        Facts::of(self.txns, self.observed)
    }

    /// Searches for an execution of `facts` that also explains these reads.
    fn schedule<'c>(
        &self,
        facts: &Facts,
        choices: impl Iterator<Item = &'c Choice>,
        level: Level,
    ) -> Option<Schedule> {
        let graph = level_graph(facts, &[], level);
        graph.order(forbidden(level))?;
        let open = Vec::from_iter(choices.map(Choice::open_read));
        schedule::search(facts, (&graph, forbidden(level)), &open, level, self.limits).ok()
    }

    fn by_schedules(&mut self) {
        let facts = self.open_facts();
        let has_predicates = !self.observed.absent.is_empty();
        for order in Order::ALL.into_iter().rev() {
            for isolation in [
                Isolation::Serializable,
                Isolation::SnapshotIsolation,
                Isolation::RepeatableRead,
            ] {
                let level = Level { isolation, order };
                let is_useful = |other: &Level| {
                    level.implies(*other) && self.report.verdict(level) != Some(ClaimVerdict::Invalid)
                };
                let counts = |choice: &&Choice| !choice.is_absent || isolation.forbids_phantoms();
                let is_same =
                    isolation == Isolation::RepeatableRead && !has_predicates && !self.open.contains(&level);
                if is_same || !self.open.iter().any(is_useful) {
                    continue;
                }
                match self.schedule(&facts, self.choices.all.iter().filter(counts), level) {
                    // The absent rows come last, so the other choices keep their indices without them.
                    Some(Schedule::Found { seen, .. }) => {
                        _ = self.try_assignment(
                            |other| level.implies(other),
                            |choice| match seen.get(choice.index) {
                                Some(writer) => Some(choice.write_of(*writer)),
                                None if choice.candidates.has_initial => Some(INITIAL),
                                None => choice.likeliest().next(),
                            },
                        );
                    }
                    Some(Schedule::Refuted(core)) if self.open.contains(&level) => {
                        self.violated.push((level, Some(facts.around(&core).call)));
                        self.decide(|other| other.implies(level), ClaimVerdict::Invalid);
                    }
                    Some(Schedule::Refuted(_)) | None => {}
                }
            }
        }
    }

    /// Records which of the selected open levels hold under an assignment. Returns those that it violates.
    fn try_assignment(
        &mut self,
        is_selected: impl Fn(Level) -> bool,
        choose: impl Fn(&Choice) -> Option<u32>,
    ) -> Vec<Level> {
        let levels = Vec::from_iter(self.open.iter().copied().filter(|level| is_selected(*level)));
        if levels.is_empty() || self.limits.check(0).is_err() {
            return Vec::new();
        }
        let found = (self.check)(&self.facts(choose), &levels);
        self.decide(
            |level| found.verdict(level) == Some(ClaimVerdict::Valid),
            ClaimVerdict::Valid,
        );
        found.levels_with(ClaimVerdict::Invalid)
    }

    fn try_all_assignments(&mut self) {
        let all = Vec::from_iter(&self.choices.all);
        let Some(assignments) = assignments(&all, WORK_MAX / self.txns.outcomes.len().max(1)) else {
            return;
        };
        let mut violated = self.open.clone();
        for chosen in assignments {
            let by_this = self.try_assignment(|_| true, |choice| chosen.get(&choice.index).copied());
            violated.retain(|level| by_this.contains(level));
            if self.open.is_empty() {
                return;
            }
        }
        self.decide(|level| violated.contains(&level), ClaimVerdict::Invalid);
        self.violated
            .extend(violated.into_iter().map(|level| (level, None)));
    }

    /// Explains the weakest violated levels.
    fn finish(mut self) {
        let violated = std::mem::take(&mut self.violated);
        let weakest = Level::weakest(&Vec::from_iter(violated.iter().map(|(level, _)| *level)));
        for (level, core) in violated.into_iter().filter(|(level, _)| weakest.contains(level)) {
            let anomaly = self.anomaly(level, core);
            self.report.anomalies.push(anomaly);
        }
        self.report.anomalies.sort_by_key(|it| (it.order, it.kind));
        self.report.anomalies.dedup_by_key(|it| (it.order, it.kind));
    }

    /// An anomaly that every assignment has at least, with the example of a mild one.
    fn anomaly(&mut self, level: Level, core: Option<Vec<u32>>) -> Anomaly {
        let core = core.map(|calls| self.minimized(&calls, level));
        let is_in_core = |choice: &&Choice| core.as_ref().is_none_or(|calls| choice.is_within(calls));
        let choices = Vec::from_iter(self.choices.all.iter().filter(is_in_core));
        let mut levels = vec![level];
        let likeliest = || {
            choices
                .iter()
                .filter_map(|it| Some((it.index, it.likeliest().next()?)))
                .collect()
        };
        let assignments = match assignments(&choices, NAMED_MAX) {
            Some(all) => {
                levels.extend(
                    Level::all()
                        .filter(|it| *it != level && level.implies(*it) && CHAIN.contains(&it.isolation)),
                );
                Vec::from_iter(all)
            }
            None => vec![likeliest()],
        };
        let (mut has_predicates, mut reports) = (false, Vec::new());
        for chosen in assignments {
            let facts = self.facts(|choice| chosen.get(&choice.index).copied());
            let is_kept = |call: &u32| {
                core.as_ref()
                    .is_none_or(|calls| calls.binary_search(call).is_ok())
            };
            let facts = facts.only(|txn| is_kept(&facts.call[txn as usize]));
            has_predicates |= facts.has_predicates();
            reports.push((self.check)(&facts, &levels));
        }
        levels.retain(|level| {
            reports
                .iter()
                .all(|it| it.verdict(*level) == Some(ClaimVerdict::Invalid))
        });
        let weakest = Level::weakest(&levels)
            .into_iter()
            .min_by_key(|it| (it.order, it.isolation));
        let level = weakest.unwrap_or(level);
        let examples = reports.into_iter().flat_map(|report| {
            let violated = report.levels_with(ClaimVerdict::Invalid).len();
            report
                .anomalies
                .into_iter()
                .map(move |anomaly| (violated, anomaly))
        });
        let example = examples
            .filter(|(_, anomaly)| anomaly.breaks(level))
            .min_by_key(|(violated, anomaly)| (*violated, anomaly.steps.len()))
            .map(|(_, anomaly)| anomaly);
        let cause = match choices.iter().any(|it| it.is_absent) {
            true => {
                "some rows that a predicate did not return have several versions, and whichever of those it saw"
            }
            false => "some values were written more than once, and whichever of those writes were read",
        };
        let mut sentence = format!("{cause}, {level} is violated");
        sentence.extend(
            example
                .as_ref()
                .map(|it| format!("; for example, {}", it.steps.join("; "))),
        );
        let (kind, calls) = (
            AnomalyKind::against(level.isolation, has_predicates),
            example.map(|it| it.calls),
        );
        Anomaly::with_explanation(kind, level.order, &calls.unwrap_or_default(), sentence)
            .including(core.as_deref().unwrap_or_default())
    }

    /// Fewer calls that have no execution either.
    fn minimized(&mut self, calls: &[u32], level: Level) -> Vec<u32> {
        let facts = self.open_facts();
        let core = facts.only(|txn| calls.binary_search(&facts.call[txn as usize]).is_ok());
        let counts = |choice: &&Choice| {
            choice.is_within(calls) && (!choice.is_absent || level.isolation.forbids_phantoms())
        };
        let choices = Vec::from_iter(self.choices.all.iter().filter(counts));
        let is_violated = |part: &Facts| {
            let choices = choices.iter().copied().filter(|it| it.is_within(&part.call));
            matches!(self.schedule(part, choices, level), Some(Schedule::Refuted(_)))
        };
        minimized(core, self.limits, is_violated).call
    }
}

/// Each assignment of a write to the index of each choice, likeliest first, if there are at most `count_max`.
fn assignments(
    choices: &[&Choice],
    count_max: usize,
) -> Option<impl Iterator<Item = FxHashMap<usize, u32>> + use<>> {
    let (mut count, mut options) = (1_usize, Vec::new());
    for choice in choices {
        let writes = Vec::from_iter(choice.likeliest().take(count_max + 1));
        count = Some(count * writes.len()).filter(|count| *count <= count_max)?;
        options.push((choice.index, writes));
    }
    Some((0..count).map(move |mut number| {
        let digit = |(index, writes): &(usize, Vec<u32>)| {
            let write = writes[number % writes.len()];
            number /= writes.len();
            (*index, write)
        };
        options.iter().map(digit).collect()
    }))
}
