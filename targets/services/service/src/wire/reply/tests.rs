//! Tests of the encoding and decoding of replies.

use proptest::prelude::*;

use super::*;

const SERVED: Served = Served {
    node: Some(NodeId(2)),
    incarnation: Some(Incarnation(3)),
    role: Some(Role::Leader),
    era: Some(Era::Term(4)),
};

fn encoded(body: ReplyBody) -> String {
    let mut out = Vec::new();
    encode_reply(
        &mut out,
        NodeId(1),
        "c1",
        &Reply {
            in_reply_to: Some(9),
            served: SERVED,
            body,
        },
    );
    String::from_utf8(out).unwrap()
}

#[test]
fn a_read_reply_is_written_as_documented() {
    assert_eq!(
        encoded(ReplyBody::ReadOk {
            value: Some(5),
            version: Version(17)
        }),
        "{\"src\":\"n1\",\"dest\":\"c1\",\"body\":{\"type\":\"read_ok\",\"in_reply_to\":9,\"value\":5,\
         \"version\":17,\"node\":\"n2\",\"role\":\"leader\",\"term\":4,\"incarnation\":3}}\n"
    );
}

#[test]
fn replies_of_other_workloads_round_trip() {
    let Value::Object(body) = serde_json::json!({"type": "read_ok", "value": [1, 2], "more": {"a": null}})
    else {
        unreachable!("it is an object");
    };
    let line = encoded(ReplyBody::Other(body.clone()));
    let reply = decode_other_reply(line.trim_end().as_bytes()).unwrap();
    let expected = Reply {
        in_reply_to: Some(9),
        served: SERVED,
        body: ReplyBody::Other(body),
    };
    assert_eq!(reply, expected);
    let refused = encoded(ReplyBody::error(ErrorCode::TXN_CONFLICT, "again"));
    let reply = decode_other_reply(refused.trim_end().as_bytes()).unwrap();
    assert_eq!(reply.body, ReplyBody::error(ErrorCode::TXN_CONFLICT, "again"));
}

#[test]
fn nil_is_written_as_null() {
    let line = encoded(ReplyBody::ReadOk {
        value: None,
        version: Version(0),
    });
    assert!(line.contains("\"value\":null,\"version\":0"), "{line}");
}

#[test]
fn a_read_reply_without_a_value_is_unreadable() {
    let line = br#"{"src":"n1","dest":"c1","body":{"type":"read_ok","in_reply_to":1}}"#;
    let error = decode_reply(line).unwrap_err();
    assert_eq!(error.to_string(), "not a reply: read_ok lacks the field `value`");
}

#[test]
fn a_failed_compare_includes_the_value_found() {
    let body = ReplyBody::Error {
        code: ErrorCode::PRECONDITION_FAILED,
        text: "expected 1".into(),
        found: Some((7, Version(3))),
    };
    let line = encoded(body.clone());
    assert!(line.contains("\"found\":7,\"version\":3"), "{line}");
    assert_eq!(decode_reply(line.trim_end().as_bytes()).unwrap().body, body);
}

#[test]
fn a_compare_on_a_register_never_written_found_null() {
    let line = encoded(ReplyBody::error(ErrorCode::KEY_DOES_NOT_EXIST, "never written"));
    assert!(line.contains("\"found\":null"), "{line}");
}

#[test]
fn error_codes_of_any_size_stay_distinct() {
    for code in ["65547", "4294967307", "-11", "-2147483637", "11.0", "1e300"] {
        let line = format!(
            r#"{{"src":"n1","dest":"c1","body":{{"type":"error","in_reply_to":1,"code":{code},"text":"why"}}}}"#
        );
        let ReplyBody::Error { code: read, text, .. } = decode_reply(line.as_bytes()).unwrap().body else {
            panic!("{line} is no error")
        };
        assert_eq!((read, read.is_definite()), (ErrorCode::BEYOND, false));
        assert!(text.starts_with("error ") && text.ends_with(": why"), "{text}");
    }
}

