//! What an edge is worth to a reader: log state joined with the overlay, then one division.

use std::collections::BTreeSet;

use super::EdgeValue;
use super::state::{Base, Contribution, EdgeState, contribution_of};
use crate::command::{EdgeChange, EvidenceSums, OverlayDelta};
use crate::types::{Dot, EdgeContext, SortedMap};

impl EdgeState {
    /// What the log alone makes visible.
    #[must_use]
    pub fn value(&self) -> EdgeValue {
        visible(Some(self), &[], &EdgeContext::default())
    }
}

/// The edge as a reader of this replica sees it: `log` joined with the edge's `overlay` deltas
/// (any order, doubles allowed), each request counted once. Deltas that `log_context` covers are
/// in `log` already, or were removed there, and are passed over.
#[must_use]
pub fn visible(
    log: Option<&EdgeState>,
    overlay: &[OverlayDelta],
    log_context: &EdgeContext,
) -> EdgeValue {
    let log_base = log.and_then(EdgeState::base);
    if overlay.is_empty() {
        let empty = SortedMap::default();
        return count_once(
            log.map_or(&empty, |log| &log.contributions).values(),
            log_base,
        );
    }
    let fresh = || {
        overlay
            .iter()
            .filter(|delta| !log_context.overlay.covers(delta.dot))
    };
    let removers: Vec<&EdgeContext> = fresh()
        .filter_map(|delta| match &delta.change {
            EdgeChange::Remove { context } => Some(context),
            EdgeChange::Contribute { .. } => None,
        })
        .collect();
    let removed = |dot: &Dot| removers.iter().any(|context| context.covers(dot));
    let removed_in_log = |dot: &Dot| {
        log.is_some_and(|log| {
            log.removals
                .values()
                .any(|removal| removal.context.covers(dot))
        })
    };
    let mut live: Vec<(Dot, Contribution)> = fresh()
        .filter_map(|delta| Some((Dot::Overlay(delta.dot), contribution_of(delta)?)))
        .filter(|(dot, _)| !removed(dot) && !removed_in_log(dot))
        .collect();
    if let Some(log) = log {
        live.extend(
            log.contributions
                .iter()
                .filter(|(dot, _)| !removed(dot))
                .map(|(d, c)| (*d, *c)),
        );
    }
    live.sort_unstable_by_key(|(dot, _)| *dot);
    let base = log_base.filter(|base| !removers.iter().any(|context| base.is_covered_by(context)));
    count_once(live.iter().map(|(_, contribution)| contribution), base)
}

/// Adds up contributions that come in the order of their dots; of the dots of one request the
/// first counts, unless the base is known to hold another of them.
fn count_once<'a>(
    live: impl ExactSizeIterator<Item = &'a Contribution>,
    base: Option<&Base>,
) -> EdgeValue {
    let mut value = base.map_or_else(EdgeValue::default, |base| {
        EdgeValue::of_sums(&EvidenceSums {
            sum_wc: base.sum_wc,
            sum_c: base.sum_c,
            count: base.count,
            newest: base.newest,
        })
    });
    let is_single = live.len() == 1;
    let mut counted = BTreeSet::new();
    for contribution in live {
        let request = contribution.request;
        let swallowed = base.is_some_and(|base| base.swallowed_marked.contains(&request));
        if !swallowed && (is_single || counted.insert(request)) {
            value.add(contribution.wc, contribution.c, contribution.stamp);
        }
    }
    value
}
