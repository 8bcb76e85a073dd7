//! One pinned state of each partition of a space. Together they show one moment, except for their unsettled keys (ADR 0064).

use std::sync::{Arc, OnceLock};

use engram_api::base::failure::{Failure, QueryFailure};
use engram_api::base::reads::{Reading, unfit};
use engram_api::base::token::{Freshness, Positions};
use engram_api::base::views::{View, unavailable};
use engram_cluster::control::{PartitionRecord, SpaceRecord};
use engram_cluster::routing::ReadAt;
use engram_core::partition::{
    Excerpt, GraphAnswer, GraphQuestion, GraphSummary, GraphView, Sought,
};
use engram_core::planted;
use engram_core::transaction::{ReadKeys, TransactionId, Verdict, WriteKeys};
use engram_core::types::{Decay, HashSlot, Sequence};
use engram_cypher::Error;
use engram_pack::Pack;
use futures::future::try_join_all;
use parking_lot::Mutex;

use super::link::Link;
use super::point::Fetched;
use super::store::SpaceCopies;

pub struct Snapshot {
    pub space: SpaceRecord,
    /// In the order of the space's partitions.
    pub parts: Vec<Part>,
    pub positions: Positions,
    /// By part, once it is known. Empty if no key is unsettled, or the call asks for no single moment.
    unsettled: OnceLock<Vec<WriteKeys>>,
    /// Whether it was opened with [`Settle::WithSurvey`], by a statement that only reads.
    pub settles_early: bool,
    /// Those that the node had before the parts were pinned.
    pub copies: Mutex<SpaceCopies>,
}

pub struct Part {
    pub place: PartitionRecord,
    pub summary: GraphSummary,
    home: Home,
}

enum Home {
    Replica(View),
    Pack(Arc<Pack>),
    Unpacked(Arc<GraphView>),
    /// With all partitions of the space.
    Excerpt(Box<Fetched>, Vec<PartitionRecord>),
}

/// When a snapshot learns which of its keys are unsettled.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Settle {
    /// Only if needed. A commit checks its reads anyway.
    Later,
    /// At once, while they are fewest.
    Now,
    /// With the planner's questions, if other nodes get those, which saves a round. Otherwise at once.
    WithSurvey,
    /// It is a cut, which has none, but may delay writers.
    Cut,
}

impl Snapshot {
    pub async fn open(link: &Link, space: SpaceRecord, settle: Settle) -> Result<Self, Failure> {
        let (services, deadline) = (&link.call.services, link.deadline());
        if let Some(pack) = services.base.pack() {
            let past_millis = pack.origin().past_millis();
            let now_millis = past_millis.unwrap_or_else(|| link.seams().clock.wall_millis());
            let mut snapshot = Self::of_pack(pack, space, now_millis);
            if let Some(view) = services.base.unpacked_view(&snapshot.space, now_millis) {
                snapshot.parts[0].home = Home::Unpacked(Arc::new(view));
            }
            return Ok(snapshot);
        }
        let copies = link.queries().copies.of(&space);
        let is_strict = matches!(link.call.freshness, Freshness::Linearizable);
        let is_exempt = space.as_of.is_some() || matches!(link.call.freshness, Freshness::Stale);
        let is_joint = is_strict && !is_exempt && space.partitions.len() > 1;
        let reading = Reading::new(&space, &link.call.freshness, deadline);
        let cut = || services.base.cut_views(&space, deadline);
        let (views, unsettled) = match (is_joint, settle) {
            (true, Settle::Later) => (services.base.pin_views(&reading).await?, None),
            (true, Settle::WithSurvey) if !services.base.has_all_replicas(&space) => {
                (services.base.pin_views(&reading).await?, None)
            }
            (true, Settle::Now | Settle::WithSurvey) => {
                let (views, keys) = services.base.pin_and_settle(&space, deadline).await?;
                (views, Some(keys))
            }
            (true, Settle::Cut) => (cut().await?, Some(Vec::new())),
            (false, _) => {
                let (views, mut locked) = (services.base.pin_views(&reading).await?, Vec::new());
                if !is_exempt && !planted!("reader-ignores-locks") {
                    locked.extend(views.iter().map(|it| locked_for(&reading, it)));
                }
                match settle == Settle::Cut && is_strict && !locked.iter().all(WriteKeys::is_empty)
                {
                    true => (cut().await?, Some(Vec::new())),
                    false => (views, Some(locked)),
                }
            }
        };
        let (mut positions, mut parts) = (Positions::default(), Vec::with_capacity(views.len()));
        for view in views {
            positions.note(view.place.id, &view.position);
            parts.push(Part {
                place: view.place,
                summary: view.summary,
                home: Home::Replica(view),
            });
        }
        Ok(Self {
            space,
            parts,
            positions,
            unsettled: unsettled.map(OnceLock::from).unwrap_or_default(),
            settles_early: settle == Settle::WithSurvey,
            copies: Mutex::new(copies),
        })
    }

