//! Relationships by the value of a property: from a declared index, or else by a scan of their type. Either way the
//! transaction has read only that value.

use std::sync::Arc;

use engram_api::memories::cypher_values::from_stored;
use engram_core::history::Subject;
use engram_core::partition::{GraphAnswer, GraphQuestion};
use engram_core::planted;
use engram_core::transaction::{KeyGroup, Observation, ValueTest};
use engram_core::types::EdgeKey;
use engram_core::value::Cell;
use engram_cypher::schema::EntityKind;
use engram_cypher::store::{Columns, Direction, Expansion, Nodes, Selection, Test, Token, Way};
use engram_cypher::{NodeId, RelationshipId, Result, Store as _, Value};

use super::EngineStore;
use super::by_value::{INDEXED_FROM, Table, few_of, runs_in};
use super::caches::WEIGHT_TOKEN;
use super::index_entries::Unready;
use super::lookups::{FIRST_PAGE_NODES, passes, value_test};

/// The stored edges that a scan lists at a time.
const PAGE_EDGES: planted::Limit = planted::limit(1_024, 4);

/// Each with its position in the order of keys.
pub type EdgeTable = Table<(usize, RelationshipId)>;
/// Stored edges, whose ends need not exist, with their parts.
pub type StoredEdgeTable = Table<(usize, EdgeKey)>;

impl EngineStore {
    /// Whether a lookup can be observed by the conflict key of its value.
    pub(super) fn observes_edge_values(&self, key: Token) -> bool {
        key != WEIGHT_TOKEN && self.observed.is_some()
    }

    pub(super) fn relationships_by_value(
        &self,
        kind: Token,
        key: Token,
        test: &Test,
    ) -> Result<Vec<RelationshipId>> {
        let has_index = key != WEIGHT_TOKEN && !self.unindexed.borrow().contains(&(kind, key));
        let is_large = has_index && self.is_large(kind)?;
        if !self.observes_edge_values(key) {
            if is_large && let Some(found) = self.indexed_relationships((kind, key), test)? {
                self.observe_everything();
                return Ok(found);
            }
            return self.scan_by_value((kind, key), test);
        }
        let mut keys = Vec::new();
        let group = KeyGroup::edges(self.scope().as_deref(), Some(&*self.name(kind)?));
        group.push_test(&self.name(key)?, &value_test(test), &mut keys);
        self.observe_keys(keys);
        // Unlike a scan, an index also names the edges that lack an end.
        if (is_large || has_index && self.missing_ends_key(&[kind]).is_some())
            && let Some(found) = self.indexed_relationships((kind, key), test)?
        {
            return Ok(found);
        }
        // Without columns nothing tells whether such edges exist, so a scan from the nodes would conflict with any new node.
        if self.direct.is_none() {
            return self.stored_by_value((kind, key), test);
        }
        self.observe_keys(Vec::from_iter(self.missing_ends_key(&[kind])));
        let found = self.unobserved(|| self.scan_by_value((kind, key), test))?;
        for relationship in &found {
            let ends = self.ends(*relationship)?;
            let [from, to] = [ends.start, ends.end].map(|it| self.place_of(it));
            self.observe_in(from.0, || Observation::Between(from.1, to.1));
            for (part, end) in [from, to] {
                self.observe_in(part, || Observation::Exists(end));
            }
        }
        Ok(found)
    }

    fn is_large(&self, kind: Token) -> Result<bool> {
        if let Some(known) = self.caches.borrow().is_large.get(&kind) {
            return Ok(*known);
        }
        let is_large = self.count(self.lookup_of(&[]))? >= INDEXED_FROM.get()
            || self.estimate_all(Some(kind))? >= INDEXED_FROM.get();
        self.caches.borrow_mut().is_large.insert(kind, is_large);
        Ok(is_large)
    }

    /// Whether the index of a large type has few entries that pass.
    pub(super) fn is_narrow(&self, (kind, key): (Token, Token), test: &Test) -> Result<bool> {
        let (count, index) = (
            self.estimate_all(Some(kind))?,
            (EntityKind::Relationship, kind, key),
        );
        Ok(key != WEIGHT_TOKEN
            && count >= INDEXED_FROM.get()
            && (self.index_entries(index, test, few_of(count), Unready::Awaited)?).is_some())
    }

    /// `None` for a range that is better scanned.
    fn indexed_relationships(
        &self,
        (kind, key): (Token, Token),
        test: &Test,
    ) -> Result<Option<Vec<RelationshipId>>> {
        let (most, unready) = match (test.values(), &self.direct) {
            // An earlier range was wide, and its table serves this one for less.
            (None, Some(_)) if self.caches.borrow().by_value.contains_key(&(kind, key)) => {
                return Ok(None);
            }
            (Some(_), _) => (usize::MAX, Unready::Required),
            (None, None) => (usize::MAX, Unready::Awaited),
            (None, Some(_)) => (few_of(self.estimate_all(Some(kind))?), Unready::Awaited),
        };
        let entries =
            self.index_entries((EntityKind::Relationship, kind, key), test, most, unready)?;
        entries.map(|it| self.relationships_among(&it)).transpose()
    }

    /// At least the relationships that pass, in the order of their keys, as the index gives them.
    fn scan_by_value(&self, name: (Token, Token), test: &Test) -> Result<Vec<RelationshipId>> {
        // A table pays only from the second lookup on.
        let is_first = self.caches.borrow_mut().searched_edges.insert(name);
        let plain = value_test(test);
        if is_first && self.direct.is_some() && plain != ValueTest::Exists {
            return self.search_edge_column(name, &plain);
        }
        let table = self.edge_table(name)?;
        let mut found = Vec::from_iter(runs_in(&table, test).into_iter().flatten().map(|it| it.1));
        found.sort_unstable_by_key(|it| it.0);
        Ok(found.into_iter().map(|it| it.1).collect())
    }

