//! YAML as Compose reads it, into JSON values.

use std::fmt;

use serde::de::{Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Value, json};
use serde_saphyr::{
    Error, MessageFormatter as _, NonFiniteFloatPolicy, Spanned, Tagged, UserMessageFormatter,
};

const DEPTH_MAX: usize = 64;
/// The limits of a document with its aliases expanded, which can grow exponentially.
const NODES_MAX: usize = 100_000;
const SCALAR_BYTES_MAX: usize = 32 << 20;

/// The only key of a mapping that stands for a value with the tag `!override`, or for `!reset` if its value is null.
pub(super) const REPLACE: &str = "!replace";

/// Parses a single document. Only an override file may have tags.
pub(super) fn parse(text: &str, is_override: bool) -> Result<Value, String> {
    let options = serde_saphyr::options! {
        budget: serde_saphyr::budget! {
            max_depth: DEPTH_MAX,
            max_nodes: NODES_MAX,
            max_total_scalar_bytes: SCALAR_BYTES_MAX,
            // Any number of services may share one anchor.
            enforce_alias_anchor_ratio: false,
        },
        // As in Compose, `0440` is octal and `no` is a string.
        legacy_octal_numbers: true,
        strict_booleans: true,
        non_finite_float_policy: NonFiniteFloatPolicy::PassThrough,
    };
    let documents: Vec<Node> =
        serde_saphyr::from_str_multiple_with_options(text, options).map_err(|error| describe(&error))?;
    match &documents[..] {
        [] => Ok(Value::Null),
        [document] => to_json(document, text, is_override),
        [_, second, ..] => Err(format!(
            "line {}: several YAML documents in one file are unsupported; merge them",
            second.defined.line()
        )),
    }
}

fn describe(error: &Error) -> String {
    let message = match error.original_error() {
        Error::Budget { .. } | Error::AliasReplayLimitExceeded { .. } => {
            "the document is too large or too deeply nested; use fewer aliases or levels".to_owned()
        }
        Error::DuplicateMappingKey { key: Some(key), .. } => {
            format!("the key `{key}` appears twice; remove one")
        }
        other => format!(
            "invalid YAML: {}; correct the syntax",
            UserMessageFormatter.format_message(other)
        ),
    };
    format!("line {}: {message}", error.location().map_or(1, |at| at.line()))
}

fn to_json(node: &Node, text: &str, is_override: bool) -> Result<Value, String> {
    let Tagged(content, tag) = &node.value;
    let convert = |node| to_json(node, text, is_override);
    let value = match content {
        // Compose reads a number that overflows, such as the commit hash `123e4567`, as a string.
        Content::Scalar(None) => {
            let span = node.defined.span();
            let (start, length) = span.byte_offset().zip(span.byte_len()).unwrap_or_default();
            text.get(start as usize..(start + length) as usize).into()
        }
        Content::Scalar(Some(value)) => value.clone(),
        Content::Sequence(items) => items.iter().map(convert).collect::<Result<_, _>>()?,
        Content::Mapping(entries) => {
            let entries = entries
                .iter()
                .map(|(key, node)| Ok((key.clone(), convert(node)?)));
            entries.collect::<Result<Map<_, _>, String>>()?.into()
        }
    };
    match tag
        .as_deref()
        .filter(|tag| !tag.starts_with("tag:yaml.org,2002:"))
    {
        None => Ok(value),
        Some("!reset") if is_override => Ok(json!({ REPLACE: null })),
        Some("!override") if is_override => Ok(json!({ REPLACE: value })),
        Some(tag) => Err(format!(
            "line {}: the YAML tag {tag} is unsupported; remove it",
            node.defined.line()
        )),
    }
}

/// A value with its tag and its position, both of which [`Value`] would drop.
type Node = Spanned<Tagged<Content>>;

enum Content {
    /// `None` is a number that is not finite.
    Scalar(Option<Value>),
    Sequence(Vec<Node>),
    Mapping(Vec<(String, Node)>),
}

impl<'de> Deserialize<'de> for Content {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(ContentVisitor)
    }
}

struct ContentVisitor;

macro_rules! visit_scalars {
    ($($method:ident($type:ty)),*) => {$(
        fn $method<E>(self, value: $type) -> Result<Content, E> {
            Ok(Content::Scalar(Some(value.into())))
        }
    )*};
}

impl<'de> Visitor<'de> for ContentVisitor {
    type Value = Content;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a YAML value")
    }

    visit_scalars!(visit_bool(bool), visit_i64(i64), visit_u64(u64), visit_str(&str));

    fn visit_unit<E>(self) -> Result<Content, E> {
        Ok(Content::Scalar(Some(Value::Null)))
    }

    fn visit_f64<E>(self, value: f64) -> Result<Content, E> {
        Ok(Content::Scalar(value.is_finite().then(|| value.into())))
    }

    fn visit_i128<E>(self, value: i128) -> Result<Content, E> {
        Ok(Content::Scalar(Some((value as f64).into())))
    }

    fn visit_u128<E>(self, value: u128) -> Result<Content, E> {
        Ok(Content::Scalar(Some((value as f64).into())))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<Content, A::Error> {
        let items = std::iter::from_fn(|| seq.next_element().transpose());
        items.collect::<Result<_, _>>().map(Content::Sequence)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Content, A::Error> {
        let entries = std::iter::from_fn(|| map.next_entry().transpose());
        entries.collect::<Result<_, _>>().map(Content::Mapping)
    }
}
