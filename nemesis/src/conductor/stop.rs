//! Asking the conductor to end early.

use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::time::Duration;

/// A request to stop, which any thread can make and none can withdraw. Clones share the same request.
#[derive(Clone, Debug, Default)]
pub struct StopRequest {
    shared: Arc<(Mutex<Request>, Condvar)>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Request {
    #[default]
    None,
    Drain,
    Stop,
}

impl StopRequest {
    /// Creates a request that has not been made yet.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Requests the stop. Waiting threads wake at once.
    pub fn request(&self) {
        self.raise(Request::Stop);
    }

    /// Asks the conductor to start no more faults, and to heal the active ones as soon as they count as injected.
    pub fn request_drain(&self) {
        self.raise(Request::Drain);
    }

    /// Withdraws a request to drain. Returns whether there was one, and no request to stop.
    pub fn take_drain(&self) -> bool {
        let mut requested = self.shared.0.lock().unwrap_or_else(PoisonError::into_inner);
        let is_drain = *requested == Request::Drain;
        if is_drain {
            *requested = Request::None;
        }
        is_drain
    }

    fn raise(&self, request: Request) {
        let (requested, changed) = &*self.shared;
        let mut requested = requested.lock().unwrap_or_else(PoisonError::into_inner);
        *requested = request.max(*requested);
        changed.notify_all();
    }

    /// Waits for the request for at most `patience`. Returns whether it was made.
    #[must_use]
    pub fn wait(&self, patience: Duration) -> bool {
        let (requested, changed) = &*self.shared;
        let guard = requested.lock().unwrap_or_else(PoisonError::into_inner);
        let (guard, _) = changed
            .wait_timeout_while(guard, patience, |requested| *requested == Request::None)
            .unwrap_or_else(PoisonError::into_inner);
        *guard != Request::None
    }
}
