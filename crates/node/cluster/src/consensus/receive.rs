//! Raft's messages from other nodes, handed to the groups they are for.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Weak};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use engram_core::storage::Storage;
use engram_core::types::{GroupId, NodeId};
use engram_proto::peer::raft_failure::Kind;
use engram_proto::peer::raft_message::Body;
use engram_proto::peer::{
    RaftFailure, RaftLogEnd, RaftSnapshotAnswer, RaftSnapshotChunk, RaftSnapshotEnd,
    RaftSnapshotHead,
};
use openraft::async_runtime::WatchReceiver as _;
use openraft::raft::{AppendEntriesRequest, AppendError, VoteRequest, VoteResponse};
use parking_lot::Mutex;
use tonic::Status;

use super::group::Group;
use super::runtime::{GroupSnapshot, LogId, Payload, SnapshotMeta, Types, Vote};
use super::snapshot::{FileHash, SnapshotFile};
use super::{Inner, codec, wire};
use crate::seams::{FileWriter, Seams};
use crate::staging::Pinned;
use crate::transport::{RaftHandler, SnapshotReceiver};

fn failure(kind: Kind, reason: impl std::fmt::Display) -> RaftFailure {
    RaftFailure {
        kind: kind.into(),
        reason: reason.to_string(),
    }
}

/// How long a leader may take to prove that it leads.
const PROOF_WAIT: Duration = Duration::from_millis(500);

const NO_ROOM: &str = "its disk is full";

impl From<wire::Malformed> for RaftFailure {
    fn from(malformed: wire::Malformed) -> Self {
        failure(Kind::Malformed, malformed)
    }
}

fn stopped<E: std::fmt::Display>(error: E) -> RaftFailure {
    failure(Kind::Stopped, error)
}

/// Refuses a leader that was deposed when this log was longer.
fn check_term(group: &Group, term: u64) -> Result<(), String> {
    let recovery = group.recovery.as_ref();
    match recovery.is_none_or(|it| it.admits_term(term, &group.voters())) {
        true => Ok(()),
        false => Err(format!("this log was in a later term than {term} once")),
    }
}

impl Inner {
    async fn answer(
        &self,
        from: NodeId,
        group: &Group,
        request: Body,
    ) -> Result<Body, RaftFailure> {
        let raft = &group.raft;
        let recovery = group.recovery.as_ref();
        Ok(match request {
            Body::Append(_) if recovery.is_some_and(|it| !it.admits_entries(from)) => {
                return Err(stopped(
                    "this log went back, and the sender does not know it yet",
                ));
            }
            Body::Append(request) => {
                let mut request = wire::read_append(request)?;
                if !request.entries.is_empty() || group.log.saved_vote() != Some(request.vote) {
                    group.stir();
                }
                check_term(group, request.vote.leader_id.term).map_err(stopped)?;
                // A leader sends entries again when it has given up waiting. On a disk that hangs they would
                // pile up.
                let _turn = if request.entries.is_empty() {
                    None
                } else if let Ok(turn) = group.appending.try_lock() {
                    Some(turn)
                } else {
                    drop(request);
                    drop(group.appending.lock().await);
                    return Err(stopped("earlier entries were still being stored"));
                };
                let cut = self.admit(from, group.id, &mut request).await?;
                let answer = raft.append_entries(request).await.map_err(stopped)?;
                if !matches!(answer, Err(AppendError::HigherVote(_))) {
                    group.note_leader();
                }
                Body::AppendAnswer(wire::append_answer(&answer, cut.last))
            }
            Body::Rest(question) => Body::RestAnswer(self.rest(from, group, question)?),
            Body::Vote(request) => {
                let request = wire::read_vote_request(request, group.log.saved_vote())?;
                if !admits(group, &request) || self.rests_well(group, &request) {
                    return Ok(Body::VoteAnswer(wire::vote_answer(&refused_vote(group))));
                }
                let answer = raft.vote(request).await.map_err(stopped)?;
                Body::VoteAnswer(wire::vote_answer(&answer))
            }
            Body::PreVote(request) => {
                let request = wire::read_vote_request(request, group.log.saved_vote())?;
                if !admits(group, &request) || self.rests_well(group, &request) {
                    return Ok(Body::VoteAnswer(wire::vote_answer(&refused_vote(group))));
                }
                let answer = raft.pre_vote(request).await.map_err(stopped)?;
                Body::VoteAnswer(wire::vote_answer(&answer))
            }
            Body::Transfer(_)
                if recovery
                    .is_some_and(|it| !it.may_campaign(group.log_end(), &group.voters())) =>
            {
                return Err(stopped("this log has lost its end"));
            }
            Body::Recovering(_) => {
                // Of no effect where the group is not led.
                drop(raft.trigger().allow_next_revert(&from.0, true).await);
                let last = group.log_end_id().map(wire::log_id);
                let leader = group.leadership().leader;
                let led = leader == Some(self.config.node);
                if led {
                    // It is sent the log by a leader that is awake.
                    group.stir();
                }
                let address = leader.and_then(|leader| self.links.peers().address(leader));
                let proved = led && group.read_barrier(PROOF_WAIT).await.is_ok();
                // Those of a leader, as of now; nobody's who has just lost it.
                let members = group.members().filter(|_| proved);
                let end = RaftLogEnd {
                    last,
                    leads: members.is_some(),
                    voters: group.voters().into_iter().map(|node| node.0).collect(),
                    learners: members
                        .into_iter()
                        .flat_map(|members| members.learners)
                        .map(|node| node.0)
                        .collect(),
                    follows: leader.map_or(0, |leader| leader.0),
                    followed_address: address.unwrap_or_default(),
                };
                Body::RecoveringAnswer(end)
            }
            Body::Transfer(request) => {
                group.stir();
                let request = wire::read_transfer(request)?;
                let answer = raft
                    .handle_transfer_leader(request)
                    .await
                    .map_err(stopped)?;
                Body::TransferAnswer(wire::transfer_answer(&answer))
            }
            Body::AppendAnswer(_)
            | Body::VoteAnswer(_)
            | Body::TransferAnswer(_)
            | Body::RecoveringAnswer(_)
            | Body::RestAnswer(_)
            | Body::Beat(_)
            | Body::BeatAnswer(_)
            | Body::Failure(_) => {
                return Err(failure(Kind::Malformed, "this is no request to a group"));
            }
        })
    }
}

