//! TLS and tokens, against small servers.

use std::path::PathBuf;
use std::sync::atomic::{AtomicU32, Ordering};

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair, KeyUsagePurpose};
use rustls::pki_types::PrivateKeyDer;
use splitbrain_drivers::StatusError;
use tempfile::TempDir;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsAcceptor;

use super::*;

/// Responds to each HTTP request as `respond` says.
async fn respond_on(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    respond: &(dyn Fn(&str) -> String + Sync),
) {
    let mut buffer = [0; 4096];
    while let Ok(count @ 1..) = stream.read(&mut buffer).await {
        let response = http(&[&respond(&String::from_utf8_lossy(&buffer[..count]))]).concat();
        let _ = stream
            .write_all(response.as_bytes())
            .await
            .and(stream.flush().await);
    }
}

/// An authority, and its certificate for `n1` and 127.0.0.1.
pub(crate) struct Certificates {
    /// It has `ca.pem`, `cert.pem` and `key.pem`.
    pub(crate) dir: TempDir,
    pub(crate) acceptor: TlsAcceptor,
}

impl Certificates {
    /// The certificate expires in this year.
    pub(crate) fn new(year: i32) -> Self {
        let mut authority = CertificateParams::default();
        authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        // OpenSSL is stricter than rustls about the name, the key usage and the key identifier.
        authority.distinguished_name.push(DnType::CommonName, "authority");
        authority.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        let ca = CertifiedIssuer::self_signed(authority, KeyPair::generate().unwrap()).unwrap();
        let mut node = CertificateParams::new(["n1", "127.0.0.1"].map(String::from)).unwrap();
        node.use_authority_key_identifier_extension = true;
        node.not_after = rcgen::date_time_ymd(year, 1, 1);
        let (key, dir) = (KeyPair::generate().unwrap(), tempfile::tempdir().unwrap());
        let cert = node.signed_by(&key, &ca).unwrap();
        for (name, text) in [
            ("ca.pem", ca.pem()),
            ("cert.pem", cert.pem()),
            ("key.pem", key.serialize_pem()),
        ] {
            std::fs::write(dir.path().join(name), text).unwrap();
        }
        let key = PrivateKeyDer::try_from(key.serialize_der()).unwrap();
        let config =
            rustls::ServerConfig::builder_with_provider(rustls::crypto::aws_lc_rs::default_provider().into())
                .with_safe_default_protocol_versions()
                .unwrap()
                .with_no_client_auth()
                .with_single_cert(vec![cert.der().clone()], key);
        let acceptor = TlsAcceptor::from(Arc::new(config.unwrap()));
        Self { dir, acceptor }
    }

    pub(crate) fn ca(&self) -> PathBuf {
        self.dir.path().join("ca.pem")
    }
}

/// An HTTPS server whose certificate expires in this year.
async fn secure_server(year: i32) -> (SocketAddr, Certificates) {
    let (listener, certificates) = (
        TcpListener::bind("127.0.0.1:0").await.unwrap(),
        Certificates::new(year),
    );
    let (addr, acceptor) = (listener.local_addr().unwrap(), certificates.acceptor.clone());
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            if let Ok(stream) = acceptor.accept(stream).await {
                tokio::spawn(respond_on(stream, &|_| "200 {}".to_owned()));
            }
        }
    });
    (addr, certificates)
}

/// The cause with which the status request of an etcd client is rejected, if it is.
async fn rejection(addr: SocketAddr, tls: Value) -> Option<String> {
    let (driver, at) = configure(&json!({"driver": "etcd", "tls": tls}), addr);
    match driver.status(at).await {
        Ok(_) => None,
        Err(StatusError::Rejected(cause)) => Some(cause),
        Err(other) => panic!("{other}"),
    }
}

#[tokio::test]
async fn certificates_are_verified_unless_the_file_opts_out() {
    let ((addr, valid), (expired, old)) = (secure_server(3000).await, secure_server(2001).await);
    assert_eq!(rejection(addr, json!({"ca": valid.ca()})).await, None);
    assert_eq!(rejection(expired, json!({"verify": false})).await, None);
    for (addr, tls, cause) in [
        (addr, json!(true), "its issuer is not trusted; set `tls.ca`"),
        (addr, json!({"ca": old.ca()}), "its issuer is not trusted"),
        (
            addr,
            json!({"ca": valid.ca(), "server-name": "other"}),
            "set `tls.server-name`",
        ),
        (addr, json!({"ca": "/no/such/file"}), "cannot use /no/such/file"),
        (expired, json!({"ca": old.ca()}), "it has expired"),
        (addr, json!(false), "set `tls = true`"),
        (serve(http(&["400"])).await.0, json!(true), "remove `tls`"),
        (
            serve(Vec::new()).await.0,
            json!(true),
            "check the server's TLS settings",
        ),
    ] {
        let found = rejection(addr, tls).await.unwrap();
        assert!(found.contains(cause), "{found}");
    }
}

