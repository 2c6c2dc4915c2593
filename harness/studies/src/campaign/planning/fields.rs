//! Reports an unknown key in a file and suggests the nearest known key.

use serde::Deserialize;
use serde::de::{self, Deserializer, Visitor};
use serde::forward_to_deserialize_any;

use crate::failure::Failure;
use crate::names;

/// The field names of `T`. They come from its `Deserialize` implementation, so they always match it.
pub(crate) fn fields_of<T: for<'de> Deserialize<'de>>() -> &'static [&'static str] {
    match T::deserialize(FieldProbe) {
        Err(Fields(fields)) => fields,
        Ok(_) => &[],
    }
}

/// The error for the first key of `table` that `T` does not have. `what` names the table, such as `a matrix`. The keys
/// in `elsewhere` are known but not suggested, because a separate error states where they belong.
pub(crate) fn unknown_key<T: for<'de> Deserialize<'de>>(
    what: &str,
    table: &toml::Table,
    elsewhere: &[&str],
) -> Option<Failure> {
    let known = fields_of::<T>();
    let key = table.keys().find(|key| !known.contains(&key.as_str()))?;
    Some(names::unknown(
        &format!("key of {what}"),
        key,
        known.iter().copied().filter(|name| !elsewhere.contains(name)),
    ))
}

/// A deserializer that returns the field names of the requested struct as its error.
struct FieldProbe;

#[derive(Debug)]
struct Fields(&'static [&'static str]);

impl std::fmt::Display for Fields {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0.join(", "))
    }
}

impl std::error::Error for Fields {}

impl de::Error for Fields {
    fn custom<T: std::fmt::Display>(_message: T) -> Self {
        Self(&[])
    }
}

impl<'de> Deserializer<'de> for FieldProbe {
    type Error = Fields;

    fn deserialize_any<V: Visitor<'de>>(self, _visitor: V) -> Result<V::Value, Fields> {
        Err(Fields(&[]))
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _name: &'static str,
        fields: &'static [&'static str],
        _visitor: V,
    ) -> Result<V::Value, Fields> {
        Err(Fields(fields))
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf option unit unit_struct
        newtype_struct seq tuple tuple_struct map enum identifier ignored_any
    }
}