impl Inner {
    /// Whether a replica gives no vote because it rests, and its leader lives. One that is given leadership by
    /// the leader itself gets it all the same.
    fn rests_well(&self, group: &Group, request: &VoteRequest<Types>) -> bool {
        let pulses = self
            .pulses
            .get()
            .filter(|_| request.leadership_transfer_from.is_none());
        pulses.is_some_and(|pulses| group.rests_well(&**pulses))
    }
}

/// What became of a request's entries before they reached the log.
#[derive(Default)]
struct Admitted {
    /// The last one, where those behind it were left out.
    last: Option<LogId>,
    /// Held until they are in the log.
    _tables: Vec<Pinned>,
}

impl Inner {
    /// Leaves out the entries from the first one on whose tables are not here. They are fetched
    /// meanwhile, and the sender tries again. So it does with entries that the disk has no room for.
    async fn admit(
        &self,
        from: NodeId,
        group: GroupId,
        request: &mut AppendEntriesRequest<Types>,
    ) -> Result<Admitted, RaftFailure> {
        let mut admitted = Admitted::default();
        let Some(staging) = self
            .machines
            .staging()
            .filter(|_| group != GroupId::CONTROL)
        else {
            return Ok(admitted);
        };
        let is_exhausted = !request.entries.is_empty() && self.is_exhausted();
        for position in 0..request.entries.len() {
            let Payload::Normal(command) = &request.entries[position].payload else {
                continue;
            };
            let has_room = !(is_exhausted && self.adds_data(&command.0));
            let tables = match has_room {
                true => staging.admits(&command.0, from).await,
                false if position == 0 => return Err(stopped(NO_ROOM)),
                false => None,
            };
            match tables {
                Some(tables) => admitted._tables.push(tables),
                None if position == 0 => {
                    return Err(stopped("the tables of a bulk load are still on their way"));
                }
                None => {
                    request.entries.truncate(position);
                    admitted.last = request.entries.last().map(|entry| entry.log_id);
                    break;
                }
            }
        }
        Ok(admitted)
    }
}

/// Whether the replica may vote for a candidate at all; Raft's own rules come after that.
fn admits(group: &Group, request: &VoteRequest<Types>) -> bool {
    let last = request.last_log_id.map(Into::into);
    let recovery = group.recovery.as_ref();
    recovery.is_none_or(|recovery| recovery.admits_candidate(last, &group.voters()))
}

fn refused_vote(group: &Group) -> VoteResponse<Types> {
    let vote = group.raft.server_metrics().borrow_watched().vote;
    VoteResponse::new(vote, group.log_end_id(), false)
}

