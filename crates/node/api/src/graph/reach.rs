//! Reaches: whether a path leads from one memory to another.
//!
//! The node keeps indexes of the graphs that it was asked about, each of one state. An index answers
//! only if every partition is at exactly the position that it was built from. Otherwise a walk
//! answers, and a new index is built in the background.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use engram_cluster::control::SpaceRecord;
use engram_cluster::routing::{Deadline, Refusal};
use engram_core::limits::{REACH_BYTES_MAX, REACH_ITEMS_MAX, SPREAD_RELATIONS_MAX};
use engram_core::partition::Partition;
use engram_core::reach::{GraphPage, ReachIndex};
use engram_core::types::{EdgeContext, MemoryHash, MemoryId, PartitionId};
use engram_proto::convert::{decode_record, encode_record};
use engram_proto::peer::{ReachAnswer, ReachQuery};
use engram_proto::v1;
use parking_lot::Mutex;

use super::GraphRoom;
use crate::WAIT_DEFAULT;
use crate::base::failure::Failure;
use crate::base::input;
use crate::base::partition_read::{PartitionRead, relations};
use crate::base::reads::{Reading, unfit};
use crate::base::token::{Freshness, Positions};

/// After a build, a node rests so many times as long, so that a space under writes cannot keep it building.
const REST_FACTOR: u32 = 3;
const INDEXES_MAX: usize = 64;

/// What an index is of. No two spaces share a partition.
#[derive(Clone, PartialEq, Eq)]
struct Key {
    /// In slot order.
    positions: Vec<(PartitionId, EdgeContext)>,
    relations: BTreeSet<String>,
}

#[derive(Default)]
pub struct Indexes {
    /// The one that was used last is at the back.
    built: Mutex<VecDeque<(Key, Arc<ReachIndex>)>>,
    /// Held during a build.
    builder: Arc<tokio::sync::Mutex<Builder>>,
}

#[derive(Default)]
struct Builder {
    rests_until: Duration,
    /// The last states that were too large, or had passed before they were read.
    given_up: VecDeque<Key>,
}

impl Key {
    fn token(&self) -> Positions {
        let mut positions = Positions::default();
        (self.positions.iter()).for_each(|(id, position)| positions.note(*id, position));
        positions
    }

    /// Whether a question that `self` answered is now asked of `newer`.
    fn is_outdated_by(&self, newer: &Self) -> bool {
        let mut pairs = self.positions.iter().zip(&newer.positions);
        self.relations == newer.relations
            && pairs.all(|(old, new)| old.0 == new.0 && old.1.sequence <= new.1.sequence)
    }
}

impl Indexes {
    fn get(&self, key: &Key) -> Option<Arc<ReachIndex>> {
        let mut built = self.built.lock();
        let place = built.iter().rposition(|(of, _)| of == key)?;
        let (key, index) = built.remove(place)?;
        built.push_back((key, Arc::clone(&index)));
        Some(index)
    }

    fn insert(&self, key: Key, index: Arc<ReachIndex>) {
        let mut built = self.built.lock();
        built.retain(|(old, _)| !old.is_outdated_by(&key));
        let mut bytes: usize = built.iter().map(|(_, index)| index.bytes()).sum();
        while (bytes > REACH_BYTES_MAX || built.len() >= INDEXES_MAX)
            && let Some((_, oldest)) = built.pop_front()
        {
            bytes -= oldest.bytes();
        }
        built.push_back((key, index));
    }
}

impl GraphRoom {
    pub(crate) async fn reaches(
        &self,
        request: v1::ReachesRequest,
        deadline: Deadline,
    ) -> Result<v1::ReachesResponse, Failure> {
        let from = input::memory_id("the id of the first memory", &request.from)?;
        let ids = [
            from,
            input::memory_id("the id of the last memory", &request.to)?,
        ];
        input::at_most(
            "the relations",
            "relations",
            request.relations.len(),
            SPREAD_RELATIONS_MAX,
        )?;
        let followed = relations(&request.relations)?;
        let freshness = Freshness::of(request.consistency, request.token)?;
        let space = self
            .base
            .space_for(&request.space, &freshness, deadline)
            .await?;
        let reading = Reading::new(&space, &freshness, deadline);
        // An index is of whole partitions.
        let key = match (space.scope(), self.base.pack()) {
            (Some(_), _) => None,
            (None, Some(pack)) => {
                return Ok(self
                    .base
                    .in_time(deadline, Box::pin(pack.reaches(&ids, &followed)))
                    .await??);
            }
            (None, None) => self.current_key(&reading, &request.relations).await?,
        };
        if let Some(key) = &key {
            if let Some(index) = self.state.reach_indexes.get(key) {
                return Ok(self.answer_from(index, &ids, key).await);
            }
            self.build_in_background(&space, key);
        }
        match (
            Box::pin(self.walk_to(&reading, &ids, request.relations)).await,
            key,
        ) {
            (Ok((reaches, missing, positions)), _) => Ok(v1::ReachesResponse {
                reaches,
                missing,
                indexed: false,
                token: Some(positions.token()),
            }),
            // Only an index can answer, so the call waits for one.
            (Err(too_large @ Failure::WalkTooLarge { .. }), Some(key)) => {
                let seams = self.base.seams();
                let waited = seams
                    .timeout(deadline.left(seams), Box::pin(self.built(&space, &key)))
                    .await;
                let index = waited.ok().flatten().ok_or(too_large)?;
                Ok(self.answer_from(index, &ids, &key).await)
            }
            (Err(failure), _) => Err(failure),
        }
    }

