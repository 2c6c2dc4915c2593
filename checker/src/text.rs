//! Decodes the text of history files.

use std::io::Read;

use encoding_rs_io::DecodeReaderBytesBuilder;

/// The input as UTF-8. A byte order mark selects UTF-8 or UTF-16, and is removed. The parsers report invalid UTF-8.
pub(crate) fn decoded(input: impl Read) -> impl Read {
    DecodeReaderBytesBuilder::new()
        .utf8_passthru(true)
        .strip_bom(true)
        .build(input)
}
