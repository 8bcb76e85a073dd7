//! What openraft sends, over the node's links. One [`Network`] per group and target; all of them
//! share the target's one stream.

use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use engram_core::backoff::Backoff;
use engram_core::types::{GroupId, NodeId};
use engram_proto::peer::raft_client::RaftClient;
use engram_proto::peer::raft_message::Body;
use engram_proto::peer::raft_snapshot_part::Part;
use engram_proto::peer::{RaftSnapshotAnswer, RaftSnapshotHead, RaftSnapshotPart};
use futures::Stream;
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{
    NetworkError, RPCError, ReplicationClosed, StreamingError, Timeout, Unreachable,
};
use openraft::network::{RPCOption, stream_append_sequential};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::{RPCTypes, RaftNetworkFactory, RaftNetworkV2};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Status};

use super::chunks::Chunks;
use super::runtime::{GroupSnapshot, PeerNode, Types, Vote};
use super::snapshot::{SnapshotFile, SnapshotStore, Transfer};
use super::{codec, notices, wire};
use crate::seams::{Seams, TimedOut};
use crate::transport::{CallError, Link, Links, PeerChannel};

/// Parts of a snapshot that wait for the connection.
const CHUNKS_WAITING_MAX: usize = 4;
/// Streams in a row that may break without having brought a part of a snapshot.
const BARREN_STREAMS_MAX: u32 = 3;
/// How long a target may take to say what it has of a snapshot.
const OFFSET_TIMEOUT: Duration = Duration::from_secs(5);
/// Pauses before an unreachable target is tried again.
const BACKOFF: Backoff = Backoff::doubling(Duration::from_millis(50)).up_to(BACKOFF_MAX);
const BACKOFF_MAX: Duration = Duration::from_millis(500);

/// Makes the networks of one group.
#[derive(Clone)]
pub struct Networks {
    pub group: GroupId,
    pub links: Links,
    pub seams: Seams,
    pub snapshots: SnapshotStore,
    /// How long a follower may take to store entries.
    pub append_timeout: Duration,
    pub snapshot_timeout: Duration,
}

impl RaftNetworkFactory<Types> for Networks {
    type Network = Network;

    async fn new_client(&mut self, target: u64, node: &PeerNode) -> Network {
        // The cluster map knows better when a node has moved since it became a member.
        self.links
            .peers()
            .suggest_address(NodeId(target), &node.address);
        Network {
            target: NodeId(target),
            link: self.links.to(NodeId(target)),
            networks: self.clone(),
        }
    }
}

/// One group's way to one node.
pub struct Network {
    target: NodeId,
    link: Link,
    networks: Networks,
}

type Rpc<T> = Result<T, RPCError<Types>>;

impl Network {
    async fn call(&self, action: RPCTypes, body: Body, wait: Duration) -> Rpc<Body> {
        match self.link.call(self.networks.group, body, wait).await {
            Ok(Body::Failure(failure)) => Err(RPCError::Unreachable(Unreachable::from_string(
                failure.reason,
            ))),
            Ok(body) => Ok(body),
            Err(error @ CallError::Unreachable { .. }) => {
                Err(RPCError::Unreachable(Unreachable::from_string(error)))
            }
            Err(CallError::Timeout { waited, .. }) => Err(RPCError::Timeout(Timeout {
                action,
                id: self.networks.links.local().node.0,
                target: self.target.0,
                timeout: waited,
            })),
        }
    }

    async fn ask_vote(&self, body: Body, option: &RPCOption) -> Rpc<VoteResponse<Types>> {
        match self.call(RPCTypes::Vote, body, option.soft_ttl()).await? {
            Body::VoteAnswer(answer) => wire::read_vote_answer(answer).map_err(malformed),
            _ => Err(unexpected()),
        }
    }

