//! A driver that several tasks use.

use std::ops::Deref;
use std::sync::Arc;

use crate::{Configured, Driver};

/// A driver that is cheap to clone.
#[derive(Clone, Debug)]
pub enum SharedDriver {
    /// A registered driver, without settings.
    Plain(&'static dyn Driver),
    /// A driver that was made for one system or one run.
    Owned(Arc<dyn Driver>),
}

impl From<Configured> for SharedDriver {
    fn from(driver: Configured) -> Self {
        Self::Owned(Arc::new(driver))
    }
}

impl Deref for SharedDriver {
    type Target = dyn Driver;

    fn deref(&self) -> &Self::Target {
        match self {
            Self::Plain(driver) => *driver,
            Self::Owned(driver) => &**driver,
        }
    }
}
