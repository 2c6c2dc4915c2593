//! Watches the load until it must end, and shows its progress.

use std::sync::atomic::Ordering;
use std::time::Duration;

use splitbrain_nemesis::events::Events;
use splitbrain_nemesis::schedule::{FaultKind, Trigger};
use tokio::time::{self, Instant};

use super::live::{AFTERWARDS, Stage, TICK, ticks};
use super::progress::Snapshot;
use super::sources::Sources;

use crate::cluster::deployment::Kind;
use crate::cluster::membership::Engine;
use crate::cluster::view::View;
use crate::config::plan::Plan;
use crate::config::profile::Profile;
use crate::failure::Result;
use crate::faults::actions::ACTION_TIMEOUT;
use crate::faults::nemesis::Nemesis;
use crate::load::Load;
use crate::recording::{Event, Journal};

/// How long the load may exceed its time limit for late faults, such as a membership change that waits for a quorum.
const LATE_FAULTS: Duration = Duration::from_secs(10);

/// Why the load ended.
pub(super) enum Ended {
    /// See [`Stage::end_of_load`].
    Shortened,
    Otherwise,
}

impl Stage {
    /// Whether different digests of one version end the load.
    pub(super) fn has_diverged(&self, view: &View) -> bool {
        self.early.is_active() && !view.compared().mismatches.is_empty()
    }

    /// Whether a source of load ends the run.
    pub(super) fn poll(&self, sources: &mut Sources) -> Result<bool> {
        sources
            .iter_mut()
            .try_fold(false, |ends, source| Ok(source.poll(self)? || ends))
    }

    /// Whether more load would show nothing. The rules report the cause.
    fn is_over(&self, view: &View, load: &Load, nemesis: &Nemesis) -> Result<bool> {
        let stops_at_crash = self.plan.stops_on_violation()
            && self.early.is_active()
            && Profile::of(&self.system).stops_at_crash;
        // Until then, the conductor reports the crashes.
        let crashes = nemesis
            .is_finished()
            .then(|| self.cluster.deaths())
            .transpose()?
            .unwrap_or_default();
        let has_no_node = crashes.len() >= self.cluster.addrs().len();
        crashes
            .into_iter()
            .for_each(|crash| self.journal.record_crash(crash));
        Ok(self.has_diverged(view)
            || stops_at_crash && self.journal.has_crash()
            || nemesis.has_failed()
            || load.malformed.get().is_some()
            || has_no_node)
    }

