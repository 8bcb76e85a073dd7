//! Copies of the columns of other nodes' partitions, on which a read runs as if they were here (ADR 0079).
//!
//! ```text
//! mod       when a statement uses copies, and when they are worth fetching
//! part      one copy, and the questions that it answers in place of its partition
//! transfer  what the partition's node sends, and the task that fetches a copy
//! ```
//!
//! What must hold: a statement uses a copy only once that shows its own snapshot of the partition.

mod part;
mod transfer;

use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;

use engram_cluster::control::SpaceRecord;
use engram_cluster::seams::Seams;
use engram_core::partition::{ColumnView, GraphAnswer, GraphQuestion};
use engram_core::planted;
use engram_core::types::{PartitionId, SpaceId};
use engram_cypher::{Error, ErrorKind, NodeId, Result};
use tokio::sync::Semaphore;

use self::part::PartCopy;
pub(super) use self::transfer::{CopyAnswer, CopyQuestion};
use super::kept::Kept;
use super::messages::{Answer, Question};
use crate::store::EngineStore;

/// A round or a millisecond, and a byte that fragments send, cost about as much as copying so many bytes.
const ROUND_BYTES: u64 = 256 << 10;
const SENT_BYTE_BYTES: u64 = 8;
/// What a copy costs beside its bytes.
const START_BYTES: planted::Limit<u64> = planted::limit(16 * ROUND_BYTES, 2 * ROUND_BYTES);
/// A statement on copies that needs more rounds, for values that columns lack, starts again as fragments.
const COPY_ROUNDS_MAX: planted::Limit = planted::limit(32, 6);

/// The copies of one node.
pub struct Copies {
    spaces: Kept<SpaceId, SpaceCopies>,
    /// One fetch at a time, since its memory is not counted yet.
    fetching: Arc<Semaphore>,
}

#[derive(Clone, Default)]
pub struct SpaceCopies {
    parts: Vec<(PartitionId, Arc<PartCopy>)>,
    /// What fragments have cost since the last fetch, as bytes of a copy.
    spent: u64,
}

impl SpaceCopies {
    fn get(&self, partition: PartitionId) -> Option<&Arc<PartCopy>> {
        self.parts
            .iter()
            .find(|it| it.0 == partition)
            .map(|it| &it.1)
    }
}

impl Copies {
    pub fn new(bytes_max: u64) -> Self {
        Self {
            spaces: Kept::new(usize::try_from(bytes_max).unwrap_or(usize::MAX)),
            fetching: Arc::new(Semaphore::new(1)),
        }
    }

    /// To be called before a snapshot is pinned, so that no copy is ahead of it.
    pub fn of(&self, space: &SpaceRecord) -> SpaceCopies {
        self.spaces.peek(&space.config.space).unwrap_or_default()
    }

    fn change(&self, seams: &Seams, space: SpaceId, change: impl FnOnce(&mut SpaceCopies)) {
        self.spaces.update(seams, space, |known| {
            let mut copies = known.unwrap_or_default();
            change(&mut copies);
            let bytes = copies.parts.iter().map(|it| it.1.bytes()).sum();
            Some((copies, bytes))
        });
    }

    /// Keeps a copy for later statements, unless they have a later state of it.
    fn offer(&self, seams: &Seams, space: SpaceId, copy: (PartitionId, Arc<PartCopy>)) {
        self.change(seams, space, |known| {
            if !known.get(copy.0).is_some_and(|it| it.is_ahead_of(&copy.1)) {
                known.parts.retain(|it| it.0 != copy.0);
                known.parts.push(copy);
            }
        });
    }
}

/// The copies on which a transaction runs.
#[derive(Clone)]
pub struct Copied {
    /// By part. `None` for those of this node.
    parts: Arc<[Option<Arc<PartCopy>>]>,
    /// The rounds that the statement may still take. `None` if it cannot start again.
    rounds_left: Cell<Option<usize>>,
    has_given_up: Cell<bool>,
}