    /// The messages of one stream of a transfer, at the node's rate: its head, and the file from there on.
    fn send_parts(
        &self,
        head: RaftSnapshotHead,
        transfer: &Transfer,
    ) -> mpsc::Receiver<RaftSnapshotPart> {
        let (parts, outgoing) = mpsc::channel(CHUNKS_WAITING_MAX);
        let (seams, snapshots) = (self.networks.seams.clone(), self.networks.snapshots.clone());
        let (group, begin) = (self.networks.group, head.offset);
        let (path, sent) = (transfer.file.path.clone(), Arc::clone(&transfer.sent));
        let sending = async move {
            let disk = Arc::clone(snapshots.disk());
            let opened = seams.blocking(move || disk.open_file(&path)).await;
            // Without its end part the receiver refuses the snapshot: dropping `parts` is enough.
            let Ok(file) = opened else { return };
            let mut chunks = Chunks::new(file, begin, snapshots.pace().piece_bytes());
            let mut next = Part::Head(head);
            loop {
                let is_last = matches!(next, Part::End(_));
                if parts
                    .send(RaftSnapshotPart { part: Some(next) })
                    .await
                    .is_err()
                    || is_last
                {
                    return;
                }
                (next, chunks) = match seams.blocking(move || (chunks.next_part(), chunks)).await {
                    (Ok(next), chunks) => (next, chunks),
                    (Err(error), _) => return snapshots.note_damaged(group, &error),
                };
                if let Part::Chunk(chunk) = &next {
                    let bytes = chunk.data.len() as u64;
                    snapshots.pace().await_turn(bytes).await;
                    sent.store(chunk.offset + bytes, Ordering::Relaxed);
                    metrics::counter!("engram_snapshot_bytes_sent_total").increment(bytes);
                }
            }
        };
        self.networks.seams.spawn("raft-snapshot-send", sending);
        outgoing
    }

    async fn send_snapshot(
        &self,
        vote: Vote,
        snapshot: &GroupSnapshot,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let answer = self.stream_until_there(vote, snapshot).await?;
        let vote = wire::read_vote(answer.vote).map_err(|error| NetworkError::new(&error))?;
        Ok(SnapshotResponse::new(vote))
    }

    /// Returns when the transfer of a file that begins now has taken too long, and how long that is.
    async fn until_late(&self, file: Option<&SnapshotFile>) -> TimedOut {
        let paced = match file {
            Some(file) => self.networks.snapshots.time_to_send(file).await,
            None => Duration::ZERO,
        };
        let limit = self.networks.snapshot_timeout + paced;
        self.networks.seams.clock.sleep(limit).await;
        TimedOut(limit)
    }

    /// Sends a snapshot over as many streams as it takes, while each brings something.
    async fn stream_until_there(
        &self,
        vote: Vote,
        snapshot: &GroupSnapshot,
    ) -> Result<RaftSnapshotAnswer, Unreachable<Types>> {
        let (group, store) = (self.networks.group, &self.networks.snapshots);
        let mut head = RaftSnapshotHead {
            hello: Some(self.networks.links.local().hello_to(self.target)),
            group: group.0,
            vote: Some(wire::vote(vote)),
            meta: Bytes::from(codec::encode_meta(&snapshot.meta)),
            id: snapshot_id(snapshot.snapshot.as_ref()),
            offset: 0,
        };
        let (mut reached, mut barren) = (0, 0);
        head.offset = self.offset(&head).await?;
        // Whoever cannot be reached keeps no log from being cut, and has no file written.
        store.note_need(group);
        let Some(file) = &snapshot.snapshot else {
            return Err(Unreachable::from_string("the snapshot is being written"));
        };
        let transfer = store.begin_transfer(group, self.target, file);
        loop {
            transfer.go_on_at(head.offset);
            let status = match self.stream_snapshot(head.clone(), &transfer).await {
                Ok(answer) => return Ok(answer),
                Err(status) => status,
            };
            barren = if head.offset > reached { 0 } else { barren + 1 };
            reached = head.offset;
            if !may_go_on(status.code()) || barren == BARREN_STREAMS_MAX {
                return Err(Unreachable::new(&status));
            }
            let (target, offset) = (self.target, head.offset);
            tracing::info!(%group, %target, offset, %status, "a snapshot's stream broke");
            self.networks.seams.clock.sleep(BACKOFF_MAX).await;
            head.offset = self.offset(&head).await?;
        }
    }

    fn client(&self) -> Result<RaftClient<PeerChannel>, Unreachable<Types>> {
        let channel = self.networks.links.peers().channel(self.target);
        let channel = channel.map_err(|error| Unreachable::new(&error))?;
        Ok(RaftClient::new(channel))
    }

    /// Bytes of the snapshot that the target has already.
    async fn offset(&self, head: &RaftSnapshotHead) -> Result<u64, Unreachable<Types>> {
        let mut client = self.client()?;
        let asking = client.snapshot_offset(head.clone());
        match self.networks.seams.timeout(OFFSET_TIMEOUT, asking).await {
            Ok(Ok(answer)) => Ok(answer.into_inner().offset),
            Ok(Err(status)) => Err(Unreachable::new(&status)),
            Err(timed_out) => Err(Unreachable::new(&timed_out)),
        }
    }

