//! The fields of the results that no rule decides.

use splitbrain_reports::results::{ClaimVerdict, Counterexample, RunResults};

use super::Recording;
use super::rules::{crashes, suite};
use crate::cluster::host_load::CPU_WAIT_MAX;
use crate::history::seconds_between;
use crate::recording::{Change, Unserved};
use crate::report::responders::Scene;

pub(super) fn measurements(run: &Recording) -> RunResults {
    let (plan, facts, examined) = (&run.plan, &run.facts, &run.examined);
    let has_failovers = run.system.properties().has_leader && facts.load_start_ns.is_some();
    let first_ok_ns = facts.tally.and_then(|it| it.first_ok_ns);
    // If an element is missing at the end, or may be, it has no stable latency.
    let is_stable = examined
        .checked
        .claims
        .first()
        .is_some_and(|it| it.verdict == ClaimVerdict::Valid);
    RunResults {
        revision: RunResults::REVISION,
        seed: plan.seed,
        command: plan.command.clone(),
        system: plan.system.clone(),
        system_version: facts.version.clone(),
        build: facts.build.clone(),
        mutant: plan.mutant.clone(),
        era: run.system.properties().era.to_owned(),
        nodes: plan.cluster.nodes.clone(),
        observers: plan.cluster.observers,
        groups: plan.group_records(facts.reach.as_ref().map_or(&[], |reach| &reach.links)),
        spares: plan.faults.schedule.spares(),
        // After a violation that ended the load, the remaining faults were not to be injected.
        faults_scheduled: facts
            .early_stop
            .as_ref()
            .map_or(plan.faults.schedule.events.len(), |_| run.faults.len()),
        faults: run.faults.clone(),
        failovers: has_failovers.then_some(facts.failovers.len() as u64),
        failover_ms: Change::median_ms(&facts.failovers, &run.faults),
        first_ok_ms: first_ok_ns.map(|at| seconds_between(facts.cluster_start_ns, at) * 1e3),
        teardown_ms: facts.teardown.duration.map(|it| it.as_secs_f64() * 1e3),
        check_ms: examined.check_time.as_secs_f64() * 1e3,
        load_seconds: examined.load_seconds,
        load_end_ns: examined.load_end_ns,
        ops: examined.counts.clone(),
        latency_ms: facts.load.latency.clone(),
        availability: examined.served.fraction(),
        stable_latency_ms: is_stable.then(|| examined.run.stable_latency()).flatten(),
        read_costs: facts.read_costs.clone(),
        messages: run.messages.as_ref().map(|it| it.stats),
        counterexample: counterexample(run),
        assertions: suite::assertions(&facts.suite, &run.faults),
        ended: crashes::ended(run),
        system_error: crashes::system_error(run),
        overloaded: facts.load.cpu_wait.is_some_and(|share| share > CPU_WAIT_MAX),
        interrupted: run.is_interrupted(),
        abandoned_schedule: facts.teardown.has_abandoned_schedule,
        stalled_on_busy_host: facts.host_too_slow.is_some()
            || facts.recovery.as_ref().is_some_and(|it| it.is_host_busy)
            || facts.unserved.as_ref().is_some_and(Unserved::is_host_busy),
        ..RunResults::default()
    }
}

/// The counterexample, with the nodes that served the operations of a register.
fn counterexample(run: &Recording) -> Option<Counterexample> {
    let mut found = run.examined.checked.counterexample.clone()?;
    if let Some(history) = run.registers() {
        let (era, roles) = (
            run.system.properties().era,
            run.plan.without_other_groups(&run.nemesis),
        );
        found.answered = Scene::new(&run.plan, era, history, &run.faults, &roles).describe(&found);
    }
    Some(found)
}
