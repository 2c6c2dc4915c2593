//! From what a run recorded to its verdict and its files.

use splitbrain_checker::consistency::Consistency;
use splitbrain_checker::versions::Writes;
use splitbrain_reports::results::{
    ClaimVerdict, EndedNode, NemesisEvent, RunResults, RunVerdict, SystemError,
};
use splitbrain_systems::System;

use super::examine::{Examined, examine};
use super::record::Recorded;
use super::{capture, conditions, notes};
use crate::check::invariants::{AVAILABILITY, ELECTION, RECOVERY, REPLICATION};
use crate::check::results::latency_ms;
use crate::check::sessions;
use crate::cluster::clocks;
use crate::cluster::crashes::{self, Symptoms};
use crate::cluster::deployment::Kind;
use crate::cluster::replicas::Comparison;
use crate::config::schedule_file;
use crate::config::test_file::Test;
use crate::config::unpromised;
use crate::failure::Result;
use crate::faults::failovers;
use crate::history::{read_nemesis, seconds_between};
use crate::output;
use crate::report::cause;
use crate::report::messages::{Journals, Summary};
use crate::report::responders::Scene;
use crate::report::scenario::describe_faults;
use crate::report::write;
use crate::store::{RunFolder, secrets};
use crate::verdict::acceleration::{Acceleration, under_virtual_clocks};
use crate::verdict::decision::{self, Stakes};
use crate::verdict::evidence::{CLIENTS_MOVED, FAILOVER};
use crate::verdict::{corruption, elections, suite};

/// Checks what was recorded and writes the files of the run. Errors in writing are returned beside the results: they keep a run
/// from passing, but hide no violation. `more_notes` are added to its notes.
pub(super) fn conclude(
    test: &Test,
    directory: &RunFolder,
    recorded: &Recorded,
    more_notes: Vec<String>,
) -> Result<(RunResults, Vec<String>)> {
    let mut conclusion = Conclusion::check_history(test, directory, recorded)?;
    conclusion.check_cluster();
    conclusion.check_suite();
    conclusion.collect_evidence()?;
    conclusion.decide()?;
    conclusion.qualify();
    conclusion.add_measurements();
    conclusion.add_notes(more_notes);
    conclusion.explain();
    Ok(conclusion.store())
}

/// The results of a run while they are derived, and their sources.
struct Conclusion<'a> {
    test: &'a Test,
    system: &'static dyn System,
    directory: &'a RunFolder,
    recorded: &'a Recorded,
    examined: Examined,
    replicas: Comparison,
    nemesis: Vec<NemesisEvent>,
    messages: Option<Summary>,
    acceleration: Option<Acceleration>,
    /// The errors of the harness, the host or the system.
    errors: Vec<String>,
    /// The evidence that a pass lacks.
    shortfalls: Vec<String>,
    /// The errors in reading and writing the run's files.
    file_errors: Vec<String>,
    results: RunResults,
}

impl<'a> Conclusion<'a> {
    fn check_history(test: &'a Test, directory: &'a RunFolder, recorded: &'a Recorded) -> Result<Self> {
        if test.concurrency > 0 {
            output::note("checking the history");
        }
        let (after, speed) = (&recorded.after, test.speed.factor());
        let mut errors = after.troubles.clone();
        let mut examined = examine(test, directory, recorded, &mut errors);
        let mut checked = std::mem::take(&mut examined.checked);
        sessions::qualify(&mut checked.claims, test);
        // Diverged replicas become a claim of the cluster.
        if let (Some(broken), None) = (&after.broken, &after.replicas.difference) {
            errors.extend(broken.unconfirmed_by(&checked.claims));
        }
        let nemesis = read_nemesis(&directory.nemesis());
        Ok(Self {
            test,
            system: test.system()?,
            directory,
            recorded,
            replicas: compare_replicas(test, recorded, &examined),
            examined,
            file_errors: Vec::from_iter(nemesis.as_ref().err().map(ToString::to_string)),
            nemesis: nemesis.unwrap_or_default(),
            messages: None,
            acceleration: (speed > 1).then(|| Acceleration::new(speed, after.demand.unwrap_or_default())),
            errors,
            shortfalls: Vec::new(),
            results: RunResults {
                claims: checked.claims,
                counterexample: checked.counterexample,
                faults: recorded.log.faults(),
                interrupted: after.interrupted.is_some(),
                ..initial_results(test)
            },
        })
    }

