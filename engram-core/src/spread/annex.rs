//! The part of a frame that builds [dictionaries](super::dictionary).
//!
//! ```text
//! frame of hop 1   the numbering of each partition at the source; questions: hashes for a page that is due
//! frame of hop 2   answers: the numbers of those hashes
//! from hop 2       sections have arrivals by number, for partitions whose numbering the source has a dictionary for
//! ```
//!
//! A sender so knows the arrays that the receiver has pinned before it uses a number. Whatever a dictionary lacks
//! goes by hash in the same frame, so no frame is ever sent again in another form.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::dictionary::{ASKED_HASHES_MAX, Numbering, OpenPage};
use super::local::Locals;
use super::packed::{Section, Sections};
use super::plan::SpreadPlan;
use super::projection::Projection;
use super::scratch::Marked;
use crate::types::{MemoryHash, NodeId};

/// It names partitions by their places in the plan.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Annex {
    numberings: Vec<(usize, Numbering)>,
    questions: Vec<Between<Vec<MemoryHash>>>,
    /// With the numbering of `from`. `None`: its arrays lack that memory.
    answers: Vec<Between<(Numbering, Vec<Option<u32>>)>>,
}

/// From a partition of the frame's source to one of its receiver.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Between<T> {
    from: usize,
    to: usize,
    content: T,
}

impl Annex {
    /// Its hashes and numbers.
    pub fn items(&self) -> u64 {
        let questions = self.questions.iter().map(|it| it.content.len() as u64);
        let answers = self.answers.iter().map(|it| it.content.1.len() as u64);
        questions.chain(answers).sum()
    }

    /// The partitions that it speaks for.
    pub fn senders(&self) -> impl Iterator<Item = usize> {
        let numberings = self.numberings.iter().map(|(place, _)| *place);
        let questions = self.questions.iter().map(|it| it.from);
        (numberings.chain(questions)).chain(self.answers.iter().map(|it| it.from))
    }
}

/// Whether a spread that starts now would ask for a page.
pub(super) fn has_questions<A>(locals: &Locals<A>) -> bool {
    locals
        .all_arrays()
        .any(|(_, it)| !it.due_pages().is_empty())
}

/// Reads and writes the annexes of one participant.
#[derive(Default)]
pub(super) struct Annexes {
    /// For the next frame to each participant.
    next: BTreeMap<NodeId, Annex>,
    /// Of the partitions that are read from arrays.
    numberings: BTreeMap<usize, Numbering>,
    /// By the partition that has asked and the one that answers.
    asked: BTreeMap<(usize, usize), OpenPage>,
}

impl Annexes {
    /// The annex of the next frame for a participant.
    pub fn take(&mut self, node: NodeId) -> Annex {
        self.next.remove(&node).unwrap_or_default()
    }

    /// Writes the annexes of hop 1.
    pub fn begin<A>(&mut self, locals: &Locals<A>, plan: &SpreadPlan) {
        let (nodes, mut room) = (plan.nodes(), ASKED_HASHES_MAX.get());
        for (from, graph) in locals.all_arrays() {
            for node in &nodes {
                let annex = self.next.entry(*node).or_default();
                annex.numberings.push((from, graph.numbering));
            }
            for slots in graph.due_pages() {
                let Some(page) = graph.open_page(slots, room) else {
                    continue;
                };
                // A page for a partition that no longer exists is dropped.
                let to = plan.partitions.iter().position(|it| it.slots == slots);
                let Some((to, node)) = to.and_then(|to| Some((to, plan.node_at(to)?))) else {
                    continue;
                };
                room -= page.vertices.len();
                let content = page.vertices.iter().map(|it| graph.name(*it)).collect();
                let annex = self.next.entry(node).or_default();
                annex.questions.push(Between { from, to, content });
                self.asked.insert((from, to), page);
            }
        }
    }

    /// Takes in the annex of a frame from `node`.
    pub fn receive<A>(&mut self, node: NodeId, annex: &Annex, locals: &Locals<A>) {
        self.numberings.extend(annex.numberings.iter().copied());
        for question in &annex.questions {
            if let Some(graph) = locals.arrays(question.to) {
                let numbers = question.content.iter().map(|it| graph.find(*it)).collect();
                self.next.entry(node).or_default().answers.push(Between {
                    from: question.to,
                    to: question.from,
                    content: (graph.numbering, numbers),
                });
            }
        }
        for answer in &annex.answers {
            if let Some(page) = self.asked.remove(&(answer.to, answer.from))
                && let Some(graph) = locals.arrays(answer.to)
            {
                graph.close_page(&page, answer.content.0, &answer.content.1);
            }
        }
    }

    /// Moves what dictionaries can number from the amounts of a large hop into its sections. Returns how many.
    pub fn number(
        &self,
        plan: &SpreadPlan,
        (from, graph): (usize, &Projection),
        amounts: &mut Marked<'_>,
        sections: &mut Sections,
    ) -> u64 {
        let mut taken = 0;
        for (&to, &numbering) in self.numberings.iter().filter(|(to, _)| **to != from) {
            let dictionary = graph.dictionary((plan.partitions[to].slots, numbering));
            let numbered = dictionary.take(amounts);
            taken += numbered.len;
            if numbered.len > 0 {
                sections.to(to).numbered = Some(Box::new((numbering, numbered)));
            }
        }
        taken
    }

    /// Counts what a large hop has sent by hash, which brings the next page of a dictionary nearer.
    pub fn count_named(&self, plan: &SpreadPlan, graph: &Projection, sections: &[Section]) {
        for Section { to, named, .. } in sections {
            if let Some(numbering) = self.numberings.get(to).filter(|_| named.len > 0) {
                graph.count_named((plan.partitions[*to].slots, *numbering), named.len);
            }
        }
    }
}
