//! A copy of a partition's columns for another node: the arrays of one base, and then the rows that the log names
//! (ADR 0079). Only nodes of one version exchange these bytes.
//!
//! What must hold: after a whole answer of [`CopySource::changes`], the copy shows what the source's snapshot shows.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::ColumnView;
use crate::history::Subject;
use crate::partition::PartitionView;
use crate::partition::indexes::attributes::Attributes;
use crate::partition::indexes::columns::PinnedColumns;
use crate::partition::indexes::columns::base::Base;
use crate::partition::indexes::columns::catch_up::Progress;
use crate::partition::indexes::columns::log::ChangeLog;
use crate::partition::indexes::columns::names::{Name, Names};
use crate::partition::indexes::columns::row::{LiveEdge, Row, bytes_at, push_bytes};
use crate::partition::indexes::columns::sparse::Sparse;
use crate::partition::indexes::columns::version::Version;
use crate::storage::StorageError;
use crate::transaction::SCHEMA_LABEL;
use crate::types::{Decay, EdgeKey, MemoryHash, MemoryId};
use crate::value::Cell;
use crate::{keys, planted};

/// What a copy is expected to take for the id of a node.
const ID_BYTES: usize = 48;

/// How far a copy has followed its source.
#[derive(Clone, Serialize, Deserialize)]
pub struct CopyMark {
    /// Names the change log, in which the next three are positions.
    log: u64,
    base: usize,
    /// The first change that the copy lacks.
    pub next: usize,
    /// The end of the log in the last snapshot from which the copy has a row.
    seen: usize,
    /// What time or the overlay had changed in that snapshot.
    unlogged: Vec<Subject>,
}

/// What a [`CopyBuilder`] has to fetch.
#[derive(Serialize, Deserialize)]
pub struct CopyLayout {
    mark: CopyMark,
    array_bytes: Vec<usize>,
    nodes: usize,
}

/// The rows have the numbers of `names`. Those of missing nodes and edges are empty.
#[derive(Serialize, Deserialize)]
struct Changes {
    mark: CopyMark,
    names: Vec<u8>,
    nodes: Vec<(MemoryHash, Option<(MemoryId, Row)>)>,
    edges: Vec<(EdgeKey, Option<Row>)>,
}

/// A snapshot of a whole partition, as the source of copies.
pub struct CopySource<'a> {
    version: &'a Version,
    log: (u64, &'a ChangeLog),
    view: &'a PartitionView,
    attributes: &'a Attributes,
}

impl PinnedColumns {
    /// `columns` are those of this snapshot. `draw` gives random bits at the first call for a change log.
    pub(in crate::partition) fn copy_source<'a>(
        &'a self,
        (columns, view, attributes): (&'a ColumnView, &'a PartitionView, &'a Attributes),
        draw: impl FnOnce() -> u64,
    ) -> Option<CopySource<'a>> {
        let log = self.index.log.as_ref()?;
        Some(CopySource {
            version: &columns.version,
            log: (*self.index.shared.log_id.get_or_init(draw), log),
            view,
            attributes,
        })
    }
}

impl ColumnView {
    /// About what a copy of these columns takes.
    pub fn copy_bytes(&self) -> usize {
        let Version { base, delta, .. } = &*self.version;
        base.open_bytes() + delta.bytes + self.stored_nodes() as usize * ID_BYTES
    }
}