    /// Adds the violated claims about the cluster as a whole.
    fn check_cluster(&mut self) {
        let (test, after) = (self.test, &self.recorded.after);
        // A crash or an error of the harness is the better explanation for failed requests.
        let is_complete =
            self.errors.is_empty() && self.recorded.deaths.is_empty() && !self.results.interrupted;
        let required = test.availability.filter(|_| is_complete);
        // No fault filled the disk, so a failed recovery is then not the system's error.
        let recovery = after.recovery.as_ref().filter(|_| !after.is_out_of_space);
        let mut elections = elections::irregularities(test, &self.nemesis).into_iter();
        for (rule, reason) in [
            (REPLICATION, self.replicas.difference.clone()),
            (RECOVERY, recovery.and_then(|it| it.failure.clone())),
            (
                AVAILABILITY,
                required.and_then(|it| self.examined.served.shortfall(it)),
            ),
            (
                ELECTION,
                elections.find(|it| it.is_violation).map(|it| it.sentence),
            ),
        ] {
            let claim = reason.map(|reason| rule.broken(&test.system, reason, Vec::new()));
            self.results.claims.extend(claim);
        }
        match test.maelstrom().map(|_| self.summarize_messages()).transpose() {
            Ok(messages) => self.messages = messages,
            Err(failure) => self.errors.push(failure.to_string()),
        }
    }

    /// Summarizes the messages of a Maelstrom program, and stores their diagram.
    fn summarize_messages(&self) -> Result<Summary> {
        let summary = Journals::of(self.test, self.directory)
            .summarize(self.examined.counts.total, self.results.counterexample.as_ref())
            .map_err(|error| crate::failure::host("reading the message journals", &error))?;
        let json = serde_json::to_vec(&summary.diagram).expect("messages are plain data");
        RunFolder::write(&self.directory.messages(), &json).map(|()| summary)
    }

    fn check_suite(&mut self) {
        let (outcome, results) = (&self.recorded.after.suite, &mut self.results);
        results.assertions = suite::assertions(outcome, &results.faults);
        results
            .claims
            .extend(suite::claims(&self.test.system, &results.assertions));
        let error = outcome.error.clone().filter(|it| !self.errors.contains(it));
        self.errors.extend(error);
    }

    fn collect_evidence(&mut self) -> Result<()> {
        let (after, results) = (&self.recorded.after, &mut self.results);
        let mut evidence = conditions::collect(
            self.test,
            self.recorded,
            &self.examined,
            &results.faults,
            &self.nemesis,
        )?;
        if let Some(acceleration) = &mut self.acceleration {
            evidence.extend(after.demand.map(|_| acceleration.condition()));
            acceleration.withhold(self.test, &mut results.claims);
        }
        let unmet = evidence.iter().filter(|condition| condition.prevents_pass());
        self.shortfalls = unmet.map(|condition| condition.detail.clone()).collect();
        if let Some(acceleration) = &self.acceleration
            && let Some(starved) = acceleration.explain_starvation(&mut evidence)
        {
            self.shortfalls = vec![starved];
        }
        let undecided = after
            .broken
            .as_ref()
            .and_then(|it| it.undecided_by(&results.claims));
        self.shortfalls.extend(undecided);
        results.evidence = evidence;
        Ok(())
    }

    /// Derives the verdict from the claims, the errors and the evidence.
    fn decide(&mut self) -> Result<()> {
        let results = &mut self.results;
        (results.system_error, results.ended) = system_error(self.recorded, &mut self.errors);
        let effective = results.faults.iter().filter(|it| it.rejection.is_none()).count();
        let stakes = Stakes::of(self.system, effective);
        let (verdict, mut reason) = decision::run_verdict(
            &results.claims,
            &self.errors,
            &self.shortfalls,
            stakes,
            results.interrupted,
        );
        let unmet = |name: &str| results.evidence.iter().find(|it| it.name == name && !it.met);
        // If a linearizable read mode holds, a reused version shows wrong numbers and no loss.
        let mut valid = results
            .claims
            .iter()
            .filter(|it| it.verdict == ClaimVerdict::Valid);
        let has_all_writes = valid.any(|it| it.claim == Consistency::Linearizable.name());
        match verdict {
            RunVerdict::Unknown => reason = self.examined.shortage.clone().unwrap_or(reason),
            RunVerdict::Pass => {
                reason.extend(unmet(FAILOVER).map(|_| "; but no failover happened, so failover is untested"));
                reason.extend(unmet(CLIENTS_MOVED).map(|it| format!("; but {}", it.detail)));
            }
            RunVerdict::Violation if self.test.ops().is_none() && !has_all_writes => {
                reason.insert_str(0, &self.examined.lost_writes(self.test)?);
            }
            RunVerdict::Violation | RunVerdict::HarnessError => {}
        }
        (results.verdict, results.reason) = (verdict, reason);
        Ok(())
    }