    /// Opens a later state of the same space, which may have split meanwhile.
    pub async fn reopen(link: &Link, space: &SpaceRecord, settle: Settle) -> Result<Self, Failure> {
        let services = &link.call.services;
        let opened = services.base.across_splits(|| {
            let is_split = services.base.was_split(space);
            let now = is_split.then(|| services.base.after_split(space)).flatten();
            Box::pin(Self::open(
                link,
                now.unwrap_or_else(|| space.clone()),
                settle,
            ))
        });
        opened.await
    }

    /// Whether any read is known to be valid, so that a reader need not record its reads.
    pub fn is_settled(&self) -> bool {
        (self.unsettled.get()).is_some_and(|it| it.iter().all(WriteKeys::is_empty))
    }

    /// Whether the planner's round has to ask for the unsettled keys.
    pub(crate) fn awaits_survey(&self) -> bool {
        self.settles_early && self.unsettled.get().is_none()
    }

    /// Takes the unsettled keys of each part.
    pub(crate) fn set_unsettled(&self, keys: Vec<WriteKeys>) {
        drop(self.unsettled.set(keys));
    }

    /// Blocks for one round, unless the unsettled keys are known.
    pub fn settle(&self, link: &Link) -> Result<(), Error> {
        if self.unsettled.get().is_none() {
            let pins = Vec::from_iter(self.views().map(View::pin));
            self.set_unsettled(link.wait(|link| async move {
                Ok(link.base().unsettled(pins, link.deadline()).await)
            })?);
        }
        Ok(())
    }

    /// May block. Fails with a conflict unless these reads, by part, show one moment.
    pub(crate) fn check_settled(
        &self,
        link: &Link,
        reads: impl FnOnce() -> Result<Vec<ReadKeys>, Error>,
    ) -> Result<(), Error> {
        self.settle(link)?;
        if self.is_settled() || planted!("reader-unchecked") {
            return Ok(());
        }
        let (unsettled, mut unlisted) = (self.unsettled.get().into_iter().flatten(), Vec::new());
        for ((reads, keys), view) in reads()?.into_iter().zip(unsettled).zip(self.views()) {
            // In a single partition only the view's own locks are unsettled, whatever has happened since.
            let alone = view.local().filter(|_| self.parts.len() == 1);
            match reads.meets(keys) {
                true if alone
                    .is_some_and(|it| !it.locks().iter().any(|it| reads.meets(&it.keys))) => {}
                true if keys.is_everything() => unlisted.push((view.pin(), reads)),
                true => return Err(link.fail(QueryFailure::Conflict)),
                false => {}
            }
        }
        if unlisted.is_empty() || planted!("piece-reads-unchecked") {
            return Ok(());
        }
        // These replicas have too many unsettled keys to send, so they get the reads instead.
        link.wait(|link| async move {
            let verdicts =
                (link.base()).check_reads(&unlisted, TransactionId::default(), link.deadline());
            match verdicts
                .await
                .iter()
                .all(|it| matches!(it, Verdict::Clear { .. }))
            {
                true => Ok(()),
                false => Err(QueryFailure::Conflict.into()),
            }
        })
    }

