//! The settings of a ZAB server.

use splitbrain_consensus::options::{self, COUNT_MAX, OptionError, Setting};

use crate::mutants::Mutant;

/// Timeouts, limits and the enabled mutant. Times are in microseconds on the server's local clock.
#[derive(Clone, Debug, PartialEq)]
pub struct Options {
    /// ZooKeeper's unit of time (`tickTime`). A leader pings twice per tick.
    pub tick_us: u64,
    /// The ticks allowed for a new leader to synchronize a quorum (`initLimit`), in addition to the
    /// election's waits.
    pub init_limit_ticks: u64,
    /// A leader drops a learner that is silent for this many ticks (`syncLimit`), and steps down if no quorum
    /// remains.
    pub sync_limit_ticks: u64,
    /// A learner returns to leader election if its leader is silent for this many ticks. ZooKeeper uses one
    /// limit for both sides, but there a crashed leader's TCP connections close. Here only the timeout
    /// detects the crash.
    pub learner_limit_ticks: u64,
    /// How long a server waits for a better vote once a quorum agrees with its own (`finalizeWait`, 200 ms).
    pub election_wait_us: u64,
    /// The initial interval at which a looking server resends its notifications. It backs off exponentially
    /// to four times this value.
    pub notification_us: u64,
    /// The retransmission timeout for unacknowledged packets.
    pub retransmit_timeout_us: u64,
    /// Take a snapshot when this many transactions have been applied since the last one.
    pub snapshot_threshold_txns: u64,
    /// The number of transactions before a snapshot that are retained for lagging learners.
    pub snapshot_trailing_txns: u64,
    /// The size of a `Snap` chunk in bytes.
    pub snapshot_piece_bytes: usize,
    /// The maximum zxid counter. A leader that exhausts it steps down, and the next epoch starts again at 1.
    pub counter_max: u32,
    /// The enabled mutant, if any.
    pub mutant: Option<Mutant>,
}

splitbrain_consensus::configurable!(Options, crate::MUTANTS);

impl Default for Options {
    fn default() -> Self {
        Self {
            tick_us: 200_000,
            init_limit_ticks: 10,
            sync_limit_ticks: 10,
            learner_limit_ticks: 3,
            election_wait_us: 200_000,
            notification_us: 100_000,
            retransmit_timeout_us: 80_000,
            // Low enough that a server that is partitioned for a second is likely to need a snapshot.
            snapshot_threshold_txns: 2_500,
            snapshot_trailing_txns: 500,
            snapshot_piece_bytes: 64 * 1024,
            counter_max: u32::MAX,
            mutant: None,
        }
    }
}

impl Options {
    /// The time allowed from election to a synchronized quorum. Other servers may still be waiting for a
    /// better vote. A server that gave up too early would restart their wait with its new vote, and every
    /// round would fail in the same way.
    pub(crate) fn init_limit_us(&self) -> u64 {
        self.tick_us.saturating_mul(self.init_limit_ticks) + 2 * self.election_wait_us
    }

    pub(crate) fn sync_limit_us(&self) -> u64 {
        self.tick_us.saturating_mul(self.sync_limit_ticks)
    }

    pub(crate) fn learner_limit_us(&self) -> u64 {
        self.tick_us.saturating_mul(self.learner_limit_ticks)
    }

    /// Sets an option from `--option name=value`.
    ///
    /// # Errors
    /// If there is no such option, or it does not accept the value.
    pub fn set(&mut self, name: &str, value: &str) -> Result<(), OptionError> {
        let settings = vec![
            Setting::millis("tick-ms", &mut self.tick_us),
            Setting::integer("init-limit", &mut self.init_limit_ticks, 1..=1_000_000),
            Setting::integer("sync-limit", &mut self.sync_limit_ticks, 1..=1_000_000),
            Setting::integer("learner-limit", &mut self.learner_limit_ticks, 1..=1_000_000),
            Setting::millis_from("election-wait-ms", &mut self.election_wait_us, 0),
            Setting::millis("notification-ms", &mut self.notification_us),
            Setting::millis("repeat-after-ms", &mut self.retransmit_timeout_us),
            Setting::count("snapshot-threshold-txns", &mut self.snapshot_threshold_txns),
            Setting::integer(
                "snapshot-trailing-txns",
                &mut self.snapshot_trailing_txns,
                0..=COUNT_MAX,
            ),
            Setting::count("snapshot-piece-bytes", &mut self.snapshot_piece_bytes),
            Setting::count("counter-max", &mut self.counter_max),
        ];
        options::set("zab", settings, name, value)
    }
}
