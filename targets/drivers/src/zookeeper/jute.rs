//! The few records of ZooKeeper's binary protocol that are needed here (`zookeeper.jute` of its source): big-endian, and
//! each text and buffer after its length. The client libraries move a session to another server without reporting it.

use splitbrain_consensus::Version;

/// Operations, by their numbers in `ZooDefs.OpCode`.
pub(super) const DELETE: i32 = 2;
pub(super) const GET_DATA: i32 = 4;
pub(super) const SET_DATA: i32 = 5;
pub(super) const GET_CHILDREN: i32 = 8;
pub(super) const SYNC: i32 = 9;
pub(super) const CHECK: i32 = 13;
pub(super) const MULTI: i32 = 14;
pub(super) const CREATE2: i32 = 15;
pub(super) const RECONFIG: i32 = 16;
pub(super) const MULTI_READ: i32 = 22;
pub(super) const AUTH: i32 = 100;
/// The number of every `AUTH` request.
pub(super) const AUTH_XID: i32 = -4;
pub(super) const CLOSE_SESSION: i32 = -11;
/// The result type of a step in a multi request that failed, or was skipped because another failed.
pub(super) const ERROR: i32 = -1;

/// Errors, by their numbers in `KeeperException.Code`.
pub(super) const NO_NODE: i32 = -101;
pub(super) const BAD_VERSION: i32 = -103;
pub(super) const NODE_EXISTS: i32 = -110;
/// An ACL denies access, a login failed, or the server requires one. The request was not executed.
pub(super) const REJECTIONS: [i32; 3] = [-102, -115, -124];

/// The types of znodes, by their numbers in `CreateMode`.
pub(super) const PERSISTENT: i32 = 0;
pub(super) const PERSISTENT_SEQUENTIAL: i32 = 2;
pub(super) const EPHEMERAL_SEQUENTIAL: i32 = 3;

/// The expected version that matches every version of a znode's data.
pub(super) const ANY_VERSION: i32 = -1;

/// A record that is being written. It begins with space for the frame's length.
#[derive(Debug)]
pub(super) struct Frame(Vec<u8>);

impl Frame {
    /// The first frame of a connection, which requests a new session for a client that has seen `last_seen`.
    pub(super) fn connect(last_seen: Version, timeout_ms: i32) -> Self {
        const NO_PASSWORD: [u8; 16] = [0; 16];
        Self(vec![0; 4])
            .int(0)
            .long(last_seen.0.cast_signed())
            .int(timeout_ms)
            .long(0)
            .buffer(&NO_PASSWORD)
            .byte(0)
    }

    /// A request.
    pub(super) fn request(xid: i32, operation: i32) -> Self {
        Self(vec![0; 4]).int(xid).int(operation)
    }

    pub(super) fn byte(mut self, value: u8) -> Self {
        self.0.push(value);
        self
    }

    pub(super) fn int(mut self, value: i32) -> Self {
        self.0.extend(value.to_be_bytes());
        self
    }

    pub(super) fn long(mut self, value: i64) -> Self {
        self.0.extend(value.to_be_bytes());
        self
    }

    pub(super) fn buffer(self, bytes: &[u8]) -> Self {
        let length = i32::try_from(bytes.len()).expect("paths and values are short");
        let mut frame = self.int(length);
        frame.0.extend(bytes);
        frame
    }

    pub(super) fn text(self, text: &str) -> Self {
        self.buffer(text.as_bytes())
    }

    /// The header of each step of a multi request.
    pub(super) fn step(self, operation: i32) -> Self {
        self.int(operation).byte(0).int(-1)
    }

    pub(super) fn end_of_steps(self) -> Self {
        self.int(-1).byte(1).int(-1)
    }

    /// An ACL that grants everything to the client's own account, or to everybody.
    pub(super) fn acl(self, is_private: bool) -> Self {
        const ALL_PERMISSIONS: i32 = 31;
        let (scheme, id) = if is_private {
            ("auth", "")
        } else {
            ("world", "anyone")
        };
        self.int(1).int(ALL_PERMISSIONS).text(scheme).text(id)
    }

    /// The bytes to send.
    pub(super) fn bytes(mut self) -> Vec<u8> {
        let length = i32::try_from(self.0.len() - 4).expect("requests are short");
        self.0[..4].copy_from_slice(&length.to_be_bytes());
        self.0
    }
}

/// A frame that is being read. Its methods return `None` if it is truncated.
#[derive(Debug)]
pub(super) struct Reader<'a>(pub(super) &'a [u8]);

impl<'a> Reader<'a> {
    fn take(&mut self, count: usize) -> Option<&'a [u8]> {
        let (taken, rest) = self.0.split_at_checked(count)?;
        self.0 = rest;
        Some(taken)
    }

    pub(super) fn int(&mut self) -> Option<i32> {
        self.take(4)?.try_into().ok().map(i32::from_be_bytes)
    }

    pub(super) fn long(&mut self) -> Option<i64> {
        self.take(8)?.try_into().ok().map(i64::from_be_bytes)
    }

    /// A buffer or a string. One of length -1 is null, and is treated as empty.
    pub(super) fn buffer(&mut self) -> Option<&'a [u8]> {
        let length = self.int()?.max(0);
        self.take(usize::try_from(length).ok()?)
    }

    /// Reads the header of the next result in a multi response, and returns its operation. `Some(None)` marks the end.
    pub(super) fn next_step(&mut self) -> Option<Option<i32>> {
        let (operation, is_end, _error) = (self.int()?, self.take(1)?[0] != 0, self.int()?);
        Some((!is_end).then_some(operation))
    }

    /// Reads the metadata of a znode.
    pub(super) fn stat(&mut self) -> Option<Stat> {
        let _created = self.long()?;
        let modified = Version(self.long()?.cast_unsigned());
        let (_created_at, _modified_at) = (self.long()?, self.long()?);
        let data_version = self.int()?;
        let (_children_version, _rights_version) = (self.int()?, self.int()?);
        let _owner = self.long()?;
        let (_length, _children) = (self.int()?, self.int()?);
        let _children_modified = self.long()?;
        Some(Stat {
            modified,
            data_version,
        })
    }
}

/// The metadata of a znode that the driver uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Stat {
    /// The zxid of the last write of its data.
    pub(super) modified: Version,
    /// The number of times that its data was replaced.
    pub(super) data_version: i32,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_frame_begins_with_its_length() {
        let bytes = Frame::request(1, GET_DATA).buffer(b"/r1").byte(0).bytes();
        assert_eq!(
            bytes,
            [
                0, 0, 0, 16, 0, 0, 0, 1, 0, 0, 0, 4, 0, 0, 0, 3, b'/', b'r', b'1', 0
            ]
        );
    }

    #[test]
    fn a_truncated_record_is_not_decoded() {
        let mut reader = Reader(&[0, 0, 0, 9, 1]);
        assert_eq!(reader.buffer(), None);
        assert_eq!(Reader(&[0, 0]).int(), None);
        assert_eq!(Reader(&[255; 4]).buffer(), Some(&[][..]));
    }
}
