//! Text encodings: UTF-8, and UTF-16 as written by some Windows editors and shells. Compressed and binary files are
//! recognized by their first bytes, and rejected with the name of their format.

use std::io::{self, Chain, Cursor, ErrorKind, Read};

use crate::history::Problem;

/// The magic bytes of compressed formats, their names, and the commands that decompress them.
const PACKED: [(&[u8], &str, &str); 6] = [
    (b"\x1f\x8b", "gzip", "zcat"),
    (b"\x28\xb5\x2f\xfd", "zstd", "zstdcat"),
    (b"\xfd7zXZ\0", "xz", "xzcat"),
    (b"BZh", "bzip2", "bzcat"),
    (b"\x04\x22\x4d\x18", "lz4", "lz4cat"),
    (b"PK\x03\x04", "zip", "unzip -p"),
];
/// What Jepsen's `test.jepsen` begins with.
const JEPSEN: &[u8] = b"JEPSEN";

/// The number of bytes needed for detection.
const HEAD_BYTES: usize = 6;

/// Input that is decoded to UTF-8.
pub(super) enum Text<R> {
    Utf8(Whole<R>),
    Utf16(Utf16<Whole<R>>),
}

type Whole<R> = Chain<Cursor<Vec<u8>>, R>;

impl<R: Read> Text<R> {
    /// The text of `input`.
    pub(super) fn of(mut input: R) -> Result<Self, Problem> {
        let mut head = Vec::with_capacity(HEAD_BYTES);
        (&mut input).take(HEAD_BYTES as u64).read_to_end(&mut head)?;
        if let Some((_, by, unpack)) = PACKED.into_iter().find(|(magic, ..)| head.starts_with(magic)) {
            return Err(Problem::Compressed { by, unpack });
        }
        if head == JEPSEN {
            return Err(Problem::JepsenBinary);
        }
        // The byte order mark of UTF-32 begins like that of UTF-16.
        if let [0xff, 0xfe, 0, 0, ..]
        | [0, 0, 0xfe, 0xff, ..]
        | [1..0x80, 0, 0, 0, ..]
        | [0, 0, 0, 1..0x80, ..] = head[..]
        {
            return Err(Problem::Utf32);
        }
        let is_big_endian = match head[..] {
            [0xff, 0xfe, ..] => Some(false),
            [0xfe, 0xff, ..] => Some(true),
            // Without a byte order mark, assume that the text begins with ASCII.
            [1..0x80, 0, 1..0x80, 0, ..] => Some(false),
            [0, 1..0x80, 0, 1..0x80, ..] => Some(true),
            _ => None,
        };
        let whole = Cursor::new(head).chain(input);
        Ok(match is_big_endian {
            None => Self::Utf8(whole),
            Some(is_big_endian) => Self::Utf16(Utf16 {
                input: whole,
                is_big_endian,
                decoded: Cursor::default(),
                left: Vec::new(),
            }),
        })
    }
}

impl<R: Read> Read for Text<R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        match self {
            Self::Utf8(input) => input.read(into),
            Self::Utf16(input) => input.read(into),
        }
    }
}

/// Text in UTF-16, read as UTF-8.
pub(super) struct Utf16<R> {
    input: R,
    is_big_endian: bool,
    /// Decoded bytes that have not been read.
    decoded: Cursor<Vec<u8>>,
    /// The bytes of an incomplete character.
    left: Vec<u8>,
}

impl<R: Read> Read for Utf16<R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        loop {
            let read = self.decoded.read(into)?;
            if read > 0 || into.is_empty() {
                return Ok(read);
            }
            if !self.decode()? {
                return Ok(0);
            }
        }
    }
}

impl<R: Read> Utf16<R> {
    const CHUNK_BYTES: u64 = 64 << 10;

    /// Decodes another chunk, and returns whether there was one.
    fn decode(&mut self) -> io::Result<bool> {
        let mut bytes = std::mem::take(&mut self.left);
        let read = (&mut self.input)
            .take(Self::CHUNK_BYTES)
            .read_to_end(&mut bytes)?;
        if bytes.is_empty() {
            return Ok(false);
        }
        let unit = |pair: &[u8]| match self.is_big_endian {
            true => u16::from_be_bytes([pair[0], pair[1]]),
            false => u16::from_le_bytes([pair[0], pair[1]]),
        };
        let units: Vec<u16> = bytes.chunks_exact(2).map(unit).collect();
        // A high surrogate may be completed by the next chunk.
        let is_half = units.last().is_some_and(|unit| (0xd800..0xdc00).contains(unit));
        let whole = units.len() - usize::from(is_half && read > 0);
        let text: Result<String, _> = char::decode_utf16(units[..whole].iter().copied()).collect();
        let text = text.ok().filter(|_| read > 0 || bytes.len() == 2 * whole);
        let text = text.ok_or_else(|| io::Error::new(ErrorKind::InvalidData, "not valid UTF-16 text"))?;
        self.left = bytes.split_off(2 * whole);
        self.decoded = Cursor::new(text.into_bytes());
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read;

    use super::Text;

    fn read(bytes: &[u8]) -> Result<String, String> {
        let mut text = String::new();
        let mut input = Text::of(bytes).map_err(|error| error.to_string())?;
        input
            .read_to_string(&mut text)
            .map_err(|error| error.to_string())?;
        Ok(text)
    }

    fn utf16(text: &str, is_big_endian: bool) -> Vec<u8> {
        let bytes = |unit: u16| {
            if is_big_endian {
                unit.to_be_bytes()
            } else {
                unit.to_le_bytes()
            }
        };
        text.encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn text_in_utf16_is_read_wherever_it_is_cut() {
        // Surrogate pairs at even and odd offsets of every chunk.
        for text in [
            "{:a \"😀\"}".repeat(20_000),
            format!("{{:ab {}", "😀".repeat(40_000)),
        ] {
            for is_big_endian in [false, true] {
                assert_eq!(read(&utf16(&text, is_big_endian)).unwrap(), text);
                let marked = format!("\u{feff}{text}");
                assert_eq!(read(&utf16(&marked, is_big_endian)).unwrap(), marked);
            }
        }
        let mut odd = utf16("{:a}", false);
        odd.push(0);
        assert_eq!(read(&odd).unwrap_err(), "not valid UTF-16 text");
        let half = [&utf16("{:a", false)[..], &[0x3d, 0xd8]].concat();
        assert_eq!(read(&half).unwrap_err(), "not valid UTF-16 text");
    }

    #[test]
    fn what_is_packed_is_named() {
        let error = read(b"\x1f\x8b\x08\0\0\0\0").unwrap_err();
        assert_eq!(
            error,
            "compressed with gzip; decompress it first: zcat FILE | splitbrain check -"
        );
        assert!(read(b"JEPSEN\0\0").unwrap_err().contains("history.edn"));
        for wide in [&b"\xff\xfe\0\0{\0\0\0"[..], b"{\0\0\0}\0\0\0", b"\0\0\0{\0\0\0}"] {
            assert!(
                read(wide).unwrap_err().contains("iconv -f utf-32 -t utf-8"),
                "{wide:?}"
            );
        }
        assert_eq!(read(b"{").unwrap(), "{");
    }
}
