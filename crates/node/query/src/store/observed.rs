//! What a transaction has read. Up to a limit it lists each read, and a commit can carry their digests.
//!
//! Beyond the limit it notes only how it came by its nodes and relationships: lookups, followed types, searches and
//! ids. All that these find then counts as read in full, so reading a value costs nothing more.

use std::cell::RefMut;

use engram_core::keys::encode;
use engram_core::partition::{GraphAnswer, GraphQuestion};
use engram_core::transaction::{
    ConflictKey, Heading, Lookup, Observation, Premises, READ_KEYS_MAX, ValueTest,
};
use engram_cypher::store::{Neighbor, Token};
use engram_cypher::{NodeId, RelationshipId, Result};
use rustc_hash::FxHashSet;

use super::{EngineStore, Region};
use crate::turns::Opening;

/// The reads that one transaction lists, in bytes. One that reads more conflicts by label and type.
const OBSERVED_BYTES_MAX: usize = 1 << 20;
/// So few reads are always listed.
const FEW_READS_BYTES: usize = 2 << 10;
/// What the digest of a read takes.
const DIGEST_BYTES: usize = 19;
/// What the read of one memory takes at least, and what a region counts as until the commit.
const MEMORY_READ_BYTES: usize = 17 + DIGEST_BYTES;
/// Each replica repeats the reads while its log waits, so their work counts too. That of an edge, which it reads from the
/// store, and of a lookup that costs a bit for each memory.
const EDGE_WORK_BYTES: usize = 8;
const SCAN_WORK_BYTES: usize = 4 << 10;
/// Beyond so many, the test of a label that a lookup has found counts as a read of its own.
const FOUND_LABELS_MAX: usize = 1 << 17;
/// A lookup is compared with so many of the latest ones, which spares each row of a statement its keys.
const RECENT_LOOKUPS: usize = 32;
/// More unlisted reads of pairs than this count as one of all relationships.
const PAIR_KEYS: usize = 128 << 10;

/// The part in which something was read. `None` stands for all.
pub type Holder = Option<usize>;

/// A read by its handles, which is cheap to note. It becomes an [`Observation`] at the commit.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub enum Read {
    Node(NodeId),
    Label(NodeId, Token),
    Relationship(RelationshipId),
    /// With the number of a list of types.
    Edges(NodeId, Heading, u32),
    Between([NodeId; 2]),
}

#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Detail {
    #[default]
    Listed,
    Coarse,
    /// The transaction conflicts with any change.
    Everything,
}

#[derive(Default)]
pub struct Observed {
    pub detail: Detail,
    pub by_handle: Vec<Read>,
    known_by_handle: FxHashSet<Read>,
    /// The labels that an observed lookup has shown on a node. Testing one is no further read.
    found_labels: FxHashSet<(NodeId, Token)>,
    /// They join `found_labels` at the next test of a single node, which a statement on batches never makes.
    newly_found: Vec<(u32, Token)>,
    /// The labels of which all nodes were looked up.
    scanned_labels: Vec<Token>,

    pub reads: Vec<(Holder, Observation)>,
    known: FxHashSet<(Holder, Vec<u8>)>,
    /// So many of `reads` have their far ends among `keys`.
    pub resolved: usize,
    /// They become reads at the commit, so a transaction that writes nothing pays nothing for them.
    pub regions: Vec<Region>,
    known_regions: FxHashSet<Region>,
    bytes: usize,
    /// The reads are many, and are listed all the same.
    needs_digests: bool,
    /// Some read has only keys.
    lacks_digests: bool,
    watches_id_properties: bool,

    pub keys: Vec<(Holder, ConflictKey)>,
    /// The unlisted reads of what joins two nodes.
    pairs: usize,
    /// Without their values.
    recent_lookups: Vec<(Holder, Lookup)>,
    /// By the number of a list of types: whether relationships of them were followed.
    pub followed: Vec<bool>,
    /// The deleted nodes, and the other ends of their relationships, with repetitions. Neither counts as read in full.
    pub detached: Vec<NodeId>,
    pub detached_ends: Vec<NodeId>,
    /// Handles from an earlier snapshot may be in use, and nothing tells how they were found.
    pub has_old_handles: bool,
}

impl Observed {
    pub fn with(detail: Detail) -> Self {
        Self {
            detail,
            ..Self::default()
        }
    }

    fn is_listing(&self) -> bool {
        self.detail == Detail::Listed
    }

