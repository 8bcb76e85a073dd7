//! What all reads share: asking the partitions of a space.

use std::collections::{BTreeMap, BTreeSet};

use engram_cluster::control::{PartitionRecord, SpaceRecord};
use engram_cluster::routing::{Deadline, REPLY_TOO_LARGE, Read, ReadAt, ReadError};
use engram_core::types::PartitionId;
use engram_proto::peer::read_query::Query;
use engram_proto::peer::served::Answer;
use engram_proto::peer::{AsOf, ExistsQuery, Question, ReadQuery, text_query};
use futures::future::{join_all, try_join_all};

use super::Services;
use super::failure::{Failure, InputError};
use super::input;
use super::token::{Freshness, Positions};

/// One call's reads: its space, freshness and deadline, and the positions it met.
pub(super) struct Reading<'a> {
    pub space: &'a SpaceRecord,
    pub freshness: &'a Freshness,
    pub deadline: Deadline,
}

impl Reading<'_> {
    /// How fresh the answer of a partition has to be.
    pub fn at(&self, place: PartitionRecord) -> ReadAt {
        self.freshness.at(self.space.lineage(place))
    }

    /// The same by the partition's id.
    pub fn at_id(&self, partition: PartitionId) -> ReadAt {
        let mut places = self.space.partitions.iter();
        match self.freshness {
            Freshness::Session(_) => places
                .find(|it| it.id == partition)
                .map_or(ReadAt::Linearizable, |place| self.at(*place)),
            freshness => freshness.at([]),
        }
    }
}

impl Services {
    /// Asks one partition.
    pub(super) async fn ask(
        &self,
        reading: &Reading<'_>,
        place: PartitionRecord,
        query: Query,
    ) -> Result<(PartitionId, Read), Failure> {
        let query = read_query(reading.space, place.id, query);
        let at = reading.at(place);
        let read = self
            .router()
            .read(place, &query, &at, reading.deadline)
            .await
            .map_err(|error| match error {
                ReadError::Invalid(reason) if reason == REPLY_TOO_LARGE => {
                    Failure::ReplyTooLarge { applied: false }
                }
                error => Failure::Read(error),
            })?;
        Ok((place.id, read))
    }

    /// Asks all partitions the same. Those that have a replica here are confirmed together.
    pub(super) async fn ask_all(
        &self,
        reading: &Reading<'_>,
        query: &Query,
    ) -> Vec<(PartitionId, Result<Read, Failure>)> {
        let (router, places) = (self.router(), &reading.space.partitions);
        let at = |partition| reading.at_id(partition);
        let ready = router.ready_here(places, at, reading.deadline).await;
        let asked = places.iter().map(async |place| {
            let query = query.clone();
            if let Some(seen) = ready.get(&place.id) {
                // It has seen enough; one that has begun anew since has not.
                let (at, local) = (ReadAt::Session(seen.clone()), router.local());
                let wait = reading.deadline.left(router.seams());
                let query = read_query(reading.space, place.id, query.clone());
                if let Ok(read) = router.read_at(local, place.id, &query, &at, wait).await {
                    return (place.id, Ok(read));
                }
            }
            let read = self.ask(reading, *place, query).await;
            (place.id, read.map(|(_, read)| read))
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

    /// Which of these ids have a memory.
    pub(super) async fn existing(
        &self,
        reading: &Reading<'_>,
        ids: impl IntoIterator<Item = String>,
        positions: &mut Positions,
    ) -> Result<BTreeSet<String>, Failure> {
        let ids: Vec<String> = ids
            .into_iter()
            .collect::<BTreeSet<_>>()
            .into_iter()
            .collect();
        let asked =
            by_partition(reading.space, &ids)?
                .into_values()
                .map(|(place, ids)| async move {
                    let query = Query::Exists(ExistsQuery { ids: ids.clone() });
                    Ok::<_, Failure>((ids, self.ask(reading, place, query).await?))
                });
        let mut existing = BTreeSet::new();
        for (ids, (partition, read)) in try_join_all(asked).await? {
            positions.note(partition, &read.position);
            let Answer::Exists(answer) = read.answer else {
                return Err(unfit("an existence check"));
            };
            let there = ids
                .into_iter()
                .zip(answer.exists)
                .filter(|(_, exists)| *exists);
            existing.extend(there.map(|(id, _)| id));
        }
        Ok(existing)
    }
}

/// A query that brings or fetches vectors names their model, since a partition may have switched to
/// another one than this node's map shows, or not yet.
fn read_query(space: &SpaceRecord, partition: PartitionId, query: Query) -> ReadQuery {
    let has_vector =
        |question: &Option<Question>| question.as_ref().is_some_and(|it| !it.vector.is_empty());
    let uses_vectors = match &query {
        Query::Recall(_) => true,
        Query::Compare(compare) => !compare.vector.is_empty(),
        Query::Get(get) => get.with_embedding,
        Query::Text(text) => match &text.query {
            Some(text_query::Query::Candidates(query)) => has_vector(&query.question),
            Some(text_query::Query::Scores(query)) => has_vector(&query.question),
            _ => false,
        },
        _ => false,
    };
    ReadQuery {
        model: uses_vectors.then(|| space.config.embedding_model.clone()),
        query: Some(query),
        as_of: space.as_of.as_ref().map(|point| AsOf {
            sequence: point.cursor.sequence(partition).0,
            millis: point.cursor.millis,
            pin: point.pin,
        }),
    }
}

pub(super) fn unfit(what: &str) -> Failure {
    Failure::Internal(format!("the reply to {what} is of the wrong type"))
}

/// Ids by the partition that owns them.
pub(super) fn by_partition(
    space: &SpaceRecord,
    ids: &[String],
) -> Result<BTreeMap<PartitionId, (PartitionRecord, Vec<String>)>, InputError> {
    let mut places: BTreeMap<PartitionId, (PartitionRecord, Vec<String>)> = BTreeMap::new();
    for id in ids {
        let place = space.partition_of(input::memory_id("a memory's id", id)?.hash_slot());
        places
            .entry(place.id)
            .or_insert_with(|| (place, Vec::new()))
            .1
            .push(id.clone());
    }
    Ok(places)
}
