//! Sends the query to the data (ADR 0065).
//!
//! ```text
//! survey   the planner's questions, in one round
//! gather   on the statement's node: asks each part for pages, and merges their records in the order of the seeds
//! pages    on the node of a part: runs a fragment on its seeds
//! part     the store that the fragment reads: the part's columns, and what it has fetched from the others
//! holder   answers those fetches
//! mirrors  what large pages have fetched, for later statements
//! copies   whole columns of the other parts, with which a read needs none of the above
//! ```
//!
//! What must hold: no part keeps anything for a statement between two messages, so there is nothing to release.

mod ahead;
mod copies;
mod exchange;
mod gather;
mod holder;
mod kept;
mod messages;
mod mirrors;
mod packing;
mod pages;
mod part;
mod ranges;
mod survey;

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::sync::Arc;

use engram_api::base::views::View;
use engram_core::keys::encode;
use engram_core::partition::{GraphAnswer, GraphQuestion};
use engram_core::transaction::Heading;
use engram_core::types::{MemoryHash, Relation};
use engram_cypher::store::pushdown::{Job, Partitions, Records, Start, Traffic};
use engram_cypher::{NodeId, RelationshipId, Result};

pub(super) use self::copies::Copied;
pub use self::copies::{Copies, SpaceCopies};
pub use self::exchange::{KIND, Workers, serve};
use self::messages::{Answer, Layout, Outline, Question, Site, SpaceSettings};
pub use self::mirrors::Mirrors;
use self::packing::Entities;
pub(super) use self::survey::Subject;
use super::EngineStore;

/// What the store of a statement knows of the other nodes' parts.
#[derive(Default)]
pub struct Pushdown {
    pub is_on: bool,
    /// While the planner only collects its questions.
    rehearsal: RefCell<Option<Vec<Subject>>>,
    /// The latest first.
    findings: RefCell<VecDeque<(Subject, survey::Finding)>>,
    /// By part, once they are known.
    outlines: RefCell<Vec<Outline>>,
    /// What the planner was told, and whether it is still asking.
    estimates: RefCell<Vec<u64>>,
    is_planning: Cell<bool>,
    pub(super) traffic: Cell<Traffic>,
    /// Whether a [`GraphQuestion`] counts too, for which it is encoded again.
    counts_questions: Cell<bool>,
}

impl EngineStore {
    /// Before each statement. One that `moves` to later snapshots keeps its handles, and runs no fragments.
    pub(super) fn begin_pushdown(&mut self, moves: bool) {
        let snapshot = self.snapshot();
        let is_remote = !snapshot.is_local() && snapshot.views().count() == snapshot.parts.len();
        drop(snapshot);
        self.pushdown.is_on = is_remote && !moves && self.copied.is_none();
        self.pushdown.counts_questions.set(false);
    }

    /// Blocks. Other nodes are asked at the same time. The answers are in the order of the questions.
    pub(crate) fn ask_each(
        &self,
        questions: Vec<(usize, GraphQuestion)>,
    ) -> Result<Vec<GraphAnswer>> {
        if let Some(copied) = &self.copied {
            return self.ask_copies(copied, questions);
        }
        let snapshot = self.snapshot();
        if !self.pushdown.counts_questions.get() {
            return snapshot.ask_each(&self.link, questions);
        }
        let is_remote = |part: usize| snapshot.parts[part].view().is_none();
        let sent = Vec::from_iter(
            questions
                .iter()
                .map(|it| is_remote(it.0).then(|| encode(&it.1).len())),
        );
        let (answers, mut traffic) = (
            snapshot.ask_each(&self.link, questions)?,
            self.pushdown.traffic.get(),
        );
        let bytes = sent
            .iter()
            .zip(&answers)
            .filter_map(|(sent, it)| Some((*sent)? + encode(it).len()));
        traffic.bytes += bytes.sum::<usize>() as u64;
        traffic.rounds += u64::from(sent.iter().any(Option::is_some));
        self.pushdown.traffic.set(traffic);
        Ok(answers)
    }

    pub(super) fn counts_questions(&self) -> bool {
        self.pushdown.counts_questions.get()
    }

    /// Passes on an estimate. The parts plan with the same ones.
    pub(super) fn told(&self, estimate: Result<u64>) -> Result<u64> {
        if self.pushdown.is_planning.get() {
            (self.pushdown.estimates.borrow_mut()).extend(estimate.as_ref().ok());
        }
        estimate
    }

