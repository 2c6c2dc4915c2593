//! The clock of each node, and the means by which faults skew it.

use std::path::{Path, PathBuf};

use splitbrain_clock::Clock;
use splitbrain_nemesis::network::Namespace;
use splitbrain_nemesis::process::{ClockControl, find_faketime};
use splitbrain_nemesis::schedule::FaultVariant;
use splitbrain_nemesis::schedule::{DRIFT, FaultKind};
use splitbrain_reports::assessment::{FindingKind, Limit};
use splitbrain_reports::results::{RunResults, SystemError};
use splitbrain_systems::Clocks;

use crate::config::test_file::Test;
use crate::failure::{Failure, Result, host};

/// The directory of the control sockets and the virtual clocks. It is in the sandbox's own `/run`, whose paths are short
/// enough for sockets.
pub(crate) const CLOCKS: &str = "/run/clocks";

/// Prepares the clock of a node, and returns its control. `path` is the node's own in [`CLOCKS`].
pub(super) fn prepare(
    test: &Test,
    path: PathBuf,
    namespace: &Namespace,
    has_faults: bool,
) -> Result<Option<ClockControl>> {
    let failed = |error| host("preparing a clock", &error);
    let skews_virtual = has_faults && test.skews_virtual_clocks();
    // Every node of a traced run gets one, because that also gives it a tracer thread of its own.
    if splitbrain_clock::is_virtual() {
        let clock = Clock::create(
            Path::new(CLOCKS),
            namespace.number().map_err(failed)?,
            skews_virtual,
        )
        .map_err(failed)?;
        // A reading by our supervisor or Maelstrom host must not confirm a fault.
        if test.spec().is_some_and(|file| !file.processes.is_empty()) || test.maelstrom().is_some() {
            clock.exempt_first_program();
        }
        if skews_virtual {
            if test.schedule.kinds().contains(&FaultKind::Drift) {
                clock.set_slowest_rate(1.0 - DRIFT);
            }
            return Ok(Some(ClockControl::of_virtual(clock)));
        }
    }
    Ok(match test.system()?.properties().clocks {
        Clocks::Orders => Some(ClockControl::at(path)),
        // The library slows down every reading, so only runs with clock faults load it.
        Clocks::Preload if has_faults => {
            Some(ClockControl::preloaded(find_faketime().ok_or_else(no_faketime)?, path).map_err(failed)?)
        }
        Clocks::Preload | Clocks::Fixed(_) => None,
    })
}

/// Why the programs of this run cannot use virtual clocks, if that is so.
pub(crate) fn bypassed() -> Option<String> {
    let bypasses = splitbrain_clock::bypasses(Path::new(CLOCKS));
    (!bypasses.is_empty()).then(|| format!("virtual clocks do not work here: {}", bypasses.join("; ")))
}

/// The limit of a run in which programs were refused an `io_uring`, and so ran other code than in production.
pub(crate) fn io_uring_limit() -> Option<Limit> {
    let programs = splitbrain_clock::refused_io_uring(Path::new(CLOCKS));
    let detail = format!(
        "the io_uring code of {} was not tested, because virtual clocks disable io_uring",
        programs.join(", ")
    );
    let advice = "also run at --speed 1 without clock faults".to_owned();
    (!programs.is_empty()).then(|| Limit::of_configuration("io-uring", detail, Some(advice)))
}

/// The limit of a run that stalls a virtual clock. Converting all socket timeouts at that rate would disable them.
pub(crate) fn stall_limit(test: &Test) -> Option<Limit> {
    let stalls = test
        .schedule
        .events
        .iter()
        .any(|it| it.variant == FaultVariant::leader_stalls());
    let detail = "socket timeouts do not follow a stalled clock: those set before the stall run in real time, and those set \
                  during it stay 100 times as long";
    (stalls && test.skews_virtual_clocks()).then(|| Limit::of_configuration("stalled-sockets", detail, None))
}

/// The limit of a run in which virtual clocks drift.
pub(crate) fn drift_limit(test: &Test) -> Option<Limit> {
    let drifts = test.schedule.kinds().contains(&FaultKind::Drift) && test.skews_virtual_clocks();
    let detail = "under drift, socket timeouts last up to 17% too long, and timers that read the CPU's time stamp counter do not drift";
    drifts.then(|| Limit::of_configuration("drift", detail, None))
}

/// A likely cause if a node with libfaketime failed before any fault. The library breaks `time.sleep` of Python 3.11, for example.
pub(crate) fn faketime_hint(test: &Test, results: &RunResults) -> Option<String> {
    let is_preloaded = test.system().ok()?.properties().clocks == Clocks::Preload
        && test.schedule.kinds().into_iter().any(FaultKind::strikes_clocks)
        && !test.skews_virtual_clocks();
    let hint = "hint: a node failed before the first fault, and libfaketime breaks some programs; remove `libfaketime` \
                from the system file, or omit the clock faults";
    (is_preloaded && has_failed_before_faults(results)).then(|| hint.to_owned())
}

fn has_failed_before_faults(results: &RunResults) -> bool {
    let first_ns = results.faults.iter().map(|it| it.start_ns).min();
    let is_early =
        |time_ns: Option<u64>| first_ns.is_none_or(|first_ns| time_ns.is_some_and(|ns| ns < first_ns));
    let mut findings = results.assessment.findings.iter();
    results.system_error == Some(SystemError::NoStart)
        || findings.any(|it| it.kind == FindingKind::Crash && is_early(it.time_ns))
}

pub(crate) fn no_faketime() -> Failure {
    Failure::Host {
        problem: "clock faults for this system require libfaketime, which is not installed".to_owned(),
        fix: Some(
            "sudo apt-get install libfaketime, or remove `libfaketime` from the system file".to_owned(),
        ),
    }
}

#[cfg(test)]
mod tests {
    use splitbrain_reports::assessment::Finding;
    use splitbrain_reports::results::FaultRecord;

    use super::*;

    #[test]
    fn a_crash_after_a_fault_is_not_attributed_to_libfaketime() {
        let is_early = |time_ns: u64| {
            let mut crash = Finding::crash("n1", None, "");
            crash.time_ns = Some(time_ns);
            let mut results = RunResults {
                faults: vec![FaultRecord {
                    start_ns: 10,
                    ..FaultRecord::default()
                }],
                ..RunResults::default()
            };
            results.assessment.findings.push(crash);
            has_failed_before_faults(&results)
        };
        assert_eq!([9, 11].map(is_early), [true, false]);
    }
}
