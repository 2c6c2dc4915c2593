//! The paths of the throwaway certificates of a node.

use std::path::PathBuf;

use serde::Serialize;
use splitbrain_consensus::NodeId;

use super::state_dir;

/// The variable `certs` of a node: files in PEM format, which the harness creates for each run.
#[derive(Clone, Debug, Serialize)]
pub struct Certificates {
    /// The directory of these files.
    pub dir: PathBuf,
    /// The certificate of the authority that signed all others.
    pub ca: PathBuf,
    /// The node's certificate.
    pub cert: PathBuf,
    /// Its key.
    pub key: PathBuf,
    /// Both in one file.
    pub pem: PathBuf,
    /// A certificate for clients.
    pub client_cert: PathBuf,
    /// Its key.
    pub client_key: PathBuf,
}

impl Certificates {
    /// The paths for this node. They are the same in its container and on the clients' side.
    #[must_use]
    pub fn of(node: NodeId) -> Self {
        let dir = state_dir(node).join("certs");
        Self {
            ca: dir.join("ca.crt"),
            cert: dir.join("node.crt"),
            key: dir.join("node.key"),
            pem: dir.join("node.pem"),
            client_cert: dir.join("client.crt"),
            client_key: dir.join("client.key"),
            dir,
        }
    }
}
