//! The participants of one attempt as a coordinator sees them: who is excluded, and what each is told.

use std::collections::{BTreeMap, BTreeSet};

use super::wire::{Control, QueryId};
use crate::types::NodeId;

pub(super) struct Roster {
    query: QueryId,
    attempt: u32,
    /// In the order in which they are told.
    nodes: Vec<NodeId>,
    /// The number of the last control to each node.
    controls: BTreeMap<NodeId, u64>,
    /// How many exclusions there have been.
    pub exclusion: u32,
    pub excluded: BTreeSet<NodeId>,
    pub is_over: bool,
}

impl Roster {
    pub fn new(query: QueryId, attempt: u32, nodes: Vec<NodeId>) -> Self {
        Self {
            query,
            attempt,
            nodes,
            controls: BTreeMap::new(),
            exclusion: 0,
            excluded: BTreeSet::new(),
            is_over: false,
        }
    }

    pub fn survivors(&self) -> impl Iterator<Item = NodeId> {
        let nodes = self.nodes.iter().copied();
        nodes.filter(|node| !self.excluded.contains(node))
    }

    /// Whether a report is late, of another attempt or of an excluded node.
    pub fn ignores(&self, query: QueryId, attempt: u32, source: NodeId) -> bool {
        let is_other = (query, attempt) != (self.query, self.attempt);
        self.is_over || is_other || self.excluded.contains(&source)
    }

    /// Returns the controls for the survivors, unless the attempt is over or nobody is newly excluded.
    pub fn exclude(
        &mut self,
        nodes: impl IntoIterator<Item = NodeId>,
    ) -> Option<Vec<(NodeId, Control)>> {
        let before = self.excluded.len();
        let known = nodes.into_iter().filter(|node| self.nodes.contains(node));
        self.excluded.extend(known);
        if self.is_over || self.excluded.len() == before {
            return None;
        }
        self.exclusion += 1;
        let survivors = Vec::from_iter(self.survivors());
        let control = |node| self.control(node, 0);
        Some(survivors.into_iter().map(control).collect())
    }

    /// Ends the attempt, and returns the controls that say so.
    pub fn farewell(&mut self) -> Vec<(NodeId, Control)> {
        self.is_over = true;
        let nodes = self.nodes.clone().into_iter();
        nodes.map(|node| self.control(node, 0)).collect()
    }

    pub fn control(&mut self, node: NodeId, credit: u64) -> (NodeId, Control) {
        let number = self.controls.entry(node).or_default();
        *number += 1;
        let control = Control {
            query: self.query,
            attempt: self.attempt,
            number: *number,
            credit,
            exclusion: self.exclusion,
            excluded: self.excluded.iter().copied().collect(),
            is_over: self.is_over,
        };
        (node, control)
    }
}
