//! One pinned state of each partition of a space. Together they are no snapshot of the space.

use std::sync::Arc;

use engram_cluster::control::{PartitionRecord, SpaceRecord};
use engram_cluster::routing::snapshots::{SnapshotId, SnapshotReply, SnapshotRequest};
use engram_cluster::routing::wire::Ask as _;
use engram_cluster::routing::{Deadline, Read, ReadAt, ReadError, Refusal, Router};
use engram_core::partition::{GraphAnswer, GraphQuestion, GraphSummary, GraphView};
use engram_core::types::{Decay, HashSlot, NodeId, PartitionId, Sequence};
use engram_cypher::Error;
use engram_pack::Pack;
use futures::future::try_join_all;

use super::QueryRoom;
use super::link::Link;
use crate::api::WAIT_DEFAULT;
use crate::api::base::failure::Failure;
use crate::api::base::reads::{Reading, unfit};
use crate::api::base::token::{Freshness, Positions};

pub struct Snapshot {
    pub space: SpaceRecord,
    /// In the order of the space's partitions.
    pub parts: Vec<Part>,
    pub positions: Positions,
}

pub struct Part {
    pub place: PartitionRecord,
    pub summary: GraphSummary,
    home: Home,
}

enum Home {
    Here(Arc<GraphView>),
    There(Arc<Remote>),
    Pack(Arc<Pack>),
    Unpacked(Arc<GraphView>),
}

/// A snapshot that its node keeps until this is dropped, or is not asked for a while.
pub struct Remote {
    router: Router,
    node: NodeId,
    partition: PartitionId,
    id: SnapshotId,
}

fn unavailable(partition: PartitionId, cause: String) -> Failure {
    Failure::Read(ReadError::Unavailable {
        partition,
        cause,
        leader: None,
    })
}

/// Has a replica of each partition take a snapshot. Take all before a failure is returned, so that all are released.
async fn open_all(
    services: &QueryRoom,
    reading: &Reading<'_>,
) -> Vec<Result<(Read, SnapshotId, GraphSummary), Failure>> {
    let open = SnapshotRequest::Open(reading.space.scope().map(|it| it.name().to_owned()));
    let reads = services.send_all(reading, &open.into_query(), false).await;
    let opened = |read: Read| match SnapshotRequest::unwrap_answer(read.answer.clone()) {
        Some(SnapshotReply::Opened(id, summary)) => Ok((read, id, summary)),
        _ => Err(unfit("opening a snapshot")),
    };
    reads.into_iter().map(|(_, read)| opened(read?)).collect()
}

impl Snapshot {
    pub async fn open(link: &Link, space: SpaceRecord) -> Result<Self, Failure> {
        if let Some(pack) = link.services.pack() {
            let now_millis = link.seams().clock.wall_millis();
            let mut snapshot = Self::of_pack(pack, space, now_millis);
            if let Some(view) = link.services.unpacked_view(&snapshot.space, now_millis) {
                snapshot.parts[0].home = Home::Unpacked(Arc::new(view));
            }
            return Ok(snapshot);
        }
        // Whatever the leader shows is fresh enough, but weaker reads must not wait for its barrier.
        if let ([place], None, Freshness::Linearizable) =
            (&space.partitions[..], &space.as_of, &link.freshness)
        {
            let (place, router) = (*place, link.services.router());
            let view = router
                .leader_view(place, space.scope(), link.deadline)
                .await;
            if let Some((view, position)) = view {
                let mut positions = Positions::default();
                positions.note(place.id, &position);
                let parts = vec![Part {
                    place,
                    summary: view.summary(),
                    home: Home::Here(view),
                }];
                return Ok(Self {
                    space,
                    parts,
                    positions,
                });
            }
        }
        Box::pin(Self::open_anywhere(link, space)).await
    }

    async fn open_anywhere(link: &Link, space: SpaceRecord) -> Result<Self, Failure> {
        let (router, mut positions) = (link.services.router(), Positions::default());
        let opened = open_all(
            &link.services,
            &Reading::new(&space, &link.freshness, link.deadline),
        )
        .await;
        let parts = Vec::from_iter(space.partitions.iter().zip(opened).map(|(place, opened)| {
            let (read, id, summary) = opened?;
            positions.note(place.id, &read.position);
            let is_here = read.node == router.local();
            let home = match is_here
                .then(|| router.here().snapshots().take(id))
                .flatten()
            {
                Some(view) => Home::Here(view),
                None => Home::There(Remote::new(router, read.node, place.id, id)),
            };
            Ok::<_, Failure>(Part {
                place: *place,
                summary,
                home,
            })
        }));
        Ok(Self {
            parts: parts.into_iter().collect::<Result<_, _>>()?,
            space,
            positions,
        })
    }

    fn of_pack(pack: &Arc<Pack>, space: SpaceRecord, now_millis: u64) -> Self {
        let summary = GraphSummary {
            state: [0; 2],
            sequence: Sequence(1),
            now_millis,
            fingerprint: (space.config.decay == Decay::None).then_some(0),
        };
        let part = Part {
            place: space.partitions[0],
            summary,
            home: Home::Pack(Arc::clone(pack)),
        };
        Self {
            space,
            parts: vec![part],
            positions: Positions::default(),
        }
    }

    pub fn is_local(&self) -> bool {
        self.parts.iter().all(|part| part.view().is_some())
    }

    /// The number of the part that has a slot.
    pub fn part_of(&self, slot: HashSlot) -> usize {
        let after = (self.parts).partition_point(|part| part.place.slots.start <= slot.0);
        after.saturating_sub(1)
    }