#[test]
fn a_reply_without_a_version_is_unreadable() {
    for body in [
        r#""type":"read_ok","in_reply_to":1,"value":null"#,
        r#""type":"write_ok","in_reply_to":1"#,
        r#""type":"cas_ok","in_reply_to":1"#,
        r#""type":"error","in_reply_to":1,"code":22,"found":5"#,
    ] {
        let line = format!(r#"{{"src":"n1","dest":"c1","body":{{{body}}}}}"#);
        let error = decode_reply(line.as_bytes()).unwrap_err();
        assert!(
            error.to_string().ends_with(" lacks the field `version`"),
            "{error}"
        );
    }
}

#[test]
fn unknown_fields_are_ignored_and_served_is_optional() {
    let line =
        br#"{"src":"n1","dest":"c1","id":5,"body":{"type":"write_ok","msg_id":8,"in_reply_to":1,"version":3}}"#;
    let reply = decode_reply(line).unwrap();
    assert_eq!(reply.in_reply_to, Some(1));
    assert_eq!(reply.body, ReplyBody::WriteOk { version: Version(3) });
    assert_eq!(reply.served, Served::default());
}

fn nodes() -> impl Strategy<Value = Vec<NodeId>> {
    prop::collection::vec((1..=u16::MAX).prop_map(NodeId), 0..4)
}

fn bodies() -> impl Strategy<Value = ReplyBody> {
    let version = any::<u64>().prop_map(Version);
    let error = (
        any::<u16>(),
        any::<String>(),
        any::<Option<i64>>(),
        version.clone(),
    );
    prop_oneof![
        (any::<Option<i64>>(), version.clone())
            .prop_map(|(value, version)| ReplyBody::ReadOk { value, version }),
        version.clone().prop_map(|version| ReplyBody::WriteOk { version }),
        version.clone().prop_map(|version| ReplyBody::CasOk { version }),
        (
            any::<Option<u16>>(),
            version.clone(),
            version.clone(),
            version,
            0..3_usize,
            any::<Option<u64>>(),
            any::<Option<u64>>()
        )
            .prop_map(
                |(leader, committed, applied, last, catch_up, digest, in_doubt_ms)| {
                    ReplyBody::StatusOk {
                        leader: leader.map(|id| NodeId(id.max(1))),
                        committed,
                        applied,
                        last,
                        catch_up: CatchUp::ALL[catch_up],
                        digest: digest.map(Digest),
                        in_doubt_ms,
                    }
                }
            ),
        (nodes(), nodes(), nodes(), any::<u64>(), any::<bool>()).prop_map(
            |(voters, outgoing, observers, since, committed)| {
                ReplyBody::MembersOk(Members {
                    voters,
                    outgoing,
                    observers,
                    since: Version(since),
                    committed,
                })
            }
        ),
        Just(ReplyBody::ChangeMembersOk),
        Just(ReplyBody::TransferLeadershipOk),
        error.prop_map(|(code, text, found, version)| ReplyBody::Error {
            code: ErrorCode(code),
            text,
            found: found.filter(|_| code == 22).map(|value| (value, version)),
        }),
    ]
}

proptest! {
    #[test]
    fn replies_survive_the_round_trip(in_reply_to: Option<u64>, dest: String, body in bodies()) {
        let reply = Reply { in_reply_to, served: SERVED, body };
        let mut out = Vec::new();
        encode_reply(&mut out, NodeId(1), &dest, &reply);
        let line = out.strip_suffix(b"\n").unwrap();
        prop_assert!(!line.contains(&b'\n'));
        prop_assert_eq!(decode_reply(line), Ok(reply));
    }

    #[test]
    fn arbitrary_lines_never_panic(line: Vec<u8>) {
        prop_assert!(decode_reply(&line).is_err());
    }
}
