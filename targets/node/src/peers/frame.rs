//! Frames between nodes: a length of four bytes, big-endian, then that many bytes of postcard.

use std::io;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use splitbrain_consensus::{Incarnation, NodeId};
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio_util::bytes::BytesMut;
use tokio_util::codec::{Decoder, LengthDelimitedCodec};

/// The maximum frame size in bytes. The protocols send snapshots in chunks, so their frames are much smaller.
pub(super) const MAX_FRAME_BYTES: usize = 64 * 1024 * 1024;
/// The initial capacity of a frame. Most messages fit without a reallocation.
const TYPICAL_FRAME_BYTES: usize = 128;

/// The version of the frame format.
const VERSION: u32 = 3;

/// The first frame on a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Hello {
    version: u32,
    /// The sender on this connection.
    pub(super) from: NodeId,
    /// The node that the sender intended to connect to.
    pub(super) to: NodeId,
    /// The sender's incarnation.
    pub(super) incarnation: Incarnation,
    /// Which of the sender's connections to this peer it is, from 0.
    pub(super) lane: usize,
}

impl Hello {
    pub(super) fn new(from: NodeId, to: NodeId, incarnation: Incarnation, lane: usize) -> Self {
        Self {
            version: VERSION,
            from,
            to,
            incarnation,
            lane,
        }
    }

    pub(super) fn is_of_this_version(&self) -> bool {
        self.version == VERSION
    }
}

/// Encodes a value as a frame.
///
/// # Errors
/// If the frame would be too long. The error is its length in bytes.
pub(super) fn encode_frame<T: Serialize>(value: &T) -> Result<Vec<u8>, usize> {
    let mut frame = Vec::with_capacity(TYPICAL_FRAME_BYTES);
    frame.extend_from_slice(&[0; 4]);
    postcard::to_extend(value, &mut frame).expect("messages of a protocol always encode");
    let len = frame.len() - 4;
    if len > MAX_FRAME_BYTES {
        return Err(len);
    }
    let len = u32::try_from(len).expect("within MAX_FRAME_BYTES");
    frame[..4].copy_from_slice(&len.to_be_bytes());
    Ok(frame)
}

/// The payload of a received frame.
pub(crate) struct Frame(BytesMut);

impl Frame {
    pub(crate) fn decode<T: DeserializeOwned>(&self) -> io::Result<T> {
        let problem = "a frame cannot be decoded; run the same protocol and version on all nodes";
        postcard::from_bytes(&self.0).map_err(|_| io::Error::new(io::ErrorKind::InvalidData, problem))
    }
}

/// Reads frames from a stream.
pub(super) struct FrameReader<S> {
    stream: S,
    received: BytesMut,
    codec: LengthDelimitedCodec,
}

impl<S: AsyncRead + Unpin> FrameReader<S> {
    pub(super) fn new(stream: S) -> Self {
        let codec = LengthDelimitedCodec::builder()
            .max_frame_length(MAX_FRAME_BYTES)
            .new_codec();
        Self {
            stream,
            received: BytesMut::with_capacity(64 * 1024),
            codec,
        }
    }

    /// The next frame, or `None` at the end of the stream.
    pub(super) async fn next(&mut self) -> io::Result<Option<Frame>> {
        loop {
            if let Some(frame) = self.codec.decode(&mut self.received)? {
                return Ok(Some(Frame(frame)));
            }
            if self.stream.read_buf(&mut self.received).await? == 0 {
                return Ok(None);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn frames_round_trip() {
        let mut bytes = Vec::new();
        for text in ["one", "", "three"] {
            bytes.extend(encode_frame(&text).unwrap());
        }
        let mut reader = FrameReader::new(&bytes[..]);
        for text in ["one", "", "three"] {
            let frame = reader.next().await.unwrap().unwrap();
            assert_eq!(frame.decode::<String>().unwrap(), text);
        }
        assert!(reader.next().await.unwrap().is_none());
    }

    #[tokio::test]
    async fn an_oversized_length_is_rejected_before_the_payload_arrives() {
        let mut reader = FrameReader::new(&[0xff; 8][..]);
        assert!(reader.next().await.is_err());
    }

    #[tokio::test]
    async fn an_undecodable_frame_is_an_error() {
        let bytes = encode_frame(&[200u8; 3]).unwrap();
        let frame = FrameReader::new(&bytes[..]).next().await.unwrap().unwrap();
        assert_eq!(
            frame.decode::<String>().unwrap_err().kind(),
            io::ErrorKind::InvalidData
        );
    }

    #[test]
    fn a_message_that_is_too_long_is_rejected() {
        assert!(encode_frame(&"x".repeat(MAX_FRAME_BYTES + 1)).is_err());
    }
}
