//! Logs in JetStream. All are subjects of one stream. The offset of a message is its sequence number there, so offsets
//! have gaps.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};
use splitbrain_service::forms::{self, Form};
use splitbrain_service::objects::{Content, Kind, Step};
use splitbrain_service::wire::{ErrorCode, Reply, ReplyBody, Served};
use tokio::time::Instant;

use super::Nats;
use super::client::NatsConn;
use crate::call::Completion;
use crate::client::malformed;
use crate::driver::Endpoint;
use crate::optimistic::{RequestError, without_effect};
use crate::padding::Padding;
use crate::status::StatusError;

/// The stream that has all logs.
pub(super) const STREAM: &str = "LOGS";
/// The subject prefix. Each log is the subject with its name below it.
const SUBJECT: &str = "log";
/// The maximum number of messages that a poll returns for each log. Each takes a request, so this also limits the round
/// trips.
const POLLED_MAX: usize = 10;
/// The error code for a message that the stream does not have.
const NO_MESSAGE: u32 = 10_037;

/// A response of the JetStream API.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct ApiResponse {
    error: Option<Problem>,
    /// The sequence number of a published message.
    seq: u64,
    message: Option<Message>,
    cluster: Option<Placement>,
    state: State,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Problem {
    err_code: u32,
    description: String,
}

#[derive(Debug, Deserialize)]
struct Message {
    seq: u64,
    #[serde(default)]
    data: String,
}

/// The servers that store a stream.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Placement {
    pub(super) leader: String,
    /// The other servers.
    replicas: Vec<Replica>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Replica {
    name: String,
}

impl Placement {
    /// Whether the stream has a leader and all its `replicas`, and none of them is on `server`.
    pub(super) fn is_complete_without(&self, server: &str, replicas: usize) -> bool {
        !self.leader.is_empty()
            && self.leader != server
            && self.replicas.len() + 1 >= replicas
            && self.replicas.iter().all(|replica| replica.name != server)
    }
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct State {
    last_seq: u64,
}

impl NatsConn {
    /// Executes the request with these fields.
    pub(super) async fn serve(&mut self, body: &Map<String, Value>) -> Result<ReplyBody, RequestError> {
        let asked = match forms::asked(body) {
            Ok(asked) => asked,
            Err((code, text)) => return Ok(ReplyBody::error(code, text)),
        };
        match (asked.steps.as_slice(), &asked.form) {
            ([Step::Append(log, message)], form) if log.kind == Kind::Log => {
                let offset = self.send(&log.key, *message).await?;
                Ok(ReplyBody::Other(form.answer(vec![offset])))
            }
            (_, Form::Messages(logs)) => self.poll(logs).await,
            _ => {
                let text = "the NATS client does not support this request";
                Ok(ReplyBody::error(ErrorCode::NOT_SUPPORTED, text))
            }
        }
    }

    pub(super) fn stream(&self) -> String {
        format!("{}{STREAM}", self.key_prefix)
    }

    fn subject(&self, log: &str) -> String {
        format!("{}{SUBJECT}.{log}", self.key_prefix)
    }

    async fn api<T: DeserializeOwned>(&mut self, subject: &str, request: &Value) -> Result<T, RequestError> {
        let response = self.request(subject, request.to_string().as_bytes()).await?;
        read(&response)
    }

    async fn send(&mut self, log: &str, message: i64) -> Result<Content, RequestError> {
        let subject = self.subject(log);
        let payload = self.padding.encode(message);
        let response: ApiResponse = read(&self.request(&subject, payload.as_bytes()).await?)?;
        match response.error {
            None => Ok(Content::Number(response.seq.cast_signed())),
            // It may have been proposed before the error occurred.
            Some(problem) => Err((ErrorCode::CRASH, problem.description)),
        }
    }

    /// Reads these logs from these offsets. Each round fetches the next message of every log that has one. A poll that
    /// has fetched a message ends early rather than risk its deadline.
    async fn poll(&mut self, logs: &[(String, u64)]) -> Result<ReplyBody, RequestError> {
        let half = Instant::now() + self.deadline.saturating_duration_since(Instant::now()) / 2;
        let mut polled: Vec<Vec<Value>> = vec![Vec::new(); logs.len()];
        let mut places: Vec<(usize, u64)> = logs.iter().map(|(_, from)| *from).enumerate().collect();
        for _ in 0..POLLED_MAX {
            let found = self.next_of(logs, &places).await.map_err(without_effect)?;
            let mut next = Vec::new();
            for ((log, _), message) in places.iter().zip(found) {
                if let Some(message) = message {
                    polled[*log].push(json!([message.seq, decode_payload(&message.data, self.padding)]));
                    next.push((*log, message.seq + 1));
                }
            }
            places = next;
            if places.is_empty() || Instant::now() >= half {
                break;
            }
        }
        let names = logs.iter().map(|(log, _)| log.clone());
        let polled: Map<String, Value> = names.zip(polled.into_iter().map(Value::from)).collect();
        let response = [
            ("type".to_owned(), "poll_ok".into()),
            ("msgs".to_owned(), polled.into()),
        ];
        Ok(ReplyBody::Other(response.into_iter().collect()))
    }