    /// One for each part, unless the snapshot is of a pack or an excerpt.
    pub fn views(&self) -> impl Iterator<Item = &View> {
        self.parts.iter().filter_map(|part| match &part.home {
            Home::Replica(view) => Some(view),
            Home::Pack(_) | Home::Unpacked(_) | Home::Excerpt(..) => None,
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
            unsettled: OnceLock::from(Vec::new()),
            settles_early: false,
            copies: Mutex::default(),
        }
    }

    /// A space of one partition, which is in this view.
    pub(crate) fn of_view(space: SpaceRecord, view: Arc<GraphView>) -> Self {
        let part = Part {
            place: space.partitions[0],
            summary: view.summary(),
            home: Home::Unpacked(view),
        };
        Self {
            space,
            parts: vec![part],
            positions: Positions::default(),
            unsettled: OnceLock::from(Vec::new()),
            settles_early: false,
            copies: Mutex::default(),
        }
    }

    /// The space as if it had only the partition of the excerpt.
    pub(crate) fn of_excerpt(space: &SpaceRecord, mut fetched: Fetched) -> Self {
        let (mut space, excerpt) = (space.clone(), &fetched.excerpt);
        let all = std::mem::replace(&mut space.partitions, vec![fetched.place]);
        let summary = GraphSummary {
            state: excerpt.premises.state,
            sequence: excerpt.sequence,
            now_millis: excerpt.premises.now_millis,
            fingerprint: None,
        };
        Self {
            space,
            positions: std::mem::take(&mut fetched.positions),
            parts: vec![Part {
                place: fetched.place,
                summary,
                home: Home::Excerpt(Box::new(fetched), all),
            }],
            unsettled: OnceLock::from(Vec::new()),
            settles_early: false,
            copies: Mutex::default(),
        }
    }

    #[inline]
    pub fn excerpt(&self) -> Option<(&Sought, &Excerpt)> {
        match &self.parts.first()?.home {
            Home::Excerpt(fetched, _) => Some((&fetched.sought, &*fetched.excerpt)),
            _ => None,
        }
    }

    /// Its space, with the partitions that an excerpt leaves out.
    pub fn whole_space(&self) -> SpaceRecord {
        let mut space = self.space.clone();
        if let Some(Home::Excerpt(_, all)) = self.parts.first().map(|it| &it.home) {
            space.partitions.clone_from(all);
        }
        space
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
        let answer = |view: &GraphView, question: &GraphQuestion| {
            (view.answer(question)).map_err(|it| link.fail(part.unreadable(&it)))
        };
        match &part.home {
            Home::Excerpt(fetched, _) => (fetched.answer(&question))
                .ok_or_else(|| link.fail(unfit("a question about an excerpt"))),
            Home::Unpacked(view) => answer(view, &question),
            Home::Replica(view) => match view.local() {
                Some(view) => answer(view, &question),
                None => link.wait(|link| view.clone().ask(link.deadline(), question)),
            },
            Home::Pack(pack) => {
                let (pack, scope, now_millis) = (
                    Arc::clone(pack),
                    self.space.scope().cloned(),
                    part.summary.now_millis,
                );
                link.wait(|link| async move {
                    let answer = Box::pin(pack.answer(&question, scope.as_ref(), now_millis));
                    Ok(link.base().in_time(link.deadline(), answer).await??)
                })
            }
        }
    }

    /// Blocks. Other nodes are asked at the same time. The answers are in the order of the questions.
    pub(crate) fn ask_each(
        &self,
        link: &Link,
        questions: Vec<(usize, GraphQuestion)>,
    ) -> Result<Vec<GraphAnswer>, Error> {
        let (mut answers, mut asked) = (Vec::with_capacity(questions.len()), Vec::new());
        for (part, question) in questions {
            answers.push(match &self.parts[part].home {
                Home::Replica(view) if view.local().is_none() => {
                    asked.push(view.clone().ask(link.deadline(), question));
                    None
                }
                _ => Some(self.ask(link, part, question)?),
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
}

impl Part {
    /// `None` if another node, a pack or an excerpt has it.
    #[inline]
    pub fn view(&self) -> Option<&GraphView> {
        match &self.home {
            Home::Replica(view) => view.local().map(|it| &**it),
            Home::Unpacked(view) => Some(view),
            Home::Pack(_) | Home::Excerpt(..) => None,
        }
    }

    /// Whether another node has it.
    pub fn is_remote(&self) -> bool {
        matches!(&self.home, Home::Replica(view) if view.local().is_none())
    }

    pub fn unreadable(&self, cause: &dyn std::fmt::Display) -> Failure {
        if let Home::Unpacked(_) = self.home {
            return engram_pack::Error::Unreadable(cause.to_string()).into();
        }
        unavailable(self.place.id, cause.to_string())
    }
}

/// The locked keys that a reader of one partition must not read. A session minds only the locks that it has reached, since
/// one may be of its own commit, and those of pieces, since others may be applied.
fn locked_for(reading: &Reading<'_>, view: &View) -> WriteKeys {
    match (reading.freshness, view.local()) {
        (Freshness::Session(_), Some(local)) => match reading.at(view.place) {
            ReadAt::Session(seen) => {
                let locks = local.locks().iter();
                let reached = locks.filter(|it| it.sequence <= seen.sequence || it.piece.is_some());
                WriteKeys::summary(reached.map(|it| &it.keys))
            }
            _ => view.locked_keys(),
        },
        _ => view.locked_keys(),
    }
}
