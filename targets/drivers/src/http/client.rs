//! Operations as the HTTP requests that a system file declares.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use async_trait::async_trait;
use serde_json::Value;
use splitbrain_service::objects::{Content, Kind, Step};
use splitbrain_service::wire::ErrorCode;
use url::{Position, Url};

use super::Config;
use super::mapping::{Received, as_integer};
use crate::client::{Client, Context, UNAUTHORIZED, before_write, malformed, unsupported};
use crate::driver::Endpoint;
use crate::http_client::{HttpClient, Request, Response};
use crate::optimistic::RequestError;

/// Redirects that ask to repeat a request which was not executed (RFC 9110, section 15.4). 302 and 303 may follow its execution.
const REDIRECTS: [u16; 3] = [301, 307, 308];
const REDIRECTS_MAX: usize = 3;

pub(super) struct DeclaredClient {
    config: Arc<Config>,
    at: Endpoint,
    own: HttpClient,
    /// The target of the last redirect.
    other: Option<HttpClient>,
}

/// The operations that change nothing.
const READS: [&str; 3] = ["read", "set-read", "counter-read"];

static HAS_REPEATED_UPDATE: AtomicBool = AtomicBool::new(false);
static HAS_UNDELIMITED_BODY: AtomicBool = AtomicBool::new(false);

/// The names and descriptions of what this process has observed that can make a correct server appear wrong.
pub fn limits() -> impl Iterator<Item = (&'static str, &'static str)> {
    let redirects = "updates were sent again after HTTP redirects; a server that had already forwarded one has applied it twice";
    let bodies = "HTTP responses had no Content-Length, so a fault may have truncated a value undetectably; send that header";
    [
        (&HAS_REPEATED_UPDATE, "redirects", redirects),
        (&HAS_UNDELIMITED_BODY, "response-length", bodies),
    ]
    .into_iter()
    .filter(|(applies, ..)| applies.load(Ordering::Relaxed))
    .map(|(_, name, detail)| (name, detail))
}

/// No failure is definite after a redirect: a server may redirect because it has forwarded the request and received no
/// response.
fn after_redirect(text: &str) -> RequestError {
    (ErrorCode::CRASH, format!("after a redirect: {text}"))
}

/// The error for a response that lacks a part. It is a finding, unless a lost connection explains it.
fn undecodable(response: &Response, text: String) -> RequestError {
    match response.may_be_truncated() {
        true => (
            ErrorCode::CRASH,
            format!("the response has no length, and may be truncated: {text}"),
        ),
        false => malformed(text),
    }
}

impl DeclaredClient {
    pub(super) fn new(config: Arc<Config>, at: Endpoint) -> Self {
        Self {
            own: HttpClient::new(&config.connector, at.addr),
            config,
            at,
            other: None,
        }
    }

    /// Returns the response, and whether it followed a redirect.
    async fn send(
        &mut self,
        mut request: Request,
        is_update: bool,
    ) -> Result<(Response, bool), RequestError> {
        request.headers.extend(self.config.authorization.clone());
        let scheme = self.config.connector.tls().map_or("http", |_| "https");
        let mut client = &mut self.own;
        for redirects in 0..=REDIRECTS_MAX {
            if is_update && redirects > 0 {
                HAS_REPEATED_UPDATE.store(true, Ordering::Relaxed);
            }
            let (response, mut addr) = match client.send(&request).await {
                Err((code, text)) if redirects > 0 && (code.is_definite() || code == UNAUTHORIZED) => {
                    return Err(after_redirect(&text));
                }
                response => (response?, client.addr),
            };
            let location = response
                .header("location")
                .filter(|_| REDIRECTS.contains(&response.status));
            let Some((base, location)) = location.and_then(|location| {
                let base = Url::parse(&format!("{scheme}://{addr}{}", request.target)).ok()?;
                let url = base.join(location).ok()?;
                matches!(url.scheme(), "http" | "https").then_some((base, url))
            }) else {
                return Ok((response, redirects > 0));
            };
            if base.origin() != location.origin() {
                let (host, port) = (location.host_str(), location.port_or_known_default());
                let address = format!("{}:{}", host.unwrap_or_default(), port.unwrap_or_default());
                let resolved = self.config.hosts.resolve(&address);
                addr = resolved.map_err(|error| after_redirect(&error.to_string()))?.1;
            }
            location[Position::BeforePath..Position::AfterQuery].clone_into(&mut request.target);
            self.other.take_if(|other| other.addr != addr);
            client = self
                .other
                .get_or_insert_with(|| HttpClient::new(&self.config.connector, addr));
        }
        Err(after_redirect("too many redirects"))
    }