    /// Withdraws what the system is not responsible for, and puts faults that remain in effect first.
    fn qualify(&mut self) {
        let (recorded, results) = (self.recorded, &mut self.results);
        let mut decided = (results.verdict, std::mem::take(&mut results.reason));
        let excuse = unpromised(
            self.system,
            decision::liars(&results.faults),
            self.test.layout().voters,
        );
        if let Some(why) = excuse.or_else(|| self.messages.as_ref()?.misnamed()) {
            decision::excuse(&mut results.claims, &why);
            decided = decision::without_promise(decided.0, &decided.1, &why, !recorded.deaths.is_empty());
        }
        let bypassed = clocks::bypassed();
        if bypassed.is_some() || recorded.after.is_out_of_space {
            (results.system_error, results.ended) = (None, Vec::new());
        }
        (results.verdict, results.reason) =
            under_virtual_clocks(decided, self.acceleration.as_mut(), bypassed, &mut results.claims);
        if results.verdict != RunVerdict::HarnessError {
            results.system_error = None;
        }
        if let Some(unhealed) = &recorded.unhealed
            && !results.reason.starts_with(unhealed)
        {
            results.reason = format!("{unhealed}; also, {}", results.reason);
        }
    }

    fn add_measurements(&mut self) {
        let (recorded, examined, results) = (self.recorded, &self.examined, &mut self.results);
        let (after, first_ok_ns) = (&recorded.after, recorded.tally.first_ok_ns);
        results.system_version.clone_from(&recorded.version);
        results.mutant.clone_from(&self.test.mutant);
        results.first_ok_ms = first_ok_ns.map(|at| seconds_between(after.cluster_start_ns, at) * 1e3);
        results.teardown_ms = Some(recorded.teardown.as_secs_f64() * 1e3);
        results.check_ms = examined.check_time.as_secs_f64() * 1e3;
        results.load_seconds = examined.load_seconds;
        results.ops = examined.counts.clone();
        results.latency_ms = latency_ms(after.latencies.all());
        results.availability = examined.served.fraction();
        results.messages = self.messages.as_ref().map(|messages| messages.stats);
        results.stalled_on_busy_host = after.recovery.as_ref().is_some_and(|it| it.is_host_busy);
        if let Some(changes) = &after.failovers {
            results.failovers = Some(changes.len() as u64);
            results.failover_ms = failovers::median_ms(changes, &results.faults);
        }
        // After a violation that ended the load, the remaining faults were not to be injected.
        if after.broken.is_some() {
            results.faults_scheduled = results.faults.len();
        }
        // If an element is missing at the end, or may be, it has no stable latency.
        if results.claims.first().map(|it| it.verdict) == Some(ClaimVerdict::Valid) {
            results.stable_latency_ms = examined.run.stable_latency();
        }
    }

    fn add_notes(&mut self, more: Vec<String>) {
        let (test, recorded, results) = (self.test, self.recorded, &mut self.results);
        let mut notes = notes::notes(test, recorded, &self.examined, self.replicas.compared);
        notes.extend(self.acceleration.iter().map(|it| it.note(results.load_seconds)));
        if results.verdict == RunVerdict::Violation && !Kind::of(test).is_sandboxed {
            // A command that failed may have had an effect, which no recorded fault shows.
            notes.append(&mut self.errors);
        }
        notes.extend(describe_faults(results, &test.schedule).map(|it| format!("events: {it}")));
        if results.verdict == RunVerdict::Unknown && !results.interrupted {
            notes.extend(recorded.after.symptoms.iter().filter_map(Symptoms::exit));
            let is_undecided = results
                .claims
                .iter()
                .any(|it| it.verdict == ClaimVerdict::Unknown);
            if is_undecided && self.shortfalls.is_empty() && self.examined.shortage.is_none() {
                notes.push(notes::undecided());
            }
        }
        notes.extend(self.messages.iter().flat_map(Summary::notes).chain(more));
        (results.notes, results.hints) = (notes, notes::hints(test, recorded));
    }

