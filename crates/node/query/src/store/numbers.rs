//! The numbers of `id()`: one for each new node, and the node that has one (ADR 0074).

use std::cell::Ref;
use std::sync::Arc;

use engram_api::base::failure::QueryFailure;
use engram_core::transaction::{Numbering, Observation};
use engram_core::types::MemoryHash;
use engram_cypher::{Error, ErrorKind, NodeId, Result};

use super::EngineStore;

impl EngineStore {
    #[inline]
    pub(super) fn numbering(&self) -> Ref<'_, Numbering> {
        Ref::map(self.numbering.borrow(), |it| &**it)
    }

    pub(super) fn number_new_node(&self, hash: MemoryHash) -> Result<i64> {
        let number = self.numbering().of(hash);
        let first = *self
            .caches
            .borrow_mut()
            .numbered
            .entry(number)
            .or_insert(hash);
        if first == hash && !self.has_twin(hash) {
            return Ok(number);
        }
        self.number_nodes(vec![first, hash])?;
        Ok(self.numbering().of(hash))
    }

    /// Looks only at the replicas on this node.
    fn has_twin(&self, hash: MemoryHash) -> bool {
        let (snapshot, numbering) = (self.snapshot(), self.numbering());
        if snapshot.excerpt().is_some() {
            let places = snapshot.whole_space().partitions;
            return self.link.base().has_twin(&places, &numbering, &[hash]);
        }
        let mut views = snapshot.parts.iter().filter_map(|it| it.view());
        views.any(|it| it.has_twin(&numbering, hash))
    }

    /// Blocks until each of these nodes has a number of its own.
    fn number_nodes(&self, nodes: Vec<MemoryHash>) -> Result<()> {
        let space = self.snapshot().space.config.space;
        let numbering = self.link.wait(|link| async move {
            (link.base().number_nodes(space, &nodes, link.deadline())).await
        })?;
        self.numbering.replace(numbering);
        Ok(())
    }

    pub(super) fn node_by_number(&self, number: i64) -> Result<Option<NodeId>> {
        let (lookup, mut found) = (self.lookup_of(&[]), Vec::new());
        let numbering = Arc::clone(&self.numbering.borrow());
        for (after, last) in numbering.ranges(number) {
            let page = self.page(&lookup, after, 2 + numbering.moved.len())?.0;
            found.extend(
                (page.into_iter()).filter(|it| it.0 <= last && numbering.of(it.0) == number),
            );
        }
        match found[..] {
            [] => self.observe_lookup(None, &lookup),
            [(hash, part)] => self.observe_in(part, || Observation::Exists(hash)),
            _ => return Err(self.separate(number, &found)?),
        }
        Ok((found.first()).map(|(hash, part)| self.handles.borrow_mut().node(*part, *hash)))
    }

    /// For twins that no write has noticed, and the job has not reached. The statement has to begin again.
    fn separate(&self, number: i64, twins: &[(MemoryHash, usize)]) -> Result<Error> {
        if self.link.base().pack().is_some() {
            let message = format!(
                "two nodes of the pack have the id {number}; use elementId(), or pack the space again"
            );
            return Ok(Error::new(ErrorKind::Argument, "AmbiguousId", message));
        }
        self.number_nodes(twins.iter().map(|it| it.0).collect())?;
        Ok(self.link.fail(QueryFailure::Conflict))
    }
}
