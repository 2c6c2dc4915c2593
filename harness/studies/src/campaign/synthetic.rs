//! Synthetic nightly runs for the tests: real plans with invented results.

use splitbrain_reports::results::{ClaimVerdict, RunResults, RunVerdict};
use splitbrain_runner::config::registry::Registry;

use crate::campaign::planning::file::CampaignFile;
use crate::campaign::planning::plan::{Plan, Unit};
use crate::campaign::storage::record::{Circumstances, Judged, Record, UnitFinding};

/// A plan of so many units, half of them of a mutant.
pub(super) fn plan(night: &str, units: u64) -> Plan {
    let text = format!(
        "name = \"synthetic\"\n[[matrix]]\nsystems = [\"raft\", \"raft/answer-before-commit\"]\n\
         nemeses = [[\"partition\"]]\nread-modes = [\"log\"]\ntime-limit = \"5s\"\nfirst-seed = 1\nrepeats = {}",
        units.div_ceil(2)
    );
    Plan::make(
        &CampaignFile::parse(&text).unwrap(),
        night,
        None,
        &Registry::default(),
    )
    .unwrap()
}

/// The record of a unit with this verdict. A violation gets a signature with this name.
pub(super) fn record(plan: &Plan, unit: &Unit, verdict: RunVerdict, name: &str) -> Record {
    let at = Circumstances {
        started: format!("{}T030000Z", plan.header.night.replace('-', "")),
        wall_ms: Some(7_000),
        jobs: 1,
        run: None,
    };
    let mut record = Record::without_results(plan, unit, "invented", at);
    record.verdict = verdict;
    let (claim, read_mode) = ("linearizable".to_owned(), "log".to_owned());
    record.claims = vec![Judged {
        read_mode: read_mode.clone(),
        claim: claim.clone(),
        stale_reads: 0,
        verdict: match verdict {
            RunVerdict::Violation => ClaimVerdict::Invalid,
            RunVerdict::Pass => ClaimVerdict::Valid,
            RunVerdict::Unknown | RunVerdict::HarnessError => ClaimVerdict::Unknown,
        },
    }];
    if verdict == RunVerdict::Violation {
        record.findings = vec![UnitFinding {
            id: format!("{}-{name}", unit.subject()),
            system: unit.subject(),
            subject: read_mode,
            rule: claim,
            anomaly: "stale-read".to_owned(),
            shape: None,
            confirmed: true,
        }];
    }
    record
}

/// The record of the first unit of a plan, with these results.
pub(super) fn record_of(plan: &Plan, results: &RunResults) -> Record {
    let at = Circumstances {
        started: String::new(),
        wall_ms: None,
        jobs: 1,
        run: None,
    };
    Record::of(plan, &plan.units[0], results, at)
}
