//! HTTP/1.1: one connection, one request at a time.

use std::io;
use std::net::SocketAddr;

use http_body_util::{BodyExt as _, Full, Limited};
use hyper::body::Bytes;
use hyper::client::conn::http1::{self, SendRequest};
use hyper::header::{CONTENT_LENGTH, HOST, TRANSFER_ENCODING};
use hyper::{HeaderMap, Method};
use hyper_util::rt::TokioIo;

use crate::client::{RESPONSE_BYTES_MAX, UNAUTHORIZED, failure, malformed, unreachable};
use crate::connector::Connector;
use crate::optimistic::RequestError;
use crate::{tls, transcript};

/// How Go, nginx and Apache, with the status 400, respond to plain HTTP on a TLS port.
const NEEDS_TLS: [&str; 3] = ["to an HTTPS server", "to HTTPS port", "use the HTTPS scheme"];

/// Opens a connection.
pub(crate) async fn open(connector: &Connector, addr: SocketAddr) -> io::Result<SendRequest<Full<Bytes>>> {
    let stream = connector.connect(addr).await?;
    let (sender, connection) = http1::handshake(TokioIo::new(stream))
        .await
        .map_err(io::Error::other)?;
    // The task ends with the connection, and the sender learns of its errors.
    tokio::spawn(connection);
    Ok(sender)
}

/// Fails if a response says that the request should have used TLS.
pub(crate) fn check_tls(status: u16, body: &str) -> Result<(), RequestError> {
    match status == 400 && NEEDS_TLS.iter().any(|text| body.contains(text)) {
        true => Err((
            UNAUTHORIZED,
            format!("the server accepts only HTTPS; {}", tls::ENABLE),
        )),
        false => Ok(()),
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Request {
    pub(crate) method: Method,
    /// The path and the query.
    pub(crate) target: String,
    pub(crate) headers: Vec<(String, String)>,
    pub(crate) body: String,
}

impl Request {
    /// Builds the request. `authority` is its default `Host` header.
    pub(crate) fn build(&self, authority: &str) -> hyper::http::Result<hyper::Request<Full<Bytes>>> {
        let mut request = hyper::Request::builder().method(&self.method).uri(&self.target);
        for (name, value) in &self.headers {
            request = request.header(name, value);
        }
        let has = |header: &str| {
            self.headers
                .iter()
                .any(|(name, _)| name.eq_ignore_ascii_case(header))
        };
        if !has(HOST.as_str()) {
            request = request.header(HOST, authority);
        }
        if self.body.is_empty() && self.method != Method::GET && !has(CONTENT_LENGTH.as_str()) {
            request = request.header(CONTENT_LENGTH, 0);
        }
        request.body(Full::new(Bytes::from(self.body.clone())))
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Response {
    pub(crate) status: u16,
    pub(crate) headers: HeaderMap,
    pub(crate) body: String,
}

impl Response {
    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }

    pub(crate) fn is_success(&self) -> bool {
        (200..300).contains(&self.status)
    }

    /// Whether the server has processed the request. 202 means that it may or may not do so later (RFC 9110, section 15.3.3).
    pub(crate) fn is_complete(&self) -> bool {
        self.is_success() && self.status != 202
    }

    /// Whether anything but the end of the connection delimits the body.
    pub(crate) fn has_length(&self) -> bool {
        self.status == 204
            || self.headers.contains_key(CONTENT_LENGTH)
            || self.headers.contains_key(TRANSFER_ENCODING)
    }

    /// Whether the body is empty or incomplete JSON, and only the end of the connection delimited it. That cannot be
    /// distinguished from a server that was killed while it responded (RFC 9112, section 6.3).
    pub(crate) fn may_be_truncated(&self) -> bool {
        !self.has_length()
            && serde_json::from_str::<serde_json::Value>(&self.body).is_err_and(|error| error.is_eof())
    }

    /// The status and the beginning of the body.
    pub(crate) fn describe(&self) -> String {
        let advice = match self.status {
            401 => "; check the credentials in [client]",
            _ => "",
        };
        let text = format!(
            "HTTP {} {}",
            self.status,
            transcript::excerpt(self.body.as_bytes())
        );
        text.trim_end().to_owned() + advice
    }
}

/// A client of one server. It reconnects if the server has closed the connection since the last response.
#[derive(Debug)]
pub(crate) struct HttpClient {
    pub(crate) addr: SocketAddr,
    connector: Connector,
    sender: Option<SendRequest<Full<Bytes>>>,
}

impl HttpClient {
    pub(crate) fn new(connector: &Connector, addr: SocketAddr) -> Self {
        Self {
            addr,
            connector: connector.clone(),
            sender: None,
        }
    }

    pub(crate) fn authority(&self) -> String {
        self.connector.authority(self.addr)
    }

    /// Sends a request once.
    pub(crate) async fn send(&mut self, request: &Request) -> Result<Response, RequestError> {
        let addr = self.addr;
        let built = request.build(&self.authority());
        let built = built
            .map_err(|error| malformed(format!("the request for {} is invalid: {error}", request.target)))?;
        let mut sender = self.sender.take();
        if let Some(open) = &mut sender
            && open.ready().await.is_err()
        {
            sender = None;
        }
        let mut sender = match sender {
            Some(sender) => sender,
            None => open(&self.connector, addr)
                .await
                .map_err(|error| unreachable(addr, &error))?,
        };
        transcript::sent(|| format!("{addr} {} {} {}", request.method, request.target, request.body));
        let response = sender
            .send_request(built)
            .await
            .map_err(|error| match error.is_parse() {
                true => malformed(format!(
                    "{addr} does not speak HTTP/1 ({error}); check `driver`, `port` and `tls`"
                )),
                false => failure(&error),
            });
        let (head, body) = response?.into_parts();
        let body = Limited::new(body, RESPONSE_BYTES_MAX).collect().await;
        let body = body.map_err(|error| failure(&*error))?.to_bytes();
        self.sender = Some(sender);
        let response = Response {
            status: head.status.as_u16(),
            headers: head.headers,
            body: String::from_utf8_lossy(&body).into_owned(),
        };
        transcript::received(|| response.describe());
        check_tls(response.status, &response.body)?;
        Ok(response)
    }
}
