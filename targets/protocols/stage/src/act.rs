//! The adapter between a protocol and the test cluster.

use std::error::Error;

use goldenscript::Command;
use splitbrain_consensus::options::Configurable;
use splitbrain_consensus::{NodeId, Protocol, Refusal, Role, StateMachine, Status, Version};

use crate::{Envelope, TestCluster, text};

/// Adapts a protocol to the test cluster: encodes client requests and formats the trace.
pub trait TestAdapter: Sized {
    /// The protocol.
    type Core: Protocol<Options: Configurable>;
    /// The replicated state machine: [`TextStore`](crate::TextStore), unless the core stores its own data.
    type Machine: StateMachine + Default;
    /// Protocol-specific script commands, or [`NoScriptCommand`] if there are none.
    type ScriptCommand: for<'a> TryFrom<&'a Command, Error = Box<dyn Error>>;

    /// Whether a cut link drops a message when it is sent, so that earlier ones still arrive. Otherwise it drops it on
    /// delivery.
    const DROPS_WHEN_SENT: bool = false;
    /// Whether a core never responds to a request from before a restart, nor to one that it reported as unknown.
    const IS_STRICT: bool = false;

    /// Builds the options of a cluster.
    ///
    /// # Errors
    /// If a mutant or option is unknown, or a value is invalid.
    fn options(
        mutant: Option<&str>,
        settings: &[(String, String)],
    ) -> Result<<Self::Core as Protocol>::Options, Box<dyn Error>> {
        let mut options = <Self::Core as Protocol>::Options::default();
        if let Some(Err(known)) = mutant.map(|name| options.enable_mutant(name)) {
            return Err(format!("unknown mutant; known: {known:?}").into());
        }
        for (name, value) in settings {
            options.configure(name, value)?;
        }
        Ok(options)
    }

    /// Formats a message, starting with its kind. `None` omits it from the trace, as for heartbeats.
    fn message(message: &<Self::Core as Protocol>::Message) -> Option<String>;

    /// Encodes a write such as `x=1`.
    fn command(assignment: &str) -> Vec<u8> {
        assignment.as_bytes().to_vec()
    }

    /// Encodes a read of `name`.
    fn query(name: &str) -> Vec<u8> {
        name.as_bytes().to_vec()
    }

    /// Formats an applied command.
    fn applied(command: &[u8]) -> String {
        text(command)
    }

    /// Formats the result returned to a client.
    fn result(result: &[u8]) -> String {
        text(result)
    }

    /// Formats a position in the total order.
    fn format_position(version: Version) -> String {
        version.0.to_string()
    }

    /// Formats a node's role: `leader in term 2`.
    fn format_role(status: &Status) -> String {
        let term = format!("term {}", status.term);
        match (status.role, status.leader) {
            (Role::Leader, _) => format!("leader in {term}"),
            (role, Some(leader)) => format!("{} of {leader} in {term}", role.name()),
            (role, None) => format!("{} in {term}", role.name()),
        }
    }

    /// The seed of a core's random timeouts.
    fn seed(id: NodeId, _incarnation: u64) -> u64 {
        id.0.into()
    }

    /// A hook for additional checks or trace output on an event at node `id`.
    fn observe(_stage: &mut TestCluster<Self>, _id: NodeId, _event: Event<'_, Self::Core>) {}

    /// Executes a protocol-specific script command.
    fn execute(stage: &mut TestCluster<Self>, order: &Self::ScriptCommand) {
        let _ = (stage, order);
    }
}

/// An event passed to [`TestAdapter::observe`].
pub enum Event<'a, P: Protocol> {
    /// The node sends a message.
    Sends(&'a Envelope<P::Message>),
    /// A message for the node is lost, by a script's command or because the node is down.
    Drops(&'a Envelope<P::Message>),
    /// The node writes records; with `true`, they replace its log.
    Writes(&'a [P::Record], bool),
    /// The node's disk has synced.
    Synced,
    /// The core has produced output. This is its earlier status.
    Stepped(Status),
    /// The core has no more output.
    Settled,
}

/// The empty set of protocol-specific script commands.
#[derive(Clone, Copy, Debug)]
pub enum NoScriptCommand {}

impl TryFrom<&Command> for NoScriptCommand {
    type Error = Box<dyn Error>;

    fn try_from(command: &Command) -> Result<Self, Self::Error> {
        Err(format!("there is no command `{}`", command.name).into())
    }
}

/// Formats the reason for a refusal.
#[must_use]
pub fn refusal(refusal: Refusal) -> &'static str {
    match refusal {
        Refusal::Unavailable => "unavailable",
        Refusal::Unknown => "unknown outcome",
        Refusal::NotSupported => "not supported",
    }
}
