//! Conversions between BSON documents and the JSON values in which the driver writes commands.

use bson::spec::BinarySubtype;
use bson::{Binary, Bson, Document};
use serde_json::{Value, json};

/// An object whose only field is this one, a string of 16 bytes, is encoded as a UUID.
pub(super) const UUID: &str = "$uuid";
/// An object whose only field is this one, a string, stands for binary data.
pub(super) const BINARY: &str = "$binary";

/// An object whose only field is this one, a number, is encoded with 32 bits. Other integers have 64.
pub(super) const INT32: &str = "$numberInt";

/// The document with these fields, in this order.
pub(super) fn of<'a>(fields: impl Iterator<Item = (&'a str, &'a Value)>) -> Document {
    fields
        .map(|(name, value)| (name.to_owned(), to_bson(value)))
        .collect()
}

fn to_bson(value: &Value) -> Bson {
    let binary = |subtype, text: &str| {
        let bytes = text.into();
        Bson::Binary(Binary { subtype, bytes })
    };
    match value {
        Value::Null => Bson::Null,
        Value::Bool(flag) => (*flag).into(),
        Value::Number(number) => number
            .as_i64()
            .map_or_else(|| number.as_f64().into(), Bson::Int64),
        Value::String(text) => text.into(),
        Value::Array(elements) => elements.iter().map(to_bson).collect(),
        Value::Object(fields) if fields.contains_key(INT32) => value[INT32]
            .as_i64()
            .and_then(|number| i32::try_from(number).ok())
            .into(),
        Value::Object(fields) => match (value[UUID].as_str(), value[BINARY].as_str()) {
            (Some(id), _) => binary(BinarySubtype::Uuid, id),
            (_, Some(text)) => binary(BinarySubtype::Generic, text),
            _ => of(fields.iter().map(|(name, value)| (name.as_str(), value))).into(),
        },
    }
}

/// Decodes a document. Timestamps become integers, and the types that the driver does not use become null.
pub(super) fn decode(bytes: &[u8]) -> Option<Value> {
    Some(to_json(Document::from_reader(bytes).ok()?.into()))
}

fn to_json(value: Bson) -> Value {
    match value {
        Bson::Double(number) => number.into(),
        Bson::String(text) => text.into(),
        Bson::Array(elements) => elements.into_iter().map(to_json).collect(),
        Bson::Document(fields) => fields
            .into_iter()
            .map(|(name, value)| (name, to_json(value)))
            .collect(),
        Bson::Boolean(flag) => flag.into(),
        Bson::Int32(integer) => integer.into(),
        Bson::Int64(integer) => integer.into(),
        Bson::Timestamp(time) => (u64::from(time.time) << 32 | u64::from(time.increment)).into(),
        Bson::Binary(binary) => json!({BINARY: String::from_utf8_lossy(&binary.bytes)}),
        _ => Value::Null,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_truncated_document_is_not_decoded() {
        let nested = json!({"list": [1, 2.5, i64::MIN], "flag": true, "none": null, "data": {BINARY: "a"}});
        let bytes = of([("z", &nested)].into_iter()).to_vec().unwrap();
        assert_eq!(decode(&bytes), Some(json!({"z": nested})));
        assert!((0..bytes.len()).all(|end| decode(&bytes[..end]).is_none()));
    }
}