impl CopySource<'_> {
    pub fn layout(&self) -> CopyLayout {
        let base = &self.version.base;
        CopyLayout {
            mark: CopyMark {
                log: self.log.0,
                base: base.position,
                next: base.position,
                seen: self.log.1.end(),
                unlogged: self.unlogged(),
            },
            array_bytes: base.array_bytes().map(<[u8]>::len).collect(),
            nodes: base.nodes.len() as usize,
        }
    }

    /// The bytes of the arrays from a position on. The positions after these count the nodes, whose ids follow.
    pub fn page(&self, mut position: usize, bytes_max: usize) -> Vec<u8> {
        let (base, mut page) = (&self.version.base, Vec::new());
        for array in base.array_bytes() {
            let rest = array.get(position..).unwrap_or_default();
            page.extend_from_slice(&rest[..rest.len().min(bytes_max - page.len())]);
            position = position.saturating_sub(array.len());
        }
        if page.is_empty() {
            let mut hashes = base.nodes.sorted.iter().skip(position);
            while let Some(hash) = hashes.next().filter(|_| page.len() < bytes_max) {
                let id = self.attributes.id(MemoryHash(*hash));
                push_bytes(
                    &mut page,
                    id.as_ref().map_or("", MemoryId::as_str).as_bytes(),
                );
            }
        }
        page
    }

    fn unlogged(&self) -> Vec<Subject> {
        self.version.progress.unlogged_changes(&Progress::at(0))
    }

    /// How many changes a copy lacks. `None` if it is of an earlier base or another log, or ahead of this snapshot.
    pub fn lag(&self, mark: &CopyMark) -> Option<usize> {
        let (id, log) = self.log;
        (mark.log == id && mark.base >= log.start && mark.seen <= log.end())
            .then(|| log.end() - mark.next + mark.unlogged.len())
    }

    /// The oldest changes that a copy lacks, up to about so many bytes. It must have a [`Self::lag`]. `None` if what
    /// time and the overlay have changed takes more, since those changes come all at once.
    ///
    /// # Errors
    /// When storage cannot be read.
    pub fn changes(
        &self,
        mark: &CopyMark,
        bytes_max: usize,
    ) -> Result<Option<Vec<u8>>, StorageError> {
        let (log, unlogged) = (self.log.1, self.unlogged());
        let (mut names, mut known) = (Names::default(), BTreeSet::new());
        let (mut nodes, mut edges, mut bytes, mut next) = (Vec::new(), Vec::new(), 0, mark.next);
        let mut add = |subject: &Subject| -> Result<usize, StorageError> {
            let row_bytes = match subject {
                _ if !known.insert(subject.clone()) => return Ok(0),
                Subject::Memory(hash) => {
                    let node = &nodes.push_mut((*hash, self.node(*hash, &mut names)?)).1;
                    node.as_ref().map(|it| it.0.as_str().len() + it.1.bytes())
                }
                Subject::Edge(key) => {
                    let edge = &edges.push_mut((key.clone(), self.edge(key, &mut names)?)).1;
                    edge.as_ref().map(Row::bytes)
                }
            };
            Ok(size_of::<Subject>() + row_bytes.unwrap_or(0))
        };
        for subject in mark.unlogged.iter().chain(&unlogged) {
            bytes += add(subject)?;
            if bytes > bytes_max {
                return Ok(None);
            }
        }
        let (mut logged, mut bytes) = (Vec::from_iter(log.since(mark.next)), 0);
        while let Some(subject) = logged.pop_if(|_| bytes < bytes_max) {
            bytes += add(subject)?;
            next += 1;
        }
        Ok(Some(keys::encode(&Changes {
            mark: CopyMark {
                next,
                seen: log.end(),
                unlogged,
                ..*mark
            },
            names: names.encode(),
            nodes,
            edges,
        })))
    }

    fn node(
        &self,
        hash: MemoryHash,
        names: &mut Names,
    ) -> Result<Option<(MemoryId, Row)>, StorageError> {
        let memory = self.view.unexpired(hash)?.map(|it| it.memory);
        let shown = memory.filter(|it| !it.labels.contains(SCHEMA_LABEL));
        Ok(shown.map(|memory| {
            let mut row = Row::default();
            row.set_memory(&memory, names);
            (memory.id, row)
        }))
    }

    fn edge(&self, key: &EdgeKey, names: &mut Names) -> Result<Option<Row>, StorageError> {
        let Some((target, value)) = self.view.live_edge(key)? else {
            return Ok(None);
        };
        let (properties, mut row) = (self.view.properties_of(key)?, Row::default());
        let edge = LiveEdge {
            relation: &key.relation,
            target: target.as_str(),
            value: &value,
            properties: &properties,
        };
        row.set_edge(&edge, false, &self.view.state, names);
        Ok(Some(row))
    }
}

/// Takes the pages of a source, which must all be of one snapshot.
pub struct CopyBuilder {
    layout: CopyLayout,
    arrays: Vec<Vec<u8>>,
    ids: Ids,
}

/// Of the nodes of a base, each after its length.
#[derive(Default)]
struct Ids {
    heap: Vec<u8>,
    starts: Vec<i64>,
}

impl CopyBuilder {
    #[must_use]
    pub fn new(layout: CopyLayout) -> Self {
        let arrays = layout.array_bytes.iter().map(|it| Vec::with_capacity(*it));
        Self {
            arrays: arrays.collect(),
            ids: Ids::default(),
            layout,
        }
    }

    /// The position of the next page. `None` once it has all.
    #[must_use]
    pub fn wanted(&self) -> Option<usize> {
        let taken = self.arrays.iter().map(Vec::len).sum::<usize>() + self.ids.starts.len();
        let all = self.layout.array_bytes.iter().sum::<usize>() + self.layout.nodes;
        (taken < all).then_some(taken)
    }

