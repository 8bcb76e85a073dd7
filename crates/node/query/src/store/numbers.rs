//! The numbers of `id()`: one for each new node, and the node or relationship that has one (ADR 0074).

use std::cell::Ref;
use std::sync::Arc;

use engram_api::base::failure::QueryFailure;
use engram_core::transaction::{KeyGroup, Numbering, Observation};
use engram_core::types::{EdgeKey, MemoryHash};
use engram_cypher::{Error, ErrorKind, NodeId, RelationshipId, Result};

use super::EngineStore;
use super::caches::ENTRY_BYTES;
use super::relationships::identity_of;

/// The tables that find relationships by their numbers may take this share of a statement's memory.
const EDGE_HASHES_SHARE: usize = 4;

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

    pub(super) fn can_find_edge_numbers(&self) -> bool {
        let room = self.link.queries().memory.statement_bytes_max() / EDGE_HASHES_SHARE;
        self.direct.as_ref().is_some_and(|direct| {
            let sizes = direct.view.parts().iter().map(|it| it.edge_hash_bytes());
            sizes.sum::<usize>() <= room
        })
    }

    pub(super) fn relationship_by_number(&self, number: i64) -> Result<Option<RelationshipId>> {
        let numbering = Arc::clone(&self.numbering.borrow());
        let verified = |key: EdgeKey| match identity_of(&key, &numbering).id == number {
            true => self.relationship_with(&key),
            false => Ok(None),
        };
        for (_, hash) in numbering.ranges(number) {
            for part in self.lent().view.parts() {
                for key in part.stored_edges_near(hash) {
                    if let Some(found) = verified(key)? {
                        return Ok(Some(found));
                    }
                }
            }
        }
        let found = (self.new_edge_by_number(number)?).map_or(Ok(None), verified)?;
        if found.is_none() {
            let members = KeyGroup::edges(self.scope().as_deref(), None).members();
            self.observe_keys(vec![members]);
        }
        Ok(found)
    }

    /// Numbers the edges that the bases lack, the newest first, until one has this number.
    fn new_edge_by_number(&self, number: i64) -> Result<Option<EdgeKey>> {
        let (view, numbering) = (&self.lent().view, self.numbering());
        let edge = {
            let caches = &mut *self.caches.borrow_mut();
            let (known, counts) = &mut caches.new_edges;
            counts.resize(view.parts().len(), 0);
            for (at, (part, count)) in view.parts().iter().zip(counts).enumerate() {
                let mut edges = part.new_edges().rev().skip(*count);
                while let Some(edge) = edges.next().filter(|_| !known.contains_key(&number)) {
                    (*count, caches.bytes) = (*count + 1, caches.bytes + ENTRY_BYTES);
                    if let Some(key) = part.edge_key(edge) {
                        known.insert(identity_of(&key, &numbering).id, view.handle(at, edge));
                    }
                }
            }
            known.get(&number).map(|it| view.locate(*it))
        };
        self.account()?;
        Ok(edge.and_then(|(_, part, edge)| part.edge_key(edge)))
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
