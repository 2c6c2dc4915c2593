//! From what a run recorded to its verdict and its files.

use splitbrain_checker::consistency::Consistency;
use splitbrain_checker::history::History;
use splitbrain_checker::versions::Writes;
use splitbrain_reports::results::{
    ClaimVerdict, Condition, EndedNode, FaultRecord, RunResults, RunVerdict, SystemError,
};

use super::examine::examine;
use super::record::Recorded;
use super::{capture, notes};
use crate::check::claims::Checked;
use crate::check::invariants::{AVAILABILITY, ELECTION, RECOVERY, REPLICATION};
use crate::check::results;
use crate::check::sessions;
use crate::cluster::clocks;
use crate::cluster::crashes::{self, Symptoms};
use crate::config::schedule_file;
use crate::config::test_file::Test;
use crate::config::time_scale::TimeScale;
use crate::config::unpromised;
use crate::failure::Result;
use crate::faults::failovers;
use crate::history::read_nemesis;
use crate::output;
use crate::report::cause;
use crate::report::messages::{Journals, Summary};
use crate::report::responders::Scene;
use crate::report::scenario::describe_faults;
use crate::report::write;
use crate::store::{RunFolder, secrets};
use crate::verdict::acceleration::{Acceleration, under_virtual_clocks};
use crate::verdict::decision::{self, Stakes};
use crate::verdict::evidence::{self, CLIENTS_MOVED, FAILOVER, Observed};
use crate::verdict::{corruption, elections, reach, suite};

