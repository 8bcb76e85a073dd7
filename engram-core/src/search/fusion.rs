//! Fuses the two legs by min-max scores, with equal weights.

use std::collections::BTreeMap;

use super::Scored;
use crate::types::MemoryHash;

/// The rank whose score counts as zero. It is fixed, so that relevance does not depend on the limit.
pub(super) const DEPTH: usize = 32;

/// What the legs say about one memory.
#[derive(Clone, Copy, Debug)]
pub(super) struct Fused {
    pub vector: Option<f64>,
    pub keyword: Option<f64>,
    /// 1 for the best memory.
    pub relevance: f64,
    /// The better of its ranks in the legs, which orders memories of equal score.
    pub rank: usize,
}

impl Fused {
    /// A memory that neither leg found.
    pub const ABSENT: Self = Self {
        vector: None,
        keyword: None,
        relevance: 0.0,
        rank: usize::MAX,
    };
}

/// The best `size` of a leg, best first.
pub(super) fn best(mut leg: Vec<Scored>, size: usize) -> Vec<Scored> {
    leg.retain(|scored| scored.score.is_finite());
    leg.sort_by(|one, other| {
        other
            .score
            .total_cmp(&one.score)
            .then(one.memory.cmp(&other.memory))
    });
    leg.truncate(size);
    leg
}

/// Both legs are sorted, best first.
pub(super) fn fuse(vector: &[Scored], keyword: &[Scored]) -> BTreeMap<MemoryHash, Fused> {
    let mut all = BTreeMap::new();
    let last = vector.iter().take(DEPTH).next_back();
    let floor = last.map_or(0.0, |last| last.score);
    add_leg(&mut all, vector, floor, |fused| &mut fused.vector);
    // A short keyword leg holds every match, and all other memories score 0.
    let floor = keyword.get(DEPTH - 1).map_or(0.0, |last| last.score);
    add_leg(&mut all, keyword, floor, |fused| &mut fused.keyword);

    let top = all
        .values()
        .map(|fused| fused.relevance)
        .fold(1.0, f64::max);
    for fused in all.values_mut() {
        fused.relevance /= top;
    }
    all
}

fn add_leg(
    all: &mut BTreeMap<MemoryHash, Fused>,
    leg: &[Scored],
    floor: f64,
    field: impl Fn(&mut Fused) -> &mut Option<f64>,
) {
    for (rank, scored) in leg.iter().enumerate() {
        let fused = all.entry(scored.memory).or_insert(Fused::ABSENT);
        *field(fused) = Some(scored.score);
        fused.rank = fused.rank.min(rank);
        if scored.score >= leg[0].score {
            fused.relevance += 1.0;
        } else if scored.score > floor {
            fused.relevance += (scored.score - floor) / (leg[0].score - floor);
        }
    }
}
