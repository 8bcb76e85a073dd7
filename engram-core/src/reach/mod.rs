//! The reachability index: whether any path leads from one memory to another.
//!
//! Memories that reach each other form one component, and components form a graph without cycles.
//! Labels on the components decide most questions at once. For the rest, a search in memory skips each
//! component whose labels rule the target out. The index is a function of one state, and exact for it.

mod components;
#[cfg(test)]
mod tests;

use roaring::RoaringBitmap;
use serde::{Deserialize, Serialize};

use self::components::{Graph, components};
use crate::types::MemoryHash;

/// Components with the most edges, for each of which all others know whether they reach it.
const LANDMARKS: usize = u64::BITS as usize;

/// Memories of one partition and their out-edges.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct GraphPage {
    pub memories: Vec<MemoryHash>,
    /// Source and target.
    pub edges: Vec<(MemoryHash, MemoryHash)>,
    /// The memory behind which the next page begins.
    pub next: Option<MemoryHash>,
}

/// What a component reaches, or what reaches it, itself included.
#[derive(Clone, Copy, Default)]
struct Label {
    landmarks: u64,
    /// A Bloom filter of the components.
    others: [u64; 3],
}

impl Label {
    fn join(&mut self, other: Self) {
        self.landmarks |= other.landmarks;
        (0..3).for_each(|word| self.others[word] |= other.others[word]);
    }

    fn contains(self, other: Self) -> bool {
        let has_word = |word: usize| other.others[word] & !self.others[word] == 0;
        other.landmarks & !self.landmarks == 0 && (0..3).all(has_word)
    }
}

pub struct ReachIndex {
    /// Ascending.
    memories: Vec<MemoryHash>,
    /// For each memory. Every edge leads to a component with a lower number.
    components: Vec<u32>,
    condensed: Graph,
    below: Vec<Label>,
    above: Vec<Label>,
}

/// A memory in the index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Component(u32);

impl ReachIndex {
    /// Of all pages of a state. Edges whose target is no memory are left out.
    #[must_use]
    pub fn build(pages: Vec<GraphPage>) -> Self {
        let mut memories =
            Vec::from_iter(pages.iter().flat_map(|page| page.memories.iter().copied()));
        memories.sort_unstable();
        let number = |hash| {
            memories
                .binary_search(&hash)
                .ok()
                .map(|number| number as u32)
        };
        let edges = pages.into_iter().flat_map(|page| page.edges);
        let edges = Vec::from_iter(edges.filter_map(|(from, to)| number(from).zip(number(to))));
        let (components, count) = components(&Graph::of(memories.len(), edges.clone()));
        let between = edges
            .into_iter()
            .map(|(from, to)| (components[from as usize], components[to as usize]));
        let condensed = Graph::of(count, between.filter(|(from, to)| from != to).collect());
        let (mut below, mut above) = (own_labels(&condensed), own_labels(&condensed));
        for from in 0..count {
            for to in condensed.targets(from as u32) {
                let label = below[*to as usize];
                below[from].join(label);
            }
        }
        for from in (0..count).rev() {
            let label = above[from];
            (condensed.targets(from as u32).iter()).for_each(|to| above[*to as usize].join(label));
        }
        Self {
            memories,
            components,
            condensed,
            below,
            above,
        }
    }

    /// `None` if there is no such memory.
    #[must_use]
    pub fn find(&self, memory: MemoryHash) -> Option<Component> {
        let number = self.memories.binary_search(&memory).ok()?;
        Some(Component(self.components[number]))
    }

    /// The answer, if the labels alone give it.
    #[must_use]
    pub fn decide(&self, Component(from): Component, Component(to): Component) -> Option<bool> {
        let (below, above) = (&self.below, &self.above);
        let (from, to) = (from as usize, to as usize);
        if from == to || below[from].landmarks & above[to].landmarks != 0 {
            return Some(true);
        }
        let may_reach =
            from > to && below[from].contains(below[to]) && above[to].contains(above[from]);
        (!may_reach).then_some(false)
    }

    /// Every memory reaches itself.
    #[must_use]
    pub fn reaches(&self, from: Component, to: Component) -> bool {
        let (mut open, mut met) = (vec![from.0], RoaringBitmap::new());
        while let Some(next) = open.pop() {
            match self.decide(Component(next), to) {
                Some(true) => return true,
                Some(false) => {}
                None => open.extend(
                    self.condensed
                        .targets(next)
                        .iter()
                        .filter(|it| met.insert(**it)),
                ),
            }
        }
        false
    }

    #[must_use]
    pub fn bytes(&self) -> usize {
        let memories = size_of_val(&self.memories[..]) + size_of_val(&self.components[..]);
        memories + 2 * size_of_val(&self.below[..]) + self.condensed.bytes()
    }
}

fn own_labels(condensed: &Graph) -> Vec<Label> {
    let count = condensed.vertices();
    let mut labels = vec![Label::default(); count];
    let mut sources = vec![0_u64; count];
    for (number, label) in labels.iter_mut().enumerate() {
        // Near numbers tend to reach the same components, so they share a bit and the filters stay sparse.
        let bit = (number * 1_920 / count) % 192;
        label.others[bit / 64] = 1 << (bit % 64);
        (condensed.targets(number as u32).iter()).for_each(|to| sources[*to as usize] += 1);
    }
    let paths = |number: &usize| {
        (sources[*number] + 1) * (condensed.targets(*number as u32).len() as u64 + 1)
    };
    let mut ranked = Vec::from_iter(0..count);
    ranked.sort_by_cached_key(|number| std::cmp::Reverse(paths(number)));
    for (bit, number) in ranked.into_iter().take(LANDMARKS).enumerate() {
        labels[number].landmarks = 1 << bit;
    }
    labels
}