#[async_trait]
impl RaftHandler for Inner {
    async fn handle(&self, from: NodeId, group: GroupId, request: Body) -> Body {
        let Some(group) = self.group(group) else {
            let reason = format!("no replica of group {group} here");
            return Body::Failure(failure(Kind::NoReplica, reason));
        };
        let answer = self.answer(from, &group, request).await;
        answer.unwrap_or_else(Body::Failure)
    }

    async fn begin_snapshot(
        &self,
        from: NodeId,
        head: RaftSnapshotHead,
    ) -> Result<Box<dyn SnapshotReceiver>, Status> {
        let part = self.parts.take(from, &head);
        let invalid = |error: String| Status::invalid_argument(error);
        let vote = wire::read_vote(head.vote).map_err(|error| invalid(error.to_string()))?;
        let group = GroupId(head.group);
        let group = self
            .group(group)
            .ok_or_else(|| Status::not_found(format!("no replica of group {group} here")))?;
        if let Some(reason) = group.stopped() {
            return Err(Status::failed_precondition(reason));
        }
        group.stir();
        check_term(&group, vote.leader_id.term).map_err(Status::unavailable)?;
        if self.is_exhausted() && group.id != GroupId::CONTROL {
            return Err(Status::unavailable(NO_ROOM));
        }
        if head.offset > 0 {
            let whole = part.filter(|part| part.received == head.offset);
            let part = whole.ok_or_else(|| Status::data_loss("the part before it is not here"))?;
            // It was begun by the same node, perhaps in an earlier term, and for a replica that has been
            // opened again since: whoever sends the rest would take a refusal of the old vote for success.
            return Ok(Box::new(Receiving {
                group,
                vote,
                ..part
            }));
        }
        // Whatever there was: it begins anew.
        drop(part);
        let meta = codec::decode_meta(&head.meta).map_err(|error| invalid(error.to_string()))?;
        let path = self.snapshots.staging_path(group.id);
        let (disk, staged) = (Arc::clone(self.snapshots.disk()), path.clone());
        let file = self.seams.blocking(move || disk.create_file(&staged)).await;
        let file = file.map_err(storage_status)?;
        Ok(Box::new(Receiving {
            parts: Arc::downgrade(&self.parts),
            seams: self.seams.clone(),
            storage: Arc::clone(&self.storage),
            key: Key::of(from, &head),
            group,
            vote,
            meta,
            path,
            received: 0,
            hash: FileHash::default(),
            file: Some(file),
        }))
    }

    fn snapshot_offset(&self, from: NodeId, head: &RaftSnapshotHead) -> u64 {
        self.parts.received(&Key::of(from, head))
    }

    fn heard_from(&self, node: NodeId) {
        self.lost.lock().remove(&node);
    }
}

#[expect(clippy::needless_pass_by_value, reason = "the form that map_err takes")]
fn storage_status(error: std::io::Error) -> Status {
    Status::internal(format!("storing a snapshot: {error}"))
}

/// Parts of snapshots that broken streams have brought. Bounds: [`PARTS_MAX`] of them, each for
/// [`PART_KEPT`] at most; they do not outlive the process.
#[derive(Default)]
pub struct Parts {
    kept: Mutex<BTreeMap<Key, Kept>>,
}

/// Parts that are kept.
const PARTS_MAX: usize = 8;
/// How long a part is kept for the stream that goes on with it.
const PART_KEPT: Duration = Duration::from_secs(120);

/// Whose snapshot it is, and which.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    from: NodeId,
    group: GroupId,
    id: Bytes,
}

struct Kept {
    part: Receiving,
    since: Duration,
}

impl Key {
    fn of(from: NodeId, head: &RaftSnapshotHead) -> Self {
        Self {
            from,
            group: GroupId(head.group),
            id: head.id.clone(),
        }
    }
}

impl Parts {
    fn received(&self, key: &Key) -> u64 {
        let kept = self.kept.lock();
        kept.get(key).map_or(0, |kept| kept.part.received)
    }

    /// The part that a stream with this head goes on with. Others of that sender and group go.
    fn take(&self, from: NodeId, head: &RaftSnapshotHead) -> Option<Receiving> {
        let key = Key::of(from, head);
        let mut kept = self.kept.lock();
        let part = kept.remove(&key);
        kept.retain(|other, _| (other.from, other.group) != (key.from, key.group));
        part.map(|kept| kept.part)
    }

    /// Blocks. Removes the parts of a group: their streams begin again.
    pub(super) fn discard(&self, group: GroupId) {
        self.kept.lock().retain(|key, _| key.group != group);
    }