/// Checks what was recorded and writes the files of the run. Errors in writing are returned beside the results: they keep a run
/// from passing, but hide no violation. `more_notes` are added to its notes.
pub(super) fn conclude(
    test: &Test,
    folder: &RunFolder,
    recorded: &Recorded,
    more_notes: Vec<String>,
) -> Result<(RunResults, Vec<String>)> {
    if !test.is_driverless() {
        output::note("checking the history");
    }
    let Recorded { after, log, .. } = recorded;
    let system = test.system()?;
    let mut troubles = after.troubles.clone();
    let mut examined = examine(test, folder, recorded, &mut troubles);
    let mut checked = std::mem::take(&mut examined.checked);
    sessions::qualify(&mut checked.claims, test);
    let (run, history) = (&examined.run, &examined.run.history);
    let broken = after.broken.as_ref();
    // Diverged replicas become a claim below.
    if after.replicas.difference.is_none() {
        troubles.extend(broken.and_then(|broken| broken.unconfirmed_by(&checked.claims)));
    }
    let faults = log.faults();
    let replicas = after.last_reads.as_ref().map(|reads| {
        // A user's system may give one version to concurrent writes.
        let writes = (!test.has_exact_versions()).then(|| Writes::of(history));
        reads.compare(|key, values| {
            writes.as_ref().is_some_and(|writes| {
                history.ops.is_empty() || examined.shortage.is_some() || writes.are_concurrent(key, values)
            })
        })
    });
    let replicas = replicas.unwrap_or_else(|| after.replicas.clone());
    let unrecovered = after
        .recovery
        .as_ref()
        .and_then(|recovery| recovery.failure.as_ref());
    let served = examined.served;
    // A crash or an error of the harness is the better explanation for failed requests.
    let is_complete = troubles.is_empty() && recorded.deaths.is_empty() && after.interrupted.is_none();
    let unavailable = test
        .availability
        .filter(|_| is_complete)
        .and_then(|required| served.shortfall(required));
    let messages = messages(test, folder, (examined.counts.total, &checked), &mut troubles);
    let mut unwritten = Vec::new();
    let nemesis = read_nemesis(&folder.nemesis()).unwrap_or_else(|failure| {
        unwritten.push(failure.to_string());
        Vec::new()
    });
    let election = elections::irregularities(test, &nemesis)
        .into_iter()
        .find(|it| it.is_violation);
    for (rule, found) in [
        (REPLICATION, replicas.difference.as_ref()),
        (RECOVERY, unrecovered),
        (AVAILABILITY, unavailable.as_ref()),
        (ELECTION, election.as_ref().map(|it| &it.sentence)),
    ] {
        let broken = |reason: &String| rule.broken(&test.system, reason.clone(), Vec::new());
        checked.claims.extend(found.map(broken));
    }
    let assertions = suite::assertions(&after.suite, &faults);
    checked.claims.extend(suite::claims(&test.system, &assertions));
    troubles.extend(
        after
            .suite
            .error
            .clone()
            .filter(|error| !troubles.contains(error)),
    );
    let mut evidence = conditions(test, recorded, history, &faults)?;
    evidence.extend(elections::condition(test, &nemesis));
    evidence.extend(suite::conditions(test, &after.suite, &faults));
    evidence.extend(test.availability.map(|required| {
        let doubt = served.doubt(required);
        evidence::condition("availability-tested", "enough requests succeeded without waiting for a fault to end", doubt.as_slice(), || {
            format!("give a --fault-time longer than --op-timeout (now {}), and enough --concurrency for the rate", test.op_timeout)
        })
    }));
    evidence.extend(log.state().control.as_ref().map(|result| {
        let (Ok(done) | Err(done)) = result;
        let advice = || "run `splitbrain doctor` on the system, and correct what it reports".to_owned();
        evidence::condition(
            evidence::CONTROL_APPLIED,
            done,
            result.clone().err().as_slice(),
            advice,
        )
    }));
    evidence.extend(
        after
            .reach
            .iter()
            .flat_map(|it| reach::conditions(test, it, &faults, &recorded.file_events)),
    );
    let speed = test.speed.factor();
    let mut acceleration = (speed > 1).then(|| Acceleration::new(speed, after.demand.unwrap_or_default()));
    if let Some(acceleration) = &mut acceleration {
        evidence.extend(after.demand.map(|_| acceleration.condition()));
        acceleration.withhold(test, &mut checked.claims);
    }
    // Without the history, nothing is known about the clients.
    evidence.retain(|condition| {
        examined.shortage.is_none() && !test.is_driverless() || !condition.name.starts_with("served")
    });
    let unmet = evidence.iter().filter(|condition| condition.prevents_pass());
    let mut shortfalls: Vec<String> = unmet.map(|condition| condition.detail.clone()).collect();
    if let Some(starved) = acceleration
        .as_ref()
        .and_then(|it| it.explain_starvation(&mut evidence))
    {
        shortfalls = vec![starved];
    }
    let (system_error, ended) = system_error(recorded, &mut troubles);
    shortfalls.extend(broken.and_then(|broken| broken.undecided_by(&checked.claims)));
    let (verdict, mut reason) = decision::run_verdict(
        &checked.claims,
        &troubles,
        &shortfalls,
        Stakes::of(
            system,
            faults.iter().filter(|fault| fault.rejection.is_none()).count(),
        ),
        after.interrupted.is_some(),
    );
    if let (RunVerdict::Unknown, Some(shortage)) = (verdict, &examined.shortage) {
        reason.clone_from(shortage);
    }
    if verdict == RunVerdict::Pass && evidence.iter().any(|it| it.name == FAILOVER && !it.met) {
        reason += "; but no failover happened, so failover is untested";
    }
    let stationary = evidence.iter().find(|it| it.name == CLIENTS_MOVED && !it.met);
    if let (RunVerdict::Pass, Some(condition)) = (verdict, stationary) {
        reason += &format!("; but {}", condition.detail);
    }
    // If a linearizable read mode holds, a reused version shows wrong numbers and no loss.
    let has_all_writes = checked
        .claims
        .iter()
        .any(|it| it.verdict == ClaimVerdict::Valid && it.claim == Consistency::Linearizable.name());
    if verdict == RunVerdict::Violation && test.ops().is_none() && !has_all_writes {
        reason.insert_str(0, &examined.lost_writes(test)?);
    }
    let excuse = unpromised(system, decision::liars(&faults), test.layout().voters);
    let excuse = excuse.or_else(|| messages.as_ref()?.misnamed());
    let (verdict, reason) = match excuse {
        Some(why) => {
            decision::excuse(&mut checked.claims, &why);
            decision::without_promise(verdict, &reason, &why, !recorded.deaths.is_empty())
        }
        None => (verdict, reason),
    };
    let bypassed = clocks::bypassed();
    let is_accountable = bypassed.is_none() && !after.is_out_of_space;
    let system_error = system_error.filter(|_| is_accountable);
    let ended = if is_accountable { ended } else { Vec::new() };
    let (verdict, reason) = under_virtual_clocks(
        (verdict, reason),
        acceleration.as_mut(),
        bypassed,
        &mut checked.claims,
    );
    let reason = match recorded
        .unhealed
        .as_ref()
        .filter(|unhealed| !reason.starts_with(*unhealed))
    {
        Some(unhealed) => format!("{unhealed}; also, {reason}"),
        None => reason,
    };
    let first_ok_ns = recorded.tally.first_ok_ns;
    let changes = after.failovers.as_deref();
    // If an element is missing at the end, or may be, it has no stable latency.
    let has_converged = checked
        .claims
        .first()
        .is_some_and(|claim| claim.verdict == ClaimVerdict::Valid);
    let stable_latency_ms = has_converged.then(|| run.stable_latency()).flatten();
    let mut results = RunResults {
        verdict,
        reason,
        seed: test.seed,
        command: test.command.clone(),
        system: test.system.clone(),
        system_version: recorded.version.clone(),
        era: system.era().to_owned(),
        mutant: test.mutant.clone(),
        nodes: test.nodes.clone(),
        observers: test.observers,
        spares: test.schedule.spares(),
        first_ok_ms: first_ok_ns.map(|at| crate::history::seconds_between(after.cluster_start_ns, at) * 1e3),
        teardown_ms: Some(recorded.teardown.as_secs_f64() * 1e3),
        load_seconds: examined.load_seconds,
        ops: examined.counts.clone(),
        latency_ms: results::latency_ms(after.latencies.all()),
        notes: notes::notes(test, recorded, &examined, replicas.compared),
        claims: checked.claims,
        // After a violation that ended the load, the remaining faults were not to be injected.
        faults_scheduled: broken.map_or(test.schedule.events.len(), |_| faults.len()),
        failovers: changes.map(|changes| changes.len() as u64),
        failover_ms: changes.and_then(|changes| failovers::median_ms(changes, &faults)),
        faults,
        availability: served.fraction(),
        messages: messages.as_ref().map(|messages| messages.stats),
        stable_latency_ms,
        assertions,
        evidence,
        system_error: system_error.filter(|_| verdict == RunVerdict::HarnessError),
        counterexample: checked.counterexample,
        ended,
        check_ms: examined.check_time.as_secs_f64() * 1e3,
        hints: notes::hints(test, recorded),
        interrupted: after.interrupted.is_some(),
        stalled_on_busy_host: after.recovery.as_ref().is_some_and(|it| it.is_host_busy),
        revision: RunResults::REVISION,
        non_exhaustive: (),
    };
    results
        .notes
        .extend(acceleration.iter().map(|it| it.note(results.load_seconds)));
    if verdict == RunVerdict::Violation && test.is_external() {
        // A command that failed may have had an effect, which no recorded fault shows.
        results.notes.extend(troubles);
    }
    let events = describe_faults(&results, &test.schedule);
    results
        .notes
        .extend(events.map(|sentence| format!("events: {sentence}")));
    if verdict == RunVerdict::Unknown && after.interrupted.is_none() {
        results
            .notes
            .extend(recorded.after.symptoms.iter().filter_map(Symptoms::exit));
        if shortfalls.is_empty()
            && examined.shortage.is_none()
            && results
                .claims
                .iter()
                .any(|it| it.verdict == ClaimVerdict::Unknown)
        {
            results.notes.push(notes::undecided());
        }
    }
    results
        .notes
        .extend(messages.iter().flat_map(Summary::notes).chain(more_notes));
    if let (Some(found), None) = (&mut results.counterexample, test.ops()) {
        found.answered = Scene::new(test, &results.era, history, &results.faults, &nemesis).describe(found);
    }
    let anomaly_ns = cause::first_anomaly_ns(&results, &nemesis);
    corruption::attribute(&mut results, &recorded.corrupted, anomaly_ns);
    let mut results = secrets::redacted_results(results);
    let mut written = vec![
        // The schedule and the time limit may have been adapted since the file was first written.
        RunFolder::write(&folder.test_json(), test.to_json().as_bytes()),
        capture::write(folder, recorded, &results.faults, &nemesis, history),
        write::store_report(folder, test, &results, run, &nemesis),
    ];
    if let Some(acceleration) = &acceleration {
        let json = serde_json::to_value(acceleration).expect("it is plain data");
        let json = secrets::redacted(json, false).to_string();
        written.push(RunFolder::write(&folder.speed(), json.as_bytes()));
    }
    if !test.schedule.events.is_empty() {
        let recorded = schedule_file::to_toml(&test.schedule, &results.faults, test.first_node());
        written.push(RunFolder::write(&folder.schedule(), recorded.as_bytes()));
    }
    unwritten.extend(
        written
            .into_iter()
            .filter_map(|written| Some(written.err()?.to_string())),
    );
    // Last, so that the file lists what else could not be written.
    decision::take_late_failures(&mut results, &unwritten);
    if let Err(failure) = write::store_results(folder, &results) {
        let failure = failure.to_string();
        decision::take_late_failures(&mut results, std::slice::from_ref(&failure));
        unwritten.push(failure);
    }
    Ok((results, unwritten))
}

