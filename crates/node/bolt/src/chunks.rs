//! Messages on the wire: chunks with a length of two bytes, and an empty chunk at the end.

use std::collections::VecDeque;

use bytes::Bytes;

use crate::failure::Failure;
use crate::limits::{BOLT_GREETING_BYTES_MAX, BOLT_MESSAGE_BYTES_MAX};
use crate::request::RESET_MESSAGE;

const HEADER_BYTES: usize = 2;
/// An empty chunk. Between two messages, it only shows that the sender is alive.
pub const KEEP_ALIVE: &[u8] = &[0; HEADER_BYTES];
const CHUNK_BYTES: usize = u16::MAX as usize;
/// Records up to this size are copied, so that they leave in one write with their summary.
const COPIED_BYTES: usize = 64 << 10;

/// Turns the bytes that arrive into messages.
#[derive(Default)]
pub struct Inbox {
    /// Not looked at yet.
    raw: Vec<u8>,
    /// The message that is arriving.
    partial: Vec<u8>,
    /// What its current chunk still lacks.
    chunk_left: usize,
    /// Set while the rest of a refused message is skipped.
    refusal: Option<Failure>,
    complete: VecDeque<Result<Vec<u8>, Failure>>,
    complete_bytes: usize,
    resets: usize,
}

impl Inbox {
    /// Where to append what arrives.
    pub fn buffer(&mut self) -> &mut Vec<u8> {
        &mut self.raw
    }

    /// The memory that it holds.
    pub fn bytes(&self) -> usize {
        let queue = self.complete.len() * size_of::<Result<Vec<u8>, Failure>>();
        self.raw.len() + self.partial.len() + self.complete_bytes + queue
    }

    /// The next message, or why it was refused. A refusal before authentication does not wait for the end of the message.
    pub fn next(&mut self, is_authenticated: bool) -> Option<Result<Vec<u8>, Failure>> {
        if is_authenticated {
            self.scan(BOLT_MESSAGE_BYTES_MAX, usize::MAX);
        } else {
            // What follows `LOGON` may be larger.
            self.scan(BOLT_GREETING_BYTES_MAX, 1);
        }
        let Some(message) = self.complete.pop_front() else {
            return self.refusal.clone().filter(|_| !is_authenticated).map(Err);
        };
        if let Ok(message) = &message {
            self.complete_bytes -= message.len();
            self.resets -= usize::from(*message == RESET_MESSAGE);
        }
        Some(message)
    }

    /// Whether a `RESET` of an authenticated client has arrived, which overtakes the requests before it.
    pub fn has_reset(&mut self) -> bool {
        self.scan(BOLT_MESSAGE_BYTES_MAX, usize::MAX);
        self.resets > 0
    }

    /// Skips the message that is arriving, if there is one.
    pub fn refuse_partial(&mut self, why: Failure) {
        if !self.partial.is_empty() {
            (self.partial, self.refusal) = (Vec::new(), Some(why));
        }
    }

    fn scan(&mut self, bytes_max: usize, messages_max: usize) {
        let raw = std::mem::take(&mut self.raw);
        let mut rest = raw.as_slice();
        while self.complete.len() < messages_max {
            let (data, after) = rest.split_at(self.chunk_left.min(rest.len()));
            if self.refusal.is_none() {
                self.partial.extend_from_slice(data);
            }
            (self.chunk_left, rest) = (self.chunk_left - data.len(), after);
            let Some((header, after)) = rest.split_first_chunk() else {
                break;
            };
            (self.chunk_left, rest) = (u16::from_be_bytes(*header).into(), after);
            if self.chunk_left == 0 {
                self.end_message();
            } else if self.refusal.is_none() && self.partial.len() + self.chunk_left > bytes_max {
                (self.partial, self.refusal) = (Vec::new(), Some(too_large(bytes_max)));
            }
        }
        let used = raw.len() - rest.len();
        self.raw = raw;
        self.raw.drain(..used);
    }

    /// An empty chunk between two messages only keeps the connection alive.
    fn end_message(&mut self) {
        let message = std::mem::take(&mut self.partial);
        if let Some(refusal) = self.refusal.take() {
            self.complete.push_back(Err(refusal));
        } else if !message.is_empty() {
            self.complete_bytes += message.len();
            self.resets += usize::from(message == RESET_MESSAGE);
            self.complete.push_back(Ok(message));
        }
    }
}

fn too_large(bytes_max: usize) -> Failure {
    let next = match bytes_max {
        BOLT_MESSAGE_BYTES_MAX => "send its parameters in several statements",
        _ => "authenticate first",
    };
    Failure::invalid(format!(
        "the message has more than {bytes_max} bytes; {next}"
    ))
}

/// Begins a message at the end of `out`. [`end_message`] takes what this returns.
pub(crate) fn begin_message(out: &mut Vec<u8>) -> usize {
    out.extend([0; HEADER_BYTES]);
    out.len()
}

