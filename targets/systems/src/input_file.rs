//! Reading the text files that users write, within a size limit.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;

use encoding_rs_io::DecodeReaderBytesBuilder;

/// The size limit of a system file, a campaign file or a configuration file, in MiB.
pub const CONFIG_MIB_MAX: u64 = 1;

/// The length limit of a line, in bytes. A command argument cannot be longer on Linux, and a syntax error quotes its line.
const LINE_MAX: usize = 128 * 1024;

/// Reads a text file of at most `mib_max` MiB. It never reads more, so the file may be a pipe or a device.
/// A byte order mark selects UTF-8 or UTF-16, and is removed. CRLF becomes LF, also within multi-line strings.
///
/// # Errors
/// If the file cannot be read, is too large, has an overlong line or is not text.
pub fn read(path: &Path, mib_max: u64) -> io::Result<String> {
    let invalid = |text: String| io::Error::new(io::ErrorKind::InvalidData, text);
    let bytes_max = mib_max << 20;
    let mut bytes = Vec::new();
    File::open(path)?.take(bytes_max + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > bytes_max {
        return Err(invalid(format!(
            "the file is larger than the limit of {mib_max} MiB; check the path, or shorten the file"
        )));
    }
    let mut text = String::new();
    let mut decoder = DecodeReaderBytesBuilder::new()
        .utf8_passthru(true)
        .strip_bom(true)
        .build(&bytes[..]);
    if decoder.read_to_string(&mut text).is_err() || text.contains('\0') {
        return Err(invalid(
            "the file is not UTF-8 text; check the path, or save it as UTF-8".to_owned(),
        ));
    }
    if let Some(index) = text.split('\n').position(|line| line.len() > LINE_MAX) {
        return Err(invalid(format!(
            "line {} is longer than the limit of {} KiB; split or shorten it",
            index + 1,
            LINE_MAX / 1024
        )));
    }
    Ok(text.replace("\r\n", "\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_byte_order_mark_selects_the_encoding() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let decode = |bytes: &[u8]| {
            std::fs::write(&file, bytes).unwrap();
            read(file.path(), 1)
        };
        for bytes in [
            &b"\xef\xbb\xbfa\xc3\xa9"[..],
            b"\xff\xfea\0\xe9\0",
            b"\xfe\xff\0a\0\xe9",
        ] {
            assert_eq!(decode(bytes).unwrap(), "aé");
        }
        for bytes in [&b"a\xe9"[..], b"\xef\xbb\xbfa\xe9", b"a\0b\0"] {
            assert!(
                decode(bytes)
                    .unwrap_err()
                    .to_string()
                    .contains("save it as UTF-8")
            );
        }
    }

    #[test]
    fn the_limits_are_exact() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let length = |text: String| {
            std::fs::write(&file, text).unwrap();
            let read = read(file.path(), 1);
            read.map(|text| text.len()).map_err(|error| error.to_string())
        };
        assert_eq!(length("\n".repeat(1 << 20)), Ok(1 << 20));
        assert!(
            length("\n".repeat((1 << 20) + 1))
                .unwrap_err()
                .contains("limit of 1 MiB")
        );
        assert_eq!(length("x".repeat(LINE_MAX)), Ok(LINE_MAX));
        let long = format!("\n{}", "x".repeat(LINE_MAX + 1));
        assert!(length(long).unwrap_err().starts_with("line 2 is longer"));
    }

    #[test]
    fn crlf_is_read_as_lf() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "a = '''\r\nb\r\n'''\r\nc = \"\\r\\n\"\r\n").unwrap();
        assert_eq!(read(file.path(), 1).unwrap(), "a = '''\nb\n'''\nc = \"\\r\\n\"\n");
    }
}
