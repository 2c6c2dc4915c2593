//! Executes effects on the state machine, and sends replies to this node's clients.

use splitbrain_consensus::{Effect, Refusal, RequestId};
use splitbrain_service::wire::{ErrorCode, ReplyBody, Served};

use super::Host;
use crate::protocols::Hosted;
use crate::serve::NodeError;
use crate::services::{Requester, Service};

impl<P: Hosted, S: Service<P>> Host<P, S> {
    /// Executes effects in order. Returns whether that gave the core new input.
    pub(super) fn effects(&mut self, effects: Vec<Effect>) -> Result<bool, NodeError> {
        if effects.is_empty() {
            return Ok(false);
        }
        let served = self.served();
        let mut fed = false;
        for effect in effects {
            match effect {
                Effect::Restore { snapshot, version } => {
                    self.state.restore(&snapshot).map_err(NodeError::Snapshot)?;
                    tracing::info!(version = version.0, bytes = snapshot.len(), "restored a snapshot");
                }
                Effect::Apply {
                    version,
                    origin,
                    command,
                } => {
                    let result = self.state.apply(version, &command);
                    if let Some(id) = origin.filter(|_| P::TAKES_RESULTS) {
                        self.core.read_result(id, result);
                        fed = true;
                    } else if let Some(requester) = origin.and_then(|id| self.close(id)) {
                        requester.result(self.me, served, &result);
                    }
                }
                Effect::Read { id, query } => fed |= self.read(id, &query, served),
                Effect::Respond {
                    id,
                    result,
                    served_by,
                    term,
                } => {
                    if let Some(requester) = self.close(id) {
                        let served = Served {
                            node: Some(served_by),
                            era: Some(self.era(term)),
                            ..Served::default()
                        };
                        requester.result(self.me, served, &result);
                    }
                }
                Effect::Refuse { id, refusal } => {
                    if let Some(requester) = self.close(id) {
                        requester.reply(self.me, served, refused(refusal));
                    }
                }
                Effect::TakeSnapshot { version } => {
                    let snapshot = self.state.snapshot();
                    tracing::info!(version = version.0, bytes = snapshot.len(), "took a snapshot");
                    self.core.snapshot_taken(version, snapshot);
                    fed = true;
                }
            }
        }
        Ok(fed)
    }

    /// Reads for a client of this node, or for the core on behalf of another node's client. Returns whether the result
    /// was passed to the core.
    fn read(&mut self, id: RequestId, query: &[u8], served: Served) -> bool {
        let result = self.state.query(query);
        if id.node != self.me || P::TAKES_RESULTS {
            self.core.read_result(id, result);
            return true;
        }
        if let Some(requester) = self.close(id) {
            requester.result(self.me, served, &result);
        }
        false
    }

    /// Closes a request, if it belongs to this node's current incarnation.
    fn close(&mut self, id: RequestId) -> Option<Requester> {
        let ours = id.node == self.me && id.incarnation == self.incarnation;
        if ours { self.pending.close(id.seq) } else { None }
    }
}

fn refused(refusal: Refusal) -> ReplyBody {
    match refusal {
        Refusal::Unavailable => ReplyBody::error(
            ErrorCode::TEMPORARILY_UNAVAILABLE,
            "this node cannot serve the request now; it had no effect",
        ),
        Refusal::Unknown => ReplyBody::error(
            ErrorCode::CRASH,
            "the nodes lost contact while serving the request: it may or may not take effect",
        ),
        Refusal::NotSupported => ReplyBody::error(
            ErrorCode::NOT_SUPPORTED,
            "the protocol does not support this request",
        ),
    }
}
