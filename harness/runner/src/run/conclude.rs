//! From what a run recorded to its assessment, its verdict and its files.

use splitbrain_checker::consistency::Consistency;
use splitbrain_checker::history::Action;
use splitbrain_checker::versions::Writes;
use splitbrain_reports::assessment::{Gap, Limit, MissedWrites};
use splitbrain_reports::results::{
    Claim, ClaimVerdict, JOINT, NemesisEvent, RunResults, RunVerdict, SystemError,
};
use splitbrain_systems::System;

use super::examine::{Examined, examine};
use super::record::Recorded;
use super::rules::{ClusterRules, OUT_OF_SPACE};
use super::{capture, conditions, notes};
use crate::check::leases::Tolerance;
use crate::check::results::latency_ms;
use crate::check::sessions;
use crate::cluster::clocks;
use crate::cluster::crashes::{self, Crash, Symptoms};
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
use crate::suite::FORBIDDEN_LOG;
use crate::verdict::acceleration::{Acceleration, FasterRun};
use crate::verdict::decision::{self, Stakes};
use crate::verdict::service::Unserved;
use crate::verdict::{corruption, disk_errors, exits, findings, limits, suite};

/// Checks what was recorded and writes the files of the run. Errors in writing are returned beside the results: they keep a run
/// from passing, but hide no violation. `faster_run` is the run that this one repeats.
pub(super) fn conclude(
    test: &Test,
    directory: &RunFolder,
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
    directory: &'a RunFolder,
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
    fn check_history(test: &'a Test, directory: &'a RunFolder, recorded: &'a Recorded) -> Result<Self> {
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

    /// Summarizes the messages of a Maelstrom program, and stores their diagram.
    fn summarize_messages(&self) -> Result<Summary> {
        let summary = Journals::of(self.test, self.directory)
            .summarize(self.examined.counts.total, self.results.counterexample.as_ref())
            .map_err(|error| crate::failure::host("reading the message journals", &error))?;
        let json = serde_json::to_vec(&summary.diagram).expect("messages are plain data");
        RunFolder::write(&self.directory.messages(), &json).map(|()| summary)
    }

    /// The directories that messages may name, and that differ between the runs of one bug.
    fn directories(&self) -> Vec<std::path::PathBuf> {
        let run = std::path::absolute(self.directory.path()).ok();
        let system = self.test.spec().map(|spec| spec.folder.clone());
        run.into_iter().chain(system).collect()
    }

    fn check_suite(&mut self) {
        let directories = self.directories();
        let (outcome, results) = (&self.recorded.after.suite, &mut self.results);
        results.assertions = suite::assertions(outcome, &results.faults);
        let claims = suite::claims(&self.test.system, &results.assertions);
        let failed = [results.assertions.as_slice(), &outcome.other_lines].concat();
        let violations = failed.iter().filter_map(|it| Some((it, it.violation.as_ref()?)));
        let found = findings::of_claims(&suite::claims(&self.test.system, &failed));
        for (mut finding, (assertion, violation)) in found.into_iter().zip(violations) {
            finding.time_ns = Some(violation.at_ns);
            // One pattern can match the lines of several bugs.
            let line = output::without_path_delimiters(&violation.details, &directories);
            finding.message = (assertion.kind == FORBIDDEN_LOG).then(|| output::normalized(&line));
            finding.node = self
                .test
                .all_nodes()
                .into_iter()
                .find(|node| *node == violation.place);
            results.assessment.findings.push(finding);
        }
        results
            .assessment
            .findings
            .extend_from_slice(&outcome.dropped_lines);
        if self.test.stop_on_violation && failed.iter().any(|it| it.violation.is_some()) {
            let gap = stopped_early("failed assertion or forbidden line");
            results.assessment.gaps.push(gap);
        }
        results.claims.extend(claims);
        let errors = &mut results.assessment.errors;
        errors.extend(outcome.error.clone().filter(|it| !errors.contains(it)));
    }

    /// Adds the crashes, a corrupt response, and the nodes that did not start.
    fn add_system_errors(&mut self) {
        let directories = self.directories();
        let (after, results) = (&self.recorded.after, &mut self.results);
        let crashed = crashed(self.recorded);
        results.ended = crashed.iter().map(|(ended, _)| ended.clone()).collect();
        for mut finding in crate::verdict::crashes::of_crashes(&crashed, &directories) {
            finding.time_ns = finding
                .node
                .as_ref()
                .and_then(|node| cause::exit_ns(node, &self.nemesis));
            if after.is_out_of_space {
                finding.mark_unconfirmed(OUT_OF_SPACE);
            }
            results.assessment.findings.push(finding);
        }
        results.assessment.findings.extend(after.corrupt_response.clone());
        results
            .assessment
            .warnings
            .extend(exits::warnings(&self.recorded.exits));
        results.system_error = match (results.ended.is_empty(), &after.corrupt_response) {
            (false, _) => Some(SystemError::Crash),
            (true, Some(_)) => Some(SystemError::MalformedResponse),
            (true, None) => after.system_error,
        };
        if results.system_error == Some(SystemError::NoStart) {
            let exits = after.symptoms.iter().filter_map(Symptoms::exit);
            results.assessment.errors.splice(0..0, exits);
            results.ended = after.symptoms.iter().map(Symptoms::as_unready).collect();
        }
    }

    /// Adds the node, the server's errors and the number of lost writes to the findings about the history.
    fn add_evidence(&mut self) -> Result<()> {
        let (results, history) = (&mut self.results, &self.examined.run.history);
        if let (Some(found), None) = (&mut results.counterexample, self.test.ops()) {
            let roles = self.test.without_other_groups(&self.nemesis);
            found.answered =
                Scene::new(self.test, &results.era, history, &results.faults, &roles).describe(found);
        }
        // Their reads are never stale, so they show whether a write that another mode missed still exists.
        let is_linearizable =
            |it: &&Claim| it.verdict == ClaimVerdict::Valid && it.claim == Consistency::Linearizable.name();
        let linearizable = Vec::from_iter(
            results
                .claims
                .iter()
                .filter(is_linearizable)
                .map(|it| it.read_mode.as_str()),
        );
        for finding in &mut results.assessment.findings {
            let Some(claim) = results.claims.iter().find(|claim| finding.is_about(claim)) else {
                continue;
            };
            finding
                .evidence
                .extend(self.recorded.after.update_errors.quote(&claim.shown_by));
            if self.leases.is_some() && !claim.shown_by.is_empty() {
                finding
                    .evidence
                    .push("the durations shown are reduced by the tolerance for clock skew".to_owned());
            }
            if let Some(culprit) = claim.shown_by.iter().find(|op| op.culprit) {
                let op = history.position(culprit.index).and_then(|at| history.ops.get(at));
                let register = op.filter(|_| self.test.ops().is_none());
                finding
                    .evidence
                    .extend(register.and_then(|read| findings::possible_repetition(history, read)));
                finding.operation = register.map(|op| register_operation(op.action).to_owned());
                let modes = [&linearizable[..], &[claim.read_mode.as_str()]]
                    .concat()
                    .join(JOINT);
                finding.missed_writes =
                    findings::missed_writes(history, &modes).filter(|_| self.test.ops().is_none());
                if finding.missed_writes == Some(MissedWrites::Survived)
                    && !linearizable.is_empty()
                    && claim.anomaly.as_deref() == Some("lost-write")
                {
                    finding.summary +=
                        "; later reads returned missed writes, so they are not lost from every read mode";
                }
                let is_routed = self.system.properties().driver.routes_requests();
                let node = op.and_then(|op| op.served_by.or(op.node.filter(|_| !is_routed)));
                finding.node = node.and_then(|node| history.nodes.get(usize::from(node.0)).cloned());
            }
        }
        // If a linearizable read mode holds, a reused version shows wrong numbers and no loss.
        let has_all_writes = !linearizable.is_empty();
        let mut violations = results.assessment.findings.iter_mut();
        if let Some(first) = violations.find(|it| it.verdict() == RunVerdict::Violation)
            && self.test.ops().is_none()
            && !has_all_writes
        {
            let loss = self.examined.lost_writes(self.test)?;
            if !loss.is_empty() {
                first.missed_writes = Some(MissedWrites::Lost);
            }
            first.summary.insert_str(0, &loss);
        }
        Ok(())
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
        all.extend(self.recorded.after.client_exception.clone());
        if test.has_own_workload() {
            all.extend(secrets::short_secret_limit());
        }
        all.extend(limits::of_failed_loads(
            &self.recorded.log.state().effects,
            &self.results.faults,
            &self.recorded.deaths,
            |node| cause::exit_ns(node, &self.nemesis),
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

    /// Marks the findings for which the system may not be responsible as unconfirmed.
    fn qualify(&mut self) {
        let RunResults {
            assessment,
            claims,
            faults,
            system_error,
            ended,
            ..
        } = &mut self.results;
        let excuse = unpromised(
            self.system,
            decision::byzantine_nodes(faults),
            self.test.layout().voters,
        );
        if let Some(why) = excuse.or_else(|| self.messages.as_ref()?.misnamed()) {
            let why = format!("no guarantee applies: {why}");
            assessment
                .findings
                .iter_mut()
                .for_each(|it| it.mark_unconfirmed(&why));
            // A crash can make the nemesis fail too.
            if !self.recorded.deaths.is_empty() {
                let gaps = assessment
                    .errors
                    .drain(..)
                    .map(|error| Gap::new("no-guarantee", error, None));
                assessment.gaps.extend(gaps);
            }
            assessment.limits.push(Limit::of_run("no-guarantee", why, None));
        }
        disk_errors::qualify(&mut assessment.findings, &self.recorded.log.state().effects);
        if let Some(problem) = clocks::bypassed() {
            assessment
                .findings
                .iter_mut()
                .for_each(|it| it.mark_unconfirmed(&problem));
            assessment
                .errors
                .insert(0, format!("{problem}; use --speed 1 without clock faults"));
            self.acceleration
                .iter_mut()
                .for_each(|it| it.note_bypass(problem.clone()));
            (*system_error, *ended) = (None, Vec::new());
        } else if let Some(acceleration) = &mut self.acceleration {
            acceleration.qualify(assessment, claims);
        }
        decision::withhold_claims(assessment, claims);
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
        let mut notes = notes::notes(
            test,
            recorded,
            &self.examined,
            self.replicas.compared,
            &results.hints,
        );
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

    /// Names the corrupted nodes that may be involved in a finding.
    fn explain(&mut self) {
        let results = &mut self.results;
        let anomaly_ns = cause::first_anomaly_ns(results, &self.nemesis);
        corruption::attribute(results, &self.recorded.corrupted, anomaly_ns);
    }

    fn store(mut self) -> (RunResults, Vec<String>) {
        let (test, directory, run) = (self.test, self.directory, &self.examined.run);
        let mut results = secrets::masked_results(self.results);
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
            let json = secrets::masked_document(json).to_string();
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
        decision::add_late_errors(&mut results, &self.file_errors);
        if let Err(failure) = write::store_results(directory, &results) {
            let failure = failure.to_string();
            decision::add_late_errors(&mut results, std::slice::from_ref(&failure));
            self.file_errors.push(failure);
        }
        (results, self.file_errors)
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
            .map_or_else(|_| String::new(), |system| system.era().to_owned()),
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

fn register_operation(action: Action) -> &'static str {
    match action {
        Action::Read => "read",
        Action::Write { .. } => "write",
        Action::Cas { .. } => "cas",
    }
}

/// The nodes that crashed. A server that exited cleanly counts only if the cluster then stopped serving.
fn crashed(recorded: &Recorded) -> Vec<Crash> {
    let (after, deaths) = (&recorded.after, &recorded.deaths);
    let statuses = deaths.iter().map(|death| Some(death.status));
    let mut crashed: Vec<Crash> = crashes::ended(deaths).into_iter().zip(statuses).collect();
    let doubts = after.recovery.iter().flat_map(|recovery| &recovery.doubts);
    let has_stopped = doubts.chain(after.final_reads.iter().flatten()).next().is_some()
        || after.unserved.as_ref().is_some_and(Unserved::has_refusals);
    if crashed.is_empty() && has_stopped {
        crashed.extend(after.symptoms.iter().filter_map(Symptoms::as_crash));
        crashed.retain(|(ended, _)| !recorded.corrupted.contains(&ended.node));
    }
    crashed
}