    /// Fails if what was read cannot be relied on.
    pub fn check(&self) -> Result<(), Failure> {
        self.parts.iter().try_for_each(|part| {
            let checked = part.view().map_or(Ok(()), GraphView::check);
            checked.map_err(|error| part.unreadable(&error))
        })
    }

    /// Blocks.
    pub fn ask(
        &self,
        link: &Link,
        part: usize,
        question: GraphQuestion,
    ) -> Result<GraphAnswer, Error> {
        let part = &self.parts[part];
        match &part.home {
            Home::Here(view) | Home::Unpacked(view) => {
                (view.answer(&question)).map_err(|it| link.fail(part.unreadable(&it)))
            }
            Home::There(remote) => {
                link.wait(|link| Arc::clone(remote).ask(link.deadline, question))
            }
            Home::Pack(pack) => {
                let (pack, scope, now_millis) = (
                    Arc::clone(pack),
                    self.space.scope().cloned(),
                    part.summary.now_millis,
                );
                link.wait(|link| async move {
                    let answer = Box::pin(pack.answer(&question, scope.as_ref(), now_millis));
                    Ok(link.services.in_time(link.deadline, answer).await??)
                })
            }
        }
    }

    /// Blocks. Other nodes are asked at the same time. The answers are in the order of the questions.
    pub fn ask_each(
        &self,
        link: &Link,
        questions: Vec<(usize, GraphQuestion)>,
    ) -> Result<Vec<GraphAnswer>, Error> {
        let (mut answers, mut asked) = (Vec::with_capacity(questions.len()), Vec::new());
        for (part, question) in questions {
            answers.push(match &self.parts[part].home {
                Home::Here(_) | Home::Pack(_) | Home::Unpacked(_) => {
                    Some(self.ask(link, part, question)?)
                }
                Home::There(remote) => {
                    asked.push(Arc::clone(remote).ask(link.deadline, question));
                    None
                }
            });
        }
        let remote = match asked.is_empty() {
            true => Vec::new(),
            false => link.wait(|_| try_join_all(asked))?,
        };
        let mut remote = remote.into_iter();
        let answers = answers.into_iter();
        Ok(answers
            .filter_map(|it| it.or_else(|| remote.next()))
            .collect())
    }

    /// Blocks.
    pub fn ask_all(
        &self,
        link: &Link,
        question: &GraphQuestion,
    ) -> Result<Vec<GraphAnswer>, Error> {
        let questions = (0..self.parts.len()).map(|part| (part, question.clone()));
        self.ask_each(link, questions.collect())
    }
}

impl Part {
    /// `None` if another node or a pack has it.
    #[inline]
    pub fn view(&self) -> Option<&GraphView> {
        match &self.home {
            Home::Here(view) | Home::Unpacked(view) => Some(view),
            Home::There(_) | Home::Pack(_) => None,
        }
    }

    pub fn unreadable(&self, cause: &dyn std::fmt::Display) -> Failure {
        if let Home::Unpacked(_) = self.home {
            return engram_pack::Error::Unreadable(cause.to_string()).into();
        }
        unavailable(self.place.id, cause.to_string())
    }
}

impl Remote {
    fn new(router: &Router, node: NodeId, partition: PartitionId, id: SnapshotId) -> Arc<Self> {
        Arc::new(Self {
            router: router.clone(),
            node,
            partition,
            id,
        })
    }

    /// One for each partition, also for those of this node.
    pub(in crate::api) async fn open(
        services: &QueryRoom,
        reading: &Reading<'_>,
    ) -> Result<Vec<Arc<Self>>, Failure> {
        let opened = open_all(services, reading)
            .await
            .into_iter()
            .zip(&reading.space.partitions);
        let all = Vec::from_iter(opened.map(|(opened, place)| {
            opened.map(|(read, id, _)| Self::new(services.router(), read.node, place.id, id))
        }));
        all.into_iter().collect()
    }

    pub async fn ask(
        self: Arc<Self>,
        deadline: Deadline,
        question: GraphQuestion,
    ) -> Result<GraphAnswer, Failure> {
        let query = SnapshotRequest::Ask(self.id, question).into_read_query();
        let wait = deadline.left(self.router.seams());
        let read = (self.router).read_at(self.node, self.partition, &query, &ReadAt::Stale, wait);
        let cause = match read
            .await
            .map(|it| SnapshotRequest::unwrap_answer(it.answer))
        {
            Ok(Some(SnapshotReply::Answer(answer))) => return Ok(answer),
            Ok(Some(SnapshotReply::Gone)) => "it no longer has the snapshot".to_owned(),
            Ok(_) => return Err(unfit("a question about a snapshot")),
            Err(Refusal::Invalid(reason)) => return Err(ReadError::Invalid(reason).into()),
            Err(refusal) => refusal.to_string(),
        };
        Err(unavailable(
            self.partition,
            format!("node {}: {cause}", self.node),
        ))
    }
}

impl Drop for Remote {
    fn drop(&mut self) {
        let (router, node, partition) = (self.router.clone(), self.node, self.partition);
        let query = SnapshotRequest::Release(self.id).into_read_query();
        // If this is lost, the snapshot expires.
        self.router.seams().spawn("snapshot-release", async move {
            let read = router.read_at(node, partition, &query, &ReadAt::Stale, WAIT_DEFAULT);
            drop(read.await);
        });
    }
}
