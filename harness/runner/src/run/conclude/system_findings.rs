//! The findings of a run besides its violated claims, and the evidence and the caveats of all findings.

use splitbrain_checker::consistency::Consistency;
use splitbrain_checker::history::Action;
use splitbrain_reports::assessment::{Gap, Limit, MissedWrites};
use splitbrain_reports::results::{Claim, ClaimVerdict, JOINT, RunResults, RunVerdict, SystemError};

use super::{Conclusion, stopped_early};
use crate::cluster::clocks;
use crate::cluster::crashes::{self, Crash, Symptoms};
use crate::config::unpromised;
use crate::failure::Result;
use crate::output;
use crate::report::cause;
use crate::report::responders::Scene;
use crate::run::record::Recorded;
use crate::run::rules::OUT_OF_SPACE;
use crate::store::system_files;
use crate::suite::FORBIDDEN_LOG;
use crate::verdict::service::Unserved;
use crate::verdict::{decision, disk_errors, findings, suite};

impl Conclusion<'_> {
    /// The directories that messages may name, and that differ between the runs of one bug.
    fn directories(&self) -> Vec<std::path::PathBuf> {
        let run = std::path::absolute(self.directory.path()).ok();
        let system = self.test.spec().map(|spec| spec.folder.clone());
        run.into_iter().chain(system).collect()
    }

    pub(super) fn check_suite(&mut self) {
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
    pub(super) fn add_system_errors(&mut self) {
        let directories = self.directories();
        let (after, results) = (&self.recorded.after, &mut self.results);
        let crashed = crashed(self.recorded);
        let exits = Vec::from_iter(crashed.iter().map(|(ended, _)| ended));
        if after.load_start_ns.is_none()
            && let Some(error) = system_files::start_error(self.test, &exits)
        {
            results.assessment.errors.insert(0, error);
            return;
        }
        results.ended = crashed.iter().map(|(ended, _)| ended.clone()).collect();
        for mut finding in crate::verdict::crashes::of_crashes(&crashed, &directories) {
            finding.time_ns = finding
                .node
                .as_ref()
                .and_then(|node| cause::exit_ns(node, results.load_end_ns, &self.nemesis));
            if after.is_out_of_space {
                finding.mark_unconfirmed(OUT_OF_SPACE);
            }
            results.assessment.findings.push(finding);
        }
        results.assessment.findings.extend(after.corrupt_response.clone());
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
    pub(super) fn add_evidence(&mut self) -> Result<()> {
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
            findings::add_loss(first, &self.examined.lost_writes(self.test)?);
        }
        Ok(())
    }

    /// Marks the findings for which the system may not be responsible as unconfirmed.
    pub(super) fn qualify(&mut self) {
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
            let have_faults_begun =
                self.test.schedule.events.is_empty() || !self.recorded.log.faults().is_empty();
            acceleration.qualify(assessment, claims, have_faults_begun);
        }
        decision::withhold_claims(assessment, claims);
    }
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
