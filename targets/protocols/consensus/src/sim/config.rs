//! Simulation parameters.

use crate::sim::faults::Nemesis;

/// The size and length of a simulated run, and the faults that it may inject. Times are virtual microseconds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SimConfig {
    /// The number of voting members.
    pub nodes: u16,
    /// The number of additional non-voting nodes, for protocols that have observers.
    pub observers: u16,
    /// The duration of the safety phase, in which faults are injected.
    pub safety_us: u64,
    /// How long the healed cluster may take to serve every client again.
    pub liveness_us: u64,
    /// A client's maximum think time between two operations. The mean is half of this.
    pub think_us_max: u64,
    /// How long a client waits for a response.
    pub op_timeout_us: u64,
    /// The maximum clock drift, in parts per million. Leases are safe only up to the bound that the protocol
    /// is configured with.
    pub clock_drift_ppm: u64,
    /// The number of Byzantine nodes, if that fault is enabled. They are the same nodes throughout a run.
    pub traitors: u16,
    /// The enabled fault families. With none, messages are only delayed.
    pub nemesis: Vec<Nemesis>,
    /// Whether to collect observations of protocol behavior for coverage.
    pub observe: bool,
    /// Whether to trace every event.
    pub trace: bool,
    /// Whether to record every random decision, so that the run can be replayed.
    pub record: bool,
    /// Whether to record the steps of the state machines instead of checking the invariants. A broken protocol then
    /// runs on, so that its clients see the consequences.
    pub audit: bool,
}

impl SimConfig {
    /// The total number of nodes, including observers.
    #[must_use]
    pub fn total_nodes(&self) -> u16 {
        self.nodes + self.observers
    }
}

impl Default for SimConfig {
    fn default() -> Self {
        Self {
            nodes: 5,
            observers: 0,
            safety_us: 10_000_000,
            liveness_us: 20_000_000,
            think_us_max: 180_000,
            op_timeout_us: 1_000_000,
            clock_drift_ppm: 100_000,
            traitors: 1,
            nemesis: Nemesis::DEFAULT.to_vec(),
            observe: false,
            trace: false,
            record: false,
            audit: false,
        }
    }
}
