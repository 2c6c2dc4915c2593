//! Operations as S3 requests. Conditional PUT implements compare-and-set, and a set is a prefix that is listed.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use async_trait::async_trait;
use hyper::Method;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use splitbrain_consensus::Version;
use splitbrain_service::objects::{Content, Kind, Objects, Step};
use splitbrain_service::wire::ErrorCode;

use super::Config;
use crate::client::{
    Client, Context, MALFORMED, UNAUTHORIZED, before_write, integer, malformed, register_name, unsupported,
};
use crate::http_client::{HttpClient, Request, Response};
use crate::optimistic::{RequestError, decode, encode, name};

/// The prefix of the objects that are the elements of the set.
const ELEMENT: &str = "Set-";
/// What a signed query must encode.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~');

pub(super) struct S3Client {
    config: Arc<Config>,
    http: HttpClient,
}

/// The body of an error response.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Problem {
    code: String,
    #[serde(default)]
    message: String,
}

/// One page of a response to ListObjectsV2.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Listing {
    is_truncated: bool,
    #[serde(default)]
    contents: Vec<Listed>,
    #[serde(default)]
    next_continuation_token: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Listed {
    key: String,
}

fn problem(response: &Response) -> Option<Problem> {
    quick_xml::de::from_str(&response.body).ok()
}

fn has_code(response: &Response, code: &str) -> bool {
    problem(response).is_some_and(|problem| problem.code == code)
}

/// The response, unless it is an error.
fn accepted(response: Response) -> Result<Response, RequestError> {
    if response.is_success() {
        return Ok(response);
    }
    let text = match problem(&response) {
        Some(Problem { code, message }) => format!("HTTP {} {code}: {message}", response.status),
        None => response.describe(),
    };
    Err(match response.status {
        403 => (
            UNAUTHORIZED,
            format!(
                "{}; check `access-key`, `secret-key` and `region` in [client]",
                text.trim_end_matches('.')
            ),
        ),
        _ => (ErrorCode::CRASH, text),
    })
}

impl S3Client {
    pub(super) fn new(config: Arc<Config>, addr: SocketAddr) -> Self {
        Self {
            http: HttpClient::new(&config.connector, addr),
            config,
        }
    }

    /// Sends a request. `target` follows the name of the bucket.
    async fn send(
        &mut self,
        method: Method,
        target: &str,
        header: Option<(&str, &str)>,
        body: String,
    ) -> Result<Response, RequestError> {
        let mut request = Request {
            method,
            target: format!("/{}{target}", self.config.bucket),
            headers: Vec::from_iter(header.map(|(name, value)| (name.to_owned(), value.to_owned()))),
            body,
        };
        if let Some(credentials) = &self.config.credentials {
            credentials.sign(&mut request, &self.http.authority(), jiff::Timestamp::now());
        }
        self.http.send(&request).await
    }

    fn target(&self, key: &str) -> String {
        format!("/{}{key}", self.config.key_prefix)
    }

    pub(super) async fn check_bucket(&mut self) -> Result<(), RequestError> {
        accepted(self.send(Method::HEAD, "", None, String::new()).await?).map(drop)
    }

    pub(super) async fn create_bucket(&mut self) -> Result<(), RequestError> {
        // On an existing service, the run creates only what has its prefix.
        if !self.config.is_external && self.check_bucket().await.is_err() {
            accepted(self.send(Method::PUT, "", None, String::new()).await?)?;
        }
        self.list().await?;
        let has_conditions = self.probe_conditions().await?;
        self.config
            .has_conditions
            .store(has_conditions, Ordering::Relaxed);
        Ok(())
    }

    /// Whether the store rejects a PUT whose condition is false. Many ignore the headers, and some report that they lack the feature.
    async fn probe_conditions(&mut self) -> Result<bool, RequestError> {
        const WRONG_ETAG: &str = "\"00000000000000000000000000000000\"";
        self.put("Probe", None, "1".to_owned()).await?;
        for condition in [("if-match", WRONG_ETAG), ("if-none-match", "*")] {
            let response = self
                .send(
                    Method::PUT,
                    &self.target("Probe"),
                    Some(condition),
                    "2".to_owned(),
                )
                .await?;
            match response.status {
                412 => {}
                501 => return Ok(false),
                _ => return accepted(response).map(|_| false),
            }
        }
        Ok(true)
    }

    fn require_conditions(&self, code: ErrorCode) -> Result<(), RequestError> {
        let text = "the store does not implement conditional PUT; use the workloads register and set, and list \
                    only these in `workloads`";
        self.config
            .has_conditions
            .load(Ordering::Relaxed)
            .then_some(())
            .ok_or_else(|| (code, text.to_owned()))
    }

    /// The content and the ETag of an object.
    async fn get(&mut self, key: &str) -> Result<Option<(String, String)>, RequestError> {
        let response = self
            .send(Method::GET, &self.target(key), None, String::new())
            .await?;
        if has_code(&response, "NoSuchKey") && response.status == 404 {
            return Ok(None);
        }
        let response = accepted(response)?;
        let etag = response.header("etag").map(str::to_owned);
        let etag = etag.ok_or_else(|| malformed("an object has no ETag; check `driver` and `port`"))?;
        Ok(Some((response.body, etag)))
    }

