//! The end of a search by codes of four bits: the slots that may be among the nearest, given the error of their codes,
//! are scored with their full vectors. So a query reads as many vectors as its neighbours are close to each other.

use std::collections::BinaryHeap;

use super::nibbles::{NibbleProbe, Nibbles, Terms};
use super::order::Scored;
use crate::kernel::Distance;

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
    candidates: Vec<(Scored, Terms)>,
    /// The `limit` least distances that candidates cannot exceed.
    bounds: Least<Distance>,
}

/// The least so many values.
pub(super) struct Least<T> {
    values: BinaryHeap<T>,
    count: usize,
}

impl<T: Ord + Copy> Least<T> {
    pub(super) fn new(count: usize) -> Self {
        let values = BinaryHeap::new();
        Self { values, count }
    }

    /// `None` while there is room.
    #[inline]
    fn worst(&self) -> Option<T> {
        (self.values.peek().copied()).filter(|_| self.values.len() == self.count)
    }

    pub(super) fn into_sorted(self) -> Vec<T> {
        self.values.into_sorted_vec()
    }

    pub(super) fn offer(&mut self, value: T) {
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
    fn margin(&self, terms: Terms, within: Distance) -> f32 {
        self.deviations * self.nibbles.deviation(&self.probe, terms, within)
    }

    /// An estimate that has overflowed rules nothing out.
    #[inline]
    fn is_beyond(&self, (found, terms): (Scored, Terms), bound: Distance) -> bool {
        let estimate = found.distance().0;
        estimate > bound.0 && estimate.is_finite() && estimate - self.margin(terms, bound) > bound.0
    }

    /// Asks `confirm` only about a slot that is near enough.
    #[inline]
    pub(super) fn offer(&mut self, found: Scored, confirm: impl FnOnce() -> bool) {
        self.offer_row((found, self.nibbles.terms(found.slot())), confirm);
    }

    /// As [`Self::offer`], for a slot whose codes are stored elsewhere.
    #[inline]
    pub(super) fn offer_row(&mut self, found: (Scored, Terms), confirm: impl FnOnce() -> bool) {
        let is_beyond = |bound| self.is_beyond(found, bound);
        if self.bounds.worst().is_some_and(is_beyond) || !confirm() {
            return;
        }
        let most = found.0.distance().0 + self.margin(found.1, ANY_DISTANCE);
        self.bounds.offer(match most.is_finite() {
            true => Distance(most),
            false => ANY_DISTANCE,
        });
        self.candidates.push(found);
    }

    /// The nearest by their full vectors, in order. A slot without an `exact` distance keeps its estimate.
    pub(super) fn finish(&mut self, mut exact: impl FnMut(u32) -> Option<Distance>) -> Vec<Scored> {
        self.candidates.sort_unstable_by_key(|(found, _)| *found);
        let mut nearest = Least::<Scored>::new(self.limit);
        for candidate @ (found, _) in &self.candidates {
            let is_beyond = |worst: Scored| self.is_beyond(*candidate, worst.distance());
            if !nearest.worst().is_some_and(is_beyond) {
                let distance = exact(found.slot()).unwrap_or(found.distance());
                nearest.offer(Scored::new(distance, found.slot()));
            }
        }
        nearest.into_sorted()
    }
}