impl Copied {
    /// For a piece of a scan. Its thread cannot wait for other nodes, and the statement repeats a piece that fails.
    pub fn for_piece(&self) -> impl Fn() -> Self + Sync + use<> {
        let parts = Arc::clone(&self.parts);
        move || Self::new(Arc::clone(&parts), Some(0))
    }

    fn new(parts: Arc<[Option<Arc<PartCopy>>]>, rounds: Option<usize>) -> Self {
        Self {
            parts,
            rounds_left: Cell::new(rounds),
            has_given_up: Cell::new(false),
        }
    }

    /// `None` for a part of this node.
    pub fn view(&self, store: &EngineStore, part: usize) -> Option<ColumnView> {
        let snapshot = store.snapshot();
        let (decay, now_millis) = (
            snapshot.space.config.decay,
            snapshot.parts[part].summary.now_millis,
        );
        Some(self.parts[part].as_ref()?.columns.view(decay, now_millis))
    }
}

impl EngineStore {
    /// Whether copies could serve its snapshot.
    fn could_copy(&self) -> bool {
        let space = &self.snapshot().space;
        self.pushdown.is_on && space.scope().is_none() && space.as_of.is_none()
    }

    /// Blocks for one round if there are any copies. Returns them if all now show the snapshot.
    pub(in crate::store) fn current_copies(&self) -> Result<Option<Copied>> {
        let (snapshot, seams) = (self.snapshot(), self.link.seams());
        let mut known = std::mem::take(&mut *snapshot.copies.lock());
        if known.parts.is_empty() || !self.could_copy() {
            return Ok(None);
        }
        let (now, space) = (seams.clock.monotonic(), snapshot.space.config.space);
        let (mut parts, mut asked) = (Vec::new(), Vec::new());
        for part in &snapshot.parts {
            let copy = known.get(part.place.id).filter(|_| part.is_remote());
            let behind = copy.filter(|it| !it.shows(&part.summary, now));
            let question = |it: &Arc<PartCopy>| CopyQuestion::Changes(it.columns.mark().clone());
            asked.push(Vec::from_iter(behind.map(question).map(Question::Copy)));
            parts.push(copy.cloned());
        }
        let copies = &self.link.queries().copies;
        let mut outdated = known.parts.clone();
        let answers = match asked.iter().all(Vec::is_empty) {
            true => asked.iter().map(|_| Vec::new()).collect(),
            false => self.ask_and_settle(asked)?,
        };
        for ((part, copy), mut answer) in snapshot.parts.iter().zip(&mut parts).zip(answers) {
            let is_kept = match (answer.pop(), copy.take()) {
                (None, known) => {
                    *copy = known;
                    copy.is_some()
                }
                (Some(Answer::Copy(CopyAnswer::Changes(changes))), Some(known))
                    if let Some(later) = known.advanced(&changes, (&part.summary, now)) =>
                {
                    let later = Arc::new(later);
                    copies.offer(seams, space, (part.place.id, Arc::clone(&later)));
                    *copy = later.columns.is_whole().then_some(later);
                    true
                }
                (answer, _) => matches!(answer, Some(Answer::Copy(CopyAnswer::FarBehind))),
            };
            outdated.retain(|it| !is_kept || it.0 != part.place.id);
        }
        let is_valid = |copy: &PartCopy| !outdated.iter().any(|it| it.1.has_base_of(copy));
        copies.change(seams, space, |it| it.parts.retain(|it| is_valid(&it.1)));
        let has_all =
            (snapshot.parts.iter().zip(&parts)).all(|it| it.0.is_remote() == it.1.is_some());
        // A fetch goes on from the copies that it finds here.
        known.parts.retain(|it| !has_all && is_valid(&it.1));
        *snapshot.copies.lock() = known;
        Ok(has_all.then(|| Copied::new(parts.into(), None)))
    }

