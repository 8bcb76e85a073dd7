//! Average-linkage agglomerative clustering over candidate pairs.
//!
//! A cluster is held as the mean of its unit vectors, because the dot product of two such means is
//! the mean cosine between the clusters. So each merge is checked exactly; only the search for
//! candidates is approximate.

use std::collections::BinaryHeap;

use super::neighbors::{Forest, Pair};
use crate::kernel::{Kernel, Row};
use crate::limits::SEMANTIC_EPISODES_MAX;
use crate::types::Unit;

/// Searches for candidates. A later one finds the clusters whose rows had only each other as neighbours.
const ROUNDS: u64 = 3;
/// Rounding must not keep equal vectors apart at a similarity of 1.
const TOLERANCE: f32 = 1e-5;

/// Groups unit vectors of equal length. Returns the ascending row numbers of each group of two or
/// more, ordered by their first.
///
/// The first rows stand for existing groups of the sizes in `anchors`. Other rows can join them, but
/// they never merge with each other.
#[must_use]
pub fn group(rows: Vec<Row>, anchors: &[usize], similarity: Unit) -> Vec<Vec<usize>> {
    let mut sizes = anchors.to_vec();
    sizes.resize(rows.len(), 1);
    let mut clusters = Clusters {
        kernel: Kernel::detect(),
        threshold: (similarity.to_f64() as f32 - TOLERANCE).max(TOLERANCE),
        anchors: anchors.len() as u32,
        parents: (0..rows.len() as u32).collect(),
        means: rows,
        sizes,
    };
    for round in 0..ROUNDS {
        let pairs = clusters.candidates(round);
        if pairs.is_empty() {
            break;
        }
        clusters.merge_best_first(pairs.into());
    }
    let mut groups = vec![Vec::new(); clusters.parents.len()];
    for row in 0..groups.len() {
        groups[clusters.root(row as u32) as usize].push(row);
    }
    groups.retain(|rows| rows.len() > 1);
    groups
}

/// A union-find forest in which the root is a cluster's first row.
struct Clusters {
    kernel: Kernel,
    threshold: f32,
    anchors: u32,
    parents: Vec<u32>,
    /// Like `sizes`, valid for roots.
    means: Vec<Row>,
    sizes: Vec<usize>,
}

impl Clusters {
    fn root(&mut self, mut row: u32) -> u32 {
        while self.parents[row as usize] != row {
            let above = self.parents[self.parents[row as usize] as usize];
            self.parents[row as usize] = above;
            row = above;
        }
        row
    }

    fn may_merge(&self, one: u32, other: u32) -> bool {
        one != other
            && one.max(other) >= self.anchors
            && self.sizes[one as usize] + self.sizes[other as usize] <= SEMANTIC_EPISODES_MAX
    }

    fn candidates(&self, round: u64) -> Vec<Pair> {
        let roots = (0..).zip(&self.parents).filter(|(row, up)| row == *up);
        let forest = Forest {
            kernel: self.kernel,
            rows: &self.means,
            threshold: self.threshold,
            may_pair: |one, other| self.may_merge(one, other),
        };
        forest.pairs(&Vec::from_iter(roots.map(|(row, _)| row)), round)
    }

    fn merge_best_first(&mut self, mut pairs: BinaryHeap<Pair>) {
        while let Some(pair) = pairs.pop() {
            let (one, other) = pair.rows();
            let (one, other) = (self.root(one), self.root(other));
            if pairs.peek() == Some(&pair) || !self.may_merge(one, other) {
                continue;
            }
            let (first, second) = (one.min(other) as usize, one.max(other) as usize);
            let similarity = self.kernel.dot(&self.means[first], &self.means[second]);
            if similarity >= pair.similarity() {
                self.merge(first, second);
            } else if similarity >= self.threshold {
                // Earlier merges have moved them apart, so other pairs may come first.
                pairs.push(Pair::new(one, other, similarity));
            }
        }
    }

    fn merge(&mut self, first: usize, second: usize) {
        self.parents[second] = first as u32;
        self.sizes[first] += self.sizes[second];
        let share = self.sizes[second] as f32 / self.sizes[first] as f32;
        let joining = std::mem::take(&mut self.means[second]);
        for (mean, component) in self.means[first].iter_mut().zip(joining.iter()) {
            *mean += share * (component - *mean);
        }
    }
}
