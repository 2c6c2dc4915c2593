//! Collects the conditions on which a pass depends.

use std::time::Duration;

use splitbrain_checker::history::History;
use splitbrain_reports::results::{Condition, FaultRecord, NemesisEvent};

use super::examine::Examined;
use super::record::Recorded;
use crate::config::test_file::Test;
use crate::config::time_scale::TimeScale;
use crate::failure::Result;
use crate::verdict::evidence::{self, Observed, condition};
use crate::verdict::{corruption, elections, group_failovers, one_way, reach, suite, upgrades};

/// Also records in `faults` which had no effect.
pub(super) fn collect(
    test: &Test,
    recorded: &Recorded,
    examined: &Examined,
    faults: &mut [FaultRecord],
    nemesis: &[NemesisEvent],
) -> Result<Vec<Condition>> {
    let after = &recorded.after;
    let mut all = of_load(test, recorded, &examined.run.history, faults)?;
    all.extend(elections::condition(test, nemesis));
    if after.interrupted.is_none() && after.broken.is_none() {
        all.extend(group_failovers::conditions(test, faults, nemesis)?);
        let changes = after.failovers.as_deref().unwrap_or_default();
        all.extend(one_way::failover(
            (test, &TimeScale::of(test)?),
            faults,
            changes,
            nemesis,
        ));
    }
    if after.is_shortened {
        let problem = "the budget of its hunt ended the load early".to_owned();
        all.push(condition(evidence::LOAD_COMPLETED, "", &[problem], || {
            "raise --budget".to_owned()
        }));
    }
    if test.has_eventual_counter() && after.final_reads.is_some() {
        let advice = || {
            "raise --op-timeout, run fewer faults at a time as `splitbrain hunt` does, or use --workload set"
                .to_owned()
        };
        let met = "the total would have exposed a duplicated increment";
        all.push(condition(
            "duplicates-detectable",
            met,
            after.blind_spot.as_slice(),
            advice,
        ));
    }
    all.extend(suite::conditions(test, &after.suite, faults));
    if let Some(required) = test.availability {
        let met = "enough requests succeeded without waiting for a fault to end";
        let advice = || {
            format!(
                "give a --fault-time longer than --op-timeout (now {}), and enough --concurrency for the rate",
                test.op_timeout
            )
        };
        all.push(condition(
            "availability-tested",
            met,
            examined.served.doubt(required).as_slice(),
            advice,
        ));
    }
    if let Some(result @ (Ok(done) | Err(done))) = &recorded.log.state().control {
        let advice = || "run `splitbrain doctor` on the system, and correct what it reports".to_owned();
        all.push(condition(
            evidence::CONTROL_APPLIED,
            done,
            result.clone().err().as_slice(),
            advice,
        ));
    }
    let observed = reach::Observed {
        test,
        reach: &after.reach.clone().unwrap_or_default(),
        files: &recorded.file_events,
        history: &examined.run.history,
    };
    observed.mark_ineffective(faults);
    if after.reach.is_some() {
        all.extend(observed.conditions(faults));
        all.extend(upgrades::condition(test, &recorded.log.state().effects));
        all.extend(corruption::was_read(&recorded.corrupted_files));
    }
    all.retain(|condition| examined.covers_clients(test) || !condition.name.starts_with("served"));
    Ok(all)
}

fn of_load(
    test: &Test,
    recorded: &Recorded,
    history: &History,
    faults: &[FaultRecord],
) -> Result<Vec<Condition>> {
    let after = &recorded.after;
    let missed = recorded.log.state().missed.clone();
    let changes = after.failovers.iter().flatten();
    let delays: Vec<Duration> = changes.filter_map(|it| it.after_healing(faults)).collect();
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
        failovers: delays.iter().filter(|delay| delay.is_zero()).count(),
        recovery: after.recovery.as_ref().map(|recovery| &recovery.doubts[..]),
        final_reads: after.final_reads.as_deref(),
        unread: after.unread.as_ref(),
    });
    if let Some(failover) = conditions.iter_mut().find(|it| it.name == evidence::FAILOVER) {
        explain_late_election(failover, &delays);
    }
    if after.interrupted.is_some() || after.broken.is_some() {
        // No option helps a run that was cut short.
        conditions
            .iter_mut()
            .for_each(|condition| condition.advice = None);
    }
    Ok(conditions)
}

/// Amends the `failover` condition if every election came after the healing of its fault, by these `delays`. The system may be
/// slow, or may need its old leader.
fn explain_late_election(failover: &mut Condition, delays: &[Duration]) {
    let Some(delay) = delays.iter().min().filter(|delay| !delay.is_zero()) else {
        return;
    };
    failover.detail = format!(
        "the leader changed only {:.1} s after a fault was healed, so a failover without the old leader is unconfirmed",
        delay.as_secs_f64()
    );
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_election_after_the_healing_prevents_a_pass() {
        for (delays_ms, detail) in [
            (vec![], "none"),
            (vec![5_000], "only 5.0 s after"),
            (vec![5_000, 500], "only 0.5 s after"),
        ] {
            let mut failover = condition(evidence::FAILOVER, "met", &["none".to_owned()], String::new);
            let delays: Vec<Duration> = delays_ms.into_iter().map(Duration::from_millis).collect();
            explain_late_election(&mut failover, &delays);
            assert!(failover.prevents_pass(), "{delays:?}");
            assert!(failover.detail.contains(detail), "{}", failover.detail);
        }
    }

    #[test]
    fn one_election_during_a_fault_is_enough() {
        let mut failover = condition(evidence::FAILOVER, "met", &[], String::new);
        explain_late_election(&mut failover, &[Duration::from_secs(5), Duration::ZERO]);
        assert!(failover.met && failover.detail == "met");
    }
}
