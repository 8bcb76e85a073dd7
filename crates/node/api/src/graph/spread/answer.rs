//! From what the engine answers to what the client gets.

use std::collections::BTreeMap;

use engram_core::spread::{
    Accounting, Activated, Finished, HopStats, ONE, PathStep, Rank, SpreadOutcome,
};
use engram_core::types::{MemoryHash, MemoryId, PartitionId};
use engram_proto::v1::{self, neighbors_request::Direction};

use crate::base::token::Positions;

/// Cells of missing activation that an answer lists.
const CELLS_MAX: usize = 1_024;

fn in_ones(amount: u128) -> f64 {
    amount as f64 / ONE as f64
}

/// As [`in_ones`], never less than it is: what is between two numbers of a float counts as the greater.
fn in_ones_at_least(amount: u128) -> f64 {
    let nearest = amount as f64;
    let at_least = match (nearest as u128) < amount {
        true => nearest.next_up(),
        false => nearest,
    };
    at_least / ONE as f64
}

pub fn hop(stats: &HopStats, attempt: u32) -> v1::HopDone {
    v1::HopDone {
        hop: stats.hop,
        active_memories: stats.active,
        edges_followed: stats.edges_followed,
        attempt,
    }
}

/// `ids` names the seeds. What it rests on is added to `positions`; their token is not set yet.
pub fn result(
    finished: Finished,
    ids: &BTreeMap<MemoryHash, MemoryId>,
    attempt: u32,
    positions: &mut Positions,
) -> v1::SpreadResult {
    let Finished {
        outcome,
        pinned,
        accounting,
        ranking,
        excluded,
        ..
    } = finished;
    let SpreadOutcome {
        activated,
        activated_total,
        edges_followed,
        missing_seeds,
        hops,
    } = outcome;
    pinned
        .iter()
        .for_each(|(partition, position)| positions.note(*partition, position));
    let missing_seeds = missing_seeds.iter().filter_map(|hash| ids.get(hash));
    let ranks = ranking.into_iter();
    v1::SpreadResult {
        activated: activated
            .into_iter()
            .zip(ranks)
            .map(api_activated)
            .collect(),
        activated_total,
        edges_followed,
        missing_seeds: missing_seeds.map(|id| id.as_str().to_owned()).collect(),
        token: None,
        reinforced: 0,
        refractory: 0,
        hops: hops.iter().map(|stats| hop(stats, attempt)).collect(),
        accounting: Some(api_accounting(&accounting, &excluded, attempt)),
        hybrid: None,
        direction: Direction::Unspecified.into(),
    }
}

fn api_activated((activated, rank): (Activated, Rank)) -> v1::Activated {
    let step = |step: PathStep| v1::PathStep {
        id: step.id.into(),
        relation: step
            .relation
            .map(|name| name.as_str().to_owned())
            .unwrap_or_default(),
        share: step.share,
    };
    v1::Activated {
        id: activated.id.into(),
        activation: activated.total,
        score: in_ones(u128::from(activated.total)),
        path: activated.path.into_iter().map(step).collect(),
        activation_at_most: rank.at_most,
        certain_before_next: rank.is_before_next,
        similarity: None,
        combined: None,
        memory: None,
        path_reversed: Vec::new(),
    }
}

fn api_accounting(
    accounting: &Accounting,
    excluded: &[PartitionId],
    attempts: u32,
) -> v1::SpreadAccounting {
    let cells = accounting.missing.iter().take(CELLS_MAX);
    let cells = cells.map(|(cell, amount)| v1::MissingActivation {
        from_partition: cell.from.map(|from| from.0),
        to_partition: cell.to.0,
        remaining_hops: cell.remaining,
        activation: in_ones(*amount),
    });
    let lost_share = accounting.lost_share();
    let pruned = accounting.pruned.values();
    let bound = accounting.bound.as_ref();
    v1::SpreadAccounting {
        confidence: 1.0 - lost_share,
        lost_share,
        injected: in_ones(accounting.injected),
        missing: in_ones(accounting.missing_total()),
        cells: cells.collect(),
        excluded_partitions: excluded.iter().map(|partition| partition.0).collect(),
        error_bound: bound.map(|bound| in_ones_at_least(bound.total)),
        error_bound_per_memory: bound.map(|bound| in_ones_at_least(bound.of_any())),
        pruned: in_ones(pruned.fold(0, |sum, amount| sum.saturating_add(*amount))),
        attempts,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bound_is_never_rounded_down() {
        let one = u128::from(ONE);
        assert_eq!(in_ones_at_least(3 * one), 3.0);
        for amount in [(1 << 53) + 1, (1 << 60) + 1, u128::from(u64::MAX) - 1] {
            let stated = in_ones_at_least(amount) * ONE as f64;
            assert!(stated as u128 >= amount, "{amount}: {stated}");
        }
    }
}
