//! Values whose type depends on the protocol. They are erased outside the host, so that the tasks and channels for peers
//! and clients are compiled once instead of once per protocol.

use std::any::Any;

/// A message or read mode of the node's protocol.
#[derive(Debug)]
pub(crate) struct Erased(Box<dyn Any + Send>);

impl Erased {
    pub(crate) fn new(value: impl Any + Send) -> Self {
        Self(Box::new(value))
    }

    /// The value, which must be a `T`.
    pub(crate) fn take<T: Any>(self) -> T {
        *self.0.downcast().expect("a node runs only one protocol")
    }
}
