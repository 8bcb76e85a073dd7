//! Ranking for `search`: fuses a vector leg and a keyword leg, then follows associations from the
//! best few results.
//!
//! [`Search`] is a step machine without I/O. The caller runs the legs, answers
//! [`Search::edges_wanted`] until it is empty (at most twice), reads [`Search::candidates`], and
//! calls [`Search::finish`].
//!
//! What must hold: the result does not depend on the order of any input, so it is the same on every
//! layout; only correctly rounded arithmetic is used; no path passes through a hidden memory.

mod activation;
mod context;
pub mod conversation;
mod edges;
mod fusion;
mod ranking;
pub mod relevance;
#[cfg(test)]
mod tests;

pub use context::Shingles;
pub use ranking::Search;

use serde::{Deserialize, Serialize};

use crate::types::{MemoryHash, Metric};
use crate::walk::{StepEdge, WalkEdge};

/// What ranks the results.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Mode {
    Vector,
    Keyword,
    /// Both legs.
    Fused,
    /// Both legs, and the activation that a memory receives from the best results.
    #[default]
    Graph,
}

impl Mode {
    #[must_use]
    pub fn has_vector_leg(self) -> bool {
        self != Self::Keyword
    }

    #[must_use]
    pub fn has_keyword_leg(self) -> bool {
        self != Self::Vector
    }
}

/// How many results each leg has to find for `limit` hits.
#[must_use]
pub fn leg_size(mode: Mode, limit: usize) -> usize {
    match mode {
        Mode::Vector | Mode::Keyword => limit,
        Mode::Fused | Mode::Graph => limit.max(fusion::DEPTH),
    }
}

/// A result of one leg. A higher score is better.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Scored {
    pub memory: MemoryHash,
    pub score: f64,
}

/// Asks for the edges at a memory or a name, in both directions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EdgeAsk {
    pub vertex: MemoryHash,
    /// A direction with more edges is not followed, so a partition may stop after one more.
    pub edges_max: usize,
}

/// The answers of all partitions to one round of [`EdgeAsk`]s, in any order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EdgeAnswer {
    /// Only those whose source passes the filter.
    pub edges: Vec<WalkEdge>,
    /// The asked vertices that are memories and pass the filter.
    pub visible: Vec<MemoryHash>,
    /// Those that are memories and do not. A vertex in neither list is a name.
    pub hidden: Vec<MemoryHash>,
}

/// A candidate that exists and passes the filter.
#[derive(Clone, Debug, PartialEq)]
pub struct Found {
    pub memory: MemoryHash,
    /// Its similarity to the query. Reported if the vector leg has none, and never ranked by.
    pub vector: Option<f64>,
    /// Its BM25 score for each distinct term of the query, in one order for all candidates.
    pub terms: Vec<f64>,
}

/// A result, and why it is one.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Hit {
    pub memory: MemoryHash,
    /// The leg's score in a mode with one leg; otherwise relevance plus activation.
    pub score: f64,
    pub vector: Option<f64>,
    pub keyword: Option<f64>,
    /// The fused score of the legs, in [0, 1].
    pub relevance: f64,
    /// What it received from other results and from names in the query.
    pub activation: f64,
    /// The path that brought the most activation.
    pub path: Option<Path>,
    /// For a message, what each signal of its conversation added to its rank.
    pub signals: Vec<(&'static str, f64)>,
}

/// A result of `exp` or `ln` as a multiple of 2^-20, which hides that they differ between platforms.
fn rounded(value: f64) -> f64 {
    const SCALE: f64 = (1 << 20) as f64;
    (value * SCALE).round() / SCALE
}

/// One or two associations that lead to a hit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Path {
    /// A seed, or a name in the query.
    pub start: MemoryHash,
    pub steps: Vec<PathStep>,
}

/// An association of a [`Path`], and the memory or name that it leads to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PathStep {
    pub to: MemoryHash,
    pub edge: StepEdge,
}

/// A distance as a score: greater is nearer.
#[must_use]
pub fn score(metric: Metric, distance: f32) -> f64 {
    let distance = f64::from(distance);
    match metric {
        Metric::Cosine => 1.0 - distance,
        Metric::Dot | Metric::L2 => 0.0 - distance,
    }
}