    fn add(&mut self, holder: Holder, observation: Observation) {
        let encoded = encode(&observation);
        let work = match &observation {
            Observation::Lookup(Lookup {
                property: Some((_, ValueTest::Between(..) | ValueTest::Exists)),
                ..
            }) => SCAN_WORK_BYTES,
            _ => 0,
        };
        let bytes = encoded.len() + DIGEST_BYTES + work;
        if self.known.insert((holder, encoded)) {
            self.reads.push((holder, observation));
            self.grow(bytes);
        }
    }

    fn has_found(&mut self, node: NodeId, label: Token) -> bool {
        let new = self.newly_found.drain(..);
        (self.found_labels).extend(new.map(|(node, label)| (NodeId(node.into()), label)));
        self.found_labels.contains(&(node, label))
    }

    fn add_read(&mut self, read: Read, edges: usize) {
        if self.is_listing() && self.known_by_handle.insert(read) {
            self.by_handle.push(read);
            self.grow(MEMORY_READ_BYTES + edges * EDGE_WORK_BYTES);
        }
    }

    pub(crate) fn add_keys(&mut self, keys: impl IntoIterator<Item = (Holder, ConflictKey)>) {
        self.keys.extend(keys);
        if self.keys.len() > 2 * READ_KEYS_MAX {
            self.keys.sort_unstable();
            self.keys.dedup();
            if self.keys.len() > READ_KEYS_MAX {
                *self = Self::with(Detail::Everything);
            }
        }
    }

    /// Counts the read of a pair, and returns whether it gets a key of its own.
    fn names_pair(&mut self) -> bool {
        self.pairs += 1;
        self.names_all_pairs()
    }

    pub fn names_all_pairs(&self) -> bool {
        self.pairs <= PAIR_KEYS
    }

    fn add_coarse(&mut self, holder: Holder, observation: &Observation) {
        if matches!(observation, Observation::Between(..)) && !self.names_pair() {
            return;
        }
        let keys = super::read_keys::coarse_keys(holder, observation);
        self.add_keys(keys.into_iter().map(|it| (holder, it)));
    }

    fn add_coarse_lookup(&mut self, holder: Holder, lookup: &Lookup) {
        let path = lookup.property.as_ref().map(|it| &it.0);
        let is_same = |(other, it): &(Holder, Lookup)| {
            (*other, &it.scope, &it.labels) == (holder, &lookup.scope, &lookup.labels)
                && it.property.as_ref().map(|it| &it.0) == path
        };
        if self.recent_lookups.iter().any(is_same) {
            return;
        }
        let any_value = Lookup {
            scope: lookup.scope.clone(),
            labels: lookup.labels.clone(),
            property: path.map(|it| (it.clone(), ValueTest::Exists)),
        };
        self.recent_lookups.truncate(RECENT_LOOKUPS - 1);
        self.recent_lookups.insert(0, (holder, any_value.clone()));
        self.add_coarse(holder, &Observation::Lookup(any_value));
    }

    #[inline]
    fn follow(&mut self, types: u32) {
        let types = types as usize;
        self.followed
            .resize(self.followed.len().max(types + 1), false);
        self.followed[types] = true;
    }

    fn grow(&mut self, bytes: usize) {
        self.bytes += bytes;
        if self.bytes > OBSERVED_BYTES_MAX {
            self.detail = self.detail.max(Detail::Coarse);
        }
    }
}