/// Cuts what was written since `start` into chunks, in place.
pub(crate) fn end_message(out: &mut Vec<u8>, start: usize) {
    let length = out.len() - start;
    let chunks = length.div_ceil(CHUNK_BYTES);
    out.resize(out.len() + chunks * HEADER_BYTES, 0);
    for chunk in (0..chunks).rev() {
        let from = start + chunk * CHUNK_BYTES;
        let size = (start + length - from).min(CHUNK_BYTES);
        let to = from + chunk * HEADER_BYTES;
        if chunk > 0 {
            out.copy_within(from..from + size, to);
        }
        out[to - HEADER_BYTES..to].copy_from_slice(&(size as u16).to_be_bytes());
    }
}

/// The length of the first `count` messages of `framed`, which this module has written.
pub(crate) fn length_of_messages(framed: &[u8], count: usize) -> usize {
    let (mut at, mut left) = (0, count);
    while left > 0 {
        let size = usize::from(u16::from_be_bytes([framed[at], framed[at + 1]]));
        at += HEADER_BYTES + size;
        left -= usize::from(size == 0);
    }
    at
}

/// Calls `visit` with each message of `framed`, which this module has written.
pub(crate) fn for_each_message(mut framed: &[u8], mut visit: impl FnMut(&[u8])) {
    let mut message = Vec::new();
    while let Some((header, rest)) = framed.split_first_chunk() {
        let (chunk, rest) = rest.split_at(usize::from(u16::from_be_bytes(*header)));
        message.extend_from_slice(chunk);
        if chunk.is_empty() {
            visit(&message);
            message.clear();
        }
        framed = rest;
    }
}

/// The answers that wait to be written.
#[derive(Default)]
pub struct Outbox {
    parts: Vec<Bytes>,
    tail: Vec<u8>,
}

impl Outbox {
    pub fn is_empty(&self) -> bool {
        self.parts.is_empty() && self.tail.is_empty()
    }

    /// Whether it should be written before the next request is answered.
    pub fn is_full(&self) -> bool {
        !self.parts.is_empty() || self.tail.len() >= COPIED_BYTES
    }

    /// Empties it. Each part is for one write.
    pub fn take(&mut self) -> Vec<Bytes> {
        self.end_part();
        std::mem::take(&mut self.parts)
    }

    pub(crate) fn message(&mut self, write: impl FnOnce(&mut Vec<u8>)) {
        let start = begin_message(&mut self.tail);
        write(&mut self.tail);
        end_message(&mut self.tail, start);
    }

    pub(crate) fn framed(&mut self, messages: Bytes) {
        if messages.len() <= COPIED_BYTES {
            return self.tail.extend_from_slice(&messages);
        }
        self.end_part();
        self.parts.push(messages);
    }

    fn end_part(&mut self) {
        if !self.tail.is_empty() {
            self.parts.push(std::mem::take(&mut self.tail).into());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn framed(messages: &[&[u8]]) -> Vec<u8> {
        let mut out = Outbox::default();
        for message in messages {
            out.message(|it| it.extend_from_slice(message));
        }
        out.take().concat()
    }

    #[test]
    fn messages_of_any_length_arrive_in_pieces_of_any_length() {
        for length in [1, 65_534, 65_535, 65_536, 131_070, 200_000] {
            let message = Vec::from_iter((0..length).map(|it| (it % 251) as u8));
            let wire = [&[0, 0], &*framed(&[&message, b"next"])].concat();
            assert_eq!(length_of_messages(&wire[2..], 2), wire.len() - 2);
            for piece in [1, 7, 65_537] {
                let (mut inbox, mut received) = (Inbox::default(), Vec::new());
                for bytes in wire.chunks(piece) {
                    inbox.buffer().extend_from_slice(bytes);
                    received.extend(std::iter::from_fn(|| inbox.next(true)).map(Result::unwrap));
                }
                assert!(received == [&message[..], b"next"], "{length} by {piece}");
                assert_eq!(inbox.bytes(), 0);
            }
        }
    }

    #[test]
    fn a_message_over_the_limit_is_skipped_without_being_kept() {
        let mut inbox = Inbox::default();
        let wire = framed(&[&vec![1; 2 * BOLT_MESSAGE_BYTES_MAX], b"next"]);
        for bytes in wire.chunks(1 << 20) {
            inbox.buffer().extend_from_slice(bytes);
            assert!(!inbox.has_reset() && inbox.bytes() <= BOLT_MESSAGE_BYTES_MAX);
        }
        assert!(inbox.next(true).unwrap().is_err());
        assert_eq!(inbox.next(true), Some(Ok(b"next".to_vec())));
    }

    #[test]
    fn the_smaller_limit_ends_with_authentication() {
        let large = vec![1; BOLT_GREETING_BYTES_MAX + 1];
        let mut inbox = Inbox::default();
        inbox.buffer().extend(framed(&[b"logon", &large]));
        assert_eq!(inbox.next(false), Some(Ok(b"logon".to_vec())));
        assert_eq!(inbox.next(true), Some(Ok(large.clone())));
        inbox.buffer().extend(&framed(&[&large])[..2]);
        assert!(inbox.next(false).unwrap().is_err());
    }

    #[test]
    fn a_reset_is_seen_before_its_turn() {
        let mut inbox = Inbox::default();
        inbox.buffer().extend(framed(&[b"run", &RESET_MESSAGE]));
        inbox.next(true);
        assert!(inbox.has_reset());
        inbox.next(true);
        assert!(!inbox.has_reset());
    }
}
