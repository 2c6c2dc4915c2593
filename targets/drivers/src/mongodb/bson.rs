//! The part of BSON that commands and their responses need, as JSON values.

use serde_json::{Map, Value};

/// An object whose only field is this one, a list of 16 bytes, is encoded as a UUID.
pub(super) const UUID: &str = "$uuid";
/// How deeply documents may be nested.
const DEPTH_MAX: usize = 32;

/// Appends a document with these fields, in this order.
pub(super) fn encode(out: &mut Vec<u8>, fields: &mut dyn Iterator<Item = (&str, &Value)>) {
    let start = out.len();
    out.extend([0; 4]);
    for (name, value) in fields {
        let kind_at = out.len();
        out.push(0);
        out.extend(name.bytes().chain([0]));
        out[kind_at] = encode_value(out, value);
    }
    out.push(0);
    let length = (out.len() - start) as u32;
    out[start..start + 4].copy_from_slice(&length.to_le_bytes());
}

/// Appends a value, and returns its type.
fn encode_value(out: &mut Vec<u8>, value: &Value) -> u8 {
    match value {
        Value::Null => 0x0A,
        Value::Bool(flag) => {
            out.push(u8::from(*flag));
            0x08
        }
        Value::Number(number) => {
            out.extend(number.as_i64().unwrap_or_default().to_le_bytes());
            0x12
        }
        Value::String(text) => {
            out.extend((text.len() as u32 + 1).to_le_bytes());
            out.extend(text.bytes().chain([0]));
            0x02
        }
        Value::Array(elements) => {
            let indexes: Vec<String> = (0..elements.len()).map(|index| index.to_string()).collect();
            encode(out, &mut indexes.iter().map(String::as_str).zip(elements));
            0x04
        }
        Value::Object(fields) => {
            if let Some(Value::Array(bytes)) = fields.get(UUID) {
                out.extend([16, 0, 0, 0, 4]);
                out.extend(bytes.iter().map(|byte| byte.as_u64().unwrap_or_default() as u8));
                return 0x05;
            }
            encode(
                out,
                &mut fields.iter().map(|(name, value)| (name.as_str(), value)),
            );
            0x03
        }
    }
}

/// Decodes a document. Timestamps and dates become integers; binary data, object IDs and decimals become null.
pub(super) fn decode(mut input: &[u8]) -> Option<Value> {
    value(&mut input, 0x03, 0)
}

fn take<const N: usize>(input: &mut &[u8]) -> Option<[u8; N]> {
    input.split_off(..N)?.try_into().ok()
}

fn length(input: &mut &[u8]) -> Option<usize> {
    usize::try_from(i32::from_le_bytes(take(input)?)).ok()
}

fn value(input: &mut &[u8], kind: u8, depth: usize) -> Option<Value> {
    Some(match kind {
        0x01 => f64::from_le_bytes(take(input)?).into(),
        0x02 => {
            let length = length(input)?;
            String::from_utf8_lossy(input.split_off(..length)?.strip_suffix(&[0])?).into()
        }
        0x03 | 0x04 if depth < DEPTH_MAX => {
            let length = length(input)?.checked_sub(4)?;
            let mut body = input.split_off(..length)?.strip_suffix(&[0])?;
            let (mut fields, mut elements) = (Map::new(), Vec::new());
            while let Some([field_kind]) = take(&mut body) {
                let end = body.iter().position(|byte| *byte == 0)?;
                let name = &body.split_off(..=end)?[..end];
                let value = value(&mut body, field_kind, depth + 1)?;
                match kind {
                    0x03 => drop(fields.insert(String::from_utf8_lossy(name).into_owned(), value)),
                    _ => elements.push(value),
                }
            }
            if kind == 0x03 {
                fields.into()
            } else {
                elements.into()
            }
        }
        0x05 => {
            let length = length(input)?;
            input.split_off(..=length).map(|_| Value::Null)?
        }
        0x06 | 0x0A | 0x7F | 0xFF => Value::Null,
        0x07 => take::<12>(input).map(|_| Value::Null)?,
        0x08 => (take(input)? != [0]).into(),
        0x09 | 0x12 => i64::from_le_bytes(take(input)?).into(),
        0x10 => i32::from_le_bytes(take(input)?).into(),
        0x11 => u64::from_le_bytes(take(input)?).into(),
        0x13 => take::<16>(input).map(|_| Value::Null)?,
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_document_has_the_bytes_of_the_specification() {
        let mut bytes = Vec::new();
        encode(&mut bytes, &mut [("a", &json!("bc"))].into_iter());
        assert_eq!(bytes, b"\x0f\0\0\0\x02a\0\x03\0\0\0bc\0\0");
    }

    #[test]
    fn a_document_is_decoded_whole_or_not_at_all() {
        let nested =
            json!({"list": (0..12).collect::<Vec<_>>(), "flag": true, "none": null, "big": i64::MIN});
        let mut bytes = Vec::new();
        encode(
            &mut bytes,
            &mut [("z", &nested), ("id", &json!({UUID: vec![7; 16]}))].into_iter(),
        );
        assert_eq!(decode(&bytes), Some(json!({"z": nested, "id": null})));
        assert!((0..bytes.len()).all(|end| decode(&bytes[..end]).is_none()));
    }
}
