//! The `tls` setting of a `[client]` table, and the explanations of failed handshakes.

use std::io::{self, Read, Write};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock, Mutex, OnceLock, PoisonError};

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{
    AlertDescription, CertificateError, ClientConfig, ClientConnection, ConfigBuilder, DigitallySignedStruct,
    InconsistentKeys, RootCertStore, SignatureScheme, StreamOwned, WantsVerifier,
};
use serde_json::Value;

use crate::connector::{of_node_at, rejected};
use crate::settings::{ALIASES, SettingError, Settings, Table};

pub(crate) const ENABLE: &str = "set `tls = true` in [client]";
pub(crate) const DISABLE: &str = "remove `tls` from [client], or correct `port`";

/// How clients secure their connections.
#[derive(Debug)]
pub(crate) struct Tls {
    /// The authorities to trust. Without it, those of the host and `throwaway_ca`.
    ca: Option<PathBuf>,
    throwaway_ca: Option<PathBuf>,
    /// The client's certificate chain and its key.
    identity: Option<(PathBuf, PathBuf)>,
    pub(crate) verifies: bool,
    /// The name that the certificate of each node must have.
    names: Vec<(SocketAddr, ServerName<'static>)>,
    /// The files are read at the first connection, because a server or a set-up command may create them.
    config: Mutex<Option<Arc<ClientConfig>>>,
    /// The certificates that `config` trusts.
    authorities: OnceLock<Vec<CertificateDer<'static>>>,
}

impl Tls {
    /// Reads the key `tls` of `table`. Returns `None` if it is absent or false.
    pub(crate) fn read(table: &Table<'_>, settings: &Settings<'_>) -> Result<Option<Self>, SettingError> {
        let keys = match table.raw("tls") {
            Some(Value::Object(_)) => table.table("tls")?,
            _ if table.flag("tls")? == Some(true) => None,
            _ => return Ok(None),
        };
        let mut tls = Self {
            ca: None,
            throwaway_ca: None,
            identity: None,
            verifies: true,
            names: Vec::new(),
            config: Mutex::default(),
            authorities: OnceLock::new(),
        };
        for host in &settings.hosts.0 {
            let stated = keys
                .as_ref()
                .map(|keys| keys.at(host).text("server-name"))
                .transpose()?;
            let name = stated
                .flatten()
                .or(host.variables.list(ALIASES).into_iter().next());
            let name = name.unwrap_or_else(|| host.id.to_string());
            let invalid = format!("`{name}` is not a host name or an IP address; correct `server-name`");
            let name = ServerName::try_from(name).map_err(|_| table.error("tls", invalid))?;
            tls.names.push((host.addr(0), name));
            let ca = host.variables.evaluate("certs.ca").ok().flatten();
            tls.throwaway_ca = ca.as_ref().and_then(Value::as_str).map(PathBuf::from);
        }
        let Some(keys) = keys else { return Ok(Some(tls)) };
        keys.only(&["ca", "cert", "key", "server-name", "verify"])?;
        let path = |key| Ok::<_, SettingError>(keys.text(key)?.map(|path| settings.dir.join(path)));
        tls.ca = path("ca")?;
        tls.verifies = keys.flag("verify")?.unwrap_or(true);
        tls.identity = match (path("cert")?, path("key")?) {
            (None, Some(_)) => return Err(keys.error("key", "`key` needs `cert`, its certificate; add it")),
            // One file may have both.
            (cert, key) => cert.map(|cert| (cert.clone(), key.unwrap_or(cert))),
        };
        Ok(Some(tls))
    }

    pub(crate) fn name_of(&self, addr: SocketAddr) -> ServerName<'static> {
        of_node_at(&self.names, addr)
            .cloned()
            .unwrap_or_else(|| addr.ip().into())
    }

    pub(crate) fn config(&self) -> io::Result<Arc<ClientConfig>> {
        let mut config = self.config.lock().unwrap_or_else(PoisonError::into_inner);
        match &*config {
            Some(config) => Ok(Arc::clone(config)),
            None => Ok(Arc::clone(config.insert(Arc::new(self.load()?)))),
        }
    }

    /// The trusted certificates, for a library that performs the handshake itself.
    pub(crate) fn authorities(&self) -> io::Result<&[CertificateDer<'static>]> {
        self.config()?;
        Ok(self.authorities.get().map_or(&[], Vec::as_slice))
    }

    /// The client's certificate chain and its key, for a library that must be able to parse the certificate.
    pub(crate) fn parsable_identity(&self) -> io::Result<Option<(PathBuf, PathBuf)>> {
        if let Some((cert, _)) = &self.identity
            && let Err(error) = ParsedCertificate::try_from(&certificates("cert", cert)?[0])
        {
            return Err(rejected(format!(
                "this driver cannot use the certificate in {}: {error}; issue one of X.509 version 3, for example with `openssl x509 -req -extfile FILE`",
                cert.display()
            )));
        }
        Ok(self.identity.clone())
    }

