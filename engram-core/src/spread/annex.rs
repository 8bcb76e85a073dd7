//! The part of a frame that uses and builds [dictionaries](super::dictionary).
//!
//! ```text
//! frame of hop 1   the numbering of each partition at the source; questions: hashes for a page that is due
//! frame of hop 2   answers: the numbers of those hashes
//! from hop 2       arrivals by number, for partitions whose numbering the source has a dictionary for
//! ```
//!
//! A sender so knows the arrays that the receiver has pinned before it uses a number. Whatever a dictionary lacks
//! goes by hash in the same frame, so no frame is ever sent again in another form.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::dictionary::{ASKED_HASHES_MAX, Numbering, OpenPage};
use super::local::Local;
use super::numbered::Numbered;
use super::projection::{Projected, Projection};
use super::scratch::Marked;
use super::wire::{ParticipantPlan, PartitionPlan};
use crate::types::{MemoryHash, PartitionId, SlotRange};

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Annex {
    numberings: Vec<(PartitionId, Numbering)>,
    questions: Vec<Between<Vec<MemoryHash>>>,
    /// With the numbering of `from`. `None`: its arrays lack that memory.
    answers: Vec<Between<(Numbering, Vec<Option<u32>>)>>,
    /// With the numbering of `to`.
    pub arrivals: Vec<Between<(Numbering, Numbered)>>,
}

/// From a partition of the frame's source to one of its receiver.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Between<T> {
    pub from: PartitionId,
    pub to: PartitionId,
    pub content: T,
}

impl Annex {
    pub fn is_empty(&self) -> bool {
        self.numberings.is_empty()
            && self.questions.is_empty()
            && self.answers.is_empty()
            && self.arrivals.is_empty()
    }

    /// Its arrivals, hashes and numbers.
    pub fn items(&self) -> u64 {
        let questions = self.questions.iter().map(|it| it.content.len() as u64);
        let answers = self.answers.iter().map(|it| it.content.1.len() as u64);
        let arrivals = self.arrivals.iter().map(|it| it.content.1.len);
        questions.chain(answers).chain(arrivals).sum()
    }

    /// Checks that it speaks only for partitions of its source, and that its numbers are those of the arrays here.
    pub fn check<A>(
        &self,
        source: &ParticipantPlan,
        locals: &[Local<A>],
    ) -> Result<(), &'static str> {
        let numberings = self.numberings.iter().map(|(partition, _)| *partition);
        let mut senders = numberings
            .chain(self.answers.iter().map(|it| it.from))
            .chain(self.arrivals.iter().map(|it| it.from));
        if !senders.all(|from| source.partitions.iter().any(|it| it.partition == from)) {
            return Err("it names a partition of another node");
        }
        let fits = |it: &Between<(Numbering, Numbered)>| {
            let (numbering, arrivals) = &it.content;
            arrays_of(locals, it.to).is_some_and(|graph| {
                graph.numbering == *numbering && arrivals.last < graph.vertices()
            })
        };
        match self.arrivals.iter().all(fits) {
            true => Ok(()),
            false => Err("its vertex numbers are of other arrays"),
        }
    }
}

fn arrays_of<A>(locals: &[Local<A>], partition: PartitionId) -> Option<&Projection> {
    let local = locals.iter().find(|it| it.partition == partition)?;
    Some(&local.bench.projected()?.graph)
}

/// Whether a spread that starts now would ask for a page.
pub(super) fn has_questions<A>(locals: &[Local<A>]) -> bool {
    let mut arrays = locals.iter().filter_map(|it| it.bench.projected());
    arrays.any(|it| !it.graph.due_pages().is_empty())
}

/// Reads and writes the annexes of one participant.
pub(super) struct Annexes {
    /// For the next frame to each participant, in the order of the plan.
    next: Vec<Annex>,
    /// Of the partitions that are read from arrays.
    numberings: BTreeMap<PartitionId, Numbering>,
    /// By the partition that has asked and the one that answers.
    asked: BTreeMap<(PartitionId, PartitionId), OpenPage>,
}