    async fn stream_snapshot(
        &self,
        head: RaftSnapshotHead,
        transfer: &Transfer,
    ) -> Result<RaftSnapshotAnswer, Status> {
        let mut client = self
            .client()
            .map_err(|error| Status::unavailable(error.to_string()))?;
        let parts = self.send_parts(head, transfer);
        let answer = client.install_snapshot(ReceiverStream::new(parts)).await?;
        Ok(answer.into_inner())
    }
}

/// Tells this node's snapshots apart: each has a random name.
fn snapshot_id(file: Option<&SnapshotFile>) -> Bytes {
    let name = file.and_then(|it| it.path.file_name()).unwrap_or_default();
    let hash = blake3::hash(name.as_encoded_bytes());
    Bytes::copy_from_slice(&hash.as_bytes()[..16])
}

/// Whether the stream broke, rather than the receiver refusing the snapshot.
fn may_go_on(code: Code) -> bool {
    matches!(
        code,
        Code::Unavailable | Code::Unknown | Code::Cancelled | Code::DataLoss
    )
}

fn malformed(error: wire::Malformed) -> RPCError<Types> {
    RPCError::Network(NetworkError::from_string(error))
}

fn unexpected() -> RPCError<Types> {
    RPCError::Network(NetworkError::from_string("the answer is of another kind"))
}

impl RaftNetworkV2<Types> for Network {
    type SnapshotData = Option<SnapshotFile>;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        option: RPCOption,
    ) -> Rpc<AppendResult<Types>> {
        // Every linearizable read is a heartbeat to every member. One that waits for its first snapshot is of
        // no use to them: those that come during this pause become one.
        let sent = || {
            self.networks
                .snapshots
                .sent(self.networks.group, self.target)
        };
        if request.prev_log_id.is_none() && sent() > 0 {
            self.networks.seams.clock.sleep(option.soft_ttl() / 4).await;
        }
        // openraft's limit is one heartbeat interval. A follower that stores entries on a busy
        // disk needs longer; giving up on it would only send the same entries again.
        let wait = if request.entries.is_empty() {
            option.soft_ttl()
        } else {
            option.soft_ttl().max(self.networks.append_timeout)
        };
        let body = Body::Append(wire::append(&request));
        match self.call(RPCTypes::AppendEntries, body, wait).await? {
            Body::AppendAnswer(answer) => {
                wire::read_append_answer(&request, answer).map_err(malformed)
            }
            _ => Err(unexpected()),
        }
    }

    fn stream_append<'s, S>(
        &'s mut self,
        requests: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Rpc<BoxStream<'s, Rpc<AppendResult<Types>>>>>
    where
        S: Stream<Item = AppendEntriesRequest<Types>> + Send + Unpin + 'static,
    {
        let requests = notices::spare(requests, Arc::clone(&self.networks.seams.clock));
        stream_append_sequential(self, requests, option)
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Types>,
        option: RPCOption,
    ) -> Rpc<VoteResponse<Types>> {
        self.ask_vote(Body::Vote(wire::vote_request(&request)), &option)
            .await
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<Types>,
        option: RPCOption,
    ) -> Rpc<VoteResponse<Types>> {
        self.ask_vote(Body::PreVote(wire::vote_request(&request)), &option)
            .await
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: GroupSnapshot,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        tokio::select! {
            biased;
            closed = cancel => Err(StreamingError::Closed(closed)),
            sent = self.send_snapshot(vote, &snapshot) => sent,
            late = self.until_late(snapshot.snapshot.as_ref()) => Err(NetworkError::new(&late).into()),
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<Types>,
        option: RPCOption,
    ) -> Rpc<TransferLeaderResponse<Types>> {
        let body = Body::Transfer(wire::transfer(&request));
        match self
            .call(RPCTypes::TransferLeader, body, option.soft_ttl())
            .await?
        {
            Body::TransferAnswer(answer) => {
                wire::read_transfer_answer(&request, answer).map_err(malformed)
            }
            _ => Err(unexpected()),
        }
    }

    fn backoff(&self) -> Option<openraft::network::Backoff> {
        let pauses = (0..=u32::MAX).map(|attempt| BACKOFF.pause(attempt));
        Some(openraft::network::Backoff::new(pauses))
    }
}
