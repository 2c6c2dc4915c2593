//! YAML as Compose reads it: with anchors and merge keys, into JSON values.

use std::collections::BTreeMap;

use saphyr_parser::{Event, Parser, ScalarStyle, StrInput};
use serde_json::{Map, Value, json};

/// How many lines or strings may be indented too little.
const REPAIRS_MAX: usize = 500;
const DEPTH_MAX: usize = 64;
/// The limit on the size of a document with its aliases expanded, which can grow exponentially.
const SIZE_MAX: usize = 32 << 20;
/// The size of a value apart from its text.
const VALUE_SIZE: usize = 64;

struct Reader<'a> {
    parser: Parser<'a, StrInput<'a>>,
    /// Each value with its size and its depth.
    anchors: BTreeMap<usize, (Value, usize, usize)>,
    size: usize,
    deepest: usize,
    line: usize,
    is_override: bool,
}

/// The only key of a mapping that stands for a value with the tag `!override`, or for `!reset` if its value is null.
pub(super) const REPLACE: &str = "!replace";

/// Parses a single document. Only an override file may have tags.
pub(super) fn parse(text: &str, is_override: bool) -> Result<Value, String> {
    let mut text = text.to_owned();
    for _ in 0..REPAIRS_MAX {
        let Some(repaired) = indent_further(&text) else {
            break;
        };
        text = repaired;
    }
    let mut reader = Reader {
        parser: Parser::new_from_str(&text),
        anchors: BTreeMap::new(),
        size: 0,
        deepest: 0,
        line: 1,
        is_override,
    };
    let document = reader.value(0).and_then(|document| match reader.value(0)? {
        None | Some(Value::Null) => Ok(document.unwrap_or_default()),
        Some(_) => Err("several YAML documents in one file are unsupported; merge them".to_owned()),
    });
    document.map_err(|error| format!("line {}: {error}", reader.line))
}

/// Compose accepts any indentation within brackets and quotes, where it has no meaning, but YAML 1.2 does not. Returns the text with
/// the first such error corrected, if it has one.
fn indent_further(text: &str) -> Option<String> {
    let mut parser = Parser::new_from_str(text);
    let error = std::iter::from_fn(|| parser.next_event()).find_map(Result::err)?;
    let line = text
        .split_inclusive('\n')
        .take(error.marker().line() - 1)
        .map(str::len)
        .sum();
    let (before, rest) = text.split_at(line);
    let padding = " ".repeat(DEPTH_MAX);
    match error.info() {
        "invalid indentation" | "invalid indentation in flow construct" => {
            Some([before, &padding, rest].concat())
        }
        "invalid indentation in quoted scalar" => {
            let mut chars = rest.char_indices().skip(error.marker().col()).peekable();
            let (_, quote) = chars.next()?;
            let end = loop {
                match (quote, chars.next()?) {
                    ('"', (_, '\\')) => drop(chars.next()),
                    ('\'', (_, '\'')) if chars.next_if(|(_, next)| *next == quote).is_some() => {}
                    (_, (at, c)) if c == quote => break at,
                    _ => {}
                }
            };
            Some(
                [
                    before,
                    &rest[..end].replace('\n', &format!("\n{padding}")),
                    &rest[end..],
                ]
                .concat(),
            )
        }
        _ => None,
    }
}

