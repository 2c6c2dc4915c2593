//! Collects the conditions on which a pass depends.

use splitbrain_checker::history::History;
use splitbrain_reports::results::{Condition, FaultRecord, NemesisEvent};

use super::examine::Examined;
use super::record::Recorded;
use crate::config::test_file::Test;
use crate::config::time_scale::TimeScale;
use crate::failure::Result;
use crate::verdict::evidence::{self, Observed, condition};
use crate::verdict::{corruption, elections, reach, suite, upgrades};

pub(super) fn collect(
    test: &Test,
    recorded: &Recorded,
    examined: &Examined,
    faults: &[FaultRecord],
    nemesis: &[NemesisEvent],
) -> Result<Vec<Condition>> {
    let after = &recorded.after;
    let mut all = of_load(test, recorded, &examined.run.history, faults)?;
    all.extend(elections::condition(test, nemesis));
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
    if let Some(reach) = &after.reach {
        all.extend(reach::conditions(test, reach, faults, &recorded.file_events));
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