    /// Performs a declared operation. Returns `None` for its `missing` or `mismatch` response.
    async fn perform(
        &mut self,
        key: &str,
        values: &[(&str, Value)],
        read_mode: &str,
    ) -> Result<Option<Received>, RequestError> {
        let config = Arc::clone(&self.config);
        let operation = config.operations.get(key).ok_or_else(unsupported)?;
        let mut variables = config.hosts.get(self.at.node).variables.clone();
        let read_mode = if read_mode.is_empty() {
            &config.first_read_mode
        } else {
            read_mode
        };
        variables.set("read_mode", &read_mode.into());
        for (name, value) in values {
            variables.set(name, value);
        }
        let is_update = !READS.contains(&key);
        let (response, was_redirected) = self
            .send(operation.request.render(&variables)?, is_update)
            .await?;
        if !is_update && response.is_success() && !response.has_length() {
            HAS_UNDELIMITED_BODY.store(true, Ordering::Relaxed);
        }
        let received = Received::new(response, variables);
        if operation.negative.holds_for_result(&received) {
            // A repeated cas or dequeue finds the state that its first execution left.
            if was_redirected && is_update {
                return Err(after_redirect(&received.response.describe()));
            }
            return Ok(None);
        }
        let matches_ok = operation.ok.as_ref().map(|ok| ok.holds_for_result(&received));
        if operation.definite.holds(&received) {
            let mut text = received.response.describe();
            // Either condition may be meant as an exception to the other.
            if matches_ok == Some(true) {
                let advice = format!("it meets both `ok` and `definite` of `{key}`; make them exclusive");
                return Err((ErrorCode::CRASH, format!("{text} ({advice})")));
            }
            if received.response.is_success() {
                text += " (if this is not an error, correct `definite`, which matches it)";
            }
            return Err(if was_redirected {
                after_redirect(&text)
            } else {
                (ErrorCode::ABORT, text)
            });
        }
        match matches_ok {
            None if received.response.is_complete() && !received.looks_like_error() => Ok(Some(received)),
            Some(true) => Ok(Some(received)),
            _ if received.response.is_success() && !received.response.is_complete() => Err((
                ErrorCode::CRASH,
                format!(
                    "{} (202 does not promise an effect; add it to `ok` of `{key}` only if this server guarantees one)",
                    received.response.describe()
                ),
            )),
            _ if received.response.is_success() => Err((
                ErrorCode::CRASH,
                format!(
                    "{} (if this is not an error, set `ok` or `missing` of `{key}` to match it)",
                    received.response.describe()
                ),
            )),
            _ => Err((ErrorCode::CRASH, received.response.describe())),
        }
    }

    fn type_mismatch(&self, key: &str, received: &Received, expected: &str) -> RequestError {
        undecodable(
            &received.response,
            format!(
                "`{}` does not select {expected} from {}; correct `value`, `missing` or `ok` of `{key}` in [client]",
                self.config.operations[key].value.0,
                received.response.describe()
            ),
        )
    }

    /// The integer in a response, or `None` if there is no value.
    fn integer(&self, key: &str, received: Option<&Received>) -> Result<Option<i64>, RequestError> {
        let Some(received) = received else {
            return Ok(None);
        };
        match self.config.operations[key].value.select(received) {
            Some(value) if value.is_null() || value == "null" => Ok(None),
            value => value.as_ref().and_then(as_integer).map(Some).ok_or_else(|| {
                let text = value.as_ref().map(Value::to_string).unwrap_or_default();
                let expected = match text.trim_matches('"').parse::<i128>() {
                    Ok(_) => "a signed 64-bit integer",
                    Err(_) => "an integer",
                };
                self.type_mismatch(key, received, expected)
            }),
        }
    }

