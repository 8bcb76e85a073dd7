//! Keeps the handles of a statement valid when a partition splits between two of its batches.

use engram_core::partition::{GraphAnswer, GraphQuestion};
use engram_core::types::HashSlot;
use engram_cypher::{NodeId, Result};

use super::EngineStore;
use crate::snapshot::Snapshot;

const NODES_PER_QUESTION: usize = 16_384;

impl EngineStore {
    /// A hash does not tell its slot, so the children are asked which of them has each node.
    pub(super) fn follow_split(&self, before: &Snapshot) -> Result<()> {
        let part_of = |slot| self.snapshot().part_of(HashSlot(slot));
        let count = self.handles.borrow().node_count();
        for first in (0..count).step_by(NODES_PER_QUESTION) {
            let (mut nodes, mut places) = (Vec::new(), Vec::new());
            for number in first..count.min(first + NODES_PER_QUESTION) {
                let node = NodeId(number as u64);
                let (part, hash) = self.place_of(node);
                let slots = before.parts[part].place.slots;
                let children = part_of(slots.start)..part_of(slots.end - 1) + 1;
                self.handles.borrow_mut().set_part(node, children.start);
                if children.len() > 1 {
                    nodes.push((node, hash, children.clone()));
                    places.extend(children.map(|child| (child, hash)));
                }
            }
            let exist = self.ask_about(&places, GraphQuestion::Exist, |answer| match answer {
                GraphAnswer::Exist(exist) => Some(exist),
                _ => None,
            })?;
            let (mut rest, mut handles) = (&exist[..], self.handles.borrow_mut());
            for (node, hash, children) in nodes {
                let own;
                (own, rest) = rest.split_at(children.len());
                match own.iter().position(|it| *it) {
                    Some(at) => handles.set_part(node, children.start + at),
                    None => handles.retire_node(hash),
                }
            }
        }
        Ok(())
    }
}
