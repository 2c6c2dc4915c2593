//! The fields of a JSON object. Each is removed when it is read, so that any remaining ones are unknown.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Map, Value};

use super::Problem;

type Result<T> = std::result::Result<T, Problem>;

pub(super) struct Fields(Map<String, Value>);

fn wrong(name: &str, expected: &str, value: &Value) -> Problem {
    Problem::Malformed(format!("`{name}` takes {expected}, not {value}"))
}

/// The gateway's other spelling of a name: `range_end` is `rangeEnd` as well.
fn camel_case(name: &str) -> String {
    let mut words = name.split('_');
    let first = words.next().unwrap_or_default().to_owned();
    words.fold(first, |name, word| {
        let (initial, rest) = word.split_at(word.len().min(1));
        name + &initial.to_uppercase() + rest
    })
}

impl Fields {
    pub(super) fn of(value: Value) -> Result<Self> {
        match value {
            Value::Object(fields) => Ok(Self(fields)),
            other => Err(Problem::Malformed(format!("an object is expected, not {other}"))),
        }
    }

    /// The field, if it is there and not null.
    pub(super) fn take(&mut self, name: &str) -> Option<Value> {
        let found = self.0.remove(name).or_else(|| self.0.remove(&camel_case(name)));
        found.filter(|value| !value.is_null())
    }

    /// A non-negative integer, as a string or a number. The default is 0.
    pub(super) fn number(&mut self, name: &str) -> Result<u64> {
        let Some(value) = self.take(name) else {
            return Ok(0);
        };
        let number = match &value {
            Value::String(text) => text.parse().ok(),
            other => other.as_u64(),
        };
        number.ok_or_else(|| wrong(name, "a non-negative integer", &value))
    }

    /// A key or a value, empty where it is missing.
    pub(super) fn bytes(&mut self, name: &str) -> Result<Vec<u8>> {
        let Some(value) = self.take(name) else {
            return Ok(Vec::new());
        };
        let bytes = value.as_str().and_then(|text| STANDARD.decode(text).ok());
        bytes.ok_or_else(|| wrong(name, "base64", &value))
    }

    /// A key, which cannot be empty.
    pub(super) fn key(&mut self) -> Result<Vec<u8>> {
        let key = self.bytes("key")?;
        match key.is_empty() {
            true => Err(Problem::Malformed("`key` is missing, or empty".to_owned())),
            false => Ok(key),
        }
    }

    pub(super) fn flag(&mut self, name: &str) -> Result<bool> {
        match self.take(name) {
            None => Ok(false),
            Some(value) => value
                .as_bool()
                .ok_or_else(|| wrong(name, "true or false", &value)),
        }
    }

    /// One of the choices, by name or number. The default is the first.
    pub(super) fn choice<T: Copy>(&mut self, name: &str, known: &[(&str, T)]) -> Result<T> {
        let Some(value) = self.take(name) else {
            return Ok(known[0].1);
        };
        let at = match &value {
            Value::String(chosen) => known.iter().position(|(name, _)| name == chosen),
            other => other.as_u64().and_then(|at| usize::try_from(at).ok()),
        };
        let found = at.and_then(|at| known.get(at));
        found.map(|(_, known)| *known).ok_or_else(|| {
            let names: Vec<&str> = known.iter().map(|(name, _)| *name).collect();
            wrong(name, &format!("one of {}", names.join(", ")), &value)
        })
    }

    pub(super) fn list<T>(&mut self, name: &str, read: impl Fn(Fields) -> Result<T>) -> Result<Vec<T>> {
        match self.take(name) {
            None => Ok(Vec::new()),
            Some(Value::Array(all)) => all.into_iter().map(|value| read(Self::of(value)?)).collect(),
            Some(other) => Err(wrong(name, "a list", &other)),
        }
    }

    /// Checks that no unknown field remains.
    pub(super) fn end(self) -> Result<()> {
        match self.0.keys().next() {
            None => Ok(()),
            Some(name) => Err(Problem::Malformed(format!("unknown field `{name}`; omit it"))),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn both_spellings_of_a_name_are_read_and_numbers_may_be_strings() {
        let mut fields = Fields::of(json!({ "rangeEnd": "YQ==", "limit": "5", "revision": 7 })).unwrap();
        assert_eq!(fields.bytes("range_end"), Ok(b"a".to_vec()));
        assert_eq!(
            (fields.number("limit"), fields.number("revision")),
            (Ok(5), Ok(7))
        );
        assert_eq!(fields.number("lease"), Ok(0));
        assert_eq!(fields.end(), Ok(()));
    }

    #[test]
    fn errors_name_the_invalid_field() {
        let mut fields = Fields::of(json!({ "limit": -1, "key": "?", "order": "UP", "more": 1 })).unwrap();
        let text = |problem: Problem| problem.to_string();
        let number = text(fields.number("limit").unwrap_err());
        assert_eq!(number, "`limit` takes a non-negative integer, not -1");
        assert_eq!(text(fields.key().unwrap_err()), "`key` takes base64, not \"?\"");
        let order = fields.choice("order", &[("NONE", 0), ("ASCEND", 1)]);
        assert_eq!(
            text(order.unwrap_err()),
            "`order` takes one of NONE, ASCEND, not \"UP\""
        );
        assert!(text(fields.end().unwrap_err()).contains("unknown field `more`"));
    }
}
