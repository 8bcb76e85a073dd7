//! The end of a search by codes of four bits: the slots that may be among the nearest, given the error of their codes,
//! are scored with their full vectors. So a query reads as many vectors as its neighbours are close to each other.

use std::collections::BinaryHeap;

use super::graph::Graph;
use super::nibbles::{NibbleProbe, Nibbles};
use super::order::Scored;
use super::search::Ask;
use crate::kernel::{Distance, Row};

/// Standard deviations by which an estimate may be off. A walk misses more for other reasons. A scan stands for an exact
/// answer: it loses three in ten million of the slots that are just near enough.
pub(super) const WALK_DEVIATIONS: f32 = 2.5;
pub(super) const SCAN_DEVIATIONS: f32 = 5.0;

const ANY_DISTANCE: Distance = Distance(f32::INFINITY);

pub(super) struct Shortlist<'a> {
    nibbles: &'a Nibbles,
    probe: NibbleProbe<'a>,
    limit: usize,
    deviations: f32,
    /// With their estimated distances.
    candidates: Vec<Scored>,
    /// The `limit` least distances that candidates cannot exceed.
    bounds: Least<Distance>,
}

/// The least so many values.
struct Least<T> {
    values: BinaryHeap<T>,
    count: usize,
}

impl<T: Ord + Copy> Least<T> {
    fn new(count: usize) -> Self {
        let values = BinaryHeap::new();
        Self { values, count }
    }

    /// `None` while there is room.
    #[inline]
    fn worst(&self) -> Option<T> {
        (self.values.peek().copied()).filter(|_| self.values.len() == self.count)
    }

    fn offer(&mut self, value: T) {
        if self.values.len() < self.count {
            self.values.push(value);
        } else if let Some(mut worst) = self.values.peek_mut().filter(|worst| value < **worst) {
            *worst = value;
        }
    }
}

impl<'a> Shortlist<'a> {
    pub(super) fn new(
        nibbles: &'a Nibbles,
        probe: NibbleProbe<'a>,
        limit: usize,
        deviations: f32,
    ) -> Self {
        Self {
            nibbles,
            probe,
            limit,
            deviations,
            candidates: Vec::new(),
            bounds: Least::new(limit),
        }
    }

    #[inline]
    fn margin(&self, slot: u32, within: Distance) -> f32 {
        self.deviations * self.nibbles.deviation(&self.probe, slot, within)
    }

    /// An estimate that has overflowed rules nothing out.
    #[inline]
    fn is_beyond(&self, found: Scored, bound: Distance) -> bool {
        let estimate = found.distance().0;
        estimate > bound.0
            && estimate.is_finite()
            && estimate - self.margin(found.slot(), bound) > bound.0
    }

    /// Asks `confirm` only about a slot that is near enough.
    #[inline]
    pub(super) fn offer(&mut self, found: Scored, confirm: impl FnOnce() -> bool) {
        let is_beyond = |bound| self.is_beyond(found, bound);
        if self.bounds.worst().is_some_and(is_beyond) || !confirm() {
            return;
        }
        let most = found.distance().0 + self.margin(found.slot(), ANY_DISTANCE);
        self.bounds.offer(match most.is_finite() {
            true => Distance(most),
            false => ANY_DISTANCE,
        });
        self.candidates.push(found);
    }

    /// The nearest by their full vectors, in order. What storage does not give keeps its estimate.
    pub(super) fn finish(mut self, graph: &Graph, ask: Ask<'_>, row: &[f32]) -> Vec<Scored> {
        self.candidates.sort_unstable();
        let (mut nearest, mut other) = (Least::<Scored>::new(self.limit), Row::empty());
        for found in &self.candidates {
            let is_beyond = |worst: Scored| self.is_beyond(*found, worst.distance());
            if nearest.worst().is_some_and(is_beyond) {
                continue;
            }
            let distance =
                (ask.stored)(graph.id(found.slot())).map_or(found.distance(), |stored| {
                    other.set(&stored);
                    graph.vectors.distance(row, &other)
                });
            nearest.offer(Scored::new(distance, found.slot()));
        }
        nearest.values.into_sorted_vec()
    }
}
