//! The settings of a ZAB server.

use splitbrain_consensus::options::{self, COUNT_MAX, OptionError, Setting};

use crate::mutants::Mutant;

/// Timeouts, limits, and the planted bug. Times are in microseconds of the server's own clock.
#[derive(Clone, Debug, PartialEq)]
pub struct Options {
    /// ZooKeeper's unit of time (`tickTime`). A leader pings twice a tick.
    pub tick_us: u64,
    /// How many ticks a new leader and its learners may take until a quorum is synchronized, beyond the waits of the
    /// election.
    pub init_limit_ticks: u64,
    /// A leader that has heard from no quorum for so many ticks steps down; a learner not heard from for so long is
    /// forgotten.
    pub sync_limit_ticks: u64,
    /// A learner that has heard nothing from its leader for so many ticks looks for another. ZooKeeper has one limit
    /// for both sides; but there a leader whose process dies closes its connections, which here nobody hears.
    pub learner_limit_ticks: u64,
    /// How long a server that sees a quorum for its vote waits for a better one (`finalizeWait`, 200 ms).
    pub election_wait_us: u64,
    /// How long a server that looks for a leader waits before it sends its notifications again; the wait doubles up
    /// to fourfold.
    pub notification_us: u64,
    /// How long a packet waits for its acknowledgement before it is sent again.
    pub repeat_after_us: u64,
    /// Take a snapshot when this many transactions have been applied since the last one.
    pub snapshot_threshold_txns: u64,
    /// How many transactions before a snapshot are kept for learners that are a little behind.
    pub snapshot_trailing_txns: u64,
    /// The size of one piece of a snapshot sent to a learner, bytes.
    pub snapshot_piece_bytes: usize,
    /// The greatest counter of a zxid: a leader that has used it up steps down, and the next epoch begins at 1 again.
    pub counter_max: u32,
    /// The planted bug, if any.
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
            repeat_after_us: 80_000,
            // Often enough that a server which was cut off for a second may well meet one.
            snapshot_threshold_txns: 2_500,
            snapshot_trailing_txns: 500,
            snapshot_piece_bytes: 64 * 1024,
            counter_max: u32::MAX,
            mutant: None,
        }
    }
}

impl Options {
    /// From an election to a synchronized quorum. Others may still be waiting for a better vote, which the voice of
    /// one who gives up too soon would be: they would wait anew, and the next round would end alike.
    pub(crate) fn init_limit_us(&self) -> u64 {
        self.tick_us.saturating_mul(self.init_limit_ticks) + 2 * self.election_wait_us
    }

    pub(crate) fn sync_limit_us(&self) -> u64 {
        self.tick_us.saturating_mul(self.sync_limit_ticks)
    }

    pub(crate) fn learner_limit_us(&self) -> u64 {
        self.tick_us.saturating_mul(self.learner_limit_ticks)
    }

    /// Sets the option `name`, as `--option name=value` gives it.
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
            Setting::millis("repeat-after-ms", &mut self.repeat_after_us),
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
