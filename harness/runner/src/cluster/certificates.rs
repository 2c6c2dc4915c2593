//! The throwaway certificate authority of a run, and the certificates that the variable `certs` names. They are in the sandbox's
//! own `/run`, so they are never stored.

use std::fs::{self, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;

use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DistinguishedName, DnType, ExtendedKeyUsagePurpose,
    IsCa, KeyPair, KeyUsagePurpose,
};
use splitbrain_consensus::NodeId;
use splitbrain_systems::{Certificates, NodePlan};

const ORGANIZATION: &str = "Splitbrain";

/// The parameters of a certificate for these host names and addresses. It is valid for centuries, whatever a clock fault does.
fn parameters(unit: &str, names: Vec<String>) -> Result<CertificateParams, rcgen::Error> {
    let mut subject = DistinguishedName::new();
    // MongoDB recognizes the members of its cluster by these two.
    subject.push(DnType::OrganizationName, ORGANIZATION);
    subject.push(DnType::OrganizationalUnitName, unit);
    // etcd's gateway rejects a client that has a common name.
    if let Some(name) = names.first() {
        subject.push(DnType::CommonName, name);
    }
    let mut parameters = CertificateParams::new(names)?;
    parameters.distinguished_name = subject;
    Ok(parameters)
}

/// Returns a certificate and its key in PEM format. Nodes are also clients of each other.
fn issue(
    ca: &CertifiedIssuer<'_, KeyPair>,
    unit: &str,
    names: Vec<String>,
) -> Result<[String; 2], rcgen::Error> {
    let (key, mut parameters) = (KeyPair::generate()?, parameters(unit, names)?);
    parameters.extended_key_usages = vec![
        ExtendedKeyUsagePurpose::ServerAuth,
        ExtendedKeyUsagePurpose::ClientAuth,
    ];
    parameters.use_authority_key_identifier_extension = true;
    Ok([parameters.signed_by(&key, ca)?.pem(), key.serialize_pem()])
}

fn authority() -> Result<CertifiedIssuer<'static, KeyPair>, rcgen::Error> {
    let mut parameters = parameters("authority", Vec::new())?;
    parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    parameters.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    CertifiedIssuer::self_signed(parameters, KeyPair::generate()?)
}

/// Writes the files of all nodes.
pub(super) fn create(nodes: &[NodePlan]) -> io::Result<()> {
    let ca = authority().map_err(io::Error::other)?;
    let [client_cert, client_key] = issue(&ca, "clients", Vec::new()).map_err(io::Error::other)?;
    for (id, node) in (1..).map(NodeId).zip(nodes) {
        let ip = node.ip.to_string();
        let names = node
            .names(nodes)
            .into_iter()
            .chain([&ip, "localhost", "127.0.0.1"]);
        let [cert, key] =
            issue(&ca, "nodes", names.map(str::to_owned).collect()).map_err(io::Error::other)?;
        let paths = Certificates::of(id);
        fs::create_dir_all(&paths.dir)?;
        for (path, text) in [
            (&paths.ca, &ca.pem()),
            (&paths.pem, &format!("{cert}{key}")),
            (&paths.cert, &cert),
            (&paths.key, &key),
            (&paths.client_cert, &client_cert),
            (&paths.client_key, &client_key),
        ] {
            // Servers refuse keys that others can read, but a container may switch to any user.
            let mode = if node.container.is_some() { 0o644 } else { 0o600 };
            let mut file = OpenOptions::new()
                .write(true)
                .create_new(true)
                .mode(mode)
                .open(path)?;
            file.write_all(text.as_bytes())?;
        }
    }
    Ok(())
}
