//! Whether this node may serve at all. It may not once its data directory is gone, or once it has left its cluster.

use std::sync::atomic::Ordering;

use engram_core::types::NodeId;

use super::Base;
use super::failure::Failure;

/// What `cluster decommission` asks while it waits, possibly of the node that leaves.
const ANSWERED_AFTER_LEAVING: [&str; 2] = ["list_nodes", "list_moves"];

impl Base {
    /// `operation` is the name of the handler, or empty.
    pub fn check_fitness(&self, operation: &str) -> Result<(), Failure> {
        let (map, node) = (self.router().map(), self.router().local());
        let other = || -> Option<NodeId> {
            let candidates = self.inner.controls.leader().into_iter();
            let mut candidates = candidates.chain(map.nodes.keys().copied());
            candidates.find(|it| *it != node)
        };
        if self.inner.staging.storage().is_gone() {
            return Err(Failure::DirectoryGone { other: other() });
        }
        let has_left =
            map.left.contains_key(&node) || self.state.is_removed.load(Ordering::Relaxed);
        match has_left && !ANSWERED_AFTER_LEAVING.contains(&operation) {
            true => Err(Failure::NodeLeft {
                node,
                other: other(),
            }),
            false => Ok(()),
        }
    }

    /// For a node that was down when it was removed, and whose map will never show it.
    pub fn note_removal(&self) {
        self.state.is_removed.store(true, Ordering::Relaxed);
    }
}
