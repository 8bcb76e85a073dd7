//! The memories of one view that pass a filter and have not expired. Recall, spreading, walks,
//! listing and counting all ask here.

use std::cell::RefCell;
use std::sync::{Arc, OnceLock};

use super::view::{Direction, EdgePage, FoundMemory, PartitionView, ReadError};
use crate::checkpoint::Health;
use crate::filter::{EdgeTest, Filter};
use crate::index::VectorId;
use crate::limits::LIST_LIMIT_MAX;
use crate::partition::indexes::attributes::{Attributes, Matches, Row};
use crate::partition::records::read;
use crate::partition::{Partition, Published};
use crate::scope::Scope;
use crate::storage::StorageError;
use crate::types::{EdgeKey, Memory, MemoryHash, MemoryId, Relation, Sequence, values_bytes};

/// A listing sorts the matches when fewer than one memory in so many passes; otherwise it goes
/// through all memories in order.
const SPARSE_SHARE: usize = 256;

/// A filter, and the state that it applies to.
pub struct Selection {
    view: PartitionView,
    attributes: Arc<Attributes>,
    health: Health,
    filter: Option<Filter>,
    /// No memory of another scope may change an answer.
    scope: Option<Scope>,
    /// Compiled at first use, which is on a thread that may block.
    matches: OnceLock<Result<Matches, StorageError>>,
}

/// How many memories pass a filter, and what it took to tell.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Counted {
    pub matches: u64,
    /// Memories that were read from storage because the index could not decide.
    pub scanned: u64,
}

/// A page of a listing.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Listed {
    /// In the order of their hashes.
    pub memories: Vec<FoundMemory>,
    /// Further memories pass.
    pub has_more: bool,
    pub sequence: Sequence,
}

impl Partition {
    /// The memories that pass a filter now; all of them without one.
    #[must_use]
    pub fn select(&self, filter: Option<Filter>) -> Selection {
        let published = self.published.read();
        Selection::new(self.view_of(&published), &published, filter)
    }

    /// Whether a memory has expired by this time and is still stored.
    #[must_use]
    pub fn has_expired(&self, now_millis: u64) -> bool {
        self.published.read().has_expired(now_millis)
    }

    /// When the first stored memory expires.
    #[must_use]
    pub fn next_expiry_millis(&self) -> Option<u64> {
        self.published.read().attributes.first_expiry()
    }

    /// Whether reads hide a stored memory at present.
    #[must_use]
    pub fn hides_expired(&self) -> bool {
        self.has_expired(self.now_millis.load(std::sync::atomic::Ordering::Relaxed))
    }

    /// At most `limit` of the stored memories that have expired by this time, the oldest first.
    ///
    /// # Errors
    /// When storage cannot be read.
    pub fn expired(&self, now_millis: u64, limit: usize) -> Result<Vec<MemoryId>, ReadError> {
        let Selection {
            view, attributes, ..
        } = self.select(None);
        let mut ids = Vec::new();
        for row in attributes.expired(now_millis).take(limit) {
            let record = view.record(attributes.hash(row))?;
            ids.extend(record.map(|record| record.memory.id));
        }
        self.health.check()?;
        Ok(ids)
    }

    /// Those of the memories that are stored, but have expired by this time.
    ///
    /// # Errors
    /// When storage cannot be read.
    pub fn expired_among(
        &self,
        ids: &[MemoryId],
        now_millis: u64,
    ) -> Result<Vec<MemoryId>, ReadError> {
        let (view, mut expired) = (self.view(), Vec::new());
        for id in ids {
            let memory = view.record(id.hash())?.map(|record| record.memory);
            expired.extend(
                memory
                    .filter(|it| it.is_expired(now_millis))
                    .map(|it| it.id),
            );
        }
        self.health.check()?;
        Ok(expired)
    }
}

impl Published {
    fn has_expired(&self, now_millis: u64) -> bool {
        self.attributes.expired(now_millis).next().is_some()
    }

    /// The selection of a read, unless it hides nothing. A read without one does not make writes
    /// copy the attribute index.
    pub(in crate::partition) fn selection(
        &self,
        view: &PartitionView,
        filter: Option<Filter>,
    ) -> Option<Selection> {
        let hides = filter.is_some()
            || self.has_expired(view.now_millis)
            || self.attributes.has_embedded_schema();
        hides.then(|| Selection::new(view.clone(), self, filter))
    }
}

impl Selection {
    fn new(view: PartitionView, published: &Published, filter: Option<Filter>) -> Self {
        Self {
            view,
            attributes: Arc::clone(&published.attributes),
            health: published.health.clone(),
            scope: filter.as_ref().and_then(Filter::scope).cloned(),
            filter,
            matches: OnceLock::new(),
        }
    }