impl<'a> Reader<'a> {
    fn event(&mut self) -> Result<Event<'a>, String> {
        loop {
            match self.parser.next_event() {
                None => return Ok(Event::StreamEnd),
                Some(Ok((
                    Event::StreamStart | Event::DocumentStart(_) | Event::DocumentEnd | Event::Nothing,
                    _,
                ))) => {}
                Some(Ok((event, span))) => {
                    self.line = span.start.line();
                    return Ok(event);
                }
                Some(Err(error)) => {
                    self.line = error.marker().line();
                    return Err(format!("invalid YAML: {}; correct the syntax", error.info()));
                }
            }
        }
    }

    fn grow(&mut self, size: usize, depth: usize) -> Result<(), String> {
        (self.size, self.deepest) = (self.size + size, self.deepest.max(depth));
        match self.size > SIZE_MAX || depth > DEPTH_MAX {
            true => {
                Err("the document is too large or too deeply nested; use fewer aliases or levels".to_owned())
            }
            false => Ok(()),
        }
    }

    /// The next value; `None` at the end of a collection.
    fn value(&mut self, depth: usize) -> Result<Option<Value>, String> {
        let (size_before, deepest_before) = (self.size, std::mem::take(&mut self.deepest));
        self.grow(VALUE_SIZE, depth)?;
        let (mut value, anchor, tag) = match self.event()? {
            Event::Scalar(text, style, anchor, tag) => {
                self.grow(text.len(), depth)?;
                let is_plain =
                    style == ScalarStyle::Plain && tag.as_ref().is_none_or(|tag| tag.suffix != "str");
                (
                    Some(if is_plain { plain(&text) } else { text.into() }),
                    anchor,
                    tag,
                )
            }
            Event::SequenceStart(anchor, tag) => {
                let mut items = Vec::new();
                while let Some(item) = self.value(depth + 1)? {
                    items.push(item);
                }
                (Some(items.into()), anchor, tag)
            }
            Event::MappingStart(anchor, tag) => (Some(self.mapping(depth + 1)?.into()), anchor, tag),
            Event::Alias(anchor) => {
                let known = self.anchors.get(&anchor).cloned();
                let (value, size, levels) = known.ok_or("an alias is inside its own anchor; remove it")?;
                self.grow(size, depth + levels)?;
                (Some(value), 0, None)
            }
            _ => (None, 0, None),
        };
        if let Some(tag) = tag.filter(|tag| !tag.is_yaml_core_schema()) {
            value = match &*tag.suffix {
                "reset" if self.is_override => Some(json!({ REPLACE: null })),
                "override" if self.is_override => Some(json!({ REPLACE: value })),
                other => return Err(format!("the YAML tag !{other} is unsupported; remove it")),
            };
        }
        if let (Some(value), 1..) = (&value, anchor) {
            self.anchors.insert(
                anchor,
                (value.clone(), self.size - size_before, self.deepest - depth),
            );
        }
        self.deepest = self.deepest.max(deepest_before);
        Ok(value)
    }

    fn mapping(&mut self, depth: usize) -> Result<Map<String, Value>, String> {
        let (mut own, mut merged) = (Map::new(), Vec::new());
        while let Some(key) = self.value(depth)? {
            let key = super::text(&key);
            if own.contains_key(&key) {
                return Err(format!("the key `{key}` appears twice; remove one"));
            }
            match (key == "<<", self.value(depth)?.unwrap_or_default()) {
                (true, Value::Array(bases)) => merged.extend(bases),
                (true, base) => merged.push(base),
                (false, value) => drop(own.insert(key, value)),
            }
        }
        for base in merged {
            let Value::Object(base) = base else {
                return Err("`<<` merges only mappings; correct its alias".to_owned());
            };
            for (key, value) in base {
                own.entry(key).or_insert(value);
            }
        }
        Ok(own)
    }
}

/// An unquoted scalar. Numbers follow Compose's YAML library, in which a leading zero means octal.
fn plain(text: &str) -> Value {
    match text {
        "" | "~" | "null" | "Null" | "NULL" => return Value::Null,
        "true" | "True" | "TRUE" => return true.into(),
        "false" | "False" | "FALSE" => return false.into(),
        _ if !text.starts_with(|c: char| c.is_ascii_digit() || "+-.".contains(c)) => return text.into(),
        _ => {}
    }
    let number = text.replace('_', "");
    let mut prefixes = [("0x", 16), ("0o", 8), ("0b", 2), ("0", 8), ("", 10)].into_iter();
    let integer =
        prefixes.find_map(|(prefix, radix)| i64::from_str_radix(number.strip_prefix(prefix)?, radix).ok());
    let float = || {
        number
            .parse::<f64>()
            .ok()
            .filter(|float| float.is_finite())
            .map(Value::from)
    };
    let large = || number.parse::<u64>().ok().map(Value::from);
    integer
        .map(Value::from)
        .or_else(large)
        .or_else(float)
        .unwrap_or_else(|| text.into())
}
