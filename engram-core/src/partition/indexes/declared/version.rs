//! One state of an index, and the step that both builds it and brings it up to date.
//!
//! What must hold: a subject has at most one live entry. It is that of the version's state, unless the subject is stale
//! or lies behind the cursor. Reading a subject again that has not changed changes nothing.

use std::cmp::Reverse;
use std::collections::VecDeque;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::run::{Entries, Layer, digest_of};
use super::{ChangeLog, Content, Language, Shape, Shared};
use crate::checkpoint::scaled;
use crate::history::Subject;
use crate::index::FixedGraph;
use crate::keys;
use crate::keys::history::name_of;
use crate::planted::Limit;
use crate::types::{MemoryHash, Sequence, Value};

/// Records that are held at a time.
const CHUNK: Limit = scaled(64, 4);
/// A step ends after so many records, or with so many bytes of new entries.
const STEP_RECORDS: Limit = scaled(8 << 10, 48);
const STEP_BYTES: usize = 16 << 20;
/// Listing a page of keys counts as so many chunks.
const CHUNKS_PER_PAGE: usize = 4;
/// Readers merge smaller runs, into one of at most [`GROWTH`] times this size. The job merges the others.
const SMALL_RUN_BYTES: Limit = scaled(256 << 10, 512);
/// A run takes in the smaller ones once they have this share of its size.
const GROWTH: usize = 4;
/// Size up to which the runs of a declared index are merged, or a sixteenth of the node's memory for data.
const DECLARED_RUN_BYTES_MAX: usize = 256 << 20;
/// The share of `bytes_max` that one merge may take.
const MERGE_SHARE: usize = 4;
/// So many bytes of a new run count as one change towards the next checkpoint.
pub(super) const BYTES_PER_CHANGE: usize = 256;

/// Where the listing of a partition goes on.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Cursor {
    /// For a source that lists one of the shape's labels at a time.
    pub label: usize,
    pub after: Option<Subject>,
}

/// The snapshot from which an index is derived.
pub trait Source {
    type Error;

    /// The next page of the subjects that the index may cover, and where to go on.
    fn list(
        &self,
        shape: &Shape,
        cursor: &Cursor,
    ) -> Result<(Vec<Subject>, Option<Cursor>), Self::Error>;

    /// For each subject one value for each key, or `None` if the index does not cover it.
    fn values(
        &self,
        shape: &Shape,
        subjects: &[Subject],
    ) -> Result<Vec<Option<Vec<Value>>>, Self::Error>;

    /// The edges that may have joined or left a scope with their source, and whether that is now in the scope.
    fn edges_from(&self, _source: MemoryHash) -> Result<(Vec<Subject>, bool), Self::Error> {
        Ok((Vec::new(), false))
    }
}

/// A clone shares nearly everything.
#[derive(Clone)]
pub struct Version {
    pub shape: Arc<Shape>,
    pub(super) layers: Vec<Layer>,
    /// For each field: the live entries that have a term in it, and their terms.
    pub totals: Vec<(u64, u64)>,
    /// The subjects that have to be read again.
    pub(super) stale: VecDeque<Arc<[Subject]>>,
    /// `None` once all subjects are listed.
    pub(super) cursor: Option<Cursor>,
    /// The memory that it may take where no checkpoint saves it.
    pub(super) bytes_max: usize,
    /// It ends at the version's state.
    pub(super) log: ChangeLog,
    /// The runs hold nothing that a purge up to this command removed.
    pub(super) clean_upto: Sequence,
}

impl Version {
    /// An index that has yet to be built.
    pub fn new(shape: Shape, bytes_max: usize) -> Self {
        Self {
            totals: vec![(0, 0); shape.keys.len()],
            shape: Arc::new(shape),
            layers: Vec::new(),
            stale: VecDeque::new(),
            cursor: Some(Cursor::default()),
            bytes_max,
            log: ChangeLog::default(),
            clean_upto: Sequence(0),
        }
    }

