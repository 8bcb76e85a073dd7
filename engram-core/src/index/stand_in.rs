//! Stand-ins: from a point in the log on, a dead slot is scored by a live neighbour. Nothing reads its vector after
//! that, so a purge can delete it without a new generation (ADR 0040).

use super::graph::Graph;
use super::lists::each_link;
use super::scratch::Scratch;
use super::vectors::Probe;
use crate::kernel::Distance;
use crate::planted;
use crate::types::Sequence;

/// How a walk scores slots.
#[derive(Clone, Copy)]
pub(super) struct Scoring<'a> {
    pub(super) probe: Probe<'a>,
    /// Slots that were dead after this command have stand-ins.
    dead_at: Option<Sequence>,
    /// Whether the walk goes on through dead slots that have no live neighbour. A search does, to find what lives
    /// behind them, since it has a budget. Linking has none.
    crosses_dead: bool,
}

impl<'a> Scoring<'a> {
    pub(super) fn of_search(graph: &Graph, probe: Probe<'a>) -> Self {
        Self {
            probe,
            dead_at: graph.stand_ins_from().map(|_| Sequence(u64::MAX)),
            crosses_dead: true,
        }
    }

    pub(super) fn of_linking(graph: &Graph, probe: Probe<'a>, seal: Sequence) -> Self {
        let has_stand_ins = graph.has_stand_ins_at(seal) && !planted!("dead-vector-guides-linking");
        Self {
            probe,
            dead_at: has_stand_ins.then_some(seal),
            crosses_dead: false,
        }
    }
}

impl Graph {
    pub(super) fn has_stand_ins_at(&self, seal: Sequence) -> bool {
        self.stand_ins_from().is_some_and(|from| from <= seal)
    }

    /// Whether the job of a window with this seal must not read the slot's vector.
    pub(super) fn is_hidden_at(&self, slot: u32, seal: Sequence) -> bool {
        self.has_stand_ins_at(seal) && !self.is_live_at(slot, seal)
    }

    /// The slot itself while it lives, else its first live neighbour on level 0.
    #[inline]
    fn stand_in(&self, slot: u32, at: Sequence) -> Option<u32> {
        if self.is_live_at(slot, at) {
            return Some(slot);
        }
        let mut found = None;
        each_link(self.list(slot, 0), |other| {
            if found.is_none() && self.is_live_at(other, at) {
                found = Some(other);
            }
        });
        found
    }
}

impl Scratch {
    /// Measures the batch. `reached_at` is the distance of the slot whose neighbours it holds.
    #[inline]
    pub(super) fn measure_batch(
        &mut self,
        graph: &Graph,
        scoring: Scoring<'_>,
        reached_at: Option<Distance>,
    ) {
        let Some(at) = scoring.dead_at else {
            return (graph.vectors).measure(scoring.probe, &self.batch, &mut self.measured);
        };
        let mut without = Vec::new();
        self.stand_ins.clear();
        for (place, slot) in self.batch.iter().enumerate() {
            let stand_in = graph.stand_in(*slot, at);
            without.extend(stand_in.is_none().then_some(place));
            self.stand_ins.push(stand_in.unwrap_or(*slot));
        }
        (graph.vectors).measure(scoring.probe, &self.stand_ins, &mut self.measured);
        let distance = reached_at.filter(|_| scoring.crosses_dead);
        for place in without {
            self.measured.distances[place] = distance.unwrap_or(Distance(f32::INFINITY));
        }
    }
}
