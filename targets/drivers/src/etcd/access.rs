//! How clients reach a member: the connector, and the token of an account.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex, PoisonError};

use splitbrain_consensus::NodeId;

use super::namespace::Namespace;
use crate::connector::Connector;
use crate::padding::{Padding, VALUE_BYTES_MAX};
use crate::settings::{SettingError, Settings};

/// The token that a member issued, if any. Its clients share it, because a login costs a bcrypt hash and needs a
/// quorum. The client that logs in holds the lock.
pub(super) type Token = Arc<tokio::sync::Mutex<Option<String>>>;

#[derive(Clone, Debug, Default)]
pub(super) struct Access {
    pub(super) connector: Connector,
    /// The user and the password.
    pub(super) login: Option<(String, String)>,
    tokens: Arc<Mutex<BTreeMap<NodeId, Token>>>,
    pub(super) namespace: Namespace,
    pub(super) is_external: bool,
    /// On an existing cluster, a revision before the run's first write. Watches skip the history up to it, which may be
    /// compacted.
    pub(super) first_revision: Arc<AtomicU64>,
    pub(super) padding: Padding,
    /// What the workload `mvcc-watch` omits.
    pub(super) omits_deletes: bool,
    pub(super) omits_compaction: bool,
    pub(super) omits_progress_requests: bool,
}

impl Access {
    pub(super) fn read(settings: &Settings<'_>) -> Result<Self, SettingError> {
        settings.table.only(&[
            "user",
            "password",
            "tls",
            "deletes",
            "compaction",
            "progress-requests",
            VALUE_BYTES_MAX,
        ])?;
        let is_external = settings.hosts.is_external();
        Ok(Self {
            padding: Padding::read(settings)?,
            omits_deletes: settings.table.flag("deletes")? == Some(false),
            // A compaction would also discard the history of an existing cluster's other keys.
            omits_compaction: settings.table.flag("compaction")? == Some(false) || is_external,
            is_external,
            omits_progress_requests: settings.table.flag("progress-requests")? == Some(false),
            connector: Connector::new(settings)?,
            login: settings.table.login()?,
            tokens: Arc::default(),
            namespace: Namespace(settings.hosts.key_prefix()),
            first_revision: Arc::default(),
        })
    }

    pub(super) fn token(&self, node: NodeId) -> Token {
        let mut tokens = self.tokens.lock().unwrap_or_else(PoisonError::into_inner);
        Arc::clone(tokens.entry(node).or_default())
    }
}
