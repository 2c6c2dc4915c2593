//! The settings of a node.

use splitbrain_consensus::options::{self, OptionError, Setting};
use splitbrain_paxos::Options as CellOptions;

use crate::mutants::Mutant;

const MILLION: u64 = 1_000_000;

/// Leases, delays, the settings of the cell, and the planted bug. Times are in microseconds of the node's own clock. The paper's are
/// some thirty times as long.
#[derive(Clone, Debug, PartialEq)]
pub struct Options {
    /// For how long a replica that follows a master helps to elect nobody else.
    pub master_lease_us: u64,
    /// For how long the master waits for a library that is silent.
    pub session_lease_us: u64,
    /// For how long calls and sessions wait for a master.
    pub grace_period_us: u64,
    /// For how long a lock is given to nobody after its holder has failed.
    pub lock_delay_us: u64,
    /// How fast or slow any node's clock may run, parts per million.
    pub clock_drift_bound_ppm: u64,
    /// The settings of the Paxos below.
    pub cell: CellOptions,
    /// The planted bug, if any.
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
    /// How much of a lease its holder relies on: so much that it is over here before it is over at whoever gave it, though this clock may
    /// run slow and the other one fast.
    pub(crate) fn relied_on(&self, lease_us: u64) -> u64 {
        match self.mutant {
            Some(Mutant::LeaseIgnoresDrift) => lease_us,
            _ => self.shortened(lease_us),
        }
    }

    fn shortened(&self, us: u64) -> u64 {
        let drift = self.clock_drift_bound_ppm;
        us.saturating_mul(MILLION - drift) / (MILLION + drift)
    }

    /// How long the master holds a KeepAlive when there is nothing to tell.
    pub(crate) fn keep_alive_us(&self) -> u64 {
        self.shortened(self.session_lease_us) / 4
    }

    /// How long a library waits for the answer to a KeepAlive before it sends another.
    pub(crate) fn keep_alive_patience_us(&self) -> u64 {
        2 * self.keep_alive_us()
    }

    /// Sets the option `name`, as `--option name=value` gives it. Those that are not Chubby's own are its cell's.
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
    fn a_lease_is_over_first_where_it_is_relied_on() {
        for drift_ppm in [0, 100_000, 300_000] {
            let options = Options {
                clock_drift_bound_ppm: drift_ppm,
                ..Options::default()
            };
            let lease_us = 400_000;
            // The real time that passes, where the holder's clock runs slow and the other one fast.
            let relied_on = options.relied_on(lease_us) * MILLION / (MILLION - drift_ppm);
            let lasts = lease_us * MILLION / (MILLION + drift_ppm);
            assert!(
                relied_on <= lasts && relied_on + 10 > lasts,
                "{relied_on} of {lasts}"
            );
        }
    }
}
