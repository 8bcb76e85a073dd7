//! Which nodes and relationships of a partition have a number of Cypher's `id()` (ADR 0074).

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::GraphView;
use crate::keys;
use crate::partition::Partition;
use crate::partition::indexes::attributes::Attributes;
use crate::partition::records::read;
use crate::storage::StorageError;
use crate::transaction::{DigestPage, Numbering, element_id_of, schema_hash};
use crate::types::{EdgeKey, Hlc, MemoryHash};

/// Marks the digest of a relationship's number. That of a node's is the number itself.
const OF_EDGE: u64 = 1 << 63;

/// A node or a relationship. Of those with one digest, the least is the oldest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct NumberHolder {
    pub digest: u64,
    /// For a relationship, the time of its newest evidence.
    pub created: Hlc,
    /// Of its element id.
    pub hash: MemoryHash,
}

/// The memories that have a number. Expired ones count until they are removed.
fn numbered<'a>(
    attributes: &'a Attributes,
    numbering: &'a Numbering,
    number: i64,
) -> impl Iterator<Item = MemoryHash> + 'a {
    let hashes = numbering.ranges(number).flat_map(|(after, last)| {
        let hashes = attributes.in_order(after).map(|row| attributes.hash(row));
        hashes.take_while(move |it| *it <= last)
    });
    hashes.filter(move |it| numbering.of(*it) == number)
}

fn has_twin(attributes: &Attributes, numbering: &Numbering, hash: MemoryHash) -> bool {
    numbered(attributes, numbering, numbering.of(hash)).any(|it| it != hash)
}

impl GraphView {
    /// Whether another memory, in any scope, has the number of this one.
    #[must_use]
    pub fn has_twin(&self, numbering: &Numbering, hash: MemoryHash) -> bool {
        has_twin(&self.attributes, numbering, hash)
    }

    fn visit_edge_numbers(
        &self,
        numbering: &Numbering,
        mut visit: impl FnMut(NumberHolder),
    ) -> Result<(), StorageError> {
        let all = [keys::all_edges(self.view.partition)];
        read::visit_edges(&*self.view.reader, &all, |_, edge| {
            if edge.value.is_live() {
                let (from, to, relation) = (edge.from, edge.to, edge.relation.clone());
                let hash = MemoryHash::of(&element_id_of(&EdgeKey { from, to, relation }));
                visit(NumberHolder {
                    digest: numbering.of(hash) as u64 | OF_EDGE,
                    created: edge.value.newest,
                    hash,
                });
            }
            Ok(())
        })
    }

    /// May block. Fills a page with the digests of all numbers.
    ///
    /// # Errors
    /// When storage or an index cannot be read.
    pub fn list_numbers(
        &self,
        numbering: &Numbering,
        page: &mut DigestPage,
    ) -> Result<(), StorageError> {
        let hashes = (self.attributes.in_order(None)).map(|row| self.attributes.hash(row));
        // Every partition has the space's schema.
        for hash in hashes.filter(|it| *it != schema_hash(None)) {
            page.push(numbering.of(hash) as u64);
        }
        self.visit_edge_numbers(numbering, |it| page.push(it.digest))?;
        self.check()
    }

    /// May block. It reads all edges if a digest is of a relationship.
    ///
    /// # Errors
    /// When storage or an index cannot be read.
    pub fn number_holders(
        &self,
        numbering: &Numbering,
        digests: &BTreeSet<u64>,
    ) -> Result<Vec<NumberHolder>, StorageError> {
        let mut holders = Vec::new();
        for &digest in digests.range(..OF_EDGE) {
            for hash in numbered(&self.attributes, numbering, digest as i64) {
                let created = self.view.record(hash)?.map(|it| it.memory.created);
                holders.extend(created.map(|created| NumberHolder {
                    digest,
                    created,
                    hash,
                }));
            }
        }
        if digests.last() >= Some(&OF_EDGE) {
            self.visit_edge_numbers(numbering, |it| {
                holders.extend(digests.contains(&it.digest).then_some(it));
            })?;
        }
        self.check().map(|()| holders)
    }
}

impl Partition {
    /// As [`GraphView::has_twin`], in its present state. It reads no record.
    #[must_use]
    pub fn has_twin(&self, numbering: &Numbering, hash: MemoryHash) -> bool {
        has_twin(&self.published.read().attributes, numbering, hash)
    }

    /// Its memories and edges.
    #[must_use]
    pub fn numbered_count(&self) -> u64 {
        let state = &self.published.read().state;
        state.memories + state.edges
    }
}
