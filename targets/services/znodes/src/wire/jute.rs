//! The Jute encoding: big-endian integers, and length-prefixed strings and buffers.

use crate::tree::Stat;

/// A frame that is being read. Methods return `None` if it is truncated or malformed.
pub(super) struct Reader<'a>(pub(super) &'a [u8]);

impl<'a> Reader<'a> {
    fn take(&mut self, count: usize) -> Option<&'a [u8]> {
        let (taken, rest) = self.0.split_at_checked(count)?;
        self.0 = rest;
        Some(taken)
    }

    pub(super) fn flag(&mut self) -> Option<bool> {
        self.take(1).map(|byte| byte[0] != 0)
    }

    pub(super) fn int(&mut self) -> Option<i32> {
        self.take(4)?.try_into().ok().map(i32::from_be_bytes)
    }

    pub(super) fn long(&mut self) -> Option<i64> {
        self.take(8)?.try_into().ok().map(i64::from_be_bytes)
    }

    /// A buffer. Length -1 means null, which is read as empty.
    pub(super) fn buffer(&mut self) -> Option<Vec<u8>> {
        match self.int()? {
            -1 => Some(Vec::new()),
            length => self.take(usize::try_from(length).ok()?).map(<[u8]>::to_vec),
        }
    }

    pub(super) fn text(&mut self) -> Option<String> {
        String::from_utf8(self.buffer()?).ok()
    }
}

/// A frame that is being written, with space reserved for its length.
pub(super) struct Writer(Vec<u8>);

impl Writer {
    pub(super) fn new() -> Self {
        Self(vec![0; 4])
    }

    pub(super) fn flag(mut self, value: bool) -> Self {
        self.0.push(value.into());
        self
    }

    pub(super) fn int(mut self, value: i32) -> Self {
        self.0.extend(value.to_be_bytes());
        self
    }

    pub(super) fn long(mut self, value: u64) -> Self {
        self.0.extend(value.to_be_bytes());
        self
    }

    pub(super) fn buffer(self, bytes: &[u8]) -> Self {
        let mut frame = self.int(length(bytes.len()));
        frame.0.extend(bytes);
        frame
    }

    pub(super) fn texts(self, texts: &[String]) -> Self {
        let count = self.int(length(texts.len()));
        texts
            .iter()
            .fold(count, |frame, text| frame.buffer(text.as_bytes()))
    }

    pub(super) fn stat(self, stat: &Stat) -> Self {
        self.long(stat.czxid.0)
            .long(stat.mzxid.0)
            .long(stat.ctime_ms)
            .long(stat.mtime_ms)
            .int(stat.version)
            .int(stat.cversion)
            // ACLs never change.
            .int(0)
            .long(stat.owner)
            .int(stat.data_length)
            .int(stat.children)
            .long(stat.pzxid.0)
    }

    /// The frame, with its length.
    pub(super) fn bytes(mut self) -> Vec<u8> {
        let length = length(self.0.len() - 4);
        self.0[..4].copy_from_slice(&length.to_be_bytes());
        self.0
    }
}

fn length(length: usize) -> i32 {
    i32::try_from(length).expect("no request or state is as long as two gigabytes")
}
