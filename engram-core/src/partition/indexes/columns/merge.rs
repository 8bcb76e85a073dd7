//! The rows of a version, for a new base that need not read the records again.
//!
//! What must hold: nodes, and the edges of each type, come in the order of their records' keys.

use std::cmp::Ordering;

use super::base::NOWHERE;
use super::names::{Name, Names, Namespace};
use super::row::Row;
use super::table::{CHUNK_ROWS, Table};
use super::version::Version;
use crate::transaction::Heading;
use crate::types::MemoryHash;

/// With more keys, looking for each chunk in every column costs more than reading the records.
const MERGED_KEYS_MAX: usize = 1 << 10;

/// Takes the ends, the type and the row of an edge.
pub type EdgeSink<'s, E> = &'s mut dyn FnMut([MemoryHash; 2], Name, &Row) -> Result<(), E>;

/// Merges two ordered lists.
fn merged(
    stored: impl Iterator<Item = u32>,
    added: &[u32],
    order: impl Fn(u32, u32) -> Ordering,
) -> impl Iterator<Item = u32> {
    let (mut stored, mut added) = (stored.peekable(), added.iter().copied().peekable());
    std::iter::from_fn(move || {
        let next = stored.peek().copied();
        (added.next_if(|it| next.is_none_or(|next| order(*it, next).is_lt())))
            .or_else(|| stored.next())
    })
}

/// Reads ascending rows of a table, each once.
struct RowReader<'a> {
    table: &'a Table,
    keys: Vec<Name>,
    chunk: Option<u32>,
    rows: Vec<Row>,
    changed: Row,
}

impl<'a> RowReader<'a> {
    fn new(table: &'a Table) -> Self {
        let reserved = (0..).map(Name).take_while(|it| it.is_reserved());
        Self {
            table,
            keys: reserved.chain(table.keys.iter().copied()).collect(),
            chunk: None,
            rows: vec![Row::default(); CHUNK_ROWS as usize],
            changed: Row::default(),
        }
    }

    fn read(&mut self, number: u32, changed: Option<&Row>) -> &mut Row {
        if let Some(changed) = changed {
            self.changed.assign(changed);
            return &mut self.changed;
        }
        let chunk = number / CHUNK_ROWS;
        if self.chunk.replace(chunk) != Some(chunk) {
            self.rows.iter_mut().for_each(Row::clear);
            for &key in &self.keys {
                (self.table.column(key)).copy_chunk(chunk, key, &mut self.rows);
            }
        }
        &mut self.rows[(number % CHUNK_ROWS) as usize]
    }
}

/// Numbers names anew, so that the unused ones go.
struct Renamer<'a> {
    version: &'a Version,
    names: &'a mut Names,
    /// By the old number.
    known: Vec<Option<Name>>,
}

impl<'a> Renamer<'a> {
    fn new(version: &'a Version, names: &'a mut Names) -> Self {
        let known = vec![None; version.base.names.read().len()];
        Self {
            version,
            names,
            known,
        }
    }

    #[inline]
    fn name(&mut self, old: Name) -> Name {
        *self.known[old.index()].get_or_insert_with(|| {
            let before = self.version.base.names.read();
            match before.is_of_graph(old) {
                _ if old.is_reserved() => old,
                true => self.names.intern(Namespace::Graph, &before.text(old)),
                false => self.names.intern(Namespace::Scope, &before.text(old)),
            }
        })
    }

    fn entries(&mut self, row: &mut Row) {
        for entry in &mut row.entries {
            if entry.key == Name::RELATION {
                entry.payload = self.name(Name(entry.payload as u32)).0.into();
            }
            entry.key = self.name(entry.key);
        }
    }
}

impl Version {
    /// Whether it can stand for the records. This verifies its files again, since a copy would hide their damage.
    pub fn can_merge(&self) -> bool {
        let keys = self.base.node_table.keys.len() + self.base.edge_table.keys.len();
        self.progress.is_logged() && keys <= MERGED_KEYS_MAX && self.base.is_still_intact()
    }

    pub(crate) fn visit_nodes<E>(
        &self,
        names: &mut Names,
        visit: &mut dyn FnMut(MemoryHash, &Row) -> Result<(), E>,
    ) -> Result<(), E> {
        let mut rows = RowReader::new(&self.base.node_table);
        let mut renamer = Renamer::new(self, names);
        let stored = (0..self.base.nodes.len()).filter(|it| self.has_label(*it, Name::NODE));
        for node in merged(stored, self.members(Name::NODE).added, |a, b| {
            self.order(a, b)
        }) {
            let row = rows.read(node, self.delta.nodes.get(node).map(|it| &**it));
            row.labels.clear();
            (row.labels).extend(self.labels(node).iter().map(|it| renamer.name(Name(*it)).0));
            renamer.entries(row);
            visit(self.hash(node), row)?;
        }
        Ok(())
    }

    pub(crate) fn visit_edges<E>(
        &self,
        names: &mut Names,
        visit: EdgeSink<'_, E>,
    ) -> Result<(), E> {
        let source = |edge: u32| self.other_end(edge, Heading::In);
        let order = |a: u32, b: u32| {
            (self.kind(a).cmp(&self.kind(b)))
                .then_with(|| self.order(source(a), source(b)))
                .then_with(|| self.order_edges([a, b], Heading::Out))
        };
        let (mut added, mut removed) = (Vec::<u32>::new(), Vec::<u32>::new());
        for vertex in self.delta.adjacency[Heading::Out as usize].keys() {
            let edges = self.edges(vertex, Heading::Out);
            added.extend_from_slice(edges.added);
            removed.extend_from_slice(edges.removed);
        }
        added.sort_unstable_by(|a, b| order(*a, *b));
        removed.sort_unstable();
        let mut removed = removed.into_iter().peekable();
        let stored = (0..self.base.edges()).filter(|it| {
            removed.next_if_eq(it).is_none() && self.other_end(*it, Heading::Out) != NOWHERE
        });
        let mut rows = RowReader::new(&self.base.edge_table);
        let mut renamer = Renamer::new(self, names);
        for edge in merged(stored, &added, order) {
            let row = rows.read(edge, self.delta.edges.get(edge).map(|it| &**it));
            renamer.entries(row);
            let ends = [source(edge), self.other_end(edge, Heading::Out)];
            visit(
                ends.map(|it| self.hash(it)),
                renamer.name(self.kind(edge)),
                row,
            )?;
        }
        Ok(())
    }
}