impl EngineStore {
    /// `None` if further reads make no difference.
    #[inline]
    pub(super) fn notes(&self) -> Option<RefMut<'_, Observed>> {
        let observed = self.observed.as_ref()?.borrow_mut();
        (observed.detail != Detail::Everything).then_some(observed)
    }

    /// A read in all parts.
    #[inline]
    pub(super) fn observe(&self, observation: impl FnOnce() -> Observation) {
        self.observe_at(None, observation);
    }

    #[inline]
    pub(crate) fn observe_in(&self, part: usize, observation: impl FnOnce() -> Observation) {
        self.observe_at(Some(part), observation);
    }

    #[inline]
    fn observe_at(&self, holder: Holder, observation: impl FnOnce() -> Observation) {
        match self.notes() {
            Some(mut observed) if observed.is_listing() => observed.add(holder, observation()),
            Some(mut observed) => return observed.add_coarse(holder, &observation()),
            None => return,
        }
        self.stop_listing_if_alone();
    }

    /// A lookup in one part only must have found nothing.
    pub(super) fn observe_lookup(&self, holder: Holder, lookup: &Lookup) {
        if self.is_observing() {
            self.observe_at(holder, || Observation::Lookup(lookup.clone()));
        } else if let Some(mut observed) = self.notes() {
            observed.add_coarse_lookup(holder, lookup);
        }
    }

    /// Notes that no property `_id` was announced. All parts get the announcement, so watching one is enough.
    pub(super) fn observe_id_properties(&self, part: usize) {
        let is_first = (self.notes())
            .is_some_and(|mut it| !std::mem::replace(&mut it.watches_id_properties, true));
        if is_first {
            self.observe_in(part, || Observation::IdProperties);
        }
    }

    /// For a read that no replica can repeat.
    pub(super) fn observe_keys(&self, keys: Vec<ConflictKey>) {
        if let Some(mut observed) = self.notes() {
            observed.lacks_digests = true;
            observed.add_keys(keys.into_iter().map(|it| (None, it)));
        }
    }

    #[inline]
    pub(super) fn observe_read(&self, read: Read) {
        let Some(mut observed) = self.notes() else {
            return;
        };
        if observed.is_listing() {
            observed.add_read(read, 0);
            drop(observed);
            self.stop_listing_if_alone();
        } else if let Read::Between(ends) = read
            && observed.names_pair()
        {
            observed.add_keys([self.pair_key(ends)]);
        }
    }

    #[inline]
    pub(super) fn observe_edges(
        &self,
        (node, heading): (NodeId, Heading),
        types: &[Token],
        edges: usize,
    ) {
        if let Some(mut observed) = self.notes() {
            let types = self.type_list(types);
            observed.follow(types);
            observed.add_read(Read::Edges(node, heading, types), edges);
        }
    }

    /// Notes which relationships a deleted node has.
    pub(super) fn observe_attached(&self, node: NodeId, found: &[Neighbor]) {
        if let Some(mut observed) = self.notes() {
            observed.detached.push(node);
            (observed.detached_ends).extend(found.iter().map(|it| it.node));
            let types = self.type_list(&[]);
            observed.add_read(Read::Edges(node, Heading::Out, types), found.len());
            observed.add_read(Read::Edges(node, Heading::In, types), 0);
        }
    }

    /// Notes that relationships of these types are followed. This counts only once the reads are not listed.
    pub(super) fn observe_types(&self, types: &[Token]) {
        if let Some(mut observed) = self.notes() {
            observed.follow(self.type_list(types));
        }
    }

    #[inline]
    pub(super) fn observe_label(&self, node: NodeId, label: Token) {
        if let Some(mut observed) = self.notes()
            && observed.is_listing()
            && !observed.scanned_labels.contains(&label)
            && !observed.has_found(node, label)
            && !observed.known_by_handle.contains(&Read::Node(node))
        {
            observed.add_read(Read::Label(node, label), 0);
        }
    }

    /// Notes that an observed lookup with these labels has found these nodes.
    pub(super) fn note_found(&self, lookup: &Lookup, labels: &[Token], nodes: &[u32]) {
        let Some(mut observed) = self.notes().filter(|it| it.is_listing()) else {
            return;
        };
        let known = observed.found_labels.len() + observed.newly_found.len();
        match (labels, &lookup.property) {
            ([label], None) if observed.scanned_labels.contains(label) => {}
            ([label], None) => observed.scanned_labels.push(*label),
            _ if known + nodes.len() * labels.len() > FOUND_LABELS_MAX => {}
            _ => {
                for label in labels {
                    observed
                        .newly_found
                        .extend(nodes.iter().map(|it| (*it, *label)));
                }
            }
        }
    }

    fn observation_of(&self, read: Read) -> Result<(Holder, Observation)> {
        let (part, hash) = match read {
            Read::Node(node)
            | Read::Label(node, _)
            | Read::Edges(node, ..)
            | Read::Between([node, _]) => self.place_of(node),
            Read::Relationship(it) => {
                let (part, key) = self.key_of(it)?;
                return Ok((Some(part), Observation::Edge(key)));
            }
        };
        let observation = match read {
            Read::Label(_, label) => {
                Observation::Label(hash, self.handles.borrow().name(label).to_string())
            }
            Read::Edges(_, heading, types) => {
                let types = self.caches.borrow().type_lists[types as usize].1.to_vec();
                Observation::Edges(hash, heading, types)
            }
            Read::Between([_, to]) => Observation::Between(hash, self.place_of(to).1),
            _ => Observation::Version(hash),
        };
        // An edge is stored with its source.
        let is_incoming = matches!(read, Read::Edges(_, Heading::In, _));
        Ok(((!is_incoming).then_some(part), observation))
    }

    /// For a search, which depends on all of a region.
    pub(crate) fn observe_search(&self, region: impl FnOnce() -> Region) {
        let Some(mut observed) = self.notes() else {
            return;
        };
        let region = match region() {
            Region::Around { .. } if !observed.is_listing() => Region::WholeGraph,
            region => region,
        };
        if observed.known_regions.insert(region.clone()) {
            let seeds = match &region {
                Region::Around { seeds, .. } => seeds.len(),
                _ => 0,
            };
            observed.regions.push(region);
            observed.grow((1 + seeds) * MEMORY_READ_BYTES);
        }
    }

    /// Whether further reads are listed.
    pub(super) fn is_observing(&self) -> bool {
        self.can_observe(0)
    }

    /// Whether the reads of so many memories could be listed.
    pub(super) fn can_observe(&self, memories: u64) -> bool {
        memories <= (OBSERVED_BYTES_MAX / MEMORY_READ_BYTES) as u64
            && self.notes().is_some_and(|it| it.is_listing())
    }

    pub(super) fn has_few_reads(&self) -> bool {
        self.notes()
            .is_some_and(|it| it.is_listing() && it.bytes <= FEW_READS_BYTES)
    }

    pub(super) fn stop_listing(&self) {
        if let Some(mut observed) = self.notes() {
            observed.detail = Detail::Coarse;
        }
    }

    /// For a read that no key describes. Any change then conflicts with the commit.
    pub(crate) fn observe_everything(&self) {
        if let Some(mut observed) = self.notes() {
            *observed = Observed::with(Detail::Everything);
        }
    }

    /// Runs reads for which the caller observes something narrower.
    pub(super) fn unobserved<T>(&self, read: impl FnOnce() -> T) -> T {
        let Some(observed) = &self.observed else {
            return read();
        };
        let detail = std::mem::replace(&mut observed.borrow_mut().detail, Detail::Everything);
        let result = read();
        observed.borrow_mut().detail = detail;
        result
    }

    /// Decides once, as soon as the reads are many.
    #[inline]
    fn stop_listing_if_alone(&self) {
        if let Some(mut observed) = self.notes()
            && observed.bytes > FEW_READS_BYTES
            && !observed.needs_digests
        {
            match self.is_alone() {
                true => observed.detail = Detail::Coarse,
                false => observed.needs_digests = true,
            }
        }
    }

    /// Whether no other writer is in sight. A statement with many reads then saves their digests, at the risk of running
    /// once more.
    fn is_alone(&self) -> bool {
        let (services, snapshot) = (&self.link.call.services, self.snapshot());
        let [part] = &snapshot.parts[..] else {
            return false;
        };
        self.link.is_first_attempt()
            // The embedder would run before the commit, and run again.
            && snapshot.space.embedder().is_none()
            && !services.is_contended(Opening::of_partition(part.place.id))
            && (services.base.router().here().partition(part.place.id)).is_some_and(|it| it.sequence() == part.summary.sequence)
    }

    /// Turns the reads by handle into observations, while they are listed.
    pub(super) fn list_handles(&self) -> Result<()> {
        let Some(mut observed) = self.notes().filter(|it| it.is_listing()) else {
            return Ok(());
        };
        observed.bytes -= observed.by_handle.len() * MEMORY_READ_BYTES;
        for read in std::mem::take(&mut observed.by_handle) {
            if !matches!(read, Read::Label(node, _) if observed.known_by_handle.contains(&Read::Node(node)))
            {
                let (holder, observation) = self.observation_of(read)?;
                observed.add(holder, observation);
            }
        }
        Ok(())
    }

    /// For a transaction that has read no other part.
    pub fn premises(&self, part: usize) -> Result<Premises> {
        let observed = match self.repeatable_reads(part)? {
            Some(reads) => match self.ask(part, GraphQuestion::Observe(reads.clone()))? {
                GraphAnswer::Digests(digests) if digests.len() == reads.len() => {
                    Some(reads.into_iter().zip(digests).collect())
                }
                _ => return Err(self.unfit()),
            },
            None => None,
        };
        let summary = self.snapshot().parts[part].summary;
        Ok(Premises {
            state: summary.state,
            now_millis: summary.now_millis,
            observed,
        })
    }

    /// `None` unless they cover all that was read in the part.
    fn repeatable_reads(&self, part: usize) -> Result<Option<Vec<Observation>>> {
        self.list_batch_reads();
        if self.is_observing() && !self.has_few_reads() && self.is_alone() {
            self.stop_listing();
        }
        let listed = || {
            self.notes()
                .filter(|it| it.is_listing() && !it.lacks_digests)
        };
        let Some(regions) = listed().map(|it| it.regions.clone()) else {
            return Ok(None);
        };
        regions.iter().try_for_each(|it| self.observe_region(it))?;
        self.list_handles()?;
        Ok(listed().map(|observed| {
            let here = (observed.reads.iter()).filter(|it| it.0.is_none_or(|it| it == part));
            here.map(|it| it.1.clone()).collect()
        }))
    }
}
