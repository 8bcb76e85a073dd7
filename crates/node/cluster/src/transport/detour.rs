//! Connections that a third node passes on, between two nodes whose own link is cut (ADR 0006).
//!
//! ```text
//! caller     PREFACE, the cluster's 16 bytes, the id of the target in 8 bytes, little-endian
//! receiver   ACCEPTED, once it has connected to the target; from then on it copies bytes both ways
//! ```
//!
//! A receiver that is the target itself accepts and closes, which makes the greeting a probe. What must hold: a node
//! passes a connection only to the peer port of a member, and only over its own link to that member.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use engram_core::types::NodeId;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, ReadBuf};
use tokio_util::sync::WaitForCancellationFutureOwned;

use super::incoming::forward_writes;
use crate::seams::Stream;

/// Its first byte differs from those of HTTP/2 and of calls in frames, and its last is a version.
pub const DETOUR_PREFACE: [u8; 8] = *b"\xe7detou\n\x01";
const ACCEPTED: u8 = 1;

/// Asks the other end for `target`, and waits until it has accepted.
pub(super) async fn greet(
    stream: &mut dyn Stream,
    cluster: [u8; 16],
    target: NodeId,
) -> io::Result<()> {
    let greeting = [&DETOUR_PREFACE[..], &cluster, &target.0.to_le_bytes()].concat();
    stream.write_all(&greeting).await?;
    stream.flush().await?;
    match stream.read_u8().await? {
        ACCEPTED => Ok(()),
        _ => Err(io::ErrorKind::Unsupported.into()),
    }
}

/// Reads a greeting, and returns its target.
pub(super) async fn read_greeting(
    stream: &mut dyn Stream,
    cluster: [u8; 16],
) -> io::Result<NodeId> {
    let mut given = [0; 24];
    stream.read_exact(&mut given).await?;
    if given[..8] != DETOUR_PREFACE || given[8..] != cluster {
        return Err(io::Error::other("it is of another cluster or version"));
    }
    stream.read_u64_le().await.map(NodeId)
}

pub(super) async fn accept(stream: &mut dyn Stream) -> io::Result<()> {
    stream.write_all(&[ACCEPTED]).await?;
    stream.flush().await
}

/// Copies bytes both ways until either end closes. The other end may be silent for ever, so it is not waited for.
pub(super) async fn pass_on(near: impl Stream, far: impl Stream) -> io::Result<()> {
    let (mut from_near, mut to_near) = tokio::io::split(near);
    let (mut from_far, mut to_far) = tokio::io::split(far);
    tokio::select! {
        biased;
        copied = tokio::io::copy(&mut from_near, &mut to_far) => copied.map(drop),
        copied = tokio::io::copy(&mut from_far, &mut to_near) => copied.map(drop),
    }
}

/// A connection whose reader gets an error once `given_up` is ready. A cut link closes nothing by itself.
pub(super) struct Abandonable {
    pub stream: Box<dyn Stream>,
    pub given_up: Pin<Box<WaitForCancellationFutureOwned>>,
}

pub(super) fn abandoned() -> io::Error {
    io::Error::new(
        io::ErrorKind::ConnectionAborted,
        "the node stopped answering on this link",
    )
}

impl AsyncRead for Abandonable {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let read = Pin::new(&mut self.stream).poll_read(context, buffer);
        if read.is_ready() {
            return read;
        }
        ready!(self.given_up.as_mut().poll(context));
        Poll::Ready(Err(abandoned()))
    }
}

forward_writes!(Abandonable);

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_a_greeting_of_the_same_cluster_names_a_target() {
        for (cluster, expected) in [([1; 16], Some(NodeId(7))), ([2; 16], None)] {
            let (mut near, mut far) = tokio::io::duplex(64);
            let answer = async move {
                let target = read_greeting(&mut far, [1; 16]).await.ok()?;
                accept(&mut far).await.ok().map(|()| target)
            };
            let (greeted, target) = tokio::join!(greet(&mut near, cluster, NodeId(7)), answer);
            assert_eq!((greeted.is_ok(), target), (expected.is_some(), expected));
        }
    }
}
