//! The rules of activation, in the order in which they apply (docs/internals/protocols/spread.md).
//!
//! Every kind of spread calls these functions. The kinds differ only in where they keep amounts, how
//! they fetch edges and how they schedule hops. The arithmetic of one share is in [`super::split`].
//!
//! The caller prunes memories that do not exist or do not pass the filter.

use std::cmp::Ordering;

use super::OutEdge;
use super::parameters::{Normalization, SpreadParameters};
use super::split::Split;
use crate::types::{Relation, Unit};

impl SpreadParameters {
    /// Threshold, then revisit factor: what counts of all that `arrived` at a memory in one hop.
    /// `None` if it is pruned.
    #[inline]
    pub(super) fn counted(&self, arrived: u64, has_counted_before: bool) -> Option<u64> {
        if arrived < self.threshold {
            return None;
        }
        let amount = match has_counted_before {
            true => ((u128::from(arrived) * u128::from(self.revisit.bits())) >> 32) as u64,
            false => arrived,
        };
        (amount > 0).then_some(amount)
    }

    /// Hop limit and refractory rule. `last_sent` is the last hop in which the memory sent a share.
    #[inline]
    pub(super) fn may_send(&self, hop: u32, last_sent: Option<u32>) -> bool {
        hop < self.hops && last_sent.is_none_or(|sent| hop - sent > self.refractory_hops)
    }

    /// Relation filter and factor: the weight that counts, or `None` if the edge is not followed.
    pub(super) fn effective_weight(&self, relation: &Relation, weight: Unit) -> Option<Unit> {
        let followed = self.relations.as_ref();
        if followed.is_some_and(|followed| !relation.is_among(followed)) {
            return None;
        }
        let factor = (self.relation_factors.get(relation))
            .or_else(|| self.relation_factors.get(&relation.first_of_type()?));
        Some(factor.map_or(weight, |factor| weight.times(*factor)))
    }

    /// Decay, normalization and fan limit: replaces the effective weights of one memory's followed edges
    /// by their shares of `amount`, and removes the edges that carry nothing. `tie_break` must order
    /// edges by target hash, then relation.
    ///
    /// Returns whether any edge had weight.
    #[inline]
    pub(super) fn divide<E>(
        &self,
        amount: u64,
        edges: &mut Vec<(u64, E)>,
        tie_break: impl Fn(&E, &E) -> Ordering,
    ) -> bool {
        let sum = edges.iter().map(|(weight, _)| u128::from(*weight)).sum();
        let split = Split::new(amount, self.decay, sum, self.normalization);
        edges.retain_mut(|(value, _)| {
            *value = split.share_of(*value);
            *value > 0
        });
        if let Some(limit) = self.fan_limit.map(|limit| limit as usize)
            && edges.len() > limit
        {
            edges.select_nth_unstable_by(limit, |(left, a), (right, b)| {
                right.cmp(left).then_with(|| tie_break(a, b))
            });
            edges.truncate(limit);
        }
        sum > 0
    }

    /// The shares of `amount` that travel over a memory's edges; `None` if no followed edge has weight.
    pub(super) fn shares<'a>(
        &self,
        amount: u64,
        edges: &'a [OutEdge],
    ) -> Option<Vec<(u64, &'a OutEdge)>> {
        let followed = edges.iter().filter_map(|edge| {
            let weight = self.effective_weight(&edge.relation, edge.weight)?;
            Some((weight.bits(), edge))
        });
        let mut shares = followed.collect();
        let tie_break = |a: &&OutEdge, b: &&OutEdge| (a.to, &a.relation).cmp(&(b.to, &b.relation));
        self.divide(amount, &mut shares, tie_break)
            .then_some(shares)
    }

    /// Whether no further hop may be processed.
    pub(super) fn is_exhausted(&self, activated: u64) -> bool {
        activated > self.activated_max as u64
    }

    /// Whether [`Self::effective_weight`] leaves every edge as it is.
    pub(super) fn ignores_relations(&self) -> bool {
        self.relations.is_none() && self.relation_factors.is_empty()
    }

    /// Whether [`Self::divide`] gives every edge its share, so that shares can be sent one by one.
    pub(super) fn sends_whole_fan(&self) -> bool {
        self.fan_limit.is_none()
    }

    /// The first rule that rules out `async` mode and an error bound.
    pub(super) fn nonlinear_rule(&self) -> Option<&'static str> {
        let is_unnormalized = self.normalization != Normalization::Fan;
        let rules = [
            (is_unnormalized, "spreading without normalization"),
            (self.threshold > 0, "a threshold"),
            (self.revisit != Unit::ONE, "a revisit factor"),
            (self.refractory_hops > 0, "a refractory period"),
            (self.fan_limit.is_some(), "a fan limit"),
        ];
        let mut rules = rules.into_iter();
        rules.find_map(|(applies, name)| applies.then_some(name))
    }
}
