//! Node configuration.

use splitbrain_consensus::options::{self, OptionError, Setting};
use splitbrain_paxos::Options as CellOptions;

use crate::mutants::Mutant;

const MILLION: u64 = 1_000_000;

/// Leases, delays, Paxos options and the mutant. Times are in microseconds on the node's own clock. The paper's values
/// are about 30 times the defaults.
#[derive(Clone, Debug, PartialEq)]
pub struct Options {
    /// The master lease: how long a replica promises not to help elect another master.
    pub master_lease_us: u64,
    /// The session lease: how long the master waits for an unresponsive library.
    pub session_lease_us: u64,
    /// The grace period: how long calls and sessions wait for a master.
    pub grace_period_us: u64,
    /// The lock-delay: how long a lock is unavailable after its holder fails.
    pub lock_delay_us: u64,
    /// The maximum drift of any node's clock, in parts per million.
    pub clock_drift_bound_ppm: u64,
    /// The options of the Paxos replica.
    pub cell: CellOptions,
    /// The enabled mutant, if any.
    pub mutant: Option<Mutant>,
}

splitbrain_consensus::configurable!(Options, crate::MUTANTS);

impl Default for Options {
    fn default() -> Self {
        Self {
            master_lease_us: 200_000,
            session_lease_us: 400_000,
            grace_period_us: 1_500_000,
            lock_delay_us: 3_000_000,
            clock_drift_bound_ppm: 100_000,
            cell: CellOptions::default(),
            mutant: None,
        }
    }
}

impl Options {
    /// The duration of a lease as its holder measures it. It expires at the holder first, even if the holder's clock
    /// runs slow and the grantor's fast.
    pub(crate) fn local_lease_us(&self, lease_us: u64) -> u64 {
        match self.mutant {
            Some(Mutant::LeaseIgnoresDrift) => lease_us,
            _ => self.shortened(lease_us),
        }
    }

    fn shortened(&self, us: u64) -> u64 {
        let drift = self.clock_drift_bound_ppm;
        us.saturating_mul(MILLION - drift) / (MILLION + drift)
    }

    /// How long the master delays a KeepAlive response when there are no events.
    pub(crate) fn keep_alive_us(&self) -> u64 {
        self.shortened(self.session_lease_us) / 4
    }

    /// How long a library waits for a KeepAlive response before it retries.
    pub(crate) fn keep_alive_timeout_us(&self) -> u64 {
        2 * self.keep_alive_us()
    }

    /// Sets the option `name`, as `--option name=value` gives it. The numeric options of Paxos are accepted too.
    ///
    /// # Errors
    /// If there is no such option, or it does not accept the value.
    pub fn set(&mut self, name: &str, value: &str) -> Result<(), OptionError> {
        let mut settings = vec![
            Setting::millis("master-lease-ms", &mut self.master_lease_us),
            Setting::millis("session-lease-ms", &mut self.session_lease_us),
            Setting::millis("grace-period-ms", &mut self.grace_period_us),
            Setting::millis_from("lock-delay-ms", &mut self.lock_delay_us, 0),
            Setting::integer(
                "clock-drift-bound-ppm",
                &mut self.clock_drift_bound_ppm,
                0..=999_999,
            ),
        ];
        // `leader` is not offered: without a leader of the cell there is no master.
        settings.extend(self.cell.numeric_settings());
        options::set("chubby", settings, name, value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lease_expires_first_at_its_holder() {
        for drift_ppm in [0, 100_000, 300_000] {
            let options = Options {
                clock_drift_bound_ppm: drift_ppm,
                ..Options::default()
            };
            let lease_us = 400_000;
            // The real durations, if the holder's clock runs slow and the grantor's fast.
            let at_holder = options.local_lease_us(lease_us) * MILLION / (MILLION - drift_ppm);
            let lasts = lease_us * MILLION / (MILLION + drift_ppm);
            assert!(
                at_holder <= lasts && at_holder + 10 > lasts,
                "{at_holder} of {lasts}"
            );
        }
    }
}