    /// `None` while a memory has expired but is not removed.
    async fn current_key(
        &self,
        reading: &Reading<'_>,
        relations: &[String],
    ) -> Result<Option<Key>, Failure> {
        let mut positions = Vec::new();
        for (partition, read) in self.base.read_all(reading, ReachQuery::default()).await {
            let read = read?;
            if read.answer.has_expired {
                return Ok(None);
            }
            positions.push((partition, read.position));
        }
        let relations = relations.iter().cloned().collect();
        Ok(Some(Key {
            positions,
            relations,
        }))
    }

    async fn answer_from(
        &self,
        index: Arc<ReachIndex>,
        ids: &[MemoryId; 2],
        key: &Key,
    ) -> v1::ReachesResponse {
        let ends = ids.each_ref().map(|id| index.find(id.hash()));
        let reaches = match ends {
            [Some(from), Some(to)] => match index.decide(from, to) {
                Some(reaches) => reaches,
                None => (self.base.seams().blocking(move || index.reaches(from, to))).await,
            },
            _ => false,
        };
        let absent = ids.iter().zip(ends).filter(|(_, end)| end.is_none());
        let mut missing = Vec::from_iter(absent.map(|(id, _)| id.to_string()));
        missing.dedup();
        v1::ReachesResponse {
            reaches,
            missing,
            indexed: true,
            token: Some(key.token().token()),
        }
    }

    fn build_in_background(&self, space: &SpaceRecord, key: &Key) {
        let seams = self.base.seams();
        let turn = Arc::clone(&self.state.reach_indexes.builder)
            .try_lock_owned()
            .ok();
        let Some(mut turn) = turn.filter(|it| seams.clock.monotonic() >= it.rests_until) else {
            return;
        };
        let (services, space, key) = (self.clone(), space.clone(), key.clone());
        seams.spawn("reach-index", async move {
            let build = Box::pin(services.build(&space, &key, &mut turn));
            services.base.stops().run_until_cancelled(build).await;
        });
    }

    /// Waits for a build that runs, and makes another if that was of something else.
    async fn built(&self, space: &SpaceRecord, key: &Key) -> Option<Arc<ReachIndex>> {
        let mut turn = self.state.reach_indexes.builder.lock().await;
        if self.state.reach_indexes.get(key).is_none() {
            self.build(space, key, &mut turn).await;
        }
        self.state.reach_indexes.get(key)
    }

    async fn build(&self, space: &SpaceRecord, key: &Key, builder: &mut Builder) {
        if builder.given_up.contains(key) {
            return;
        }
        let seams = self.base.seams();
        let began = seams.clock.monotonic();
        match self.graph_pages(space, key).await {
            Ok(Some(pages)) => {
                let index = seams.blocking(|| ReachIndex::build(pages)).await;
                self.state
                    .reach_indexes
                    .insert(key.clone(), Arc::new(index));
            }
            Ok(None) => {
                builder.given_up.push_front(key.clone());
                builder.given_up.truncate(INDEXES_MAX);
            }
            Err(error) => tracing::debug!(%error, "the reachability index was not built"),
        }
        let now = seams.clock.monotonic();
        builder.rests_until = now + now.saturating_sub(began) * REST_FACTOR;
    }

    /// `None` if the space changes meanwhile, or is too large.
    async fn graph_pages(
        &self,
        space: &SpaceRecord,
        key: &Key,
    ) -> Result<Option<Vec<GraphPage>>, Failure> {
        let (freshness, mut pages, mut items) = (Freshness::Session(key.token()), Vec::new(), 0);
        for (place, (_, position)) in space.partitions.iter().zip(&key.positions) {
            let mut query = ReachQuery {
                wants_page: true,
                relations: key.relations.iter().cloned().collect(),
                ..ReachQuery::default()
            };
            loop {
                let reading =
                    Reading::new(space, &freshness, self.base.router().deadline(WAIT_DEFAULT));
                // The replica had reached the position before the read, and is still at it afterwards.
                let read = self.base.read_one(&reading, *place, query.clone()).await?;
                if read.answer.has_expired || read.position != *position {
                    return Ok(None);
                }
                let page: Option<GraphPage> =
                    decode_record(&read.answer.page).map_err(|_| unfit("a page of the graph"))?;
                items += page
                    .as_ref()
                    .map_or(0, |it| it.memories.len() + it.edges.len());
                let Some(page) = page.filter(|_| items <= REACH_ITEMS_MAX) else {
                    return Ok(None);
                };
                let next = page.next;
                pages.push(page);
                match next {
                    Some(after) => query.after = after.0.to_vec().into(),
                    None => break,
                }
            }
        }
        Ok(Some(pages))
    }
}

impl PartitionRead for ReachQuery {
    fn answer(&self, partition: &Partition) -> Result<ReachAnswer, Refusal> {
        let mut answer = ReachAnswer::default();
        if self.wants_page {
            let after = self.after[..].try_into().ok().map(MemoryHash);
            let relations = Some(relations(&self.relations)?).filter(|it| !it.is_empty());
            answer.page = encode_record(&partition.graph_page(after, relations)?);
        }
        answer.has_expired = partition.hides_expired();
        Ok(answer)
    }

    fn answer_within(&self, partition: &Partition, _steps: usize) -> Option<ReachAnswer> {
        (!self.wants_page).then(|| self.answer(partition).ok())?
    }
}