    pub fn take(&mut self, mut page: &[u8]) {
        for (array, bytes) in self.arrays.iter_mut().zip(&self.layout.array_bytes) {
            let (own, rest) = page.split_at(page.len().min(bytes - array.len()));
            array.extend_from_slice(own);
            page = rest;
        }
        while !page.is_empty() {
            let id = bytes_at(page, 0);
            self.ids.starts.push(push_bytes(&mut self.ids.heap, id));
            page = &page[size_of::<u16>() + id.len()..];
        }
    }

    /// Blocks. The copy still lacks the changes since its base.
    #[must_use]
    pub fn finish(mut self) -> Option<ColumnCopy> {
        self.ids.heap.shrink_to_fit();
        self.ids.starts.shrink_to_fit();
        Some(ColumnCopy {
            version: Arc::new(Version::new(Base::of_arrays(self.arrays)?)),
            mark: self.layout.mark,
            stored_ids: Arc::new(self.ids),
            changed_ids: Sparse::default(),
        })
    }
}

/// Cheap to clone.
#[derive(Clone)]
pub struct ColumnCopy {
    version: Arc<Version>,
    mark: CopyMark,
    stored_ids: Arc<Ids>,
    changed_ids: Sparse<MemoryId>,
}

impl ColumnCopy {
    #[must_use]
    pub fn mark(&self) -> &CopyMark {
        &self.mark
    }

    /// Whether it shows the snapshot of the last changes.
    #[must_use]
    pub fn is_whole(&self) -> bool {
        self.mark.next == self.mark.seen
    }

    #[must_use]
    pub fn bytes(&self) -> usize {
        let (version, ids) = (&self.version, &self.stored_ids);
        version.base.open_bytes() + version.delta.bytes + ids.heap.len() + size_of_val(&*ids.starts)
    }

    #[must_use]
    pub fn view(&self, decay: Decay, now_millis: u64) -> ColumnView {
        ColumnView::at(Arc::clone(&self.version), None, (decay, now_millis))
    }

    /// Of a node that the copy shows.
    #[must_use]
    pub fn id(&self, node: u32) -> Option<&str> {
        if let Some(id) = self.changed_ids.get(node) {
            return Some(id.as_str());
        }
        let Ids { heap, starts } = &*self.stored_ids;
        str::from_utf8(bytes_at(heap, *starts.get(node as usize)?)).ok()
    }

    /// What a node had in the base.
    #[must_use]
    pub fn stored_cell(&self, node: u32, key: Name) -> Cell<'_> {
        self.version.base.node_table.column(key).get(node)
    }

    /// Whether a vertex may differ from the base.
    #[must_use]
    pub fn is_changed(&self, vertex: u32) -> bool {
        self.version.delta.nodes.get(vertex).is_some()
    }

    /// Takes an answer of [`CopySource::changes`], and returns the nodes that it names.
    pub fn advance(&mut self, encoded: &[u8]) -> Option<Vec<u32>> {
        let mut changes: Changes = keys::decode(encoded).ok()?;
        let sent = Names::decode(&changes.names)?;
        self.mark = changes.mark;
        if changes.nodes.is_empty() && changes.edges.is_empty() {
            return Some(Vec::new());
        }
        let version = Arc::make_mut(&mut self.version);
        let names = version.base.names.write().adopt(&sent);

        let removed = changes.edges.iter().filter(|it| it.1.is_none());
        if !planted!("copy-keeps-removed-edges") {
            version.remove_edges(&Vec::from_iter(removed.map(|it| &it.0)));
        }
        let (mut nodes, mut joining) = (Vec::new(), Vec::new());
        changes.nodes.sort_unstable_by_key(|it| it.0);
        for (hash, node) in changes.nodes {
            let (id, mut row) = node.map_or_else(Default::default, |it| (Some(it.0), it.1));
            row.rename(&names);
            if let Some(node) = version.put_node(hash, &row, &mut joining) {
                *self.changed_ids.entry(node) = id;
                nodes.push(node);
            }
        }
        version.join_labels(joining);
        for (key, row) in changes.edges {
            if let Some(mut row) = row {
                row.rename(&names);
                let ends = [key.from, key.to].map(|it| version.vertex_or_new(it));
                let kind = version.name(key.relation.type_name());
                version.put_edge((ends, kind, &key.relation), &row);
            }
        }
        Some(nodes)
    }
}