    /// Returns when the load and the faults are complete, or after a signal, a finding or an error.
    pub(super) async fn monitor(
        &mut self,
        view: &View,
        load: &Load,
        sources: &mut Sources,
        nemesis: &Nemesis,
        changes: Option<&Engine>,
    ) -> Result<Ended> {
        let started = Instant::now();
        let unwatched = self.cluster.processes().with_unwatched_processes();
        self.journal
            .record_all((!unwatched.is_empty()).then_some(Event::Unwatched(unwatched)));
        let era = self.system.properties().era.to_owned();
        let mut interrupted = self.interrupted.clone();
        let mut ticks = ticks();
        let mut ok_before = 0;
        let mut tick_before = started;
        let mut faults_ended = None;
        let mut time_limit = self.plan.load.time_limit.0;
        let waits = longest_waits(&self.plan);
        loop {
            if faults_ended.is_none() && nemesis.is_finished() {
                faults_ended = Some(started.elapsed());
            }
            let (adapted, postponed) = self.journal.timeline();
            if let Some(adapted) = adapted.filter(|adapted| *adapted != time_limit) {
                time_limit = adapted;
                self.progress.phase(&format!(
                    "faults were rescheduled; the load now lasts {} s",
                    adapted.as_secs()
                ));
            }
            let changing = changes.map_or(Duration::ZERO, |it| it.overtime(started + time_limit));
            if started.elapsed() >= load_lasts(time_limit, postponed + waits + changing, faults_ended) {
                return Ok(Ended::Otherwise);
            }
            tokio::select! {
                _ = interrupted.wait_for(Option::is_some) => return Ok(Ended::Otherwise),
                () = self.early.violation() => return Ok(Ended::Otherwise),
                () = time::sleep_until(started + time_limit), if started.elapsed() < time_limit => {}
                now = ticks.tick() => {
                    self.record_findings(view, load);
                    let tally = self.pen.tally();
                    // The first tick is immediate, which would give an infinite rate.
                    let seconds = now.duration_since(tick_before).max(TICK).as_secs_f64();
                    let elapsed = started.elapsed();
                    let extension = if self.plan.load.has_derived_time_limit { postponed } else { Duration::ZERO };
                    self.progress.show(&Snapshot {
                        elapsed,
                        left: (time_limit + extension).saturating_sub(elapsed),
                        may_last_longer: self.plan.faults.is_paced && self.plan.load.has_derived_time_limit && faults_ended.is_none(),
                        ok_per_second: (tally.ok - ok_before) as f64 / seconds,
                        is_driverless: self.plan.is_driverless(),
                        ok: tally.ok,
                        info: tally.info,
                        leaders: view.has_leader.then(|| view.leaders()),
                        era: era.clone(),
                        faults: active_faults(&self.journal, changes),
                    });
                    (ok_before, tick_before) = (tally.ok, now);
                    // A fault is logged only when its injection is complete, and may silence the nodes before that.
                    let is_silent = view.is_silent();
                    if !load.events.get().is_some_and(Events::is_injecting) && self.journal.facts().faults.is_empty() {
                        view.fell_silent.store(is_silent, Ordering::Relaxed);
                    }
                    let cannot_change = changes.is_some_and(|it| it.error().is_some());
                    // A crashed node is not restarted, so a change that needs it never completes.
                    let is_blocked = elapsed >= time_limit
                        && changes.is_some_and(Engine::is_replacing_servers)
                        && self.journal.has_crash();
                    if self.end_of_load.as_ref().is_some_and(|file| file.exists()) {
                        nemesis.drain();
                        if nemesis.is_finished() && !changes.is_some_and(Engine::is_replacing_servers) {
                            return Ok(Ended::Shortened);
                        }
                    }
                    if self.poll(sources)? || cannot_change || is_blocked || self.is_over(view, load, nemesis)? {
                        return Ok(Ended::Otherwise);
                    }
                }
            }
        }
    }
}

/// The faults for the status line. The journal has a membership fault only once its change is complete.
fn active_faults(journal: &Journal, changes: Option<&Engine>) -> Vec<String> {
    let mut faults = journal.active();
    let is_changing = changes.is_some_and(Engine::is_replacing_servers);
    if is_changing
        && !faults
            .iter()
            .any(|it| it.starts_with(FaultKind::Membership.name()))
    {
        faults.push("membership change".to_owned());
    }
    faults
}

/// The duration of the load: its time limit, extended within a bound until the faults have ended. The time by which all
/// faults were `postponed` does not count against that bound.
fn load_lasts(time_limit: Duration, postponed: Duration, faults_ended: Option<Duration>) -> Duration {
    let latest = time_limit + postponed + splitbrain_clock::real(LATE_FAULTS);
    let end = faults_ended.map_or(latest, |after| after + AFTERWARDS);
    end.clamp(time_limit, latest)
}

/// How long the schedule may wait for its triggers, actions and commands in total.
fn longest_waits(plan: &Plan) -> Duration {
    let schedule = &plan.faults.schedule;
    if let Some(timeout) = Kind::of(plan).fault_timeout {
        return timeout * schedule.events.len() as u32;
    }
    let actions = schedule
        .events
        .iter()
        .filter(|fault| fault.variant.kind() == FaultKind::Action);
    Duration::from_millis(schedule.triggers().map(Trigger::wait_ms).sum())
        + ACTION_TIMEOUT * 2 * actions.count() as u32
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn faults_that_waited_for_the_load_have_as_much_time_as_others() {
        let seconds = Duration::from_secs;
        let lasts =
            |postponed, ended: Option<u64>| load_lasts(seconds(20), seconds(postponed), ended.map(seconds));
        assert_eq!(lasts(0, Some(15)), seconds(20));
        assert_eq!(lasts(0, Some(24)), seconds(26));
        assert_eq!(lasts(0, None), seconds(30));
        assert_eq!(lasts(7, Some(34)), seconds(36));
        assert_eq!(lasts(7, None), seconds(37));
    }
}
