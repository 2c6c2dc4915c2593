//! From what a run recorded to its assessment, its verdict and its files.

mod files;
mod system_findings;

use splitbrain_checker::versions::Writes;
use splitbrain_reports::assessment::{Gap, Limit};
use splitbrain_reports::results::{ClaimVerdict, NemesisEvent, RunResults, RunVerdict};
use splitbrain_systems::System;

use super::examine::{Examined, examine};
use super::record::Recorded;
use super::rules::ClusterRules;
use super::{conditions, notes};
use crate::check::leases::Tolerance;
use crate::check::results::latency_ms;
use crate::check::sessions;
use crate::cluster::clocks;
use crate::cluster::crashes::{self, Symptoms};
use crate::cluster::replicas::Comparison;
use crate::config::test_file::Test;
use crate::failure::Result;
use crate::faults::failovers;
use crate::history::{read_nemesis, seconds_between};
use crate::output;
use crate::report::cause;
use crate::report::messages::Summary;
use crate::report::scenario::describe_faults;
use crate::store::{RunDirectory, secrets};
use crate::verdict::acceleration::{Acceleration, FasterRun};
use crate::verdict::decision::{self, Stakes};
use crate::verdict::service::Unserved;
use crate::verdict::{corruption, disk_errors, exits, findings, known_bugs, limits};

/// Checks what was recorded and writes the files of the run. Errors in writing are returned beside the results: they keep a run
/// from passing, but hide no violation. `faster_run` is the run that this one repeats.
pub(super) fn conclude(
    test: &Test,
    directory: &RunDirectory,
    recorded: &Recorded,
    (faster_run, more_notes): (Option<&FasterRun>, Vec<String>),
) -> Result<(RunResults, Vec<String>)> {
    let mut conclusion = Conclusion::check_history(test, directory, recorded)?;
    conclusion.check_cluster();
    conclusion.check_suite();
    conclusion.add_system_errors();
    conclusion.add_evidence()?;
    conclusion.add_gaps()?;
    conclusion.add_limits();
    conclusion.qualify();
    conclusion.decide(faster_run);
    conclusion.add_measurements();
    conclusion.add_notes(faster_run.map(FasterRun::note).into_iter().chain(more_notes));
    conclusion.explain();
    Ok(conclusion.store())
}

/// The results of a run while they are derived, and their sources.
struct Conclusion<'a> {
    test: &'a Test,
    system: &'static dyn System,
    directory: &'a RunDirectory,
    recorded: &'a Recorded,
    examined: Examined,
    replicas: Comparison,
    nemesis: Vec<NemesisEvent>,
    messages: Option<Summary>,
    acceleration: Option<Acceleration>,
    leases: Option<Tolerance>,
    /// The errors in reading and writing the run's files.
    file_errors: Vec<String>,
    results: RunResults,
}

