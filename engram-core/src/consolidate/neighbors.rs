//! Candidate pairs of similar rows in O(n log n), from a forest of balanced projection trees.
//!
//! A tree halves the rows along the line between two sampled means until a leaf is small enough to
//! compare all of its pairs. All sampling is seeded, so the pairs depend only on the rows and their order.

use std::cmp::Reverse;

use crate::kernel::{Kernel, Row};

const TREES: u64 = 4;
const LEAF_ROWS: usize = 128;
/// Pairs that are kept for one row.
const NEIGHBORS: usize = 8;
/// Rows from which the direction of a split is estimated, and the iterations of 2-means on them.
const SAMPLE_ROWS: usize = 32;
const SAMPLE_ITERATIONS: usize = 2;

/// Two rows and their positive dot product. The most similar pair is the greatest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Pair {
    /// Positive floats are ordered like their bits.
    bits: u32,
    /// Preferring near row numbers links equal rows as a chain. A star would stall at a full hub.
    gap: Reverse<u32>,
    first: u32,
}

impl Pair {
    pub fn new(one: u32, other: u32, similarity: f32) -> Self {
        Self {
            bits: similarity.to_bits(),
            gap: Reverse(one.abs_diff(other)),
            first: one.min(other),
        }
    }

    pub fn rows(self) -> (u32, u32) {
        (self.first, self.first + self.gap.0)
    }

    pub fn similarity(self) -> f32 {
        f32::from_bits(self.bits)
    }
}

pub(super) struct Forest<'a, F> {
    pub kernel: Kernel,
    pub rows: &'a [Row],
    /// Least similarity of a pair; positive.
    pub threshold: f32,
    pub may_pair: F,
}

impl<F: Fn(u32, u32) -> bool> Forest<'_, F> {
    /// The best pairs that were found for each of these ascending rows, without repetitions.
    pub fn pairs(&self, numbers: &[u32], seed: u64) -> Vec<Pair> {
        let mut best = vec![Vec::new(); self.rows.len()];
        let leaves = numbers.len().div_ceil(LEAF_ROWS);
        for tree in 0..if leaves > 1 { TREES } else { 1 } {
            self.descend(numbers, leaves, mix(seed * TREES + tree), &mut best);
        }
        let mut pairs = best.concat();
        pairs.sort_unstable();
        pairs.dedup();
        pairs
    }

    fn row(&self, number: u32) -> &[f32] {
        &self.rows[number as usize]
    }

    fn descend(&self, numbers: &[u32], leaves: usize, seed: u64, best: &mut [Vec<Pair>]) {
        if leaves <= 1 {
            return self.compare_all(numbers, best);
        }
        let direction = self.direction(numbers, seed);
        let key = |number: &u32| {
            let along = self.kernel.dot(&direction, self.row(*number));
            (along, mix(seed ^ u64::from(*number)))
        };
        let order = |a: &(f32, u64), b: &(f32, u64)| a.0.total_cmp(&b.0).then(a.1.cmp(&b.1));
        let keys = Vec::from_iter(numbers.iter().map(key));
        let left_leaves = leaves / 2;
        let place = numbers.len() * left_leaves / leaves;
        let pivot = *keys.clone().select_nth_unstable_by(place, order).1;
        let (mut left, mut right) = (Vec::new(), Vec::new());
        for (number, key) in numbers.iter().zip(&keys) {
            match order(key, &pivot).is_lt() {
                true => left.push(*number),
                false => right.push(*number),
            }
        }
        self.descend(&left, left_leaves, mix(seed ^ 1), best);
        self.descend(&right, leaves - left_leaves, mix(seed ^ 2), best);
    }

    fn direction(&self, numbers: &[u32], seed: u64) -> Row {
        let drawn = |draw: usize| mix(seed.wrapping_add(draw as u64)) % numbers.len() as u64;
        let sample = (0..SAMPLE_ROWS).map(|draw| self.row(numbers[drawn(draw) as usize]));
        let sample = Vec::from_iter(sample);
        let mut direction = Row::new(sample[0]);
        add(&mut direction, sample[1], -1.0);
        for _ in 0..SAMPLE_ITERATIONS {
            let along = |row: &&[f32]| self.kernel.dot(&direction, row);
            let mut sorted = Vec::from_iter(sample.iter().map(|row| (along(row), *row)));
            sorted.sort_by(|one, other| one.0.total_cmp(&other.0));
            direction.fill(0.0);
            for (place, (_, row)) in sorted.into_iter().enumerate() {
                let sign = if place < SAMPLE_ROWS / 2 { -1.0 } else { 1.0 };
                add(&mut direction, row, sign);
            }
        }
        direction
    }

    fn compare_all(&self, numbers: &[u32], best: &mut [Vec<Pair>]) {
        for (place, &one) in numbers.iter().enumerate() {
            for &other in &numbers[..place] {
                let similarity = self.kernel.dot(self.row(one), self.row(other));
                if similarity >= self.threshold && (self.may_pair)(one, other) {
                    let pair = Pair::new(one, other, similarity);
                    offer(&mut best[one as usize], pair);
                    offer(&mut best[other as usize], pair);
                }
            }
        }
    }
}

/// `best` is in descending order.
fn offer(best: &mut Vec<Pair>, pair: Pair) {
    if let Err(place @ ..NEIGHBORS) = best.binary_search_by(|held| pair.cmp(held)) {
        best.truncate(NEIGHBORS - 1);
        best.insert(place, pair);
    }
}

fn add(sum: &mut [f32], row: &[f32], factor: f32) {
    for (sum, component) in sum.iter_mut().zip(row) {
        *sum += factor * component;
    }
}

/// The output function of SplitMix64, a bijection.
pub(super) fn mix(seed: u64) -> u64 {
    let mut bits = seed.wrapping_add(0x9e37_79b9_7f4a_7c15);
    bits = (bits ^ bits >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    bits = (bits ^ bits >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
    bits ^ bits >> 31
}