    /// After a read that copies could have served. Fetches them once fragments have cost as much. A read that was
    /// interrupted counts with the time that it has `lost`, since its last pages have reported no traffic.
    pub(crate) fn weigh_copies(&self, lost: Duration) {
        let (snapshot, traffic) = (self.snapshot(), self.pushdown.traffic.take());
        let (copies, outlines) = (&self.link.queries().copies, self.pushdown.outlines.borrow());
        let remote = || (snapshot.parts.iter().zip(&*outlines)).filter(|it| it.0.is_remote());
        let has_columns = !outlines.is_empty() && outlines.iter().all(|it| it.base.is_some());
        let bytes: usize = remote().map(|it| it.1.copy_bytes).sum();
        if !self.could_copy() || !has_columns || bytes >= copies.spaces.bytes_max {
            return;
        }
        // A snapshot from before a fetch would fetch the same again.
        let (now, then) = (copies.of(&snapshot.space), snapshot.copies.lock().clone());
        if remote().any(|(it, _)| now.get(it.place.id).is_some() && then.get(it.place.id).is_none())
        {
            return;
        }
        let mut permit = None;
        copies.change(self.link.seams(), snapshot.space.config.space, |known| {
            let missing = remote().filter(|it| known.get(it.0.place.id).is_none());
            let price: u64 = missing.map(|it| it.1.copy_bytes as u64).sum();
            known.spent += traffic.rounds * ROUND_BYTES + traffic.bytes * SENT_BYTE_BYTES;
            known.spent += lost.as_millis() as u64 * ROUND_BYTES;
            if known.spent >= price + START_BYTES.get() * remote().count() as u64 {
                permit = Arc::clone(&copies.fetching).try_acquire_owned().ok();
                known.spent *= u64::from(permit.is_none());
            }
        });
        if let Some(permit) = permit {
            self.fetch_copies(permit);
        }
    }

    /// Before each attempt of a statement on copies, and with false after it.
    pub(crate) fn allow_giving_up(&self, may_start_again: bool) {
        if let Some(copied) = &self.copied {
            (copied.rounds_left).set(may_start_again.then(|| COPY_ROUNDS_MAX.get()));
        }
    }

    /// Fails if the statement has needed too much that copies lack. No row of it may then leave the node.
    pub(crate) fn check_copies_suffice(&self) -> Result<()> {
        match (self.copied.as_ref()).is_some_and(|it| it.has_given_up.get()) {
            true => {
                let message = "the statement needs values that this node has no copy of";
                Err(Error::new(ErrorKind::Store, "CopyLacksValues", message))
            }
            false => Ok(()),
        }
    }

    /// For a scan that would take a round for each node.
    pub(in crate::store) fn expect_many_rounds(&self) {
        if let Some(copied) = &self.copied {
            copied.rounds_left.update(|it| it.map(|_| 0));
        }
    }

    /// Answers as much as possible from the copies, and the rest in one round.
    pub(super) fn ask_copies(
        &self,
        copied: &Copied,
        questions: Vec<(usize, GraphQuestion)>,
    ) -> Result<Vec<GraphAnswer>> {
        let (views, mut answers, mut rest) = (self.lent().view.parts(), Vec::new(), Vec::new());
        for (part, question) in questions {
            let answer =
                (copied.parts[part].as_ref()).and_then(|it| it.answer(&views[part], &question));
            rest.extend(answer.is_none().then_some((part, question)));
            answers.push(answer);
        }
        let is_round = rest.iter().any(|it| copied.parts[it.0].is_some());
        // The store of a piece has not begun a statement.
        if let Some(left) = copied.rounds_left.get()
            && is_round
            && !(self.has_begun && self.link.is_streaming())
        {
            copied.has_given_up.set(left == 0);
            self.check_copies_suffice()?;
            copied.rounds_left.set(Some(left - 1));
        }
        let mut rest = self.snapshot().ask_each(&self.link, rest)?.into_iter();
        Ok(answers
            .into_iter()
            .filter_map(|it| it.or_else(|| rest.next()))
            .collect())
    }

    /// The stored id of a node in a copy.
    pub(in crate::store) fn copied_id(&self, node: NodeId) -> Option<&str> {
        let copied = self.copied.as_ref()?;
        let (part, _, vertex) = self.lent().view.locate(node.0 as u32);
        copied.parts[part].as_ref()?.columns.id(vertex)
    }
}
