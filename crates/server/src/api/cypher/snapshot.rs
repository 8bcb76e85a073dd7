//! One pinned state of each partition of a space. Together they are no snapshot of the space.

use std::sync::Arc;

use engram_cluster::control::{PartitionRecord, SpaceRecord};
use engram_cluster::routing::snapshots::{SnapshotId, SnapshotReply, SnapshotRequest};
use engram_cluster::routing::{ReadAt, ReadError, Refusal, Router};
use engram_core::partition::{GraphAnswer, GraphQuestion, GraphSummary, GraphView};
use engram_core::types::{HashSlot, NodeId, PartitionId};
use engram_cypher::Error;
use engram_proto::peer::ReadQuery;
use futures::future::try_join_all;

use super::link::Link;
use crate::api::WAIT_DEFAULT;
use crate::api::failure::Failure;
use crate::api::reads::{Reading, unfit};
use crate::api::token::Positions;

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
}

/// A snapshot that another node keeps until this is dropped.
struct Remote {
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

fn query_of(request: &SnapshotRequest) -> ReadQuery {
    ReadQuery {
        query: Some(request.to_query()),
        ..ReadQuery::default()
    }
}

impl Snapshot {
    pub async fn open(link: &Link, space: SpaceRecord) -> Result<Self, Failure> {
        let router = link.services.router();
        let reading = Reading::new(&space, &link.freshness, link.deadline);
        let open = SnapshotRequest::Open(space.scope().map(|it| it.name().to_owned()));
        let reads = (link.services.send_all(&reading, &open.to_query(), false)).await;
        let mut positions = Positions::default();
        // All are taken before a failure is returned, so that all are released.
        let parts = Vec::from_iter(
            space
                .partitions
                .iter()
                .zip(reads)
                .map(|(place, (_, read))| {
                    let read = read?;
                    let Some(SnapshotReply::Opened(id, summary)) =
                        SnapshotReply::of_answer(&read.answer)
                    else {
                        return Err(unfit("opening a snapshot"));
                    };
                    positions.note(place.id, &read.position);
                    let is_here = read.node == router.local();
                    let view = is_here.then(|| router.here().snapshots().take(id));
                    let home = view.flatten().map(Home::Here).unwrap_or_else(|| {
                        Home::There(Arc::new(Remote {
                            router: router.clone(),
                            node: read.node,
                            partition: place.id,
                            id,
                        }))
                    });
                    Ok(Part {
                        place: *place,
                        summary,
                        home,
                    })
                }),
        );
        Ok(Self {
            parts: parts.into_iter().collect::<Result<_, _>>()?,
            space,
            positions,
        })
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
            Home::Here(view) => {
                (view.answer(&question)).map_err(|it| link.fail(part.unreadable(&it)))
            }
            Home::There(remote) => link.wait(|link| Arc::clone(remote).ask(link, question)),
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
                Home::Here(_) => Some(self.ask(link, part, question)?),
                Home::There(remote) => {
                    asked.push(Arc::clone(remote).ask(link.clone(), question));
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
    /// `None` if another node has it.
    #[inline]
    pub fn view(&self) -> Option<&GraphView> {
        match &self.home {
            Home::Here(view) => Some(view),
            Home::There(_) => None,
        }
    }

    pub fn unreadable(&self, cause: &dyn std::fmt::Display) -> Failure {
        unavailable(self.place.id, cause.to_string())
    }
}

impl Remote {
    async fn ask(
        self: Arc<Self>,
        link: Link,
        question: GraphQuestion,
    ) -> Result<GraphAnswer, Failure> {
        let query = query_of(&SnapshotRequest::Ask(self.id, question));
        let wait = link.deadline.left(link.seams());
        let read = (self.router).read_at(self.node, self.partition, &query, &ReadAt::Stale, wait);
        let cause = match read.await.map(|it| SnapshotReply::of_answer(&it.answer)) {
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
        let query = query_of(&SnapshotRequest::Release(self.id));
        // If this is lost, the snapshot expires.
        self.router.seams().spawn("snapshot-release", async move {
            let read = router.read_at(node, partition, &query, &ReadAt::Stale, WAIT_DEFAULT);
            drop(read.await);
        });
    }
}