/// Summarizes the messages of a Maelstrom program, and stores its diagram. If that fails, it is one of the `troubles`.
fn messages(
    test: &Test,
    folder: &RunFolder,
    (ops, checked): (u64, &Checked),
    troubles: &mut Vec<String>,
) -> Option<Summary> {
    test.maelstrom()?;
    let summary = Journals::of(test, folder).summarize(ops, checked.counterexample.as_ref());
    let summary = summary.map_err(|error| crate::failure::host("reading the message journals", &error));
    let stored = summary.and_then(|summary| {
        let json = serde_json::to_vec(&summary.diagram).expect("messages are plain data");
        RunFolder::write(&folder.messages(), &json).map(|()| summary)
    });
    stored.map_err(|failure| troubles.push(failure.to_string())).ok()
}

fn conditions(
    test: &Test,
    recorded: &Recorded,
    history: &History,
    faults: &[FaultRecord],
) -> Result<Vec<Condition>> {
    let after = &recorded.after;
    let missed = recorded.log.state().missed.clone();
    let mut conditions = evidence::conditions(&Observed {
        test,
        scale: TimeScale::of(test)?,
        weights: after.weights,
        history,
        faults,
        missed: &missed,
        has_stopped_early: after.broken.is_some(),
        unsent: after.unsent,
        kept_down: &after.kept_down,
        failovers: after
            .failovers
            .iter()
            .flatten()
            .filter(|change| change.cause(faults).is_some())
            .count(),
        recovery: after.recovery.as_ref().map(|recovery| &recovery.doubts[..]),
        final_reads: after.final_reads.as_deref(),
        unread: after.unread.as_ref(),
    });
    if after.interrupted.is_some() || after.broken.is_some() {
        // No option helps a run that was cut short.
        conditions
            .iter_mut()
            .for_each(|condition| condition.advice = None);
    }
    Ok(conditions)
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