    fn list(&self, key: &str, received: &Received) -> Result<Vec<i64>, RequestError> {
        let value = match self.config.operations[key].value.select(received) {
            Some(Value::String(text)) => serde_json::from_str(&text).ok(),
            // The variable `json` is also null if the body is not JSON.
            Some(Value::Null) if serde_json::from_str::<Value>(&received.response.body).is_err() => None,
            value => value,
        };
        let list = value.and_then(|value| match value {
            Value::Null => Some(Vec::new()),
            value => value.as_array()?.iter().map(as_integer).collect(),
        });
        list.ok_or_else(|| self.type_mismatch(key, received, "a list of integers"))
    }
}

#[async_trait]
impl Client for DeclaredClient {
    async fn read(&mut self, key: u64, context: Context<'_>) -> Result<Option<i64>, RequestError> {
        let received = self
            .perform("read", &[("key", key.into())], context.read_mode)
            .await?;
        let value = self.integer("read", received.as_ref())?;
        // Another read mode may return uncommitted data, whose version the server can assign again.
        if ["", &self.config.first_read_mode].contains(&context.read_mode)
            && let (Some(value), Some(received), Some(selector)) =
                (value, received, self.config.version_selector())
            && let Some(version) = selector.select_version(&received)
        {
            self.config.versions.record(key, value, version);
        }
        Ok(value)
    }

    async fn write(&mut self, key: u64, value: i64, _context: Context<'_>) -> Result<(), RequestError> {
        self.perform("write", &[("key", key.into()), ("value", value.into())], "")
            .await
            .map(drop)
    }

    async fn cas(
        &mut self,
        key: u64,
        from: i64,
        to: i64,
        context: Context<'_>,
    ) -> Result<bool, RequestError> {
        let mut values = vec![
            ("key", key.into()),
            ("from", from.into()),
            ("to", to.into()),
            ("value", to.into()),
        ];
        let config = Arc::clone(&self.config);
        if let Some(selector) = config.version_selector() {
            let received = before_write(context, self.perform("read", &values[..1], "")).await?;
            let (Some(found), Some(received)) = (self.integer("read", received.as_ref())?, received) else {
                return Ok(false);
            };
            let version = selector.select_version(&received).ok_or_else(|| {
                undecodable(
                    &received.response,
                    format!(
                        "`{}` selects nothing from {}; correct `version` of `read` in [client]",
                        selector.0,
                        received.response.describe()
                    ),
                )
            })?;
            let Some(version) = config.versions.condition(key, from, (found, version)) else {
                return Ok(false);
            };
            values.push(("version", version));
        }
        Ok(self.perform("cas", &values, "").await?.is_some())
    }

    async fn execute(&mut self, steps: &[Step], context: Context<'_>) -> Result<Vec<Content>, RequestError> {
        let [step] = steps else {
            return Err(unsupported());
        };
        let (key, value) = match (step, step.object().kind) {
            (Step::Append(_, value), Kind::Set) => ("set-add", Some(*value)),
            (Step::Read(_), Kind::Set) => ("set-read", None),
            (Step::Add(_, delta), Kind::Counter) => ("counter-add", Some(*delta)),
            (Step::Read(_), Kind::Counter) => ("counter-read", None),
            (Step::Append(_, value), Kind::Queue) => ("enqueue", Some(*value)),
            (Step::Take(_), _) => ("dequeue", None),
            (Step::Add(..), Kind::Ids) => ("generate", None),
            _ => return Err(unsupported()),
        };
        let values = Vec::from_iter(value.map(|value| ("value", value.into())));
        let received = self.perform(key, &values, context.read_mode).await?;
        Ok(vec![match received {
            _ if value.is_some() => Content::Nothing,
            Some(received) if step.object().kind == Kind::Set => Content::List(self.list(key, &received)?),
            received => (self.integer(key, received.as_ref())?).map_or(Content::Nothing, Content::Number),
        }])
    }
}
