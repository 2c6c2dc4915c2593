//! Request parsing.

use serde_json::{Value, json};

use super::Problem;
use super::fields::Fields;
use crate::operation::{Command, Compare, Condition, Delete, Field, Op, Order, Put, Query, Range, Txn};

type Result<T> = std::result::Result<T, Problem>;

/// A request of a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    /// An update.
    Write(Command),
    /// A read. If it is `serializable`, the result may be stale.
    Read {
        /// The query.
        query: Query,
        /// Whether the member may serve it from its local state.
        serializable: bool,
    },
    /// Subscribes to changes.
    Watch {
        /// The first key.
        key: Vec<u8>,
        /// The exclusive end of the range, as in [`Range::end`].
        end: Vec<u8>,
        /// The first revision; 0 for the next one.
        from: u64,
    },
    /// Requests the member's status.
    Status,
}

/// Parses the body of a POST request to `path`.
///
/// # Errors
/// If the path is unknown, or the body is invalid.
pub fn request(path: &str, body: &[u8]) -> Result<Request> {
    let known: fn(&mut Fields) -> Result<Request> = match path {
        "/v3/kv/range" => |fields| Ok(of(Op::Range(range(fields)?))),
        "/v3/kv/put" => |fields| Ok(of(Op::Put(put(fields)?))),
        "/v3/kv/deleterange" => |fields| Ok(of(Op::Delete(delete(fields)?))),
        "/v3/kv/txn" => |fields| Ok(of(Op::Txn(txn(fields)?))),
        "/v3/kv/compaction" => |fields| {
            // Compaction always completes before the response.
            fields.flag("physical")?;
            Ok(Request::Write(Command::Compact(fields.number("revision")?)))
        },
        "/v3/lease/grant" => grant,
        "/v3/lease/revoke" | "/v3/kv/lease/revoke" => {
            |fields| Ok(Request::Write(Command::Revoke(fields.number("ID")?)))
        }
        "/v3/lease/keepalive" => |fields| Ok(Request::Write(Command::KeepAlive(fields.number("ID")?))),
        "/v3/lease/leases" | "/v3/kv/lease/leases" => |_| {
            Ok(Request::Read {
                query: Query::Leases,
                serializable: true,
            })
        },
        "/v3/watch" => watch,
        "/v3/maintenance/status" => |_| Ok(Request::Status),
        _ => return Err(Problem::NotFound(format!("unknown path {path}"))),
    };
    let body: Value = match body {
        [] => Value::Object(serde_json::Map::new()),
        body => serde_json::from_slice(body)
            .map_err(|error| Problem::Malformed(format!("the body is not valid JSON: {error}")))?,
    };
    let mut fields = Fields::of(body)?;
    let request = known(&mut fields)?;
    fields.end().map(|()| request)
}

/// Removes a progress request that follows the first message of a watch stream, and returns whether there was one.
#[must_use]
pub fn split_progress_request<'a>(path: &str, body: &'a [u8]) -> (&'a [u8], bool) {
    let mut messages = serde_json::Deserializer::from_slice(body).into_iter::<Value>();
    if path == "/v3/watch" && matches!(messages.next(), Some(Ok(_))) {
        let (first, rest) = body.split_at(messages.byte_offset());
        if serde_json::from_slice::<Value>(rest).is_ok_and(|rest| rest == json!({"progress_request": {}})) {
            return (first, true);
        }
    }
    (body, false)
}

fn of(op: Op) -> Request {
    match op.is_read() {
        false => Request::Write(Command::Do(op)),
        true => Request::Read {
            serializable: op.is_serializable(),
            query: Query::Do(op),
        },
    }
}

fn range(fields: &mut Fields) -> Result<Range> {
    const TARGETS: [(&str, Order); 5] = [
        ("KEY", Order::Key),
        ("VERSION", Order::Version),
        ("CREATE", Order::Create),
        ("MOD", Order::Mod),
        ("VALUE", Order::Value),
    ];
    const ORDERS: [(&str, bool); 3] = [("NONE", false), ("ASCEND", false), ("DESCEND", true)];
    Ok(Range {
        key: fields.key()?,
        end: fields.bytes("range_end")?,
        limit: fields.number("limit")?,
        revision: fields.number("revision")?,
        order: (
            fields.choice("sort_target", &TARGETS)?,
            fields.choice("sort_order", &ORDERS)?,
        ),
        serializable: fields.flag("serializable")?,
        keys_only: fields.flag("keys_only")?,
        count_only: fields.flag("count_only")?,
    })
}

fn put(fields: &mut Fields) -> Result<Put> {
    Ok(Put {
        key: fields.key()?,
        value: fields.bytes("value")?,
        lease: fields.number("lease")?,
        prev_kv: fields.flag("prev_kv")?,
    })
}

fn delete(fields: &mut Fields) -> Result<Delete> {
    Ok(Delete {
        key: fields.key()?,
        end: fields.bytes("range_end")?,
        prev_kv: fields.flag("prev_kv")?,
    })
}

fn txn(fields: &mut Fields) -> Result<Txn> {
    Ok(Txn {
        compare: fields.list("compare", compare)?,
        success: fields.list("success", op)?,
        failure: fields.list("failure", op)?,
    })
}