    /// The selection of a filter that the index has decided for every row.
    pub(in crate::partition) fn decided(
        view: PartitionView,
        published: &Published,
        (filter, matches): (&Filter, Matches),
    ) -> Self {
        Self {
            scope: filter.scope().cloned(),
            matches: OnceLock::from(Ok(matches)),
            ..Self::new(view, published, None)
        }
    }

    fn matches(&self) -> Result<&Matches, StorageError> {
        let compiled = self.matches.get_or_init(|| {
            let sources = |relation: &Relation, to: &MemoryId| self.view.sources(relation, to);
            let (filter, now_millis) = (self.filter.as_ref(), self.view.now_millis);
            self.attributes.matches(filter, now_millis, &sources)
        });
        compiled.as_ref().map_err(StorageError::clone)
    }

    #[inline]
    fn passes(&self, row: Row) -> Result<bool, StorageError> {
        match (self.matches()?.decide(row), &self.filter) {
            (Some(passes), _) => Ok(passes),
            (None, Some(filter)) => self.view.passes(filter, self.attributes.hash(row)),
            (None, None) => unreachable!("the index is undecided without a filter"),
        }
    }

    pub(super) fn has_memory(&self, hash: MemoryHash) -> Result<bool, StorageError> {
        let row = self.attributes.row_of(hash);
        let passes = row.map_or(Ok(false), |row| self.passes(row));
        self.health.check().and(passes)
    }

    #[inline]
    pub(super) fn has_vector(&self, vector: VectorId) -> Result<bool, StorageError> {
        let row = self.attributes.row_of_vector(vector);
        row.map_or(Ok(false), |row| self.passes(row))
    }

    /// The state that it applies to.
    #[must_use]
    pub fn view(&self) -> &PartitionView {
        &self.view
    }

    pub(in crate::partition) fn scope(&self) -> Option<&Scope> {
        self.scope.as_ref()
    }

    /// The memories of its scope, whether they pass or not.
    pub(in crate::partition) fn members(&self) -> Option<impl Iterator<Item = MemoryHash> + '_> {
        Some(self.attributes.members(self.scope()?))
    }

    /// Whether it has a scope, and the memory is not in it.
    pub(super) fn is_foreign(&self, hash: MemoryHash) -> bool {
        (self.scope()).is_some_and(|scope| !self.attributes.is_member(scope, hash))
    }

    /// Whether all of [`Self::candidates`] pass.
    pub(super) fn is_decided(&self) -> Result<bool, StorageError> {
        Ok(self.matches()?.undecided().next().is_none())
    }

    /// An upper bound of the vectors that pass, and all that may. In a scope there is no bound, which
    /// asks for a scan: what a walk finds depends on the vectors of other scopes.
    pub(in crate::partition) fn candidates(
        &self,
    ) -> Result<(Option<usize>, impl Iterator<Item = VectorId> + '_), StorageError> {
        let matches = self.matches()?;
        let vectors = self.attributes.vectors(matches.possible());
        Ok((
            self.scope.is_none().then(|| matches.possible_count()),
            vectors,
        ))
    }

    /// # Errors
    /// When storage cannot be read.
    pub fn count(&self) -> Result<Counted, ReadError> {
        let matches = self.matches()?;
        let mut counted = Counted {
            matches: matches.possible_count() as u64,
            scanned: 0,
        };
        for row in matches.undecided() {
            counted.scanned += 1;
            counted.matches -= u64::from(!self.passes(row)?);
        }
        self.health.check()?;
        Ok(counted)
    }

    /// The first `limit` memories behind `after`, in the order of their hashes. The page ends early
    /// once it has `bytes_max` bytes.
    ///
    /// # Errors
    /// When the limit is too large, or storage cannot be read.
    pub fn list(
        &self,
        after: Option<MemoryHash>,
        limit: usize,
        bytes_max: usize,
        with_embedding: bool,
    ) -> Result<Listed, ReadError> {
        super::recall::at_most("limit", limit, LIST_LIMIT_MAX)?;
        let mut listed = Listed {
            memories: Vec::new(),
            has_more: false,
            sequence: self.view.sequence(),
        };
        let mut bytes = 0;
        for row in self.in_order(after)? {
            if !self.passes(row)? {
                continue;
            }
            if listed.memories.len() == limit || bytes >= bytes_max {
                listed.has_more = true;
                break;
            }
            // Only a purge takes a record from under the index of a branch or a past state.
            let Some(record) = self.view.record(self.attributes.hash(row))? else {
                continue;
            };
            bytes += record.encode().len();
            let found = self.view.found(record, with_embedding)?;
            bytes += found.embedding.as_ref().map_or(0, |row| row.len() * 4);
            listed.memories.push(found);
        }
        self.health.check()?;
        Ok(listed)
    }

    /// At least the rows behind `after` that may pass, in the order of their hashes.
    fn in_order(
        &self,
        after: Option<MemoryHash>,
    ) -> Result<Box<dyn Iterator<Item = Row> + '_>, StorageError> {
        let (matches, attributes) = (self.matches()?, &self.attributes);
        if matches.possible_count() * SPARSE_SHARE >= attributes.len() {
            return Ok(Box::new(attributes.in_order(after)));
        }
        let is_behind = |row: &Row| Some(attributes.hash(*row)) > after;
        let mut rows: Vec<Row> = matches.possible().filter(is_behind).collect();
        rows.sort_unstable_by_key(|row| attributes.hash(*row));
        Ok(Box::new(rows.into_iter()))
    }
}