    /// The first message at or after an offset, for each of these logs. A log is identified by its index in `logs`.
    async fn next_of(
        &mut self,
        logs: &[(String, u64)],
        places: &[(usize, u64)],
    ) -> Result<Vec<Option<Message>>, RequestError> {
        let request = |(log, from): &(usize, u64)| {
            let subject = self.subject(&logs[*log].0);
            json!({ "seq": (*from).max(1), "next_by_subj": subject }).to_string()
        };
        let requests: Vec<String> = places.iter().map(request).collect();
        let requests: Vec<&[u8]> = requests.iter().map(String::as_bytes).collect();
        let subject = format!("$JS.API.STREAM.MSG.GET.{}", self.stream());
        let responses = self.request_all(&subject, &requests).await?;
        let message = |response: &Vec<u8>| {
            let response: ApiResponse = read(response)?;
            match (response.message, response.error) {
                (Some(message), _) => Ok(Some(message)),
                // A missing stream is not an empty log: its content is unknown.
                (None, Some(problem)) if problem.err_code == NO_MESSAGE => Ok(None),
                (None, problem) => Err((ErrorCode::CRASH, problem.unwrap_or_default().description)),
            }
        };
        responses.iter().map(message).collect()
    }

    /// The servers of the stream, and its last offset.
    pub(super) async fn stream_info(&mut self) -> Result<(Placement, u64), RequestError> {
        let info = format!("$JS.API.STREAM.INFO.{}", self.stream());
        let found: ApiResponse = self.api(&info, &json!({})).await?;
        match found.error {
            Some(problem) => Err((ErrorCode::CRASH, problem.description)),
            None => Ok((found.cluster.unwrap_or_default(), found.state.last_seq)),
        }
    }

    /// Creates the stream. Repeating the request with the same configuration succeeds.
    async fn create_stream(&mut self) -> Result<(), RequestError> {
        let stream = json!({
            "name": self.stream(),
            "subjects": [self.subject("*")],
            "storage": "file",
            "retention": "limits",
            "num_replicas": self.replicas,
        });
        let subject = format!("$JS.API.STREAM.CREATE.{}", self.stream());
        let created: ApiResponse = self.api(&subject, &stream).await?;
        match created.error {
            Some(problem) => Err((ErrorCode::CRASH, problem.description)),
            None => Ok(()),
        }
    }
}

/// Creates the stream of a new cluster. It is never created again, because a stream that disappears has lost its data.
pub(crate) async fn prepare(driver: &Nats, at: Endpoint) -> Result<(), StatusError> {
    let mut conn = NatsConn::connect(driver, at).await?;
    conn.deadline = Instant::now() + at.timeout;
    let created = conn.create_stream().await;
    created.map_err(|(_, text)| StatusError::NoAnswer(text))
}

/// Decodes the response to a request that has timed out. Only its error is of interest.
pub(super) fn late_response(has_no_responders: bool, payload: &[u8]) -> Completion {
    let problem = match has_no_responders {
        true => Err((ErrorCode::TEMPORARILY_UNAVAILABLE, "no responders".to_owned())),
        false => read::<ApiResponse>(payload).map(|it| it.error.filter(|it| it.err_code != NO_MESSAGE)),
    };
    let body = match problem {
        Ok(None) => ReplyBody::Other(Map::new()),
        Ok(Some(problem)) => ReplyBody::error(ErrorCode::CRASH, problem.description),
        Err((code, text)) => return Completion::without_reply(code, false, text),
    };
    let reply = Reply {
        in_reply_to: None,
        served: Served::default(),
        body,
    };
    Completion::of(reply, false)
}

fn read<T: DeserializeOwned>(response: &[u8]) -> Result<T, RequestError> {
    serde_json::from_slice(response).map_err(|error| {
        let text = String::from_utf8_lossy(response);
        malformed(format!("{error} in {text:?}"))
    })
}

/// Decodes a base64 payload. One that is not a number is returned as text: no client sent it, and the checker reports
/// that.
fn decode_payload(data: &str, padding: Padding) -> Value {
    let text = STANDARD.decode(data).map_or_else(
        |_| data.to_owned(),
        |bytes| String::from_utf8_lossy(padding.strip(&bytes)).into_owned(),
    );
    text.parse::<i64>().map_or_else(|_| text.into(), Value::from)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_payload_is_reported_as_it_is_stored() {
        assert_eq!(decode_payload("LTEy", Padding::NONE), json!(-12));
        assert_eq!(decode_payload("MTJQVUI=", Padding::NONE), json!("12PUB"));
        assert_eq!(decode_payload("", Padding::NONE), json!(""));
    }

    #[test]
    fn a_stream_without_the_message_differs_from_no_stream() {
        let problem = |response: &str| {
            read::<ApiResponse>(response.as_bytes())
                .unwrap()
                .error
                .unwrap()
                .err_code
        };
        let of =
            |code, text| json!({"error": {"code": 404, "err_code": code, "description": text}}).to_string();
        assert_eq!(problem(&of(10_037, "no message found")), NO_MESSAGE);
        assert_ne!(problem(&of(10_059, "stream not found")), NO_MESSAGE);
    }

    #[test]
    fn a_server_needs_no_replica_only_if_other_servers_have_them_all() {
        let placement: Placement = read(br#"{"leader": "a", "replicas": [{"name": "b"}]}"#).unwrap();
        let unneeded = ["a", "b", "c"].map(|server| placement.is_complete_without(server, 2));
        assert_eq!(unneeded, [false, false, true]);
        assert!(!placement.is_complete_without("c", 3));
    }
}
