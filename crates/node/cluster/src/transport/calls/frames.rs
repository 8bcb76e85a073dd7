//! A stream of calls in plain frames, on a connection of its own to the peer port (ADR 0069).
//!
//! ```text
//! caller     PREFACE, the cluster's 16 bytes     then frames with a `Call`
//! receiver   ACCEPTED                            then frames with a `CallAnswer`
//! frame      the length in 4 bytes, little-endian, and the message
//! ```
//!
//! A receiver that declines closes the connection.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::{Buf as _, BytesMut};
use prost::Message;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::sync::mpsc;

/// Its first byte differs from that of HTTP/2, and its last is a version.
pub const CALLS_PREFACE: [u8; 8] = *b"\xe6calls\n\x01";
/// HTTP/2 answers with a 0 here.
pub(super) const ACCEPTED: u8 = 1;
/// The number of a call without a request that only asks for an answer. Real calls count from 1.
pub(super) const PING: u64 = 0;

const LENGTH_BYTES: usize = size_of::<u32>();
/// The room that a read gets when less than a quarter of it is left.
const READ_BYTES: usize = 16 << 10;
/// Messages that are ready together share a write up to this size. A larger buffer is freed after use.
const BUFFER_BYTES: usize = 256 << 10;

pub(super) fn greeting(cluster: [u8; 16]) -> Vec<u8> {
    [&CALLS_PREFACE[..], &cluster[..]].concat()
}

pub(super) struct Reader<'a, R> {
    stream: R,
    buffer: BytesMut,
    message_bytes_max: usize,
    /// Set whenever bytes arrive.
    heard: &'a AtomicBool,
}

impl<'a, R: AsyncRead + Unpin> Reader<'a, R> {
    pub fn new(stream: R, message_bytes_max: usize, heard: &'a AtomicBool) -> Self {
        Self {
            stream,
            buffer: BytesMut::new(),
            message_bytes_max,
            heard,
        }
    }

    /// # Errors
    /// When the connection ends, or a message is too large or malformed.
    pub async fn next<M: Message + Default>(&mut self) -> io::Result<M> {
        self.fill(LENGTH_BYTES).await?;
        let (length, max) = (self.buffer.get_u32_le() as usize, self.message_bytes_max);
        if length > max {
            let cause = format!("a message has {length} bytes; the limit is {max}");
            return Err(io::Error::new(io::ErrorKind::InvalidData, cause));
        }
        self.fill(length).await?;
        let message = self.buffer.split_to(length).freeze();
        if length > BUFFER_BYTES {
            self.buffer = BytesMut::from(&self.buffer[..]);
        }
        M::decode(message).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
    }

    async fn fill(&mut self, length: usize) -> io::Result<()> {
        while self.buffer.len() < length {
            let lacking = length - self.buffer.len();
            if self.buffer.capacity() - self.buffer.len() < lacking.max(READ_BYTES / 4) {
                self.buffer.reserve(lacking + READ_BYTES);
            }
            if self.stream.read_buf(&mut self.buffer).await? == 0 {
                let cause = "the node has closed the connection";
                return Err(io::Error::new(io::ErrorKind::UnexpectedEof, cause));
            }
            self.heard.store(true, Ordering::Relaxed);
        }
        Ok(())
    }
}

/// Writes messages until their senders are gone.
pub(super) async fn write_all<M: Message>(
    mut stream: impl AsyncWrite + Unpin,
    messages: &mut mpsc::Receiver<M>,
) -> io::Result<()> {
    let mut buffer = Vec::new();
    while let Some(first) = messages.recv().await {
        let mut next = Some(first);
        while let Some(message) = next {
            let length = u32::try_from(message.encoded_len()).map_err(io::Error::other)?;
            buffer.reserve(LENGTH_BYTES + length as usize);
            buffer.extend_from_slice(&length.to_le_bytes());
            message.encode(&mut buffer).map_err(io::Error::other)?;
            let has_room = buffer.len() < BUFFER_BYTES;
            next = has_room.then(|| messages.try_recv().ok()).flatten();
        }
        stream.write_all(&buffer).await?;
        stream.flush().await?;
        buffer.clear();
        buffer.shrink_to(BUFFER_BYTES);
    }
    Ok(())
}
