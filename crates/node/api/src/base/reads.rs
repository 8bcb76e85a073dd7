//! What all reads share: asking the partitions of a space.

use std::collections::BTreeMap;

use engram_cluster::control::{PartitionRecord, SpaceRecord};
use engram_cluster::routing::wire::{Ask, Query, ReadQuery};
use engram_cluster::routing::{Deadline, Read, ReadAt, ReadError, Reason};
use engram_core::types::PartitionId;
use engram_proto::peer::AsOf;
use futures::future::{join_all, try_join_all};

use super::failure::{Failure, InputError};
use super::partition_read::shares::{share_of, unfinished};
use super::partition_read::{FanOut, Part, PartitionRead};
use super::token::{Freshness, Positions};
use super::{Base, input};

/// One call's reads: its space, freshness and deadline, and the positions it met.
#[derive(Clone, Copy)]
pub struct Reading<'a> {
    pub space: &'a SpaceRecord,
    pub freshness: &'a Freshness,
    pub deadline: Deadline,
}

impl<'a> Reading<'a> {
    pub fn new(space: &'a SpaceRecord, freshness: &'a Freshness, deadline: Deadline) -> Self {
        Self {
            space,
            freshness,
            deadline,
        }
    }

    /// How fresh the answer of a partition has to be.
    pub fn at(&self, place: PartitionRecord) -> ReadAt {
        self.freshness.at(self.space.lineage(place))
    }

    /// The same by the partition's id.
    pub(crate) fn at_id(&self, partition: PartitionId) -> ReadAt {
        let mut places = self.space.partitions.iter();
        match self.freshness {
            Freshness::Session(_) => places
                .find(|it| it.id == partition)
                .map_or(ReadAt::Linearizable, |place| self.at(*place)),
            freshness => freshness.at([]),
        }
    }
}

impl Base {
    /// Asks all partitions the same, and merges their answers. It fails if any of them does.
    pub(crate) async fn gather<R: FanOut>(
        &self,
        reading: &Reading<'_>,
        read: R,
        positions: &mut Positions,
    ) -> Result<R::Merged, Failure> {
        let (mut first, places) = (read.clone(), &reading.space.partitions);
        let limits = first.limit().map(|limit| {
            let share = share_of(*limit, places.len());
            (share, std::mem::replace(limit, share))
        });
        let limits = limits.filter(|(share, limit)| share < limit);
        if limits.is_some() {
            first.share_effort(places.len());
        }
        let parts = self.read_all(reading, first).await.into_iter();
        let mut parts = parts.map(|(_, part)| part).collect::<Result<Vec<_>, _>>()?;
        if let Some((share, limit)) = limits {
            let ranks = Vec::from_iter(parts.iter().map(|part| R::ranks(&part.answer)));
            let (again, mut asked) = (unfinished(&ranks, share, limit), Vec::new());
            for at in &again {
                asked.push(self.read_one(reading, places[*at], read.clone()));
            }
            for (at, part) in again.into_iter().zip(try_join_all(asked).await?) {
                parts[at] = part;
            }
        }
        for part in &parts {
            positions.note(part.partition, &part.position);
        }
        read.merge(parts)
    }

    /// As [`Self::gather`], for answers that the caller merges. They are in slot order.
    pub(crate) async fn collect<R: PartitionRead>(
        &self,
        reading: &Reading<'_>,
        read: R,
        positions: &mut Positions,
    ) -> Result<Vec<R::Partial>, Failure> {
        let mut answers = Vec::new();
        for (partition, part) in self.read_all(reading, read).await {
            let part = part?;
            positions.note(partition, &part.position);
            answers.push(part.answer);
        }
        Ok(answers)
    }

    /// Asks all partitions the same, and returns the result of each.
    pub(crate) async fn read_all<R: PartitionRead>(
        &self,
        reading: &Reading<'_>,
        read: R,
    ) -> Vec<(PartitionId, Result<Part<R>, Failure>)> {
        let uses_vectors = read.uses_vectors();
        let reads = self
            .send_all(reading, &read.into_query(), uses_vectors)
            .await;
        let part =
            |(id, read): (_, Result<Read, Failure>)| (id, read.and_then(|it| Part::of(id, it)));
        reads.into_iter().map(part).collect()
    }

    /// Asks each of some partitions its own query. The answers are in the same order.
    pub(crate) async fn read_each<R: PartitionRead>(
        &self,
        reading: &Reading<'_>,
        reads: Vec<(PartitionRecord, R)>,
        positions: &mut Positions,
    ) -> Result<Vec<R::Partial>, Failure> {
        let mut asked = Vec::with_capacity(reads.len());
        for (place, read) in reads {
            asked.push(self.read_one(reading, place, read));
        }
        let mut answers = Vec::with_capacity(asked.len());
        for part in try_join_all(asked).await? {
            positions.note(part.partition, &part.position);
            answers.push(part.answer);
        }
        Ok(answers)
    }