impl Annexes {
    pub fn new(participants: usize) -> Self {
        Self {
            next: vec![Annex::default(); participants],
            numberings: BTreeMap::new(),
            asked: BTreeMap::new(),
        }
    }

    /// The annex of the frame for the participant at this place of the plan.
    pub fn take(&mut self, node: usize) -> Annex {
        std::mem::take(&mut self.next[node])
    }

    /// Writes the annexes of hop 1.
    pub fn begin<A>(&mut self, locals: &[Local<A>], participants: &[ParticipantPlan]) {
        let mut room = ASKED_HASHES_MAX.get();
        for local in locals {
            let Some(Projected { graph, .. }) = local.bench.projected() else {
                continue;
            };
            let from = local.partition;
            for annex in &mut self.next {
                annex.numberings.push((from, graph.numbering));
            }
            for slots in graph.due_pages() {
                let Some(page) = graph.open_page(slots, room) else {
                    continue;
                };
                // A page for a partition that no longer exists is dropped.
                let Some((node, plan)) = places(participants).find(|(_, it)| it.slots == slots)
                else {
                    continue;
                };
                room -= page.vertices.len();
                let content = page.vertices.iter().map(|it| graph.name(*it)).collect();
                let to = plan.partition;
                (self.next[node].questions).push(Between { from, to, content });
                self.asked.insert((from, to), page);
            }
        }
    }

    /// Takes in all but the arrivals of an annex from the participant at this place of the plan.
    pub fn receive<A>(&mut self, node: usize, annex: &Annex, locals: &[Local<A>]) {
        self.numberings.extend(annex.numberings.iter().copied());
        for question in &annex.questions {
            if let Some(graph) = arrays_of(locals, question.to) {
                let numbers = question.content.iter().map(|it| graph.find(*it)).collect();
                self.next[node].answers.push(Between {
                    from: question.to,
                    to: question.from,
                    content: (graph.numbering, numbers),
                });
            }
        }
        for answer in &annex.answers {
            if let Some(page) = self.asked.remove(&(answer.to, answer.from))
                && let Some(graph) = arrays_of(locals, answer.to)
            {
                graph.close_page(&page, answer.content.0, &answer.content.1);
            }
        }
    }

    /// Moves what dictionaries can number from the amounts of a large hop into the next annexes. Returns how many.
    pub fn number(
        &mut self,
        (from, projected): (PartitionId, &Projected),
        amounts: &mut Marked<'_>,
        participants: &[ParticipantPlan],
    ) -> u64 {
        let mut taken = 0;
        for (node, plan) in places(participants) {
            let Some(target) = self.target(projected, plan) else {
                continue;
            };
            let dictionary = projected.graph.dictionary(target);
            let numbered = dictionary.take(amounts);
            taken += numbered.len;
            if numbered.len > 0 {
                let (to, content) = (plan.partition, (dictionary.numbering, numbered));
                self.next[node].arrivals.push(Between { from, to, content });
            }
        }
        taken
    }

    /// Counts the arrivals that a large hop has sent to a partition by hash.
    pub fn count_named(&self, projected: &Projected, to: &PartitionPlan, arrivals: u64) {
        if let Some(target) = self.target(projected, to).filter(|_| arrivals > 0) {
            projected.graph.count_named(target, arrivals);
        }
    }

    fn target(&self, own: &Projected, to: &PartitionPlan) -> Option<(SlotRange, Numbering)> {
        let is_apart = to.slots.end <= own.slots.start || own.slots.end <= to.slots.start;
        let numbering = self.numberings.get(&to.partition)?;
        is_apart.then_some((to.slots, *numbering))
    }
}

/// Each partition, with the place of its node in the plan.
fn places(participants: &[ParticipantPlan]) -> impl Iterator<Item = (usize, &PartitionPlan)> {
    let nodes = participants.iter().enumerate();
    nodes.flat_map(|(node, it)| it.partitions.iter().map(move |plan| (node, plan)))
}
