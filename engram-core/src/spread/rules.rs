//! The rules of activation, in the order in which they apply (docs/internals/protocols/spread.md).
//!
//! The [kernel](super::engine) calls these functions. The arithmetic of one share is in [`super::split`].
//!
//! The caller prunes memories that do not exist or do not pass the filter.

use std::cmp::Ordering;

use super::parameters::{Normalization, SpreadParameters};
use super::split::Split;
use super::wire::ReportEnd;
use crate::types::{Relation, Unit};

/// Why `async` does not take these rules.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("async mode supports only linear rules, which excludes {rule}; use exact mode")]
pub struct NotLinear {
    pub rule: &'static str,
}

/// # Errors
/// The first rule that is not linear, or needs whole hops.
pub fn check_rules(parameters: &SpreadParameters) -> Result<(), NotLinear> {
    let paths = parameters.explain.then_some("explaining paths");
    match parameters.nonlinear_rule().or(paths) {
        Some(rule) => Err(NotLinear { rule }),
        None => Ok(()),
    }
}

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
    #[inline]
    pub(super) fn effective_weight(&self, relation: &Relation, weight: Unit) -> Option<Unit> {
        if self.ignores_relations() {
            return Some(weight);
        }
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
    #[inline]
    pub(super) fn divide<E>(
        &self,
        amount: u64,
        edges: &mut Vec<(u64, E)>,
        tie_break: impl Fn(&E, &E) -> Ordering,
    ) {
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
    }

    /// Whether no further hop may be processed.
    pub(super) fn is_exhausted(&self, activated: u64) -> bool {
        activated > self.activated_max as u64
    }

    /// How a spread ends after `hop`, if it does. `emitted` counts the arrivals of the next hop.
    pub(super) fn end_after(&self, hop: u32, emitted: u64, activated: u64) -> Option<ReportEnd> {
        if emitted == 0 {
            return Some(ReportEnd::Complete);
        }
        (self.is_exhausted(activated)).then_some(ReportEnd::TooManyActivated { hop })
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
