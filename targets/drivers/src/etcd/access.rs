//! How clients reach a member: the connector, and the token of an account.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use splitbrain_consensus::NodeId;

use crate::connector::Connector;
use crate::settings::{SettingError, Settings};

/// The token that a member issued, if any. Its clients share it, because a login costs a bcrypt hash and needs a quorum. Whoever
/// logs in holds the lock.
pub(super) type Token = Arc<tokio::sync::Mutex<Option<String>>>;

#[derive(Clone, Debug, Default)]
pub(super) struct Access {
    pub(super) connector: Connector,
    /// The user and the password.
    pub(super) login: Option<(String, String)>,
    tokens: Arc<Mutex<BTreeMap<NodeId, Token>>>,
}

impl Access {
    pub(super) fn read(settings: &Settings<'_>) -> Result<Self, SettingError> {
        settings.table.only(&["user", "password", "tls"])?;
        Ok(Self {
            connector: Connector::new(settings)?,
            login: settings.table.login()?,
            tokens: Arc::default(),
        })
    }

    pub(super) fn token(&self, node: NodeId) -> Token {
        let mut tokens = self.tokens.lock().unwrap_or_else(PoisonError::into_inner);
        Arc::clone(tokens.entry(node).or_default())
    }
}
