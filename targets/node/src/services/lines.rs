//! The service of most bundled systems: registers and other objects, for clients that speak lines of JSON.

use splitbrain_consensus::{StateMachine, Time, Version};
use splitbrain_service::objects::Step;
use splitbrain_service::{Command, Leases, Mutant, Registers};
use tokio::net::TcpListener;

use super::{NodeHandle, Service};
use crate::clients::{Capabilities, accept_clients};
use crate::protocols::Hosted;

/// Registers and objects, with their lock leases as timed by this node's clock.
pub(crate) struct Lines {
    state: Registers,
    leases: Leases,
}

impl Lines {
    /// An empty state, with an optional mutant, for a core of the protocol `P`.
    pub(crate) fn of<P: Hosted>(mutant: Option<Mutant>) -> Self {
        Self {
            state: Registers::with(mutant).overtaken(!P::APPLIES_IN_ORDER),
            leases: Leases::default(),
        }
    }
}

impl StateMachine for Lines {
    fn apply(&mut self, version: Version, command: &[u8]) -> Vec<u8> {
        self.state.apply(version, command)
    }

    fn query(&self, query: &[u8]) -> Vec<u8> {
        self.state.query(query)
    }

    fn snapshot(&self) -> Vec<u8> {
        self.state.snapshot()
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), String> {
        self.state.restore(snapshot)
    }
}

impl<P: Hosted + 'static> Service<P> for Lines {
    const HAS_TIMERS: bool = false;

    fn listen(clients: TcpListener, handle: NodeHandle) -> impl Future<Output = ()> + Send + 'static {
        accept_clients(clients, handle, Capabilities::of::<P>())
    }

    /// An acquire command records whether the holder's lease has expired.
    fn complete(&mut self, command: Vec<u8>, now: Time) -> Vec<u8> {
        let acquires = |steps: &[Step]| steps.iter().any(|step| matches!(step, Step::Acquire { .. }));
        match Command::decode(&command) {
            Ok(Command::Steps(mut steps)) if acquires(&steps) => {
                let state = &self.state;
                self.leases.complete(&mut steps, |lock| state.holder(lock), now);
                Command::Steps(steps).encode()
            }
            _ => command,
        }
    }

    /// A core that keeps its objects itself applies nothing here, and there is nothing to compare.
    fn digest(&self) -> Option<u64> {
        Some(self.state.digest()).filter(|digest| *digest != 0)
    }
}
