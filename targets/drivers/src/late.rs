//! The requests of one connection that have timed out, and whose responses are still wanted.

use std::collections::VecDeque;

use splitbrain_service::wire::decode_other_reply;
use tokio::sync::oneshot;

use crate::call::Completion;
use crate::driver::LateResponse;

/// How many are awaited. A node that drops requests would otherwise let the list grow.
const AWAITED_MAX: usize = 16;

/// The IDs of the requests, each with the receiver of its response.
#[derive(Debug, Default)]
pub(crate) struct Late(VecDeque<(u64, oneshot::Sender<Completion>)>);

// Released types that contain this have these traits.
impl std::panic::UnwindSafe for Late {}
impl std::panic::RefUnwindSafe for Late {}

impl Late {
    pub(crate) fn expect(&mut self, msg_id: u64) -> LateResponse {
        let (sender, receiver) = oneshot::channel();
        if self.0.len() == AWAITED_MAX {
            self.0.pop_front();
        }
        self.0.push_back((msg_id, sender));
        Box::pin(async { receiver.await.ok() })
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Delivers a line of the client protocol, if it responds to one of the requests.
    pub(crate) fn deliver(&mut self, line: &[u8]) {
        if !self.is_empty()
            && let Ok(reply) = decode_other_reply(line)
            && let Some(at) = self.0.iter().position(|(id, _)| Some(*id) == reply.in_reply_to)
            && let Some((_, sender)) = self.0.remove(at)
        {
            // The run may have ended.
            let _ = sender.send(Completion::of(reply, false));
        }
    }
}