    /// A finished index of these entries, which are its documents from 0 on.
    pub fn of(shape: Shape, contents: Vec<Content>) -> Self {
        let named = (0_u32..).zip(contents);
        let entries = named.map(|(at, it)| (at.to_be_bytes().to_vec(), (Default::default(), it)));
        let mut version = Self::new(shape, usize::MAX);
        version.add(&entries.collect());
        version.cursor = None;
        version
    }

    pub fn is_ready(&self) -> bool {
        self.stale.is_empty() && self.cursor.is_none()
    }

    pub(super) fn entries(&self) -> usize {
        self.layers.iter().map(Layer::live).sum()
    }

    pub(super) fn stale_count(&self) -> usize {
        self.stale.iter().map(|it| it.len()).sum()
    }

    pub fn resident_bytes(&self) -> usize {
        self.layers.iter().map(|it| it.run.resident_bytes()).sum()
    }

    /// Notes that the records of these subjects may differ from their entries.
    pub(super) fn invalidate<'a>(&mut self, subjects: impl IntoIterator<Item = &'a Subject>) {
        let mut subjects = Vec::from_iter(subjects.into_iter().filter(|it| self.shape.follows(it)));
        subjects.sort_unstable();
        subjects.dedup();
        let chunks = subjects.chunks(CHUNK.get());
        self.stale
            .extend(chunks.map(|it| Arc::from_iter(it.iter().copied().cloned())));
    }

    /// This version at the end of another log, earlier or later. `None` if the changes in between are no longer known.
    pub(super) fn moved_to(&self, log: &ChangeLog, shared: &Shared) -> Option<Self> {
        let later = if self.log.end() <= log.end() {
            log
        } else {
            &self.log
        };
        let earlier = self.log.end().min(log.end());
        (later.start <= earlier).then(|| {
            let mut moved = Self {
                log: log.clone(),
                ..self.clone()
            };
            if shared.was_touched(&self.shape, earlier) {
                moved.invalidate(later.since(earlier));
            }
            moved
        })
    }

    /// The layer and the number of a live entry.
    fn find(&self, name: &[u8]) -> Option<(usize, u32)> {
        let mut layers = self.layers.iter().enumerate();
        layers.find_map(|(place, layer)| Some((place, layer.find(name)?)))
    }

    pub(super) fn contains(&self, subject: &Subject) -> bool {
        self.find(&name_of(subject).1).is_some()
    }

    pub(super) fn remove(&mut self, subject: &Subject) {
        if let Some(entry) = self.find(&name_of(subject).1) {
            self.kill(entry);
        }
    }

    fn kill(&mut self, (place, number): (usize, u32)) {
        let (layer, first) = (&mut self.layers[place], number as usize * self.totals.len());
        for (field, (documents, terms)) in self.totals.iter_mut().enumerate() {
            let length = layer.run.lengths.get(first + field);
            *documents = documents.saturating_sub(u64::from(length > 0));
            *terms = terms.saturating_sub(length.into());
        }
        Arc::make_mut(&mut layer.dead).insert(number);
        if layer.live() == 0 {
            self.layers.remove(place);
        }
    }

    /// Reads a bounded number of records. Returns the next version, and how many changes it counts as.
    ///
    /// # Errors
    /// When the source fails.
    pub fn step<S: Source>(
        mut self,
        source: &S,
        language: &dyn Language,
    ) -> Result<(Self, u64), S::Error> {
        let (shape, mut entries) = (Arc::clone(&self.shape), Entries::new());
        let (mut records, mut bytes) = (0, 0);
        while records < STEP_RECORDS.get() && bytes < STEP_BYTES {
            let Some(subjects) = self.stale.pop_front() else {
                let Some(cursor) = &self.cursor else { break };
                let (listed, next) = source.list(&shape, cursor)?;
                self.invalidate(&listed);
                records += usize::from(next.is_some()) * CHUNKS_PER_PAGE * CHUNK.get();
                self.cursor = next;
                continue;
            };
            records += subjects.len();
            for (subject, values) in subjects.iter().zip(source.values(&shape, &subjects)?) {
                if let (Subject::Memory(hash), true) = (subject, shape.is_on_edges) {
                    let (mut edges, is_member) = source.edges_from(*hash)?;
                    edges.retain(|it| shape.follows(it) && self.contains(it) != is_member);
                    self.invalidate(&edges);
                    continue;
                }
                let name = name_of(subject).1;
                let digest = values.as_ref().map(|it| digest_of(&keys::encode(it)));
                match self.find(&name) {
                    Some((place, at))
                        if digest == Some(self.layers[place].run.digests.get(at as usize)) =>
                    {
                        continue;
                    }
                    Some(entry) => self.kill(entry),
                    None => {}
                }
                if let Some(entry) =
                    digest.zip(values.and_then(|it| language.content(&shape.method, it)))
                {
                    bytes += entry.1.bytes();
                    entries.insert(name, entry);
                }
            }
        }
        let changes = records / CHUNK.get() + entries.len() + self.add(&entries) / BYTES_PER_CHANGE;
        self.merge_all(true);
        Ok((self, changes as u64))
    }

    /// Returns the size of the new run.
    fn add(&mut self, entries: &Entries) -> usize {
        if entries.is_empty() {
            return 0;
        }
        let layer = Layer::of(&self.shape, entries);
        for (length, field) in layer
            .run
            .lengths
            .resident
            .iter()
            .zip((0..self.totals.len()).cycle())
        {
            self.totals[field].0 += u64::from(*length > 0);
            self.totals[field].1 += u64::from(*length);
        }
        let bytes = layer.run.bytes;
        self.layers.push(layer);
        bytes
    }

    /// The small or the large layers that should become one, the largest first.
    pub(super) fn due_merge(&self, small: bool) -> Option<Vec<Layer>> {
        let room = match small {
            true => GROWTH * SMALL_RUN_BYTES.get(),
            false => DECLARED_RUN_BYTES_MAX.min(self.bytes_max / MERGE_SHARE),
        };
        let layers = self
            .layers
            .iter()
            .filter(|it| (it.run.bytes < SMALL_RUN_BYTES.get()) == small);
        let mut layers = Vec::from_iter(layers);
        layers.sort_by_key(|it| Reverse(it.run.bytes));
        layers.iter().enumerate().find_map(|(place, first)| {
            let (mut group, mut added) = (vec![*first], 0);
            for other in &layers[place + 1..] {
                if first.run.bytes + added + other.run.bytes <= room {
                    added += other.run.bytes;
                    group.push(other);
                }
            }
            (added * GROWTH >= first.run.bytes || first.is_worn())
                .then(|| group.into_iter().cloned().collect())
        })
    }

    /// Does the merges that are due among the small or the large runs.
    pub fn merge_all(&mut self, small: bool) {
        // Damaged entries would make a merged run due again and again.
        for _ in 0..self.layers.len() {
            let Some(inputs) = self.due_merge(small) else {
                break;
            };
            self.replace(&inputs, Layer::merged(&self.shape, &inputs));
        }
    }

    /// Puts a merged layer in the place of its inputs, in which more entries may have died meanwhile.
    pub(super) fn replace(&mut self, inputs: &[Layer], mut merged: Layer) {
        for input in inputs {
            let dead = match self
                .layers
                .iter()
                .position(|it| Arc::ptr_eq(&it.run, &input.run))
            {
                Some(place) => self.layers.remove(place).dead,
                None => Arc::new((0..input.run.len()).collect()),
            };
            for number in &*dead - &*input.dead {
                if let Some(number) = merged.find(input.run.names.get(number as usize)) {
                    Arc::make_mut(&mut merged.dead).insert(number);
                }
            }
        }
        if merged.live() > 0 {
            self.layers.push(merged);
        }
    }

    fn unlinked(&self) -> Option<&FixedGraph> {
        let mut graphs = self.layers.iter().filter_map(|it| it.run.graph.as_ref());
        graphs.find(|it| it.needs_links())
    }

    pub fn needs_links(&self) -> bool {
        self.unlinked().is_some()
    }

    /// Links one window of vectors for all versions that share its run, and returns their number.
    pub fn link(&self) -> u32 {
        self.unlinked().map_or(0, FixedGraph::link)
    }
}
