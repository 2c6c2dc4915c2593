//! Translates between the client protocol and Maelstrom's workload messages. Requests and fields that the program does
//! not need to know are handled here.

use serde_json::{Map, Value, json};
use splitbrain_consensus::{NodeId, Version};
use splitbrain_service::wire::{
    ErrorCode, Rejected, Reply, ReplyBody, Request, RequestBody, Served, decode_request, encode_reply,
};

/// The translation of a client's request.
pub(super) enum Translated {
    /// Send this body to the program.
    Program(Map<String, Value>, Encoding),
    /// Respond with this line.
    Host(Vec<u8>),
}

/// The format in which the program's response is sent to the client.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Encoding {
    /// A register response, with the additional fields of the client protocol.
    #[default]
    Registers,
    /// The program's own format, for requests of other workloads.
    Own,
}

/// The fields that requests of other workloads carry for non-Maelstrom systems.
const EXTRA_FIELDS: [&str; 2] = ["workload", "read_mode"];

/// The response fields that identify the serving node. A program may use these names for other purposes.
const SERVED: [&str; 5] = ["node", "role", "term", "epoch", "incarnation"];

/// A client's line at node `me`.
pub(super) fn translate_request(line: &[u8], me: NodeId) -> Translated {
    let reply_directly = |in_reply_to, body| {
        let reply = Reply {
            in_reply_to,
            served: Served::default(),
            body,
        };
        Translated::Host(line_of(me, &reply))
    };
    let Request { msg_id, body, .. } = match decode_request(line) {
        Ok(request) => request,
        Err(Rejected {
            msg_id, code, text, ..
        }) => {
            return reply_directly(msg_id, ReplyBody::error(code, text));
        }
    };
    let body = match body {
        RequestBody::Read { key, .. } => json!({"type": "read", "msg_id": msg_id, "key": key}),
        RequestBody::Write { key, value } => {
            json!({"type": "write", "msg_id": msg_id, "key": key, "value": value})
        }
        RequestBody::Cas { key, from, to } => {
            json!({"type": "cas", "msg_id": msg_id, "key": key, "from": from, "to": to})
        }
        RequestBody::Other { mut body, .. } => {
            EXTRA_FIELDS.iter().for_each(|field| drop(body.remove(*field)));
            body.insert("msg_id".to_owned(), msg_id.into());
            return Translated::Program(body, Encoding::Own);
        }
        other => {
            let text = format!("this request is not supported for Maelstrom programs: {other:?}");
            return reply_directly(Some(msg_id), ReplyBody::error(ErrorCode::NOT_SUPPORTED, text));
        }
    };
    let body = body.as_object().expect("each is one").clone();
    Translated::Program(body, Encoding::Registers)
}

/// Translates the response of the program at node `me` to a line for the client. These responses have no versions.
pub(super) fn translate_response(me: NodeId, body: &Map<String, Value>, encoding: Encoding) -> Vec<u8> {
    let field = |name: &str| body.get(name).unwrap_or(&Value::Null);
    let version = Version(0);
    let mismatch = |expected: &str| {
        let response = Value::Object(body.clone());
        ReplyBody::error(
            ErrorCode::CRASH,
            format!("the program responded with {response}, expected {expected}"),
        )
    };
    let reply = match field("type").as_str() {
        Some(kind) if encoding == Encoding::Own && kind != "error" => {
            let mut body = body.clone();
            SERVED.iter().for_each(|field| drop(body.remove(*field)));
            ReplyBody::Other(body)
        }
        Some("read_ok") => match (field("value"), field("value").as_i64()) {
            (Value::Null, _) => ReplyBody::ReadOk { value: None, version },
            (_, Some(value)) => ReplyBody::ReadOk {
                value: Some(value),
                version,
            },
            _ => mismatch("an integer as `value`"),
        },
        Some("write_ok") => ReplyBody::WriteOk { version },
        Some("cas_ok") => ReplyBody::CasOk { version },
        Some("error") => {
            let code = field("code").as_u64().and_then(|code| u16::try_from(code).ok());
            let text = field("text").as_str().unwrap_or_default();
            ReplyBody::error(code.map_or(ErrorCode::BEYOND, ErrorCode), text)
        }
        _ => mismatch("read_ok, write_ok, cas_ok or error"),
    };
    let reply = Reply {
        in_reply_to: field("in_reply_to").as_u64(),
        served: Served::default(),
        body: reply,
    };
    line_of(me, &reply)
}

