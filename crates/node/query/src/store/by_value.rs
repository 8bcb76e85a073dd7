//! Equality on what the attribute index cannot compare: times, lists, maps and fields. One scan serves all rows.

use std::hash::BuildHasher as _;
use std::sync::Arc;

use engram_core::transaction::{Lookup, ValueTest};
use engram_core::value::Cell;
use engram_cypher::store::{Columns as _, Nodes, Token};
use engram_cypher::{NodeId, Result, Store as _, Value};
use rustc_hash::FxBuildHasher;

use super::EngineStore;
use super::caches::is_node_field;
use super::lookups::FIRST_PAGE_NODES;

/// The nodes that have a value under one key, by its hash.
pub type Table = Arc<[(u64, NodeId)]>;

impl EngineStore {
    /// At least the nodes with these labels that have one of the values, in the order of their hashes.
    pub(super) fn nodes_by_value(
        &self,
        labels: &[Token],
        key: Token,
        values: &[Value],
    ) -> Result<Vec<NodeId>> {
        // A table pays only from the second lookup on.
        if let (Some(_), [value]) = (&self.direct, values)
            && self
                .caches
                .borrow_mut()
                .searched
                .insert((labels.to_vec(), key))
        {
            return self.search_column(labels, key, value);
        }
        let (table, mut found) = (self.table(labels, key)?, Vec::new());
        let mut hashes = Vec::from_iter(values.iter().map(|it| FxBuildHasher.hash_one(it)));
        hashes.sort_unstable();
        hashes.dedup();
        for hash in hashes {
            let rest = table[table.partition_point(|it| it.0 < hash)..].iter();
            found.extend(rest.take_while(|it| it.0 == hash).map(|it| it.1));
        }
        found.sort_by_key(|node| self.place_of(*node).1);
        Ok(found)
    }

    fn search_column(&self, labels: &[Token], key: Token, value: &Value) -> Result<Vec<NodeId>> {
        let (mut nodes, mut found) = (self.nodes_with_key(labels, key)?, Vec::new());
        let wanted = value.cell();
        loop {
            self.link.check_interrupt()?;
            let batch = nodes
                .by_ref()
                .take(FIRST_PAGE_NODES.get())
                .map(|it| Ok(it?.0 as u32));
            let batch = batch.collect::<Result<Vec<u32>>>()?;
            for (node, cell) in batch.iter().zip(self.node_cells(&batch, key)) {
                let node = NodeId((*node).into());
                let is_equal = match cell {
                    Cell::Text(_) | Cell::Date(_) | Cell::LocalDateTime(_) | Cell::DateTime(..) => {
                        Some(cell) == wanted
                    }
                    _ => self.property(node, key)? == *value,
                };
                found.extend(is_equal.then_some(node));
            }
            if batch.len() < FIRST_PAGE_NODES.get() {
                found.sort_by_key(|node| self.place_of(*node).1);
                return Ok(found);
            }
        }
    }

    fn nodes_with_key(&self, labels: &[Token], key: Token) -> Result<Nodes<'_>> {
        let has_key = (self.name(key)?.to_string(), ValueTest::Exists);
        let lookup = Lookup {
            property: (!is_node_field(key)).then_some(has_key),
            ..self.lookup_of(labels)
        };
        Ok(self.scan(lookup, labels.to_vec()))
    }

    fn table(&self, labels: &[Token], key: Token) -> Result<Table> {
        let name = (labels.to_vec(), key);
        if let Some(table) = self.caches.borrow().tables.get(&name) {
            return Ok(Arc::clone(table));
        }
        let mut entries = Vec::new();
        for node in self.nodes_with_key(labels, key)? {
            self.link.check_interrupt()?;
            let node = node?;
            entries.push((FxBuildHasher.hash_one(self.property(node, key)?), node));
        }
        entries.sort_by_key(|it| it.0);
        let table = Table::from(entries);
        {
            let mut caches = self.caches.borrow_mut();
            caches.bytes += size_of_val(&*table);
            caches.tables.insert(name, Arc::clone(&table));
        }
        self.account().map(|()| table)
    }
}
