//! The released names of gaps and limits. [`ClosedBy`](splitbrain_reports::assessment::ClosedBy) replaces their lists.

use splitbrain_reports::assessment::Limit;

/// The conditions that a wrong configuration makes every run miss, whatever its schedule.
pub const OF_CONFIGURATION: [&str; 3] = ["terms-reported", "corruption-read", "commands-during-faults"];
/// In stored results, the condition that disk faults could affect the data.
pub const DATA_ON_DISK: &str = "data-on-disk";
/// In stored results, the limit of a run in which no allocation is known to have failed under a memory fault.
pub const IDLE_MEMORY_FAULT: &str = "idle-memory-fault";
/// In stored results, the limit of a run whose disk faults of one type affected no request.
pub const IDLE_DISK_FAULT: &str = "idle-disk-fault";
/// How the condition `targets-running` describes a node that exited during the faults.
pub const LATE_EXIT: &str = "exited after the faults began";
/// Some limits of single runs that other runs do not remove.
pub const LASTING_LIMITS: [&str; 3] = ["data-elsewhere", "client-exception", "service-resumed"];

/// What identifies one of the [`LASTING_LIMITS`] across runs, or `None` for another limit.
#[must_use]
pub fn lasting_identity(limit: &Limit) -> Option<(&str, Option<&str>)> {
    let name = limit.name.as_str();
    LASTING_LIMITS
        .contains(&name)
        .then_some((name, limit.advice.as_deref()))
}