    pub async fn read_one<R: PartitionRead>(
        &self,
        reading: &Reading<'_>,
        place: PartitionRecord,
        read: R,
    ) -> Result<Part<R>, Failure> {
        let uses_vectors = read.uses_vectors();
        let sent = self.send(reading, place, read.into_query(), uses_vectors);
        Part::of(place.id, sent.await?)
    }

    /// Asks one partition a query that routing answers itself.
    pub(crate) async fn ask<R: Ask>(
        &self,
        reading: &Reading<'_>,
        place: PartitionRecord,
        read: R,
    ) -> Result<Part<R>, Failure> {
        let sent = self.send(reading, place, read.into_query(), false);
        Part::of(place.id, sent.await?)
    }

    /// As [`Self::ask`], of all partitions. The answers are in slot order.
    pub(crate) async fn ask_all<R: Ask>(
        &self,
        reading: &Reading<'_>,
        read: R,
    ) -> Result<Vec<R::Partial>, Failure> {
        let places = reading.space.partitions.iter();
        let asked = places.map(|place| self.ask(reading, *place, read.clone()));
        let parts = try_join_all(asked).await?;
        Ok(parts.into_iter().map(|part| part.answer).collect())
    }

    pub(crate) async fn send(
        &self,
        reading: &Reading<'_>,
        place: PartitionRecord,
        query: Query,
        uses_vectors: bool,
    ) -> Result<Read, Failure> {
        if let Some(pack) = self.state.pack.get() {
            return Box::pin(self.read_pack(pack, &query, reading.deadline)).await;
        }
        let query = read_query(reading.space, place.id, query, uses_vectors);
        let at = reading.at(place);
        self.router()
            .read(place, &query, &at, reading.deadline)
            .await
            .map_err(|error| match error {
                ReadError::Invalid(Reason::ReplyTooLarge) => {
                    Failure::ReplyTooLarge { applied: false }
                }
                error => Failure::Read(error),
            })
    }

    /// Partitions that have a replica here are confirmed together.
    pub(crate) async fn send_all(
        &self,
        reading: &Reading<'_>,
        query: &Query,
        uses_vectors: bool,
    ) -> Vec<(PartitionId, Result<Read, Failure>)> {
        let (router, places) = (self.router(), &reading.space.partitions);
        let at = |partition| reading.at_id(partition);
        let ready = match self.state.pack.get() {
            Some(_) => Default::default(),
            None => router.ready_here(places, at, reading.deadline).await,
        };
        let asked = places.iter().map(async |place| {
            let query = query.clone();
            if let Some(seen) = ready.get(&place.id) {
                // It has seen enough; one that has begun anew since has not.
                let at = match reading.freshness {
                    Freshness::Stale => ReadAt::Stale,
                    _ => ReadAt::Session(seen.clone()),
                };
                let (local, wait) = (router.local(), reading.deadline.left(router.seams()));
                let query = read_query(reading.space, place.id, query.clone(), uses_vectors);
                if let Ok(read) = router.read_at(local, place.id, &query, &at, wait).await {
                    return (place.id, Ok(read));
                }
            }
            (
                place.id,
                self.send(reading, *place, query, uses_vectors).await,
            )
        });
        let mut reads = join_all(asked).await;
        let failure = reads.iter().find_map(|(_, read)| read.as_ref().err());
        if let Some(failure) = failure.filter(|_| self.was_split(reading.space)).cloned() {
            // No partition is missing, so the call is repeated and does not answer in part.
            reads
                .iter_mut()
                .for_each(|(_, read)| *read = Err(failure.clone()));
        }
        reads
    }
}

/// A query that brings or fetches vectors names their model, since a partition may have switched to
/// another one than this node's map shows, or not yet.
fn read_query(
    space: &SpaceRecord,
    partition: PartitionId,
    query: Query,
    uses_vectors: bool,
) -> ReadQuery {
    ReadQuery {
        model: uses_vectors.then(|| space.config.embedding_model.clone()),
        query,
        as_of: space.as_of.as_ref().map(|point| AsOf {
            sequence: point.cursor.sequence(partition).0,
            millis: point.cursor.millis,
            pin: point.pin,
        }),
    }
}

pub fn unfit(what: &str) -> Failure {
    Failure::Internal(format!("the reply to {what} is of the wrong type"))
}

/// Ids by the partition that owns them, without those outside the call's scope.
pub(crate) fn by_partition(
    space: &SpaceRecord,
    ids: &[String],
) -> Result<BTreeMap<PartitionId, (PartitionRecord, Vec<String>)>, InputError> {
    let mut places: BTreeMap<PartitionId, (PartitionRecord, Vec<String>)> = BTreeMap::new();
    for id in ids
        .iter()
        .filter(|id| id.is_empty() || space.has_in_scope(id))
    {
        let place = space.partition_of(input::memory_id("a memory's id", id)?.hash_slot());
        places
            .entry(place.id)
            .or_insert_with(|| (place, Vec::new()))
            .1
            .push(id.clone());
    }
    Ok(places)
}

pub fn linearizable(space: &SpaceRecord, deadline: Deadline) -> Reading<'_> {
    Reading::new(space, &Freshness::Linearizable, deadline)
}