#[tokio::test]
async fn a_forwarded_status_port_has_the_server_name_of_its_node() {
    let (addr, certificates) = secure_server(3000).await;
    let forwarded = |id: u16| {
        let mut node = Host {
            id: NodeId(id),
            ..host(addr)
        };
        node.set_external("127.0.0.1", id, "run_");
        node.variables.set("node", &json!(format!("n{id}")));
        node
    };
    let client = json!({
        "driver": "etcd",
        "tls": {"ca": certificates.ca(), "server-name": "{{ node }}"},
        "status": {"port": addr.port(), "tls": true, "get": "/status"},
    });
    let hosts = Hosts(vec![forwarded(1), forwarded(2)]);
    let (driver, at) = configure_cluster(&client, &hosts, 1, Path::new("/"), None);
    driver.status(at).await.unwrap();
}

#[tokio::test]
async fn a_client_certificate_may_have_version_1_but_not_another_key() {
    const VERSION_1: &str = "\
-----BEGIN CERTIFICATE-----
MIHSMIGFAhQS2lY3Bj47RM0vIAQ+qz3yseJemjAFBgMrZXAwDDEKMAgGA1UECgwB
dDAeFw0yNzAxMDEwMjM2NTBaFw0yNzAxMDIwMjM2NTBaMAwxCjAIBgNVBAoMAXQw
KjAFBgMrZXADIQDqRyIbrdW+SdmkVuHj1uD/6loMX8JPLBgVGcRWXlgTyjAFBgMr
ZXADQQAjWFXRA+PtQ+fhyfV6AwIxuy40BBQKa8CnBSsucjOVLfjEACN3mtvZPwM7
V5ulA/ewbe58iVjcDiTRdfgB84gA
-----END CERTIFICATE-----
";
    let ((addr, server), other) = (secure_server(3000).await, Certificates::new(3000));
    let (cert, key) = (
        server.dir.path().join("cert.pem"),
        other.dir.path().join("key.pem"),
    );
    let tls = json!({"ca": server.ca(), "cert": cert, "key": key});
    let found = rejection(addr, tls.clone()).await.unwrap();
    assert!(found.contains("does not belong to the certificate"), "{found}");
    // This server requests no certificate, so the key need not match.
    std::fs::write(&cert, VERSION_1).unwrap();
    assert_eq!(rejection(addr, tls.clone()).await, None);
    let (driver, at) = configure(&json!({"driver": "mysql", "tls": tls}), addr);
    let error = driver.status(at).await.unwrap_err().to_string();
    assert!(error.contains("X.509 version 3"), "{error}");
}

#[tokio::test]
async fn nodes_that_share_an_address_have_their_own_server_names() {
    let (addr, certificates) = secure_server(3000).await;
    let mut hosts = two_hosts(addr);
    for (host, (name, port)) in hosts.0.iter_mut().zip([("n1", addr.port()), ("other", 1)]) {
        host.ip = addr.ip();
        host.set_external("127.0.0.1", port, "run_");
        host.variables.set("node", &json!(name));
    }
    let client = json!({"driver": "etcd", "tls": {"ca": certificates.ca(), "server-name": "{{ node }}"}});
    let (driver, at) = configure_cluster(&client, &hosts, addr.port(), Path::new("/"), None);
    driver.status(at).await.unwrap();
}

#[tokio::test]
async fn an_etcd_client_logs_in_again_and_writes_once() {
    static VALID: AtomicU32 = AtomicU32::new(1);
    static WRITES: AtomicU32 = AtomicU32::new(0);
    fn respond(request: &str) -> String {
        let token = format!("token{}", VALID.load(Ordering::Relaxed));
        match request.contains("/v3/auth/authenticate") {
            true if request.contains("right") => format!(r#"200 {{"token": "{token}"}}"#),
            true => r#"400 {"message": "etcdserver: authentication failed"}"#.to_owned(),
            false if request.contains(&token) => {
                WRITES.fetch_add(1, Ordering::Relaxed);
                "200 {}".to_owned()
            }
            false => r#"401 {"message": "etcdserver: invalid auth token"}"#.to_owned(),
        }
    }
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let addr = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(respond_on(stream, &respond));
        }
    });
    for (password, outcome) in [("right", Outcome::Ok), ("wrong", Outcome::Fail)] {
        let (driver, at) = configure(
            &json!({"driver": "etcd", "user": "root", "password": password}),
            addr,
        );
        let mut connection = driver.connect(at, "c1").await.unwrap();
        for _ in 0..2 {
            let call = Call {
                body: WRITE,
                timeout: at.timeout,
            };
            assert_eq!(connection.call(&call).await.outcome, outcome);
            // The member restarts.
            VALID.fetch_add(1, Ordering::Relaxed);
        }
        assert_eq!(WRITES.load(Ordering::Relaxed), 2);
    }
}