    /// Names the nodes and faults that are involved in a violation.
    fn explain(&mut self) {
        let (results, history) = (&mut self.results, &self.examined.run.history);
        if let (Some(found), None) = (&mut results.counterexample, self.test.ops()) {
            found.answered =
                Scene::new(self.test, &results.era, history, &results.faults, &self.nemesis).describe(found);
        }
        let anomaly_ns = cause::first_anomaly_ns(results, &self.nemesis);
        corruption::attribute(results, &self.recorded.corrupted, anomaly_ns);
    }

    fn store(mut self) -> (RunResults, Vec<String>) {
        let (test, directory, run) = (self.test, self.directory, &self.examined.run);
        let mut results = secrets::redacted_results(self.results);
        let mut written = vec![
            // The schedule and the time limit may have been adapted since the file was first written.
            RunFolder::write(&directory.test_json(), test.to_json().as_bytes()),
            capture::write(
                directory,
                self.recorded,
                &results.faults,
                &self.nemesis,
                &run.history,
            ),
            write::store_report(directory, test, &results, run, &self.nemesis),
        ];
        if let Some(acceleration) = &self.acceleration {
            let json = serde_json::to_value(acceleration).expect("it is plain data");
            let json = secrets::redacted(json, false).to_string();
            written.push(RunFolder::write(&directory.speed(), json.as_bytes()));
        }
        if !test.schedule.events.is_empty() {
            let recorded = schedule_file::to_toml(&test.schedule, &results.faults, test.first_node());
            written.push(RunFolder::write(&directory.schedule(), recorded.as_bytes()));
        }
        self.file_errors.extend(
            written
                .into_iter()
                .filter_map(|written| Some(written.err()?.to_string())),
        );
        // Last, so that the file lists what else could not be written.
        decision::take_late_failures(&mut results, &self.file_errors);
        if let Err(failure) = write::store_results(directory, &results) {
            let failure = failure.to_string();
            decision::take_late_failures(&mut results, std::slice::from_ref(&failure));
            self.file_errors.push(failure);
        }
        (results, self.file_errors)
    }
}

/// The fields of the results that the configuration determines.
pub(super) fn initial_results(test: &Test) -> RunResults {
    RunResults {
        seed: test.seed,
        command: test.command.clone(),
        system: test.system.clone(),
        era: test
            .system()
            .map_or_else(|_| String::new(), |system| system.era().to_owned()),
        nodes: test.nodes.clone(),
        observers: test.observers,
        spares: test.schedule.spares(),
        faults_scheduled: test.schedule.events.len(),
        revision: RunResults::REVISION,
        ..RunResults::default()
    }
}

/// Compares the final reads of the nodes, or else the digests that they reported.
fn compare_replicas(test: &Test, recorded: &Recorded, examined: &Examined) -> Comparison {
    let Some(reads) = &recorded.after.last_reads else {
        return recorded.after.replicas.clone();
    };
    let history = &examined.run.history;
    let is_incomplete = history.ops.is_empty() || examined.shortage.is_some();
    // A user's system may give one version to concurrent writes.
    let writes = (!test.has_exact_versions()).then(|| Writes::of(history));
    reads.compare(|key, values| {
        writes
            .as_ref()
            .is_some_and(|it| is_incomplete || it.are_concurrent(key, values))
    })
}

/// The error of the tested system, if any, and the nodes concerned. Crashes go to the front of `troubles`, because whatever else
/// went wrong may follow from them. A server that exited cleanly counts as crashed only if the cluster then stopped serving.
fn system_error(recorded: &Recorded, troubles: &mut Vec<String>) -> (Option<SystemError>, Vec<EndedNode>) {
    let (after, symptoms) = (&recorded.after, recorded.after.symptoms.iter());
    let mut crashed = crashes::ended(&recorded.deaths);
    let doubts = after.recovery.iter().flat_map(|recovery| &recovery.doubts);
    if crashed.is_empty() && doubts.chain(after.final_reads.iter().flatten()).next().is_some() {
        crashed.extend(symptoms.clone().filter_map(Symptoms::as_crash));
        crashed.retain(|ended| !recorded.corrupted.contains(&ended.node));
    }
    if !crashed.is_empty() {
        troubles.insert(0, crashes::in_short(&crashed));
        return (Some(SystemError::Crash), crashed);
    }
    if after.system_error != Some(SystemError::NoStart) {
        return (after.system_error, Vec::new());
    }
    troubles.splice(0..0, symptoms.clone().filter_map(Symptoms::exit));
    (after.system_error, symptoms.map(Symptoms::as_unready).collect())
}
