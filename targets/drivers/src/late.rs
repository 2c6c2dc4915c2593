//! The requests of one connection that have timed out, and whose responses are still wanted.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::sync::{Semaphore, oneshot};
use tokio::time::timeout;

use crate::call::Completion;
use crate::driver::LateResponse;

/// How many are awaited. A node that drops requests would otherwise let the list grow.
const AWAITED_MAX: usize = 16;
/// How long a closed connection waits for a late response, and how many connections may do so at a time.
const LINGER: Duration = Duration::from_secs(10);
static LINGERING: Semaphore = Semaphore::const_new(64);

/// The IDs of the requests, each with the `T` that decoding its response needs, and the receiver of that response.
#[derive(Debug)]
pub(crate) struct Late<T>(VecDeque<(u64, T, oneshot::Sender<Completion>)>);

impl<T> Late<T> {
    pub(crate) fn new() -> Self {
        Self(VecDeque::new())
    }

    pub(crate) fn expect(&mut self, id: u64, request: T) -> LateResponse {
        let (sender, receiver) = oneshot::channel();
        if self.0.len() == AWAITED_MAX {
            self.0.pop_front();
        }
        self.0.push_back((id, request, sender));
        Box::pin(async { receiver.await.ok() })
    }

    /// The ID of the first request that is still awaited.
    pub(crate) fn oldest(&self) -> Option<u64> {
        self.0.front().map(|(id, ..)| *id)
    }

    /// Delivers the response to the request `id`, if that is awaited.
    pub(crate) fn deliver(&mut self, id: u64, decode: impl FnOnce(T) -> Completion) {
        if let Some(at) = self.0.iter().position(|(awaited, ..)| *awaited == id)
            && let Some((_, request, sender)) = self.0.remove(at)
        {
            // The run may have ended.
            let _ = sender.send(decode(request));
        }
    }
}

/// Reads the late responses of a closed connection in the background, for a limited time.
pub(crate) fn linger(read: impl Future<Output = std::io::Result<()>> + Send + 'static) {
    if let Ok(permit) = LINGERING.try_acquire() {
        tokio::spawn(async move { (timeout(LINGER, read).await, permit) });
    }
}
