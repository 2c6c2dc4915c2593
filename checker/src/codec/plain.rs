//! A fast path for operations in the plain form that Jepsen and elle-cli nearly always write.
//!
//! Any other input, valid or not, falls back to the general EDN and JSON readers, which alone define validity and
//! report errors. This parser either gives the same result as they would, or none.

use std::hash::Hasher;
use std::sync::Arc;

use rustc_hash::FxHasher;

use super::fields::Fields;
use crate::call::Datum;

/// Values that nest deeper are left to the other readers.
const DEPTH_MAX: u32 = 16;

/// The syntax of values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Notation {
    Edn,
    Json,
}

/// A cache of recent names, so that the few frequent ones are allocated once.
#[derive(Debug, Default)]
pub(super) struct Names {
    slots: Vec<Option<Arc<str>>>,
    /// A stack for the elements of open vectors, so that each is allocated once at its exact size.
    elements: Vec<Datum>,
}

impl Names {
    const SLOTS: usize = 256;

    pub(super) fn of(&mut self, name: &str) -> Arc<str> {
        self.slots.resize(Self::SLOTS, None);
        let mut hasher = FxHasher::default();
        hasher.write(name.as_bytes());
        let slot = &mut self.slots[hasher.finish() as usize % Self::SLOTS];
        match slot {
            Some(known) if **known == *name => known.clone(),
            _ => slot.insert(name.into()).clone(),
        }
    }
}

/// The parser of one operation. Its methods return `None` if the input is not in the plain form.
pub(super) struct Plain<'a> {
    text: &'a str,
    at: usize,
    notation: Notation,
    names: &'a mut Names,
}

impl<'a> Plain<'a> {
    pub(super) fn new(text: &'a str, notation: Notation, names: &'a mut Names) -> Self {
        names.elements.clear();
        Self {
            text,
            at: 0,
            notation,
            names,
        }
    }

    /// The fields of the op that the text begins with, and where it ends.
    pub(super) fn op(mut self) -> Option<(Fields, usize)> {
        let op = self.fields();
        if op.is_none() {
            // Another reader takes over, and needs the memory.
            self.names.elements = Vec::new();
        }
        op
    }

    fn fields(&mut self) -> Option<(Fields, usize)> {
        let mut fields = Fields::default();
        self.expect(b'{')?;
        let mut is_first = true;
        while !self.closes(b'}', &mut is_first)? {
            let name = self.name()?;
            self.after_key()?;
            fields.set(name, self.value(0)?);
        }
        Some((fields, self.at))
    }

    /// Parses a text that consists of exactly one value.
    pub(super) fn complete_value(mut self) -> Option<Datum> {
        let value = self.value(0)?;
        (self.at == self.text.len()).then_some(value)
    }

    /// How many bytes were read.
    pub(super) fn position(&self) -> usize {
        self.at
    }

    /// Whether all of the text was read.
    pub(super) fn is_at_end(&self) -> bool {
        self.at == self.text.len()
    }

    pub(super) fn peek(&self) -> Option<u8> {
        self.text.as_bytes().get(self.at).copied()
    }

    pub(super) fn expect(&mut self, byte: u8) -> Option<()> {
        (self.peek()? == byte).then(|| self.at += 1)
    }

    pub(super) fn skip_blank(&mut self) {
        let is_comma_blank = self.notation == Notation::Edn;
        while let Some(byte) = self.peek()
            && (matches!(byte, b' ' | b'\n' | b'\t' | b'\r') || byte == b',' && is_comma_blank)
        {
            self.at += 1;
        }
    }

    /// Whether the collection ends here. Otherwise it advances to the next element, past the comma in JSON.
    pub(super) fn closes(&mut self, close: u8, is_first: &mut bool) -> Option<bool> {
        self.skip_blank();
        if self.peek()? == close {
            self.at += 1;
            return Some(true);
        }
        if !std::mem::take(is_first) && self.notation == Notation::Json {
            self.expect(b',')?;
            self.skip_blank();
        }
        Some(false)
    }

    /// Skips the separator between a key and its value.
    fn after_key(&mut self) -> Option<()> {
        self.skip_blank();
        if self.notation == Notation::Json {
            self.expect(b':')?;
            self.skip_blank();
        }
        Some(())
    }