/// An operation of a transaction, named by its one field.
fn op(mut fields: Fields) -> Result<Op> {
    let of = |value: Value, read: &dyn Fn(&mut Fields) -> Result<Op>| {
        let mut fields = Fields::of(value)?;
        let op = read(&mut fields)?;
        fields.end().map(|()| op)
    };
    let op = if let Some(value) = fields.take("request_range") {
        of(value, &|fields| range(fields).map(Op::Range))
    } else if let Some(value) = fields.take("request_put") {
        of(value, &|fields| put(fields).map(Op::Put))
    } else if let Some(value) = fields.take("request_delete_range") {
        of(value, &|fields| delete(fields).map(Op::Delete))
    } else if let Some(value) = fields.take("request_txn") {
        of(value, &|fields| txn(fields).map(Op::Txn))
    } else {
        let text = "a part of a transaction has one of the fields request_range, request_put, request_delete_range, \
                    request_txn";
        Err(Problem::Malformed(text.to_owned()))
    }?;
    fields.end().map(|()| op)
}

fn compare(mut fields: Fields) -> Result<Compare> {
    const RESULTS: [(&str, Condition); 4] = [
        ("EQUAL", Condition::Equal),
        ("GREATER", Condition::Greater),
        ("LESS", Condition::Less),
        ("NOT_EQUAL", Condition::NotEqual),
    ];
    const TARGETS: [(&str, usize); 5] = [
        ("VERSION", 0),
        ("CREATE", 1),
        ("MOD", 2),
        ("VALUE", 3),
        ("LEASE", 4),
    ];
    let field = match fields.choice("target", &TARGETS)? {
        0 => Field::Version(fields.number("version")?),
        1 => Field::Create(fields.number("create_revision")?),
        2 => Field::Mod(fields.number("mod_revision")?),
        3 => Field::Value(fields.bytes("value")?),
        _ => Field::Lease(fields.number("lease")?),
    };
    let compare = Compare {
        key: fields.key()?,
        end: fields.bytes("range_end")?,
        field,
        condition: fields.choice("result", &RESULTS)?,
    };
    fields.end().map(|()| compare)
}

fn grant(fields: &mut Fields) -> Result<Request> {
    let (id, ttl_s) = (fields.number("ID")?, fields.number("TTL")?);
    if ttl_s == 0 {
        let text = "`TTL` takes a positive integer number of seconds";
        return Err(Problem::Malformed(text.to_owned()));
    }
    Ok(Request::Write(Command::Grant { id, ttl_s }))
}

fn watch(fields: &mut Fields) -> Result<Request> {
    let Some(create) = fields.take("create_request") else {
        let text = "a watch begins with the field create_request; it ends with its connection";
        return Err(Problem::Malformed(text.to_owned()));
    };
    let mut create = Fields::of(create)?;
    let watch = Request::Watch {
        key: create.key()?,
        end: create.bytes("range_end")?,
        from: create.number("start_revision")?,
    };
    create.end().map(|()| watch)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_request(path: &str, body: &str) -> Result<Request> {
        request(path, body.as_bytes())
    }

    #[test]
    fn a_read_only_transaction_is_serializable_only_if_all_its_ops_are() {
        let txn = |more: &str| {
            let body = format!(
                r#"{{"success":[{{"requestRange":{{"key":"YQ==","serializable":true}}}},
                {{"request_range":{{"key":"Yg=="{more}}}}}]}}"#
            );
            match parse_request("/v3/kv/txn", &body) {
                Ok(Request::Read { serializable, .. }) => serializable,
                other => panic!("{other:?}"),
            }
        };
        assert!(!txn(""));
        assert!(txn(r#","serializable":true"#));
    }

    #[test]
    fn a_compare_takes_the_field_that_its_target_names() {
        let body = r#"{"compare":[{"key":"YQ==","target":"MOD","result":"EQUAL","mod_revision":"5"}],
            "success":[{"requestPut":{"key":"YQ==","value":"Yg=="}}]}"#;
        let Ok(Request::Write(Command::Do(Op::Txn(txn)))) = parse_request("/v3/kv/txn", body) else {
            panic!("it is not understood")
        };
        assert_eq!((&txn.compare[0].field, txn.success.len()), (&Field::Mod(5), 1));
        let other = body.replace("\"MOD\"", "\"CREATE\"");
        assert!(
            parse_request("/v3/kv/txn", &other).is_err(),
            "it would compare with 0"
        );
    }

    #[test]
    fn invalid_requests_are_rejected_with_a_reason() {
        for (path, body, reason) in [
            ("/v3/nowhere", "{}", "unknown path /v3/nowhere"),
            ("/v3/kv/range", "{}", "`key` is missing, or empty"),
            ("/v3/kv/range", "[]", "an object is expected, not []"),
            ("/v3/kv/put", "{", "the body is not valid JSON"),
            ("/v3/lease/grant", r#"{"TTL":"0"}"#, "a positive integer"),
            ("/v3/watch", "{}", "create_request"),
            ("/v3/kv/txn", r#"{"success":[{}]}"#, "request_put"),
            (
                "/v3/kv/range",
                r#"{"key":"YQ==","min_mod_revision":"3"}"#,
                "unknown field",
            ),
        ] {
            let error = parse_request(path, body).unwrap_err().to_string();
            assert!(error.contains(reason), "{body}: {error}");
        }
    }
}