impl Selection {
    /// How many records the memories of a filter and their outgoing associations are, and the bytes of their contents.
    ///
    /// # Errors
    /// When storage cannot be read.
    pub fn measure(&self) -> Result<(usize, usize), ReadError> {
        let (reader, partition) = (&*self.view.reader, self.view.partition);
        let (mut records, mut bytes) = (0, 0);
        for hash in self.members().into_iter().flatten() {
            let image = read::image_of(reader, partition, read::memory(reader, partition, hash)?)?;
            (records, bytes) = (records + 1, bytes + image.map_or(0, |it| it.bytes()));
            for key in read::out_edges(reader, partition, hash) {
                if let Some(edge) = read::edge_image(reader, partition, &key?)? {
                    records += 1;
                    bytes += edge.to.as_str().len() + values_bytes(&edge.properties);
                }
            }
        }
        Ok((records, bytes))
    }

    /// As [`PartitionView::export_edges`], for the associations between memories of its scope.
    ///
    /// # Errors
    /// When storage cannot be read.
    pub fn export_edges(
        &self,
        after: Option<&EdgeKey>,
        limit: usize,
        with_dangling: bool,
    ) -> Result<EdgePage, ReadError> {
        let mut sources = Vec::from_iter(self.members().into_iter().flatten());
        sources.retain(|source| after.is_none_or(|after| *source >= after.from));
        sources.sort_unstable();
        let mut page = EdgePage {
            sequence: self.view.sequence(),
            edges: Vec::new(),
            next: None,
        };
        'sources: for source in sources {
            let keys = self.view.edge_keys(source, Direction::Out)?;
            for key in keys.into_iter().filter(|key| Some(key) > after) {
                let edge = self.view.edge(&key, None, 0, with_dangling)?;
                let is_inside = |to: &str| self.scope().is_some_and(|it| it.contains(to));
                (page.edges).extend(edge.filter(|edge| is_inside(edge.to.as_str())));
                if page.edges.len() == limit {
                    page.next = Some(key);
                    break 'sources;
                }
            }
        }
        self.health.check()?;
        Ok(page)
    }
}

impl PartitionView {
    /// Whether a memory passes, by its stored record and associations.
    pub(in crate::partition) fn passes(
        &self,
        filter: &Filter,
        hash: MemoryHash,
    ) -> Result<bool, StorageError> {
        let Some(record) = self.visible(hash)? else {
            return Ok(false);
        };
        self.record_passes(filter, hash, &record.memory)
    }

    pub(super) fn record_passes(
        &self,
        filter: &Filter,
        hash: MemoryHash,
        memory: &Memory,
    ) -> Result<bool, StorageError> {
        let failed = RefCell::new(None);
        let has_edge = |test: &EdgeTest| {
            let has = self.has_edge(hash, test);
            has.map_err(|error| failed.replace(Some(error)))
                .unwrap_or(false)
        };
        let passes = filter.matches_with_edges(memory, &has_edge);
        failed.into_inner().map_or(Ok(passes), Err)
    }

    /// The target is not looked at: it may belong to another partition, and the answer must be the
    /// same on any layout.
    fn has_edge(&self, from: MemoryHash, test: &EdgeTest) -> Result<bool, StorageError> {
        if let Some(to) = &test.to {
            let first = EdgeKey {
                from,
                to: to.hash(),
                relation: test.relation.clone(),
            };
            let parallel = read::parallel_edges(&*self.reader, self.partition, &first)?;
            for key in [first].iter().chain(&parallel) {
                if self.is_live(key)? {
                    return Ok(true);
                }
            }
            return Ok(false);
        }
        for key in self.edge_keys(from, Direction::Out)? {
            if key.relation.is_of(&test.relation) && self.is_live(&key)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn sources(&self, relation: &Relation, to: &MemoryId) -> Result<Vec<MemoryHash>, StorageError> {
        let mut sources = Vec::new();
        for key in self.edge_keys(to.hash(), Direction::In)? {
            if key.relation.is_of(relation) && self.is_live(&key)? {
                sources.push(key.from);
            }
        }
        Ok(sources)
    }
}