    /// The next nodes of a scan of all. Only a short scan is not in the order of hashes by itself.
    fn next_sources(&self, nodes: &mut Nodes<'_>) -> Result<Vec<NodeId>> {
        self.link.check_interrupt()?;
        let mut sources = (nodes.take(FIRST_PAGE_NODES.get())).collect::<Result<Vec<_>>>()?;
        if sources.len() < FIRST_PAGE_NODES.get() {
            sources.sort_by_key(|it| self.place_of(*it).1);
        }
        Ok(sources)
    }

    /// At least the relationships that pass. Observes the ends of each such edge, also those that are missing.
    fn stored_by_value(&self, name: (Token, Token), test: &Test) -> Result<Vec<RelationshipId>> {
        let table = self.stored_edge_table(name)?;
        let edges = runs_in(&table, test).into_iter().flatten();
        let mut subjects = Vec::from_iter(edges.map(|(_, it)| (it.0, Subject::Edge(it.1.clone()))));
        subjects.sort_by(|a, b| a.1.cmp(&b.1));
        self.relationships_among(&subjects)
    }

    /// The stored edges that the snapshot shows as relationships.
    fn relationships_among(&self, edges: &[(usize, Subject)]) -> Result<Vec<RelationshipId>> {
        let found = self.entities(edges)?.into_iter();
        let relationships = found.filter_map(|it| match it? {
            Value::Relationship(relationship) => Some(relationship),
            _ => None,
        });
        Ok(relationships.collect())
    }

    fn stored_edge_table(&self, name: (Token, Token)) -> Result<StoredEdgeTable> {
        if let Some(table) = self.caches.borrow().stored_by_value.get(&name) {
            return Ok(Arc::clone(table));
        }
        let (kind, key) = (self.name(name.0)?, self.name(name.1)?);
        let mut entries = Vec::new();
        let (parts, limit) = (self.snapshot().parts.len(), PAGE_EDGES.get());
        let mut pages: Vec<(usize, Option<EdgeKey>)> = (0..parts).map(|it| (it, None)).collect();
        while let Some((part, after)) = pages.pop() {
            self.link.check_interrupt()?;
            let question = GraphQuestion::EdgesWithProperties { after, limit };
            let GraphAnswer::EdgeKeys(page) = self.ask(part, question)? else {
                return Err(self.unfit());
            };
            pages.extend(page.get(limit - 1).map(|last| (part, Some(last.clone()))));
            let of_kind = page
                .into_iter()
                .filter(|it| it.relation.type_name() == &*kind);
            let edges = Vec::from_iter(of_kind.map(|it| (part, it)));
            let records = self.fetch_edges(&edges)?;
            for ((_, edge), mut record) in edges.into_iter().zip(records) {
                if let Some(value) = record.properties.remove(&*key) {
                    entries.push((from_stored(value).index_key(), (part, edge)));
                }
            }
        }
        entries.sort_unstable_by_key(|it| it.0);
        let table = StoredEdgeTable::from(entries);
        {
            let mut caches = self.caches.borrow_mut();
            caches.bytes += size_of_val(&*table) + table.len() * kind.len();
            caches.stored_by_value.insert(name, Arc::clone(&table));
        }
        self.account().map(|()| table)
    }

    fn search_edge_column(
        &self,
        (kind, key): (Token, Token),
        test: &ValueTest,
    ) -> Result<Vec<RelationshipId>> {
        let (mut nodes, mut found) = (self.scan(self.lookup_of(&[]), Vec::new()), Vec::new());
        let way = Way {
            direction: Direction::Outgoing,
            types: &[kind],
        };
        loop {
            let batch = Vec::from_iter(self.next_sources(&mut nodes)?.iter().map(|it| it.0 as u32));
            if batch.is_empty() {
                return Ok(found);
            }
            let mut expansion = Expansion::default();
            Columns::expand(self, &batch, 0, way, usize::MAX, &mut expansion);
            let edges = &expansion.relationships;
            let cells = edges.iter().zip(self.relationship_cells(edges, key));
            let matches = cells.filter(|it| it.1 == Cell::Omitted || passes(test, it.1));
            found.extend(matches.map(|it| RelationshipId((*it.0).into())));
        }
    }

    fn edge_table(&self, (kind, key): (Token, Token)) -> Result<EdgeTable> {
        if let Some(table) = self.caches.borrow().by_value.get(&(kind, key)) {
            return Ok(Arc::clone(table));
        }
        let (mut entries, mut found) = (Vec::new(), Vec::new());
        let mut nodes = self.nodes(&Selection::default())?;
        while let sources = self.next_sources(&mut nodes)?
            && !sources.is_empty()
        {
            for node in sources {
                self.link.check_interrupt()?;
                self.neighbors(node, Direction::Outgoing, &[kind], &mut found)?;
                for it in found.drain(..) {
                    let value = self.relationship_property(it.relationship, key)?;
                    if !value.is_null() {
                        entries.push((value.index_key(), (entries.len(), it.relationship)));
                    }
                }
            }
        }
        entries.sort_unstable_by_key(|it| it.0);
        let table = EdgeTable::from(entries);
        {
            let mut caches = self.caches.borrow_mut();
            caches.bytes += size_of_val(&*table);
            caches.by_value.insert((kind, key), Arc::clone(&table));
        }
        self.account().map(|()| table)
    }
}
