//! The reads of a transaction that may write, which its commit validates.

use std::cell::RefCell;

use engram_core::keys::encode;
use engram_core::partition::{GraphAnswer, GraphQuestion};
use engram_core::transaction::{Heading, Lookup, Observation, Premises, ValueTest};
use engram_cypher::store::Token;
use engram_cypher::{NodeId, RelationshipId, Result};
use rustc_hash::FxHashSet;

use super::{EngineStore, Region};
use crate::api::query::turns::Opening;

/// The reads that one commit lists, in bytes. A transaction that reads more conflicts with any change of its partition.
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
/// Beyond so many, the test of a label that a lookup has found counts as a read of its node.
const FOUND_LABELS_MAX: usize = 1 << 17;

/// A read by its handles, which is cheap to note. It becomes an [`Observation`] at the commit.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub enum Read {
    Node(NodeId),
    Relationship(RelationshipId),
    /// With the number of a list of types.
    Edges(NodeId, Heading, u32),
    Between([NodeId; 2]),
}

#[derive(Default)]
pub struct Observed {
    by_handle: Vec<Read>,
    known_by_handle: FxHashSet<Read>,
    /// The labels that an observed lookup has shown on a node. Testing one is no further read.
    found_labels: FxHashSet<(NodeId, Token)>,
    /// The labels of which all nodes were looked up.
    scanned_labels: Vec<Token>,

    reads: Vec<Observation>,
    known: FxHashSet<Box<[u8]>>,
    /// They become reads at the commit, so a transaction that writes nothing pays nothing for them.
    regions: Vec<Region>,
    known_regions: FxHashSet<Region>,
    bytes: usize,
    /// The reads are many, and are listed all the same.
    needs_digests: bool,
}

impl Observed {
    fn is_full(&self) -> bool {
        self.bytes > OBSERVED_BYTES_MAX
    }

    fn add(&mut self, observation: Observation) {
        let encoded = encode(&observation);
        if !self.known.insert(encoded.as_slice().into()) {
            return;
        }
        let work = match &observation {
            Observation::Lookup(Lookup {
                property: Some((_, ValueTest::Between(..) | ValueTest::Exists)),
                ..
            }) => SCAN_WORK_BYTES,
            _ => 0,
        };
        self.reads.push(observation);
        self.grow(encoded.len() + DIGEST_BYTES + work);
    }

    fn add_read(&mut self, read: Read, edges: usize) {
        if !self.is_full() && self.known_by_handle.insert(read) {
            self.by_handle.push(read);
            self.grow(MEMORY_READ_BYTES + edges * EDGE_WORK_BYTES);
        }
    }

    fn grow(&mut self, bytes: usize) {
        self.bytes += bytes;
        if self.is_full() {
            *self = Self {
                bytes: self.bytes,
                ..Self::default()
            };
        }
    }
}

impl EngineStore {
    #[inline]
    pub(super) fn observe(&self, observation: impl FnOnce() -> Observation) {
        if let Some(observed) = self.observed.as_ref().filter(|it| !it.borrow().is_full()) {
            let observation = observation();
            observed.borrow_mut().add(observation);
            self.stop_listing_if_alone(observed);
        }
    }

    #[inline]
    pub(super) fn observe_read(&self, read: Read) {
        if let Some(observed) = &self.observed {
            observed.borrow_mut().add_read(read, 0);
            self.stop_listing_if_alone(observed);
        }
    }

    #[inline]
    pub(super) fn observe_edges(
        &self,
        (node, heading): (NodeId, Heading),
        types: &[Token],
        edges: usize,
    ) {
        if let Some(observed) = self.observed.as_ref().filter(|it| !it.borrow().is_full()) {
            observed
                .borrow_mut()
                .add_read(Read::Edges(node, heading, self.type_list(types)), edges);
        }
    }

    #[inline]
    pub(super) fn observe_label(&self, node: NodeId, label: Token) {
        if let Some(mut observed) = self.observed.as_ref().map(|it| it.borrow_mut())
            && !observed.scanned_labels.contains(&label)
            && !observed.found_labels.contains(&(node, label))
        {
            observed.add_read(Read::Node(node), 0);
        }
    }