    /// Gets the unsettled keys, if the snapshot has left them to a survey that did not bring them.
    pub(super) fn settle_early(&self) -> Result<()> {
        let snapshot = self.snapshot();
        if snapshot.settles_early {
            snapshot.settle(&self.link)?;
            // No read will be checked, so none has to be noted.
            if snapshot.is_settled() {
                self.observe_everything();
            }
        }
        Ok(())
    }

    fn has_all_columns(&self) -> Result<bool> {
        self.survey(Vec::new())?;
        Ok((self.pushdown.outlines.borrow().iter()).all(|it| it.base.is_some()))
    }

    /// Blocks for one round. With `are_linked`, the parts may ask each other meanwhile.
    fn ask_parts(&self, asked: Vec<Vec<Question>>, are_linked: bool) -> Result<Vec<Vec<Answer>>> {
        let (layout, _lent) = self.layout(are_linked)?;
        exchange::exchange(&self.link, &Arc::new(layout), asked, &self.pushdown.traffic)
    }

    /// With the views that other nodes can ask about for as long as they are held.
    fn layout(&self, are_linked: bool) -> Result<(Layout, Vec<View>)> {
        let (mut sites, mut lent) = (Vec::new(), Vec::new());
        for (part, view) in self.snapshot().views().enumerate() {
            view.renew();
            let mut address = view.address();
            if address.is_none() && are_linked {
                let kept = view.clone().expiring().map_err(|it| self.link.fail(it))?;
                address = kept.address();
                lent.push(kept);
            }
            sites.push(Site {
                part,
                place: view.place,
                address,
                view: view.local().cloned(),
                outline: self
                    .pushdown
                    .outlines
                    .borrow()
                    .get(part)
                    .cloned()
                    .unwrap_or_default(),
            });
        }
        let layout = Layout {
            space: SpaceSettings::of(&self.snapshot().space),
            parts: sites.len(),
            sites,
        };
        Ok((layout, lent))
    }
}

impl Partitions for EngineStore {
    fn plan(&self, planner: &mut dyn FnMut() -> Result<()>) -> Result<()> {
        let state = &self.pushdown;
        let mut run = |rehearsal| {
            state.estimates.borrow_mut().clear();
            state.rehearsal.replace(rehearsal);
            state.is_planning.set(true);
            let planned = planner();
            state.is_planning.set(false);
            let wanted = state.rehearsal.take();
            planned.map(|()| wanted.unwrap_or_default())
        };
        let wanted = run(Some(Vec::new()))?;
        let has_guessed = !wanted.is_empty();
        if has_guessed {
            self.survey(wanted)?;
        }
        self.settle_early()?;
        if has_guessed {
            run(None).map(drop)
        } else {
            Ok(())
        }
    }

    fn start(&self, job: &Job<'_>, start: &Start<'_>) -> Result<Option<Box<dyn Records + '_>>> {
        let records = gather::Gather::start(self, job, start)?;
        Ok(records.map(|it| match job.writes {
            true => Box::new(ahead::Ahead::of(it)) as _,
            false => Box::new(it) as _,
        }))
    }

    fn count_traffic(&self) {
        self.pushdown.counts_questions.set(true);
        self.pushdown.traffic.take();
    }

    fn traffic(&self) -> Traffic {
        self.pushdown.traffic.get()
    }
}

impl Entities for EngineStore {
    fn place(&self, node: NodeId) -> (usize, MemoryHash) {
        self.place_of(node)
    }

    fn node(&self, part: usize, hash: MemoryHash) -> Option<NodeId> {
        (part < self.snapshot().parts.len()).then(|| self.handles.borrow_mut().node(part, hash))
    }

    fn describe(&self, relationship: RelationshipId) -> Option<([NodeId; 2], Relation)> {
        let mut handles = self.handles.borrow_mut();
        let (ends, (_, key)) = (handles.ends(relationship), handles.edge_key(relationship)?);
        Some(([ends.start, ends.end], key.relation))
    }

    fn relationship(
        &self,
        [start, end]: [NodeId; 2],
        relation: &Relation,
    ) -> Option<RelationshipId> {
        let neighbor = (self.handles.borrow_mut()).neighbor((start, Heading::Out), end, relation);
        Some(neighbor.relationship)
    }
}
