//! The backup of one partition: a view pinned where it is led, walked page by page, streamed to the
//! client. Restoring is an import of chunks (`bulk`).
//!
//! What must hold: everything between a `begun` and its `done` is of one view. When the view is lost
//! with its node, or the node with its replica, another one is opened and `begun` is said again. In a backup of a cut,
//! every view shows the state that the cut has kept.

use engram_cluster::control::{PartitionRecord, SpaceRecord};
use engram_cluster::routing::wire::{Ask as _, ReadQuery};
use engram_cluster::routing::{ATTEMPT_MAX, Deadline, KNOWN_CHUNKS_MAX, Pauses, ReadAt, Refusal};
use engram_core::planted;
use engram_core::types::{NodeId, PartitionId};
use engram_proto::peer::{BackUpOpenQuery, BackUpPageAnswer, BackUpPageQuery};
use engram_proto::v1::{self, back_up_event::Event};
use futures::{StreamExt as _, TryStreamExt as _, stream};

use super::AdminRoom;
use crate::Answers;
use crate::base::failure::{Failure, InputError};
use crate::base::kept::KeptCut;
use crate::base::reads::{Reading, unfit};
use crate::base::token::Freshness;

/// How long one page may take, attempts included, before the view counts as lost.
const PAGE_WAIT: std::time::Duration = std::time::Duration::from_secs(15);
/// How long a view is tried to be opened.
const OPEN_WAIT: std::time::Duration = std::time::Duration::from_secs(30);
/// Views that one backup of a partition may lose.
const VIEWS_LOST_MAX: u32 = 8;

/// One backup of one partition on its way.
struct Walk {
    services: AdminRoom,
    space: SpaceRecord,
    place: PartitionRecord,
    known: bytes::Bytes,
    cut: Option<KeptCut>,
    /// Views lost so far.
    lost: u32,
    stage: Stage,
}

enum Stage {
    Open,
    Walking(View),
    End,
}

struct View {
    node: NodeId,
    handle: u64,
    after: bytes::Bytes,
    totals: v1::BackUpDone,
}

impl AdminRoom {
    /// Takes a cut for the backups of all partitions, and answers with its token, if the space needs one.
    async fn cut_for_backup(
        &self,
        space: &SpaceRecord,
        deadline: Deadline,
    ) -> Result<Answers<v1::BackUpEvent>, Failure> {
        let mut taken = None;
        if self.base.takes_cuts(space) {
            let (cut, _) = Box::pin(self.base.keep_cut(space, deadline)).await?;
            taken = Some(event(Event::Snapshot(cut.into_token())));
        }
        Ok(Box::pin(stream::iter(taken.map(Ok))))
    }

    pub(crate) async fn back_up(
        &self,
        request: v1::BackUpRequest,
        deadline: Deadline,
    ) -> Result<Answers<v1::BackUpEvent>, Failure> {
        let hashes = request.known.len().div_ceil(32);
        crate::base::input::at_most("known chunks", "chunks", hashes, KNOWN_CHUNKS_MAX)?;
        if !request.known.len().is_multiple_of(32) {
            return Err(InputError::Missing("part of the hash of a known chunk").into());
        }
        let space = self
            .base
            .space_for(&request.space, &Freshness::Linearizable, deadline)
            .await?;
        if request.take_snapshot {
            return self.cut_for_backup(&space, deadline).await;
        }
        let cut = (!request.snapshot.is_empty() && space.as_of.is_none())
            .then(|| KeptCut::from_token(self.base.router(), &space, &request.snapshot))
            .transpose()?;
        let id = PartitionId(request.partition);
        let place = space.partitions.iter().find(|place| place.id == id);
        let place = *place.ok_or(InputError::Missing(
            "a partition id that belongs to the space",
        ))?;
        if let Some(pack) = self.base.pack() {
            return Ok(self.back_up_pack(pack, request.partition));
        }
        let walk = Walk {
            services: self.clone(),
            space,
            place,
            known: request.known,
            cut,
            lost: 0,
            stage: Stage::Open,
        };
        let pages = stream::try_unfold(walk, |mut walk| async move {
            let events = walk.step().await;
            let events = events.map_err(|failure| walk.services.base.status(&failure))?;
            Ok::<_, tonic::Status>(events.map(|events| (events, walk)))
        });
        let events = pages
            .map_ok(|events| stream::iter(events).map(Ok))
            .try_flatten();
        Ok(Box::pin(events))
    }
}