    /// A keyword of EDN, or a string of JSON.
    pub(super) fn name(&mut self) -> Option<&'a str> {
        match self.notation {
            Notation::Edn => {
                self.expect(b':')?;
                self.word().filter(|name| !name.is_empty())
            }
            Notation::Json => self.string(),
        }
    }

    /// The token up to the next EDN delimiter.
    pub(super) fn word(&mut self) -> Option<&'a str> {
        let rest = &self.text[self.at..];
        let is_of_word = |byte: &u8| matches!(byte, b'0'..=b'9' | b'a'..=b'z' | b'A'..=b'Z' | b'-' | b'_' | b'?' | b'!' | b'*' | b'+' | b'.' | b'/');
        let end = rest.bytes().position(|byte| !is_of_word(&byte));
        let word = &rest[..end.unwrap_or(rest.len())];
        self.at += word.len();
        self.is_at_delimiter().then_some(word)
    }

    /// Whether a token can end here. An operation that ends with the text is incomplete, and is rejected later.
    fn is_at_delimiter(&self) -> bool {
        let ends = |byte| matches!(byte, b' ' | b',' | b'}' | b']' | b')' | b'\n' | b'\r' | b'\t');
        self.peek().is_none_or(ends)
    }

    /// A string without escapes.
    fn string(&mut self) -> Option<&'a str> {
        self.expect(b'"')?;
        let rest = &self.text[self.at..];
        let end = rest
            .bytes()
            .position(|byte| matches!(byte, b'"' | b'\\' | 0..b' '))?;
        (rest.as_bytes()[end] == b'"').then(|| {
            self.at += end + 1;
            &rest[..end]
        })
    }

    pub(super) fn value(&mut self, depth: u32) -> Option<Datum> {
        match self.peek()? {
            b'0'..=b'9' | b'-' => self.integer().map(Datum::Int),
            b'"' => self.string().map(|text| Datum::Str(self.names.of(text))),
            b':' if self.notation == Notation::Edn => {
                self.name().map(|name| Datum::Keyword(self.names.of(name)))
            }
            b'[' if depth < DEPTH_MAX => {
                self.at += 1;
                let (first, mut is_first) = (self.names.elements.len(), true);
                while !self.closes(b']', &mut is_first)? {
                    let element = self.value(depth + 1)?;
                    self.names.elements.push(element);
                }
                Some(Datum::Vector(self.names.elements.drain(first..).collect()))
            }
            b'{' if depth < DEPTH_MAX => {
                self.at += 1;
                let (mut entries, mut is_first) = (Vec::new(), true);
                while !self.closes(b'}', &mut is_first)? {
                    let key = match self.notation {
                        Notation::Edn => self.value(depth + 1)?,
                        Notation::Json => Datum::Str(self.string()?.into()),
                    };
                    self.after_key()?;
                    entries.push((key, self.value(depth + 1)?));
                }
                Some(Datum::map(entries))
            }
            b'a'..=b'z' => match (self.word()?, self.notation) {
                ("nil", Notation::Edn) | ("null", Notation::Json) => Some(Datum::Nil),
                ("true", _) => Some(Datum::Bool(true)),
                ("false", _) => Some(Datum::Bool(false)),
                _ => None,
            },
            _ => None,
        }
    }

    /// A decimal 64-bit integer without a leading zero. `-0` is excluded, because JSON does not read it as an integer.
    pub(super) fn integer(&mut self) -> Option<i64> {
        let is_negative = self.expect(b'-').is_some();
        let start = self.at;
        let mut value = 0_i64;
        while let Some(digit) = self
            .peek()
            .map(|byte| byte.wrapping_sub(b'0'))
            .filter(|digit| *digit < 10)
        {
            // Accumulate negatively, because that range has one more value.
            value = value.checked_mul(10)?.checked_sub(digit.into())?;
            self.at += 1;
        }
        let digits = &self.text[start..self.at];
        let has_leading_zero = digits.starts_with('0') && (digits.len() > 1 || is_negative);
        if digits.is_empty() || has_leading_zero || !self.is_at_delimiter() {
            return None;
        }
        if is_negative {
            Some(value)
        } else {
            value.checked_neg()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Names, Notation, Plain};
    use crate::codec::edn::Reader;
    use crate::codec::fields::Fields;
    use crate::codec::json;
    use crate::testing::{cases, coverage};

    const EDN: [&str; 6] = [
        "{:type :invoke, :f :write, :value [0 -3], :time 1000, :process 0, :index 0}",
        "{:index 349, :time 12638526125, :type :ok, :process 1, :f :txn, :value [[:append 5 1] [:r 7 nil]]}",
        "{:process :nemesis :type :info :f :kill :value {:n1 :killed, \"n2\" true} :error [:timeout \"x y\"]}",
        "{:type :fail, :f :read, :value nil, :process 12\n :error :did-not-succeed}",
        "{:value [[:w 1 2] [:r 3 9223372036854775807]] :type :ok :process 1}",
        "{:process 0, :type :ok, :f :get, :key \"0\", :value \"é x 0 1 y\"}",
    ];
    const JSON: [&str; 4] = [
        r#"{"index":0,"time":10,"type":"invoke","process":0,"f":"txn","value":[["append",1,7],["r",1,null]]}"#,
        r#"{"type": "ok", "f": "cas", "value": [ 1 , 2 ], "process": 3, "error": {"code": -11, "é": true}}"#,
        r#"{"type":"info","f":"read","value":null,"process":"nemesis","extra":[]}"#,
        r#"{ "process" : 1 , "type" : "ok" , "f" : "add" , "value" : 922337203685477580 }"#,
    ];

    fn event(fields: Fields) -> String {
        format!("{:?}", fields.event())
    }

    /// Parses the first op of a text with the general parser for the notation. Also returns the op's end position.
    fn read(text: &str, notation: Notation) -> Option<(String, usize)> {
        let (value, end) = match notation {
            Notation::Edn => {
                let mut reader = Reader::new(text);
                let value = reader.next().ok()??;
                (value, reader.position())
            }
            Notation::Json => match json::value(text) {
                (Some(Ok(value)), end) => (value, end),
                _ => return None,
            },
        };
        Some((event(Fields::of(value).ok()?), end))
    }

    #[test]
    fn usual_ops_are_plain() {
        for (texts, notation) in [(&EDN[..], Notation::Edn), (&JSON, Notation::Json)] {
            for text in texts {
                let plain = Plain::new(text, notation, &mut Names::default()).op();
                let plain = plain.map(|(fields, end)| (event(fields), end));
                assert!(plain.is_some(), "{text}");
                assert_eq!(plain, read(text, notation), "{text}");
            }
        }
    }

    /// For any text that this parser accepts, the general parsers return the same result.
    #[test]
    fn what_is_understood_is_what_the_other_readers_say() {
        let mut seed = 11_u64;
        let mut random = |n: usize| {
            // Knuth's generator. Any generator would work.
            seed = seed
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1_442_695_040_888_963_407);
            (seed >> 33) as usize % n
        };
        let mut names = Names::default();
        let (mut plain, mut others) = (0, 0);
        for round in 0..cases(200_000) {
            let (texts, notation) = match round % 2 {
                0 => (&EDN[..], Notation::Edn),
                _ => (&JSON[..], Notation::Json),
            };
            let mut text: Vec<char> = texts[random(texts.len())].chars().collect();
            for _ in 0..1 + random(3) {
                let at = random(text.len());
                let new = "{}[]()\":,;#\\ \n0123-+.eNr/_aznull\u{1}é"
                    .chars()
                    .nth(random(38))
                    .unwrap_or(' ');
                match random(3) {
                    0 => text[at] = new,
                    1 => text.insert(at, new),
                    _ => drop(text.remove(at)),
                }
            }
            let text: String = text.into_iter().collect();
            match Plain::new(&text, notation, &mut names).op() {
                Some((fields, end)) => {
                    assert_eq!(Some((event(fields), end)), read(&text, notation), "{text}");
                    plain += 1;
                }
                None => others += 1,
            }
        }
        assert!(
            plain > coverage(20_000) && others > coverage(20_000),
            "{plain} plain, {others} others"
        );
    }
}