    fn load(&self) -> io::Result<ClientConfig> {
        let builder = match self.verifies {
            true => builder().with_root_certificates(self.roots()?),
            false => builder()
                .dangerous()
                .with_custom_certificate_verifier(Arc::new(Unverified)),
        };
        let Some((cert, key)) = &self.identity else {
            return Ok(builder.with_no_client_auth());
        };
        let chain = certificates("cert", cert)?;
        let secret = PrivateKeyDer::from_pem_file(key).map_err(|error| unusable("key", key, &error))?;
        let secret = default_provider().key_provider.load_private_key(secret);
        let identity = CertifiedKey::new(chain, secret.map_err(|error| unusable("key", key, &error))?);
        // The comparison cannot parse a version 1 certificate, which the server may still accept.
        if identity.keys_match() == Err(InconsistentKeys::KeyMismatch.into()) {
            return Err(rejected(format!(
                "the key in {} does not belong to the certificate in {}; correct `key` or `cert` of `tls` in [client]",
                key.display(),
                cert.display()
            )));
        }
        Ok(builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(identity))))
    }

    fn roots(&self) -> io::Result<RootCertStore> {
        let mut roots = RootCertStore::empty();
        let authorities = if let Some(ca) = &self.ca {
            let stated = certificates("ca", ca)?;
            for certificate in &stated {
                roots
                    .add(certificate.clone())
                    .map_err(|error| unusable("ca", ca, &error))?;
            }
            stated
        } else {
            let throwaway = self
                .throwaway_ca
                .iter()
                .filter_map(|ca| certificates("ca", ca).ok());
            let all = throwaway
                .flatten()
                .chain(rustls_native_certs::load_native_certs().certs);
            all.filter(|certificate| roots.add(certificate.clone()).is_ok())
                .collect()
        };
        self.authorities.get_or_init(|| authorities);
        Ok(roots)
    }
}

fn builder() -> ConfigBuilder<ClientConfig, WantsVerifier> {
    ClientConfig::builder_with_provider(Arc::new(default_provider()))
        .with_safe_default_protocol_versions()
        .expect("the provider supports the default versions")
}

fn certificates(key: &str, path: &Path) -> io::Result<Vec<CertificateDer<'static>>> {
    let all = CertificateDer::pem_file_iter(path).and_then(Iterator::collect::<Result<Vec<_>, _>>);
    match all {
        Ok(all) if all.is_empty() => Err(unusable(key, path, &"it contains no certificate")),
        all => all.map_err(|error| unusable(key, path, &error)),
    }
}

fn unusable(key: &str, path: &Path, error: &dyn std::fmt::Display) -> io::Error {
    rejected(format!(
        "cannot use {}: {error}; set `{key}` of `tls` in [client] to a file in PEM format, without encryption",
        path.display()
    ))
}

/// The cause and the fix, if either side has rejected the handshake.
pub(crate) fn explain(error: &io::Error) -> Option<String> {
    use AlertDescription as Alert;
    use CertificateError as Invalid;
    Some(match error.get_ref()?.downcast_ref()? {
        rustls::Error::InvalidCertificate(problem) => {
            let (cause, fix) = match problem {
                Invalid::UnknownIssuer | Invalid::BadSignature => (
                    "its issuer is not trusted".to_owned(),
                    "set `tls.ca` in [client] to the certificate of that authority",
                ),
                Invalid::NotValidForName | Invalid::NotValidForNameContext { .. } => (
                    problem.to_string(),
                    "set `tls.server-name` in [client] to one of its alternative names",
                ),
                Invalid::Expired | Invalid::ExpiredContext { .. } => ("it has expired".to_owned(), "renew it"),
                _ => (problem.to_string(), "issue a new one, signed by a separate authority"),
            };
            format!("the server's certificate is invalid: {cause}; {fix}, or set `tls.verify = false`")
        }
        rustls::Error::AlertReceived(
            alert @ (Alert::CertificateRequired
            | Alert::BadCertificate
            | Alert::UnknownCA
            | Alert::CertificateUnknown
            | Alert::CertificateExpired
            | Alert::HandshakeFailure),
        ) => format!(
            "the server rejected the TLS handshake ({alert:?}); set `tls.cert` and `tls.key` in [client] to a client certificate \
             that it trusts, and check that it has a certificate of its own"
        ),
        rustls::Error::PeerIncompatible(_) | rustls::Error::AlertReceived(Alert::ProtocolVersion) => {
            "the server offers no TLS version or cipher that the client supports; enable TLS 1.2 or 1.3 with ECDHE".to_owned()
        }
        _ => return None,
    })
}

/// Accepts any server. It is for probes, which send no credentials.
pub(crate) static UNVERIFIED: LazyLock<Arc<ClientConfig>> = LazyLock::new(|| {
    let builder = builder()
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(Unverified));
    Arc::new(builder.with_no_client_auth())
});

/// Secures the blocking connection of a readiness check. It does not verify the server's certificate.
///
/// # Errors
/// If the connection is closed.
pub fn unverified(stream: std::net::TcpStream) -> io::Result<impl Read + Write> {
    let name = stream.peer_addr()?.ip().into();
    let connection = ClientConnection::new(Arc::clone(&UNVERIFIED), name).map_err(io::Error::other)?;
    Ok(StreamOwned::new(connection, stream))
}

/// Verifies nothing. Checking the handshake's signature would reject the version 1 certificates that many test scripts create.
#[derive(Debug)]
struct Unverified;

impl ServerCertVerifier for Unverified {
    fn verify_server_cert(
        &self,
        _certificate: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _message: &[u8],
        _certificate: &CertificateDer<'_>,
        _signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _message: &[u8],
        _certificate: &CertificateDer<'_>,
        _signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        default_provider()
            .signature_verification_algorithms
            .supported_schemes()
    }
}