    fn keep(&self, part: Receiving) {
        let since = part.seams.clock.monotonic();
        let mut kept = self.kept.lock();
        kept.retain(|_, kept| since.saturating_sub(kept.since) < PART_KEPT);
        if kept.len() >= PARTS_MAX {
            let oldest = kept.iter().min_by_key(|(_, kept)| kept.since);
            if let Some(oldest) = oldest.map(|(key, _)| key.clone()) {
                kept.remove(&oldest);
            }
        }
        let (key, seams) = (part.key.clone(), part.seams.clone());
        let parts = Weak::clone(&part.parts);
        kept.insert(key.clone(), Kept { part, since });
        let clock = Arc::clone(&seams.clock);
        seams.spawn("snapshot-part", async move {
            clock.sleep(PART_KEPT).await;
            let Some(parts) = parts.upgrade() else { return };
            let mut kept = parts.kept.lock();
            if kept.get(&key).is_some_and(|kept| kept.since == since) {
                kept.remove(&key);
            }
        });
    }
}

/// A snapshot on its way into the staging directory.
struct Receiving {
    /// Which may come to own this one.
    parts: Weak<Parts>,
    seams: Seams,
    storage: Arc<dyn Storage>,
    key: Key,
    group: Arc<Group>,
    vote: Vote,
    meta: SnapshotMeta,
    path: PathBuf,
    received: u64,
    hash: FileHash,
    /// `None` only after a failed write.
    file: Option<Box<dyn FileWriter>>,
}

impl Receiving {
    fn take_file(&mut self) -> Result<Box<dyn FileWriter>, Status> {
        self.file
            .take()
            .ok_or_else(|| Status::internal("a write of this snapshot failed"))
    }
}

#[async_trait]
impl SnapshotReceiver for Receiving {
    async fn chunk(&mut self, chunk: RaftSnapshotChunk) -> Result<(), Status> {
        let RaftSnapshotChunk {
            offset,
            crc32c,
            data,
        } = chunk;
        if offset != self.received || crc32c::crc32c(&data) != crc32c {
            return Err(Status::data_loss(format!("bad chunk at {}", self.received)));
        }
        let mut file = self.take_file()?;
        self.received += data.len() as u64;
        self.hash.update(&data);
        let written = self
            .seams
            .blocking(move || file.write_all(&data).map(|()| file))
            .await;
        self.file = Some(written.map_err(storage_status)?);
        Ok(())
    }

    async fn finish(
        mut self: Box<Self>,
        end: RaftSnapshotEnd,
    ) -> Result<RaftSnapshotAnswer, Status> {
        let (is_sound, hash) = std::mem::take(&mut self.hash).end();
        if end.bytes != self.received || end.hash[..] != hash.as_bytes()[..] {
            return Err(Status::data_loss("the snapshot's hash is wrong"));
        }
        let file = self.take_file()?;
        if !is_sound {
            // To install it would stop this replica. The sender's next one may be whole.
            tracing::error!(group = %self.group.id, from = %self.key.from, "a snapshot came damaged");
            return Err(Status::failed_precondition(
                "the snapshot's file is damaged",
            ));
        }
        // Its records take as much again, and an installation that fails ends the replica.
        let (storage, bytes) = (Arc::clone(&self.storage), self.received);
        let fits = move || storage.make_room(bytes);
        if self.storage.room().is_some() && !self.seams.blocking(fits).await {
            return Err(Status::unavailable(NO_ROOM));
        }
        self.seams
            .blocking(move || file.finish())
            .await
            .map_err(storage_status)?;
        let file = SnapshotFile {
            path: self.path.clone(),
        };
        let snapshot = GroupSnapshot {
            meta: self.meta,
            snapshot: Some(file),
        };
        let installed = self
            .group
            .raft
            .install_full_snapshot(self.vote, snapshot)
            .await;
        // Installed, it has been moved away; refused, nobody wants it.
        let (disk, path) = (Arc::clone(&self.seams.disk), self.path);
        self.seams
            .blocking(move || disk.remove_file(&path))
            .await
            .map_err(storage_status)?;
        let answer = installed.map_err(|fatal| Status::unavailable(fatal.to_string()))?;
        Ok(RaftSnapshotAnswer {
            vote: Some(wire::vote(answer.vote)),
        })
    }

    fn keep(self: Box<Self>) {
        // Without its file a write failed: there is nothing to go on with.
        if self.file.is_some()
            && self.received > 0
            && let Some(parts) = self.parts.upgrade()
        {
            parts.keep(*self);
        }
    }
}