    /// Notes that an observed lookup with these labels has found these nodes.
    pub(super) fn note_found(&self, lookup: &Lookup, labels: &[Token], nodes: &[u32]) {
        let Some(mut observed) = self.observed.as_ref().map(|it| it.borrow_mut()) else {
            return;
        };
        match (labels, &lookup.property) {
            ([label], None) if observed.scanned_labels.contains(label) => {}
            ([label], None) => observed.scanned_labels.push(*label),
            _ if observed.is_full()
                || observed.found_labels.len() + nodes.len() * labels.len() > FOUND_LABELS_MAX => {}
            _ => {
                for label in labels {
                    observed
                        .found_labels
                        .extend(nodes.iter().map(|it| (NodeId((*it).into()), *label)));
                }
            }
        }
    }

    fn observation_of(&self, read: Read) -> Result<Observation> {
        let hash = |node| self.place_of(node).1;
        Ok(match read {
            Read::Node(node) => Observation::Version(hash(node)),
            Read::Relationship(it) => Observation::Edge(self.key_of(it)?.1),
            Read::Edges(node, heading, types) => Observation::Edges(
                hash(node),
                heading,
                self.caches.borrow().type_lists[types as usize].1.to_vec(),
            ),
            Read::Between([from, to]) => Observation::Between(hash(from), hash(to)),
        })
    }

    /// For a search, which depends on all of a region.
    pub fn observe_search(&self, region: impl FnOnce() -> Region) {
        let Some(observed) = self.observed.as_ref().filter(|it| !it.borrow().is_full()) else {
            return;
        };
        let (region, mut observed) = (region(), observed.borrow_mut());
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
            && self
                .observed
                .as_ref()
                .is_some_and(|it| !it.borrow().is_full())
    }

    /// For a read that no observation describes. Any change of the partition then conflicts with the commit.
    pub fn observe_everything(&self) {
        if let Some(observed) = self.observed.as_ref().filter(|it| !it.borrow().is_full()) {
            observed.borrow_mut().grow(OBSERVED_BYTES_MAX + 1);
        }
    }

    /// To be called for the edges that an observation covers.
    #[inline]
    pub(super) fn count_observed_edges(&self, edges: usize) {
        if let Some(observed) = &self.observed {
            observed.borrow_mut().grow(edges * EDGE_WORK_BYTES);
        }
    }

    /// Decides once, as soon as the reads are many.
    #[inline]
    fn stop_listing_if_alone(&self, observed: &RefCell<Observed>) {
        let is_due = {
            let observed = observed.borrow();
            observed.bytes > FEW_READS_BYTES && !observed.is_full() && !observed.needs_digests
        };
        match is_due {
            true if self.can_skip_digests() => self.observe_everything(),
            true => observed.borrow_mut().needs_digests = true,
            false => {}
        }
    }

    /// Whether the statement has many reads, and no other writer is in sight. It then saves their digests, at the risk
    /// of running once more.
    fn can_skip_digests(&self) -> bool {
        let (services, snapshot) = (&self.link.services, self.snapshot());
        let part = &snapshot.parts[0];
        self.observed.as_ref().is_some_and(|it| it.borrow().bytes > FEW_READS_BYTES)
            && self.link.is_first_attempt()
            // The embedder would run before the commit, and run again.
            && snapshot.space.embedder().is_none()
            && !services.is_contended(Opening::of_partition(part.place.id))
            && (services.router().here().partition(part.place.id)).is_some_and(|it| it.sequence() == part.summary.sequence)
    }

    /// Of the only partition.
    pub fn premises(&self) -> Result<Premises> {
        self.list_batch_reads();
        if self.can_skip_digests() {
            self.observe_everything();
        }
        let regions = self.observed.as_ref();
        let regions = regions.map(|it| std::mem::take(&mut it.borrow_mut().regions));
        for region in regions.unwrap_or_default() {
            self.observe_region(&region)?;
        }
        let mut observed = self.observed.as_ref().map(|it| it.take());
        if let Some(observed) = &mut observed {
            observed.bytes -= observed.by_handle.len() * MEMORY_READ_BYTES;
            for read in std::mem::take(&mut observed.by_handle) {
                observed.add(self.observation_of(read)?);
            }
        }
        let observed = match observed.filter(|it| !it.is_full()) {
            Some(Observed { reads, .. }) => {
                match self.ask(0, GraphQuestion::Observe(reads.clone()))? {
                    GraphAnswer::Digests(digests) if digests.len() == reads.len() => {
                        Some(reads.into_iter().zip(digests).collect())
                    }
                    _ => return Err(self.unfit()),
                }
            }
            None => None,
        };
        let summary = self.snapshot().parts[0].summary;
        Ok(Premises {
            state: summary.state,
            now_millis: summary.now_millis,
            observed,
        })
    }
}
