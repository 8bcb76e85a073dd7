//! One state of a partition as a property graph: which memories it shows, and their labels.

use std::sync::{Arc, LazyLock, OnceLock};

use super::hidden::Hidden;
use crate::checkpoint::Health;
use crate::partition::changes::{ChangePin, ChangeTracker};
use crate::partition::indexes::attributes::{Attributes, Row};
use crate::partition::indexes::columns::{
    ColumnView, CopySource, Name, PendingColumns, PinnedColumns, Source,
};
use crate::partition::indexes::declared::PinnedDeclared;
use crate::partition::overlay::{Overlay, OverlayView};
use crate::partition::{Locks, Partition, PartitionView, Published};
use crate::storage::StorageError;
use crate::transaction::Lookup;
use crate::types::{MemoryHash, MemoryId};

/// A sample has so many entries for each that it needs, since some are of other labels or scopes.
const SAMPLE_FACTOR: usize = 8;

static NO_OVERLAY: LazyLock<OverlayView> =
    LazyLock::new(|| Overlay::new(Default::default()).view());

/// A snapshot of a partition, or of one scope in it. Writes copy the parts of the indexes that it holds.
pub struct GraphView {
    pub(super) view: PartitionView,
    pub(super) attributes: Arc<Attributes>,
    pinned: PinnedColumns,
    overlay_changes: usize,
    columns: OnceLock<ColumnView>,
    pub(in crate::partition) declared: PinnedDeclared,
    pub(super) health: Health,
    pub(super) scope: Option<String>,
    pub(super) changes: Arc<ChangeTracker>,
    pub(super) pin: ChangePin,
    pub(super) locks: Locks,
    pub(super) has_id_properties: bool,
    hidden: OnceLock<Hidden>,
    pub(super) vectors: super::embeddings::VectorSources,
}

impl Partition {
    /// The partition as it is now, or only the scope with this name.
    #[must_use]
    pub fn graph_view(&self, scope: Option<String>) -> GraphView {
        self.request_columns();
        let published = self.published.read();
        let columns = published.columns.pin(!self.past_states.is_past());
        GraphView {
            declared: self.pin_declared(&published),
            pin: self.change_tracker.conflicts.pin(&published.state),
            ..self.graph_view_of(&published, columns, scope)
        }
    }

    /// As [`Self::graph_view`] without the columns, for the job of the declared indexes.
    pub(in crate::partition) fn declared_view(&self, scope: Option<String>) -> GraphView {
        let published = self.published.read();
        GraphView {
            declared: self.pin_declared(&published),
            ..self.graph_view_of(&published, PinnedColumns::default(), scope)
        }
    }

    /// The whole partition as its records have it. Commands read this view, so that they never wait for columns.
    #[must_use]
    pub fn record_view(&self) -> GraphView {
        self.graph_view_of(&self.published.read(), PinnedColumns::default(), None)
    }

    fn graph_view_of(
        &self,
        published: &Published,
        pinned: PinnedColumns,
        scope: Option<String>,
    ) -> GraphView {
        GraphView {
            view: self.view_of(published),
            attributes: Arc::clone(&published.attributes),
            pinned,
            overlay_changes: published.overlay.stats().deltas,
            columns: OnceLock::new(),
            declared: PinnedDeclared::default(),
            health: published.health.clone(),
            scope,
            changes: Arc::clone(&self.change_tracker),
            pin: ChangePin::default(),
            locks: published.locks.clone(),
            has_id_properties: published.has_id_properties,
            hidden: OnceLock::new(),
            vectors: self.vector_sources(),
        }
    }
}

impl GraphView {
    /// What the log alone has at this time, in all scopes, without the columns. It is the same on every replica.
    pub(super) fn logged(&self, now_millis: u64) -> Self {
        Self {
            view: PartitionView {
                overlay: NO_OVERLAY.clone(),
                now_millis,
                ..self.view.clone()
            },
            attributes: Arc::clone(&self.attributes),
            pinned: PinnedColumns::default(),
            overlay_changes: 0,
            columns: OnceLock::new(),
            declared: PinnedDeclared::default(),
            health: self.health.clone(),
            scope: None,
            changes: Arc::clone(&self.changes),
            pin: ChangePin::default(),
            locks: self.locks.clone(),
            has_id_properties: self.has_id_properties,
            hidden: OnceLock::new(),
            vectors: Vec::new(),
        }
    }