fn line_of(me: NodeId, reply: &Reply) -> Vec<u8> {
    let mut line = Vec::new();
    // Clients match responses by message id, not by their own name.
    encode_reply(&mut line, me, "client", reply);
    line
}

#[cfg(test)]
mod tests {
    use splitbrain_service::wire::{decode_other_reply, decode_reply};

    use super::*;

    const ME: NodeId = NodeId(2);

    fn request(body: &str) -> Translated {
        let line = format!("{{\"src\":\"c1\",\"dest\":\"n2\",\"body\":{body}}}");
        translate_request(line.as_bytes(), ME)
    }

    fn read(line: &[u8]) -> Reply {
        decode_reply(line.strip_suffix(b"\n").unwrap()).unwrap()
    }

    #[test]
    fn the_program_receives_only_maelstrom_fields() {
        let Translated::Program(body, Encoding::Registers) =
            request(r#"{"type":"read","msg_id":7,"key":3,"read_mode":"any"}"#)
        else {
            panic!("it is for the program");
        };
        assert_eq!(
            Value::Object(body),
            json!({"type": "read", "msg_id": 7, "key": 3})
        );
    }

    #[test]
    fn the_host_rejects_status_requests() {
        let Translated::Host(line) = request(r#"{"type":"status","msg_id":7}"#) else {
            panic!("the program knows no status");
        };
        let reply = read(&line);
        assert_eq!(reply.in_reply_to, Some(7));
        assert!(
            matches!(reply.body, ReplyBody::Error { code, .. } if code == ErrorCode::NOT_SUPPORTED),
            "{reply:?}"
        );
    }

    #[test]
    fn responses_are_completed_and_malformed_ones_are_reported() {
        let translate = |body: Value| {
            read(&translate_response(
                ME,
                body.as_object().unwrap(),
                Encoding::Registers,
            ))
            .body
        };
        let version = Version(0);
        for (sent, expected) in [
            (
                json!({"type": "read_ok", "value": 5}),
                ReplyBody::ReadOk {
                    value: Some(5),
                    version,
                },
            ),
            (
                json!({"type": "read_ok", "value": null}),
                ReplyBody::ReadOk { value: None, version },
            ),
            (
                json!({"type": "cas_ok", "extra": []}),
                ReplyBody::CasOk { version },
            ),
            (
                json!({"type": "error", "code": 22, "text": "no"}),
                ReplyBody::error(ErrorCode::PRECONDITION_FAILED, "no"),
            ),
            (
                json!({"type": "error", "code": 1e9}),
                ReplyBody::error(ErrorCode::BEYOND, ""),
            ),
        ] {
            assert_eq!(translate(sent), expected);
        }
        for mismatch in [
            json!({"type": "read_ok", "value": "5"}),
            json!({"type": "txn_ok"}),
        ] {
            let ReplyBody::Error { code, text, .. } = translate(mismatch) else {
                panic!("it does not fit");
            };
            assert_eq!(code, ErrorCode::CRASH);
            assert!(text.contains(", expected "), "{text}");
        }
    }
    #[test]
    fn other_workloads_use_the_maelstrom_format() {
        let translated = request(r#"{"type":"read","msg_id":7,"workload":"set","read_mode":"read"}"#);
        let Translated::Program(body, encoding) = translated else {
            panic!("it is for the program");
        };
        assert_eq!(Value::Object(body), json!({"type": "read", "msg_id": 7}));
        let sent = json!({"type": "read_ok", "value": [3, 1], "in_reply_to": 7});
        let line = translate_response(ME, sent.as_object().unwrap(), encoding);
        let reply = decode_other_reply(line.trim_ascii_end()).unwrap();
        let expected = json!({"type": "read_ok", "value": [3, 1]});
        assert_eq!(reply.in_reply_to, Some(7));
        assert_eq!(
            reply.body,
            ReplyBody::Other(expected.as_object().unwrap().clone())
        );
    }
}
