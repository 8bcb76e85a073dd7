//! Finds an edge by the hash of its element id, from which `id()` takes its number (ADR 0074).
//!
//! The first reader hashes all edges of the base. That table outlasts writes, because readers check what it names.

use super::{ColumnView, Name};
use crate::partition::indexes::columns::base::NOWHERE;
use crate::transaction::element_id_of;
use crate::types::{EdgeKey, MemoryHash, Relation};
use crate::value::Cell;

/// The first bits of a hash, and its edge. Ascending.
pub(super) type EdgeHashes = Vec<[u32; 2]>;

fn prefix(hash: MemoryHash) -> u32 {
    (u128::from_be_bytes(hash.0) >> (u128::BITS - u32::BITS)) as u32
}

impl ColumnView {
    /// What [`Self::stored_edges_near`] keeps.
    pub fn edge_hash_bytes(&self) -> usize {
        self.version.base.edges() as usize * size_of::<[u32; 2]>()
    }

    /// May block. The edges of the base whose hash begins with the same 32 bits. They may have been removed since.
    pub fn stored_edges_near(&self, hash: MemoryHash) -> impl Iterator<Item = EdgeKey> + use<'_> {
        let table = self.version.summaries.edge_hashes.get_or_init(|| {
            let mut table = Vec::with_capacity(self.version.base.edges() as usize);
            table.extend((0..self.version.base.edges()).filter_map(|edge| {
                let element_id = element_id_of(&self.stored_key(edge)?);
                Some([prefix(MemoryHash::of(&element_id)), edge])
            }));
            table.sort_unstable();
            table
        });
        let wanted = prefix(hash);
        let rest = &table[table.partition_point(|it| it[0] < wanted)..];
        let near = rest.iter().take_while(move |it| it[0] == wanted);
        near.filter_map(|it| self.stored_key(it[1]))
    }

    /// The edges that the base lacks, the oldest first. They too may have been removed.
    pub fn new_edges(&self) -> std::ops::Range<u32> {
        self.version.base.edges()..self.edge_end()
    }

    /// As [`Self::edge_key`], in the base.
    fn stored_key(&self, edge: u32) -> Option<EdgeKey> {
        let base = &self.version.base;
        let ends = base.ends.each_ref().map(|it| it[edge as usize]);
        let [from, to] = (!ends.contains(&NOWHERE)).then(|| ends.map(|it| self.hash(it)))?;
        let relation = match base.edge_table.column(Name::RELATION).get(edge) {
            Cell::Integer(it) => Name(it as u32),
            _ => self.kind(edge),
        };
        let relation = Relation::new(&self.text(relation))?;
        Some(EdgeKey { from, to, relation })
    }
}