    /// As [`Self::logged`] at this view's time, but with its columns if they show nothing beside the log.
    pub(super) fn logged_with_columns(&self) -> Self {
        let columns = self.columns.get().filter(|_| self.overlay_changes == 0);
        Self {
            columns: columns
                .map(|it| it.unscoped(&self.view).into())
                .unwrap_or_default(),
            ..self.logged(self.view.now_millis)
        }
    }

    /// May block. `None` while the columns are being built.
    ///
    /// # Errors
    /// When storage cannot be read.
    #[inline]
    pub fn columns(&self) -> Result<Option<&ColumnView>, StorageError> {
        if let Some(columns) = self.columns.get() {
            return Ok(Some(columns));
        }
        let source = Source {
            view: &self.view,
            attributes: &self.attributes,
            health: &self.health,
            overlay_changes: self.overlay_changes,
        };
        let is_amid_pieces = self.locks.transactions().any(|it| it.1.applied > 0);
        let columns = self
            .pinned
            .view(source, self.scope.as_deref(), is_amid_pieces)?;
        Ok(columns.map(|it| self.columns.get_or_init(|| it)))
    }

    /// May block. `None` in a scope, and without columns. `draw` gives random bits.
    ///
    /// # Errors
    /// When storage cannot be read.
    pub fn copy_source(
        &self,
        draw: impl FnOnce() -> u64,
    ) -> Result<Option<CopySource<'_>>, StorageError> {
        let columns = self.columns()?.filter(|_| self.scope.is_none());
        Ok(columns
            .and_then(|it| (self.pinned).copy_source((it, &self.view, &self.attributes), draw)))
    }

    /// The columns that this view lacks, if a later view will have them.
    #[must_use]
    pub fn pending_columns(&self) -> Option<PendingColumns> {
        self.pinned.pending(&self.view, self.overlay_changes)
    }

    /// The columns and the labels of a lookup that asks for nothing else.
    fn by_labels(&self, lookup: &Lookup) -> Result<Option<(&ColumnView, Vec<Name>)>, StorageError> {
        if lookup.property.is_some() || lookup.scope != self.scope {
            return Ok(None);
        }
        Ok(self.columns()?.map(|it| {
            (
                it,
                lookup.labels.iter().map(|label| it.name(label)).collect(),
            )
        }))
    }

    /// Whether properties named `_id` were announced.
    #[must_use]
    pub fn has_id_properties(&self) -> bool {
        self.has_id_properties
    }

    /// The id of a memory, without reading its record.
    #[must_use]
    pub fn id(&self, memory: MemoryHash) -> Option<MemoryId> {
        self.attributes.id(memory)
    }

    /// This view with an attribute index that is read from the records.
    pub(super) fn with_fresh_index(self) -> Result<Self, StorageError> {
        let attributes = Attributes::read(&*self.view.reader, self.view.partition)?;
        Ok(Self {
            attributes: Arc::new(attributes),
            health: Health::default(),
            hidden: OnceLock::new(),
            ..self
        })
    }

    /// To be asked before anything that was read is relied on.
    ///
    /// # Errors
    /// When a read has met a damaged index file.
    pub fn check(&self) -> Result<(), StorageError> {
        self.health.check()
    }

    #[inline]
    pub(super) fn hidden(&self) -> &Hidden {
        (self.hidden).get_or_init(|| Hidden::of(&self.attributes, self.view.now_millis))
    }

    #[inline]
    fn is_hidden(&self, row: Row) -> bool {
        self.hidden().contains(&self.attributes, row)
    }

    fn row(&self, memory: MemoryHash) -> Option<Row> {
        let row = self.attributes.row_of(memory)?;
        let is_inside = |name: &String| self.attributes.is_in_scope(name, row);
        (!self.is_hidden(row) && self.scope.as_ref().is_none_or(is_inside)).then_some(row)
    }

    #[must_use]
    pub fn exists(&self, memory: MemoryHash) -> bool {
        self.row(memory).is_some()
    }

    #[must_use]
    pub fn has_label(&self, memory: MemoryHash, label: &str) -> bool {
        (self.row(memory)).is_some_and(|row| self.attributes.has_label(label, row))
    }

    /// In the order of their hashes. The lookup names the scope.
    pub(super) fn find(&self, lookup: &Lookup) -> Result<Vec<MemoryHash>, StorageError> {
        let rows = self.rows(lookup)?.into_iter();
        let mut found = Vec::from_iter(rows.map(|row| self.attributes.hash(row)));
        found.sort_unstable();
        Ok(found)
    }

    /// The first `limit` memories that a lookup finds behind `after`, in the order of their hashes.
    ///
    /// # Errors
    /// When storage cannot be read.
    pub fn find_page(
        &self,
        lookup: &Lookup,
        after: Option<MemoryHash>,
        limit: usize,
    ) -> Result<Vec<MemoryHash>, StorageError> {
        if let Some((columns, labels)) = self.by_labels(lookup)? {
            return Ok(columns
                .nodes(&labels, after, limit)
                .into_iter()
                .map(|it| columns.hash(it))
                .collect());
        }
        let attributes = &self.attributes;
        let matches = match (&lookup.scope, &lookup.labels[..], &lookup.property) {
            (None, [], None) => usize::MAX,
            (None, [label], None) => attributes.count_labelled(label),
            _ => 0,
        };
        // Going through all memories in order visits fewer than there are matches to sort.
        if limit.saturating_mul(attributes.len()) < matches.saturating_mul(matches) {
            let fits = |row: &Row| {
                (lookup.labels.iter()).all(|label| attributes.has_label(label, *row))
                    && !self.is_hidden(*row)
            };
            let rows = attributes.in_order(after).filter(fits).take(limit);
            return Ok(rows.map(|row| attributes.hash(row)).collect());
        }
        let mut found = self.find(lookup)?;
        found.drain(..found.partition_point(|it| Some(*it) <= after));
        found.truncate(limit);
        Ok(found)
    }

    pub(super) fn count(&self, lookup: &Lookup) -> Result<u64, StorageError> {
        if let Some((columns, labels)) = self.by_labels(lookup)? {
            return Ok(columns.count_nodes(&labels) as u64);
        }
        let attributes = &self.attributes;
        let hidden = self.hidden().rows().filter(|_| lookup.scope.is_none());
        let count = match (hidden, &lookup.labels[..], &lookup.property) {
            (Some(hidden), [], None) => attributes.len().saturating_sub(hidden.len()),
            (Some(hidden), [label], None) => {
                let has_label = |row: &&Row| attributes.has_label(label, **row);
                let hidden = hidden.iter().filter(has_label).count();
                attributes.count_labelled(label).saturating_sub(hidden)
            }
            _ => self.rows(lookup)?.len(),
        };
        Ok(count as u64)
    }

    /// Whether a sample of the index shows that a lookup finds more than `count` memories.
    #[must_use]
    pub fn surely_exceeds(&self, lookup: &Lookup, count: usize) -> bool {
        let sample = self
            .attributes
            .sample(lookup, count.saturating_mul(SAMPLE_FACTOR));
        let mut shown = sample
            .into_iter()
            .flatten()
            .filter(|row| !self.is_hidden(*row));
        shown.nth(count).is_some()
    }

    pub(super) fn rows(&self, lookup: &Lookup) -> Result<Vec<Row>, StorageError> {
        let (mut rows, undecided) = self.attributes.look_up(lookup)?;
        if !undecided.is_empty()
            && let Some(filter) = lookup.filter()
        {
            for row in undecided {
                if self.view.passes(&filter, self.attributes.hash(row))? {
                    rows.push(row);
                }
            }
        }
        rows.retain(|row| !self.is_hidden(*row));
        Ok(rows)
    }
}
