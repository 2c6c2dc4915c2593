//! Dynamically typed values, as in the histories of other tools.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

/// An EDN value. JSON values are a subset.
///
/// Equality follows Clojure, so `(1 2)` equals `[1 2]` and `1.0` equals `1.00`. Values keep the form in which they were
/// written.
#[derive(Clone, Debug)]
pub enum Datum {
    /// `nil` or `null`.
    Nil,
    /// A boolean.
    Bool(bool),
    /// A 64-bit integer.
    Int(i64),
    /// Any other number, as text.
    Number(Arc<str>),
    /// A string.
    Str(Arc<str>),
    /// `:name`, without the colon.
    Keyword(Arc<str>),
    /// An EDN symbol.
    Symbol(Arc<str>),
    /// An EDN character, as written after the backslash.
    Char(Arc<str>),
    /// `[...]`.
    Vector(Vec<Datum>),
    /// `(...)`.
    List(Vec<Datum>),
    /// `#{...}`, sorted and without duplicates.
    Set(BTreeSet<Datum>),
    /// `{...}`: entries sorted by key, because their order in the file has no meaning. See [`Datum::map`].
    Map(Vec<(Datum, Datum)>),
    /// `#tag value`.
    Tagged(Arc<str>, Box<Datum>),
}

impl Datum {
    /// A map of these entries, which may be in any order.
    #[must_use]
    pub fn map(mut entries: Vec<(Self, Self)>) -> Self {
        entries.sort_by(|a, b| a.0.cmp(&b.0));
        Self::Map(entries)
    }

    /// A string.
    #[must_use]
    pub fn string(text: &str) -> Self {
        Self::Str(text.into())
    }

    /// Its value, if it is an integer.
    #[must_use]
    pub fn as_int(&self) -> Option<i64> {
        match self {
            Self::Int(value) => Some(*value),
            _ => None,
        }
    }

    /// The text of a string, keyword or symbol. Tools differ in which of them they use for names.
    #[must_use]
    pub fn as_name(&self) -> Option<&str> {
        match self {
            Self::Str(text) | Self::Keyword(text) | Self::Symbol(text) => Some(text),
            _ => None,
        }
    }

    /// The elements of a vector, list or set, in order.
    #[must_use]
    pub fn elements(&self) -> Option<Vec<&Datum>> {
        match self {
            Self::Vector(items) | Self::List(items) => Some(items.iter().collect()),
            Self::Set(items) => Some(items.iter().collect()),
            _ => None,
        }
    }

    /// The elements of a vector or list.
    pub(crate) fn as_sequence(&self) -> Option<&[Datum]> {
        match self {
            Self::Vector(items) | Self::List(items) => Some(items),
            _ => None,
        }
    }

    /// The value of a map's entry whose key is a keyword or string with this name.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&Datum> {
        let Self::Map(entries) = self else { return None };
        let named = |key: &Datum| matches!(key, Self::Keyword(k) | Self::Str(k) if **k == *name);
        entries.iter().find(|(key, _)| named(key)).map(|(_, value)| value)
    }

    /// The name of its type, for messages.
    #[must_use]
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Nil => "nil",
            Self::Bool(_) => "a boolean",
            Self::Int(_) => "an integer",
            Self::Number(_) => "a number that is not a 64-bit integer",
            Self::Str(_) => "a string",
            Self::Keyword(_) => "a keyword",
            Self::Symbol(_) => "a symbol",
            Self::Char(_) => "a character",
            Self::Vector(_) => "a vector",
            Self::List(_) => "a list",
            Self::Set(_) => "a set",
            Self::Map(_) => "a map",
            Self::Tagged(..) => "a tagged value",
        }
    }
}

impl From<i64> for Datum {
    fn from(value: i64) -> Self {
        Self::Int(value)
    }
}

/// Formats it as EDN.
impl fmt::Display for Datum {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Nil => f.write_str("nil"),
            Self::Bool(value) => write!(f, "{value}"),
            Self::Int(value) => write!(f, "{value}"),
            Self::Number(text) | Self::Symbol(text) => f.write_str(text),
            Self::Str(text) => quoted(f, text),
            Self::Keyword(name) => write!(f, ":{name}"),
            Self::Char(name) => write!(f, "\\{name}"),
            Self::Vector(items) => sequence(f, "[", items, "]"),
            Self::List(items) => sequence(f, "(", items, ")"),
            Self::Set(items) => sequence(f, "#{", items, "}"),
            Self::Map(entries) => {
                f.write_str("{")?;
                for (at, (key, value)) in entries.iter().enumerate() {
                    let comma = if at > 0 { ", " } else { "" };
                    write!(f, "{comma}{key} {value}")?;
                }
                f.write_str("}")
            }
            Self::Tagged(tag, value) => write!(f, "#{tag} {value}"),
        }
    }
}

fn sequence<'a>(
    f: &mut fmt::Formatter<'_>,
    open: &str,
    items: impl IntoIterator<Item = &'a Datum>,
    close: &str,
) -> fmt::Result {
    f.write_str(open)?;
    for (at, item) in items.into_iter().enumerate() {
        let space = if at > 0 { " " } else { "" };
        write!(f, "{space}{item}")?;
    }
    f.write_str(close)
}

fn quoted(f: &mut fmt::Formatter<'_>, text: &str) -> fmt::Result {
    f.write_str("\"")?;
    for c in text.chars() {
        match c {
            '"' => f.write_str("\\\"")?,
            '\\' => f.write_str("\\\\")?,
            '\n' => f.write_str("\\n")?,
            '\t' => f.write_str("\\t")?,
            '\r' => f.write_str("\\r")?,
            '\u{8}' => f.write_str("\\b")?,
            '\u{c}' => f.write_str("\\f")?,
            c if c.is_control() => write!(f, "\\u{:04x}", c as u32)?,
            c => write!(f, "{c}")?,
        }
    }
    f.write_str("\"")
}

#[cfg(test)]
mod tests {
    use super::Datum;

    #[test]
    fn map_equality_ignores_entry_order() {
        let entry = |key: &str, value| (Datum::string(key), Datum::Int(value));
        let one = Datum::map(vec![entry("a", 1), entry("b", 2)]);
        assert_eq!(one, Datum::map(vec![entry("b", 2), entry("a", 1)]));
    }
}