impl<'a> Conclusion<'a> {
    fn check_history(test: &'a Test, directory: &'a RunDirectory, recorded: &'a Recorded) -> Result<Self> {
        if !test.is_driverless() {
            output::note("checking the history");
        }
        let (after, speed) = (&recorded.after, test.speed.factor());
        let mut results = initial_results(test);
        let assessment = &mut results.assessment;
        assessment.errors.clone_from(&after.troubles);
        let mut examined = examine(test, directory, recorded, &mut assessment.errors);
        let mut checked = std::mem::take(&mut examined.checked);
        sessions::qualify(&mut checked.claims, test);
        assessment.findings = findings::of_claims(&checked.claims);
        // Diverged replicas become a claim of the cluster.
        if let (Some(broken), None) = (&after.broken, &after.replicas.difference) {
            assessment.errors.extend(broken.unconfirmed_by(&checked.claims));
            assessment.findings.extend(broken.undecided_by(&checked.claims));
        }
        assessment.gaps.extend(after.client_gaps.clone());
        if test.stops_when_decided && after.broken.is_some() {
            assessment.gaps.push(stopped_early("violation"));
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
            leases: Tolerance::of_run(test, directory.path()),
            acceleration: (speed > 1).then(|| Acceleration::new(speed, after.demand.unwrap_or_default())),
            results: RunResults {
                claims: checked.claims,
                counterexample: checked.counterexample,
                faults: recorded.log.faults(),
                interrupted: after.interrupted.is_some(),
                groups: test.group_records(after.reach.as_ref().map_or(&[], |reach| &reach.links)),
                ..results
            },
        })
    }

    fn check_cluster(&mut self) {
        let rules = ClusterRules {
            test: self.test,
            recorded: self.recorded,
            assessment: &mut self.results.assessment,
            claims: &mut self.results.claims,
        };
        rules.check(&self.examined, &self.replicas, &self.nemesis);
        match self
            .test
            .maelstrom()
            .map(|_| self.summarize_messages())
            .transpose()
        {
            Ok(messages) => self.messages = messages,
            Err(failure) => self.results.assessment.errors.push(failure.to_string()),
        }
    }

    /// Adds the undecided claims and the conditions that were not met.
    fn add_gaps(&mut self) -> Result<()> {
        let (after, results) = (&self.recorded.after, &mut self.results);
        let mut evidence = conditions::collect(
            self.test,
            self.recorded,
            &self.examined,
            &mut results.faults,
            &self.nemesis,
        )?;
        let acceleration = self.acceleration.as_ref();
        evidence.extend(
            acceleration
                .filter(|_| after.demand.is_some())
                .map(Acceleration::condition),
        );
        let mut gaps = std::mem::take(&mut results.assessment.gaps);
        for unmet in evidence.iter().filter(|it| !it.met) {
            let (name, detail, advice) = (&unmet.name, &unmet.detail, unmet.advice.clone());
            match unmet.required {
                true => gaps.push(Gap::new(name, detail, advice)),
                false => results
                    .assessment
                    .limits
                    .push(Limit::of_run(name, detail, advice)),
            }
        }
        if let Some(starved) = acceleration.and_then(|it| it.explain_starvation(&mut evidence)) {
            // A later run that sustains its speed closes only the gaps that starvation can cause.
            gaps.retain(|gap| gap.name == crate::verdict::evidence::TARGETS_RUNNING);
            gaps.insert(0, starved);
        }
        let mut gaps = findings::gaps(&results.claims, gaps, results.interrupted);
        // That the history was not read explains every other gap.
        if let Some(shortage) = &self.examined.shortage {
            gaps = vec![Gap::new(
                crate::verdict::evidence::HISTORY_CHECKED,
                shortage,
                None,
            )];
        }
        (results.assessment.gaps, results.evidence) = (gaps, evidence);
        Ok(())
    }

    fn add_limits(&mut self) {
        let (test, all) = (self.test, &mut self.results.assessment.limits);
        all.splice(0..0, limits::of_test(test));
        all.extend(self.leases.as_ref().and_then(|it| it.limit(test)));
        all.extend(clocks::io_uring_limit());
        all.extend(clocks::stall_limit(test));
        all.extend(clocks::drift_limit(test));
        all.extend(crashes::unwatched_limit(&self.recorded.log.state().unwatched));
        all.extend(limits::of_http());
        all.extend(limits::of_replaced_keys(test, self.examined.counts.total));
        all.extend(limits::of_counter(test, self.examined.counts.info));
        if test.has_own_workload() {
            all.extend(secrets::short_secret_limit());
        }
        all.extend(limits::of_failed_loads(
            &self.recorded.log.state().effects,
            &self.results.faults,
            &self.recorded.deaths,
            |node| cause::exit_ns(node, self.results.load_end_ns, &self.nemesis),
        ));
        all.extend(limits::of_libfaketime(&self.recorded.log.state().effects));
        all.extend(disk_errors::restart_limit(&self.recorded.log.state().effects));
        if self.recorded.after.weights != test.weights() {
            all.push(Limit::of_configuration(
                "cas",
                "the system has no cas, so none was sent",
                None,
            ));
        }
    }

    /// Derives the verdict and its reason. Faults that remain in effect come first in it.
    fn decide(&mut self, faster_run: Option<&FasterRun>) {
        let (recorded, results) = (self.recorded, &mut self.results);
        faster_run.inspect(|run| run.carry_over(&mut results.assessment));
        let effective = results.faults.iter().filter(|it| it.rejection.is_none()).count();
        let idle = results.faults.iter().filter(|it| it.no_effect.is_some()).count();
        let stakes = Stakes::of(self.system, effective.saturating_sub(idle));
        (results.verdict, results.reason) =
            decision::decide(&results.assessment, results.claims.len(), stakes);
        if results.verdict == RunVerdict::Pass && idle > 0 {
            results.reason += &format!("; {idle} more had no effect");
        }
        if recorded.after.is_out_of_space {
            (results.system_error, results.ended) = (None, Vec::new());
        }
        results
            .system_error
            .take_if(|_| results.verdict != RunVerdict::HarnessError);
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
        results.build = Some(recorded.build.clone());
        results.mutant.clone_from(&self.test.mutant);
        results.first_ok_ms = first_ok_ns.map(|at| seconds_between(after.cluster_start_ns, at) * 1e3);
        results.teardown_ms = Some(recorded.teardown.as_secs_f64() * 1e3);
        results.check_ms = examined.check_time.as_secs_f64() * 1e3;
        results.load_seconds = examined.load_seconds;
        results.load_end_ns = examined.load_end_ns;
        results.ops = examined.counts.clone();
        results.latency_ms = latency_ms(after.latencies.all());
        results.availability = examined.served.fraction();
        results.read_costs.clone_from(&after.read_costs);
        results.overloaded = after
            .cpu_wait
            .is_some_and(|share| share > crate::cluster::host_load::CPU_WAIT_MAX);
        results.messages = self.messages.as_ref().map(|messages| messages.stats);
        results.abandoned_schedule = self.recorded.has_abandoned_schedule;
        results.stalled_on_busy_host = after.recovery.as_ref().is_some_and(|it| it.is_host_busy)
            || after.unserved.as_ref().is_some_and(Unserved::is_host_busy);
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

    fn add_notes(&mut self, more: impl Iterator<Item = String>) {
        let (test, recorded, results) = (self.test, self.recorded, &mut self.results);
        let faketime = clocks::faketime_hint(test, results);
        results.hints = notes::hints(test, recorded);
        results.hints.extend(faketime);
        results.statistics = notes::statistics(test, recorded, &self.examined, self.replicas.compared);
        let mut notes = results.statistics.clone();
        notes.extend(notes::notes(test, recorded, &self.examined, &results.hints));
        notes.extend(exits::notes(&recorded.exits));
        notes.extend(self.acceleration.iter().map(|it| it.note(results.load_seconds)));
        notes.extend(describe_faults(results, &test.schedule).map(|it| format!("events: {it}")));
        if results.verdict == RunVerdict::Unknown && !results.interrupted {
            notes.extend(recorded.after.symptoms.iter().filter_map(Symptoms::exit));
            let gaps = &results.assessment.gaps;
            if !gaps.is_empty() && gaps.iter().all(|gap| gap.name == findings::UNDECIDED) {
                notes.push(notes::undecided());
            }
        }
        notes.extend(self.messages.iter().flat_map(Summary::notes).chain(more));
        results.notes = notes;
    }

    /// Names the corrupted nodes that may be involved in a finding, and the known bugs that it fits.
    fn explain(&mut self) {
        let results = &mut self.results;
        let anomaly_ns = cause::first_anomaly_ns(results, &self.nemesis);
        corruption::attribute(results, &self.recorded.corrupted, anomaly_ns);
        known_bugs::attribute(self.test, results);
    }
}

/// The gap of a run that ended at its first `event`. It does not show that another bug is fixed.
fn stopped_early(event: &str) -> Gap {
    let advice = "pass --stop-on-violation=false to look for further bugs".to_owned();
    Gap::new(
        "stopped-early",
        format!("the run ended at its first {event}"),
        Some(advice),
    )
}

/// The fields of the results that the configuration determines.
pub(super) fn initial_results(test: &Test) -> RunResults {
    RunResults {
        seed: test.seed,
        command: test.command.clone(),
        system: test.system.clone(),
        era: test
            .system()
            .map_or_else(|_| String::new(), |system| system.properties().era.to_owned()),
        nodes: test.nodes.clone(),
        observers: test.observers,
        groups: test.group_records(&[]),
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
