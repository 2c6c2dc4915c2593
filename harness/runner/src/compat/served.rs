//! The released test of recovery. Runs use `load::service` instead, which distinguishes operations and roles.

use std::sync::atomic::Ordering;

use crate::load::Served;

impl Served {
    /// Whether every node serves again what it served before the last restart.
    #[must_use]
    pub fn has_resumed(&self) -> bool {
        let since_ns = self.since_ns.load(Ordering::SeqCst);
        let mut latest = self
            .latest_ns
            .iter()
            .flatten()
            .map(|ns| ns.load(Ordering::Relaxed));
        latest.all(|ns| ns == 0 || ns >= since_ns)
    }
}
