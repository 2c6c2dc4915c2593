//! What the stage must know of a protocol.

use std::error::Error;

use goldenscript::Command;
use splitbrain_consensus::options::Configurable;
use splitbrain_consensus::{NodeId, Protocol, Refusal, Role, StateMachine, Status, Version};

use crate::{Envelope, Stage, text};

/// How a protocol is staged: what its clients ask for, and how its story is told.
pub trait Act: Sized {
    /// The protocol.
    type Core: Protocol<Options: Configurable>;
    /// What it replicates: [`Names`](crate::Names), where the core does not keep its data itself.
    type Machine: StateMachine + Default;
    /// What its scripts may say beyond what all can; [`NoOrder`] if nothing.
    type Order: for<'a> TryFrom<&'a Command, Error = Box<dyn Error>>;

    /// Whether a cut link drops a message when it is sent, so that earlier ones still arrive. Otherwise it drops it on
    /// delivery.
    const DROPS_WHEN_SENT: bool = false;
    /// Whether a core never responds to a request from before a restart, nor to one that it reported as unknown.
    const IS_STRICT: bool = false;

    /// The settings of a cluster.
    ///
    /// # Errors
    /// If one is unknown or impossible.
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

    /// A message in words, its kind first; `None` if it only tells that somebody is there.
    fn message(message: &<Self::Core as Protocol>::Message) -> Option<String>;

    /// The command of a client who writes `x=1`.
    fn command(assignment: &str) -> Vec<u8> {
        assignment.as_bytes().to_vec()
    }

    /// The query of a client who reads `name`.
    fn query(name: &str) -> Vec<u8> {
        name.as_bytes().to_vec()
    }

    /// A command that is applied, in words.
    fn applied(command: &[u8]) -> String {
        text(command)
    }

    /// What was answered to a client, in words.
    fn result(result: &[u8]) -> String {
        text(result)
    }

    /// A place in the total order.
    fn place(version: Version) -> String {
        version.0.to_string()
    }

    /// What a node is: `leader in term 2`.
    fn stance(status: &Status) -> String {
        let era = format!("term {}", status.term);
        match (status.role, status.leader) {
            (Role::Leader, _) => format!("leader in {era}"),
            (role, Some(leader)) => format!("{} of {leader} in {era}", role.name()),
            (role, None) => format!("{} in {era}", role.name()),
        }
    }

    /// The seed of a core's random timeouts.
    fn seed(id: NodeId, _incarnation: u64) -> u64 {
        id.0.into()
    }

    /// Checks or reports more about an event at node `id` than the stage does.
    fn observe(_stage: &mut Stage<Self>, _id: NodeId, _event: Event<'_, Self::Core>) {}

    /// Does what only its own scripts can say.
    fn carry_out(stage: &mut Stage<Self>, order: &Self::Order) {
        let _ = (stage, order);
    }
}

/// What [`Act::observe`] is called for.
pub enum Event<'a, P: Protocol> {
    /// The node sends a message.
    Sends(&'a Envelope<P::Message>),
    /// A message for the node is lost, by a script's command or because the node is down.
    Misses(&'a Envelope<P::Message>),
    /// The node writes records; with `true`, they replace its log.
    Writes(&'a [P::Record], bool),
    /// The node's disk has synced.
    Synced,
    /// The core has produced output. This is its earlier status.
    Stepped(Status),
    /// The core has no more output.
    Settled,
}

/// Nothing that scripts could say beyond what all can.
#[derive(Clone, Copy, Debug)]
pub enum NoOrder {}

impl TryFrom<&Command> for NoOrder {
    type Error = Box<dyn Error>;

    fn try_from(command: &Command) -> Result<Self, Self::Error> {
        Err(format!("there is no command `{}`", command.name).into())
    }
}

/// Why there is no result.
#[must_use]
pub fn refusal(refusal: Refusal) -> &'static str {
    match refusal {
        Refusal::Unavailable => "unavailable",
        Refusal::Unknown => "unknown outcome",
        Refusal::NotSupported => "not supported",
    }
}
