//! What the attribute index cannot compare: times, points, lists, maps and fields. A declared index serves a lookup, or
//! else one scan serves all rows.
//!
//! What must hold: the nodes are in the order of a scan, so that it does not matter which of them has answered.

use std::sync::Arc;

use engram_core::planted;
use engram_core::transaction::{Lookup, ValueTest};
use engram_core::value::Cell;
use engram_cypher::schema::EntityKind;
use engram_cypher::store::{Columns as _, Nodes, Predicate, Selection, Test, Token};
use engram_cypher::{NodeId, Result, Store as _, Value};

use super::EngineStore;
use super::caches::is_node_field;
use super::index_entries::Unready;
use super::lookups::{FIRST_PAGE_NODES, is_scan};

/// From so many nodes, or relationships of the type, on, a lookup uses a declared index.
pub const INDEXED_FROM: planted::Limit<u64> = planted::limit(1_024, 12);
/// Taking an entity from an index costs about as much as scanning so many.
const SCANNED_PER_HIT: u64 = 32;
/// A table costs about as much as so many scans, or rounds to the indexes of other nodes.
const LOOKUPS_BEFORE_TABLE: planted::Limit = planted::limit(8, 2);

/// Entities that have a value under one key, ascending by its index key.
pub type Table<T = NodeId> = Arc<[(u128, T)]>;

/// The runs of a table in which a value may pass.
pub fn runs_in<'t, T>(table: &'t [(u128, T)], test: &Test) -> Vec<&'t [(u128, T)]> {
    let runs = test.key_ranges().into_iter().map(|keys| {
        let rest = &table[table.partition_point(|it| it.0 < *keys.start())..];
        &rest[..rest.partition_point(|it| it.0 <= *keys.end())]
    });
    runs.collect()
}

/// The most of so many entities for which a lookup beats a scan.
pub fn few_of(count: u64) -> usize {
    FIRST_PAGE_NODES
        .get()
        .max((count / SCANNED_PER_HIT) as usize)
}

/// What a statement knows of one of its scans.
#[derive(Clone, Copy)]
pub struct Scanned {
    /// A short scan is in the order of its ids.
    is_long: bool,
    lookups: usize,
}

impl EngineStore {
    /// At least the nodes of a selection for which the attribute index has only a scan. `None` if that is no worse.
    pub(super) fn narrowed(
        &self,
        selection: &Selection,
        lookup: &Lookup,
    ) -> Result<Option<Vec<NodeId>>> {
        let tests = selection.predicates.iter();
        let equality = tests.clone().find(|it| it.test.values().is_some());
        let range = || tests.clone().find(|it| !matches!(it.test, Test::IsNotNull));
        let Some(predicate) =
            (equality.or_else(range)).filter(|it| is_scan(lookup) && !is_node_field(it.key))
        else {
            return Ok(None);
        };
        let label = self.indexed_label(&selection.labels, predicate.key)?;
        if equality.is_some() && label.is_none() {
            return Ok(None);
        }
        let Scanned { is_long, lookups } = self.note_scan(selection, lookup)?;
        if !is_long {
            return Ok(None);
        }
        // A table that does not fit into the caches would be built for each lookup.
        let wants_table = lookups > LOOKUPS_BEFORE_TABLE.get() && self.caches.borrow().floods == 0;
        if let Some(label) = label.filter(|_| !wants_table || self.snapshot().is_local())
            && let Some(found) = self.indexed_nodes(label, predicate)?
        {
            return Ok(Some(found));
        }
        if !wants_table {
            return Ok(None);
        }
        let table = self.table(&selection.labels, predicate.key)?;
        let runs = runs_in(&table, &predicate.test);
        let is_few = runs.iter().map(|it| it.len()).sum::<usize>() <= few_of(table.len() as u64);
        Ok(is_few.then(|| self.in_hash_order(runs)))
    }

    fn note_scan(&self, selection: &Selection, lookup: &Lookup) -> Result<Scanned> {
        let name = (
            selection.labels.clone(),
            lookup.property.as_ref().map(|it| it.0.clone()),
        );
        let known = self.caches.borrow().scanned.get(&name).copied();
        let mut scanned = match known {
            Some(scanned) => scanned,
            None => {
                let page =
                    || (self.scan(lookup.clone(), name.0.clone())).take(FIRST_PAGE_NODES.get());
                let first = self.unobserved(|| page().collect::<Result<Vec<_>>>())?;
                Scanned {
                    is_long: first.len() == FIRST_PAGE_NODES.get(),
                    lookups: 0,
                }
            }
        };
        scanned.lookups += 1;
        self.caches.borrow_mut().scanned.insert(name, scanned);
        Ok(scanned)
    }

    /// The first of the labels for which an index of the key is declared. A pack would have to build it in memory.
    fn indexed_label(&self, labels: &[Token], key: Token) -> Result<Option<Token>> {
        if self.link.base().pack().is_some() || self.is_translated(key) {
            return Ok(None);
        }
        let (schema, handles) = (self.usable_schema()?, self.handles.borrow());
        let has_index = |it: &Token| {
            schema.has_range_index(EntityKind::Node, handles.name(*it), handles.name(key))
        };
        Ok(labels.iter().copied().find(has_index))
    }

    fn indexed_nodes(
        &self,
        label: Token,
        Predicate { key, test }: &Predicate,
    ) -> Result<Option<Vec<NodeId>>> {
        let mut lookup = self.lookup_of(&[label]);
        let (count, index) = (self.count(lookup.clone())?, (EntityKind::Node, label, *key));
        if count >= INDEXED_FROM.get()
            && let Some(entries) =
                self.index_entries(index, test, few_of(count), Unready::Skipped)?
        {
            // It counts as a scan of the property. Only its keys show a value that enters the range.
            lookup.property = Some((self.name(*key)?.to_string(), ValueTest::Exists));
            self.observe_lookup(None, &lookup);
            self.observe_keys(Vec::new());
            let nodes = self
                .entities(&entries)?
                .into_iter()
                .filter_map(|it| match it? {
                    Value::Node(node) => Some(node),
                    _ => None,
                });
            return Ok(Some(nodes.collect()));
        }
        Ok(None)
    }

    /// At least the nodes with these labels that have one of the values, in the order of their hashes.
    pub(super) fn nodes_by_value(
        &self,
        labels: &[Token],
        Predicate { key, test }: &Predicate,
    ) -> Result<Vec<NodeId>> {
        // A table pays only from the second lookup on.
        if let (Some(_), Some([value])) = (&self.direct, test.values())
            && self
                .caches
                .borrow_mut()
                .searched
                .insert((labels.to_vec(), *key))
        {
            return self.search_column(labels, *key, value);
        }
        Ok(self.in_hash_order(runs_in(&self.table(labels, *key)?, test)))
    }

    fn in_hash_order(&self, runs: Vec<&[(u128, NodeId)]>) -> Vec<NodeId> {
        let mut nodes = Vec::from_iter(runs.into_iter().flatten().map(|it| it.1));
        nodes.sort_by_cached_key(|node| self.place_of(*node).1);
        nodes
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
            entries.push((self.property(node, key)?.index_key(), node));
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