    /// The value and the ETag of a register.
    async fn get_register(&mut self, key: u64) -> Result<Option<(i64, String)>, RequestError> {
        let Some((text, etag)) = self.get(&register_name(key)).await? else {
            return Ok(None);
        };
        Ok(Some((integer(self.config.padding.strip_text(&text))?, etag)))
    }

    /// Writes an object, under a condition if there is one. Returns whether that held.
    async fn put(
        &mut self,
        key: &str,
        condition: Option<(&str, &str)>,
        body: String,
    ) -> Result<bool, RequestError> {
        let response = self.send(Method::PUT, &self.target(key), condition, body).await?;
        let is_rejected = response.status == 412
            || has_code(&response, "ConditionalRequestConflict")
            || has_code(&response, "NoSuchKey");
        match condition {
            Some(_) if is_rejected => Ok(false),
            _ => accepted(response).map(|_| true),
        }
    }

    async fn list(&mut self) -> Result<Vec<i64>, RequestError> {
        let (mut all, mut token) = (Vec::new(), String::new());
        let prefix = format!("{}{ELEMENT}", self.config.key_prefix);
        loop {
            let query = format!("?{token}list-type=2&prefix={prefix}");
            let response = accepted(self.send(Method::GET, &query, None, String::new()).await?)?;
            let listing: Listing = quick_xml::de::from_str(&response.body).map_err(|error| {
                malformed(format!(
                    "{} is not an S3 listing ({error}); check `driver` and `port`",
                    response.describe()
                ))
            })?;
            for Listed { key } in &listing.contents {
                all.push(integer(key.trim_start_matches(&prefix))?);
            }
            if !listing.is_truncated {
                return Ok(all);
            }
            let next = listing.next_continuation_token;
            if next.is_empty() {
                return Err(malformed("a truncated listing has no continuation token"));
            }
            token = format!("continuation-token={}&", utf8_percent_encode(&next, RESERVED));
        }
    }

    /// Reads an object, applies a step, and writes the result if the object is unchanged.
    async fn modify(&mut self, step: &Step, context: Context<'_>) -> Result<Content, RequestError> {
        self.require_conditions(MALFORMED)?;
        let (object, key) = (step.object(), name(step.object()));
        let found = before_write(context, self.get(&key)).await?;
        let before = decode(found.as_ref().map_or(&[][..], |(text, _)| text.as_bytes()));
        let before = before.map_err(|(_, text)| malformed(text))?;
        let mut objects = Objects::from_iter([(object.clone(), before.clone())]);
        let results = objects.execute(Version(0), &[step.clone(), Step::Read(object.clone())]);
        let Ok(Ok([result, after])) = results.map(<[Content; 2]>::try_from) else {
            return Err(malformed(format!("the object {key} has the wrong type")));
        };
        let condition = found
            .as_ref()
            .map_or(("if-none-match", "*"), |(_, etag)| ("if-match", etag));
        match after == before || self.put(&key, Some(condition), encode(&after)).await? {
            true => Ok(result),
            false => Err((
                ErrorCode::TXN_CONFLICT,
                "the object was modified concurrently".to_owned(),
            )),
        }
    }
}

#[async_trait]
impl Client for S3Client {
    async fn read(&mut self, key: u64, _context: Context<'_>) -> Result<Option<i64>, RequestError> {
        let Some((value, etag)) = self.get_register(key).await? else {
            return Ok(None);
        };
        self.config.etags.record(key, value, etag);
        Ok(Some(value))
    }

    async fn write(&mut self, key: u64, value: i64, _context: Context<'_>) -> Result<(), RequestError> {
        self.put(&register_name(key), None, self.config.padding.encode(value))
            .await
            .map(drop)
    }

    async fn delete(&mut self, key: u64, _context: Context<'_>) -> Result<(), RequestError> {
        let target = self.target(&register_name(key));
        accepted(self.send(Method::DELETE, &target, None, String::new()).await?).map(drop)
    }

    async fn cas(
        &mut self,
        key: u64,
        from: i64,
        to: i64,
        context: Context<'_>,
    ) -> Result<bool, RequestError> {
        self.require_conditions(ErrorCode::NOT_SUPPORTED)?;
        let found = before_write(context, self.get_register(key)).await?;
        let Some(etag) = found.and_then(|found| self.config.etags.condition(key, from, found)) else {
            return Ok(false);
        };
        let body = self.config.padding.encode(to);
        self.put(&register_name(key), Some(("if-match", &etag)), body)
            .await
    }

    async fn execute(&mut self, steps: &[Step], context: Context<'_>) -> Result<Vec<Content>, RequestError> {
        let [step] = steps else {
            return Err(unsupported());
        };
        Ok(vec![match (step, step.object().kind) {
            (Step::Read(_), Kind::Set) => Content::List(self.list().await?),
            (Step::Append(_, value), Kind::Set) => {
                self.put(&format!("{ELEMENT}{value}"), None, value.to_string())
                    .await?;
                Content::Nothing
            }
            (_, Kind::Counter | Kind::Ids | Kind::Queue) => self.modify(step, context).await?,
            _ => return Err(unsupported()),
        }])
    }
}
