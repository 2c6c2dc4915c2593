//! The names of the conditions and gaps to which other code refers.

/// The name of the condition that a fault at the leader caused a failover.
pub const FAILOVER: &str = "failover";

/// The name of the condition that the end of a hunt did not shorten the run.
pub const LOAD_COMPLETED: &str = "load-completed";

/// The name of the condition that each scope had a fault with an effect.
pub const SCOPES_REACHED: &str = "scopes-reached";

/// The name of the condition that the code of the programs was located for stalls.
pub const STALL_SITES: &str = "stall-sites";

/// The name of the condition that every fault met its trigger.
pub const TRIGGERS_FIRED: &str = "triggers-fired";
/// The name of the condition that a run broke its own cluster, as its control demands.
pub const CONTROL_APPLIED: &str = "control-applied";
/// The name of the condition that the final reads succeeded.
pub const FINAL_READS: &str = "final-reads";
/// The name of the condition that the test suite ran to its end.
pub const SUITE: &str = "suite-completed";
/// The name of the condition that the cluster recovered after the faults.
pub const RECOVERED: &str = "recovered";
pub(super) const READ_BACK: &str = "writes-read-back";
/// The conditions about the state of the cluster after the load.
pub const AT_THE_END: [&str; 4] = [RECOVERED, FINAL_READS, READ_BACK, SUITE];

pub(super) const TERMS_REPORTED: &str = "terms-reported";
pub(super) const CORRUPTION_READ: &str = "corruption-read";
pub(super) const COMMANDS_DURING_FAULTS: &str = "commands-during-faults";
/// The condition that each injected type of fault affected the system. It is listed only if it is not met.
pub const FAULTS_REACHED_SYSTEM: &str = "faults-reached-system";

/// The condition that an accelerated run was not starved.
pub const SPEED_SUSTAINED: &str = "speed-sustained";

/// The gap of a run that lacked the resources to check its history.
pub const HISTORY_CHECKED: &str = "history-checked";

/// The condition that no node exited for good after the faults began.
pub const TARGETS_RUNNING: &str = "targets-running";
/// The limit of a run in which a node wrote files that disk faults do not affect.
pub const DATA_ELSEWHERE: &str = "data-elsewhere";

/// The gap of a run in which a node still refused requests at the end.
pub const SERVICE_RESUMED: &str = "service-resumed";

/// The gaps of a run whose clients were not served after its faults.
pub const SERVED_AT_THE_END: &[&str] = &[SERVED_AFTER_FAULTS, SERVICE_RESUMED];
pub(super) const SERVED_AFTER_FAULTS: &str = "served-after-faults";
/// The gap of a claim that the checker did not decide.
pub(super) const UNDECIDED: &str = "claim-decided";
/// The gap of a run that a signal ended early.
pub(super) const INTERRUPTION: &str = "interrupted";
/// Its detail.
pub const INTERRUPTED: &str = "the run was interrupted";
/// The gap of a run that was killed, or is still in progress.
pub(super) const RUN_FINISHED: &str = "run-finished";
/// The gap of a run whose history has lost operations.
pub const HISTORY_COMPLETE: &str = "history-complete";