impl Walk {
    /// The next events; none at the end.
    async fn step(&mut self) -> Result<Option<Vec<v1::BackUpEvent>>, Failure> {
        loop {
            if let Some(cut) = &mut self.cut {
                cut.renew();
            }
            match std::mem::replace(&mut self.stage, Stage::End) {
                Stage::End => return Ok(None),
                Stage::Open => {
                    let (view, begun) = self.open().await?;
                    self.stage = Stage::Walking(view);
                    return Ok(Some(vec![event(Event::Begun(begun))]));
                }
                Stage::Walking(view) => match self.page(&view).await {
                    Ok(page) => return Ok(Some(self.take(view, page))),
                    Err(failure) if self.lost == VIEWS_LOST_MAX || self.is_gone() => {
                        return Err(failure);
                    }
                    Err(failure) => {
                        tracing::info!(partition = %self.place.id, %failure, "a backup's view was lost");
                        metrics::counter!("engram_backup_views_lost_total").increment(1);
                        self.lost += 1;
                        self.stage = match planted!("backup-of-two-views") {
                            true => Stage::Walking(View {
                                after: view.after,
                                totals: view.totals,
                                ..self.open().await?.0
                            }),
                            false => Stage::Open,
                        };
                    }
                },
            }
        }
    }

    /// Whether a split or a drop has ended the partition.
    fn is_gone(&self) -> bool {
        let map = self.services.base.router().map();
        map.partition(self.place.id).is_none()
    }

    async fn open(&self) -> Result<(View, v1::BackUpBegun), Failure> {
        let services = &self.services;
        let reading = Reading::new(
            &self.space,
            &Freshness::Linearizable,
            services.base.router().deadline(OPEN_WAIT),
        );
        let known = self.known.clone();
        let query = BackUpOpenQuery { known };
        let read = match &self.cut {
            Some(cut) => cut.ask(self.place.id, query, reading.deadline).await?,
            None => services.base.ask(&reading, self.place, query).await?,
        };
        let mut begun = read.answer.begun.unwrap_or_default();
        begun.node = read.node.0;
        let view = View {
            node: read.node,
            handle: read.answer.view,
            after: bytes::Bytes::new(),
            totals: v1::BackUpDone::default(),
        };
        Ok((view, begun))
    }

    /// The page after the last one, from the node that holds the view; asked for again while there
    /// is time, since a page changes nothing.
    async fn page(&self, view: &View) -> Result<BackUpPageAnswer, Failure> {
        let router = self.services.base.router();
        let (deadline, mut pauses) = (router.deadline(PAGE_WAIT), Pauses::default());
        let mut query = page_query(view, false);
        // The node then answers even after its replica has moved away.
        if let Some(cut) = &self.cut {
            query = cut.wrap(&query);
        }
        loop {
            let asked = router.read_at(
                view.node,
                self.place.id,
                &query,
                &ReadAt::Stale,
                ATTEMPT_MAX,
            );
            let why = match asked
                .await
                .map(|read| BackUpPageQuery::unwrap_answer(read.answer))
            {
                Ok(Some(page)) if page.gone => "it released the backup's snapshot".to_owned(),
                Ok(Some(page)) => return Ok(page),
                Ok(None) => return Err(unfit("a page of a backup")),
                Err(Refusal::Invalid(reason)) => reason.to_string(),
                Err(refusal) => {
                    if !deadline.has_passed(router.seams()) && !self.is_gone() {
                        pauses.pause(router.seams(), deadline).await;
                        continue;
                    }
                    refusal.to_string()
                }
            };
            return Err(engram_cluster::routing::ReadError::Unavailable {
                partition: self.place.id,
                cause: format!("node {}: {why}", view.node),
                leader: None,
            }
            .into());
        }
    }

    /// A page as events, and what comes next.
    fn take(&mut self, mut view: View, page: BackUpPageAnswer) -> Vec<v1::BackUpEvent> {
        view.totals.edges_without_source += page.edges_without_source;
        for chunk in &page.chunks {
            view.totals.memories += chunk.memories;
            view.totals.edges += chunk.edges;
            metrics::counter!("engram_backup_bytes_total").increment(chunk.data.len() as u64);
        }
        let mut events: Vec<_> = page
            .chunks
            .into_iter()
            .map(|chunk| event(Event::Chunk(chunk)))
            .collect();
        if page.next.is_empty() {
            events.push(event(Event::Done(view.totals)));
            self.close(&view);
            if let Some(cut) = &self.cut {
                cut.release(self.place.id);
            }
        } else {
            view.after = page.next;
            self.stage = Stage::Walking(view);
        }
        events
    }

    /// Lets the node know that the view is not needed any more; else it finds out by itself.
    fn close(&self, view: &View) {
        let (router, place) = (self.services.base.router().clone(), self.place.id);
        let (node, query) = (view.node, page_query(view, true));
        let seams = router.seams().clone();
        seams.spawn("backup-close", async move {
            let closing = router.read_at(node, place, &query, &ReadAt::Stale, ATTEMPT_MAX);
            drop(closing.await);
        });
    }
}

fn page_query(view: &View, close: bool) -> ReadQuery {
    let (view, after) = (view.handle, view.after.clone());
    BackUpPageQuery { view, after, close }.into_read_query()
}

fn event(event: Event) -> v1::BackUpEvent {
    v1::BackUpEvent { event: Some(event) }
}
