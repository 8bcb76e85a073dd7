//! What the batches of a transaction have read. A batch only copies its handles, which become bits once they are many.
//! Only a commit lists these reads one by one, so a scan costs about the same whether or not its transaction may write.

use engram_core::transaction::Heading;
use engram_cypher::store::{NO_HANDLE, Token, Way};
use engram_cypher::{NodeId, RelationshipId};
use rustc_hash::FxHashMap;

use super::EngineStore;
use super::observed::Read;
use super::relationships::headings;

/// A transaction with more words of bits no longer lists its reads.
const READ_WORDS_MAX: usize = 1 << 16;
/// So many handles, and so many kinds of read, are kept as they come.
const COPIED_HANDLES_MAX: usize = 1 << 16;
const COPIED_KINDS_MAX: usize = 32;

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub enum Kind {
    Node,
    Relationship,
    Label(Token),
    /// With the number of a list of types.
    Edges(Heading, u32),
}

#[derive(Default)]
pub struct BatchReads {
    words: FxHashMap<(Kind, u32), u64>,
    /// The bits that are set, without tests of labels: a lookup usually covers those.
    count: u64,
    /// The handles that are not among `words` yet, and how many of them may add to `count`.
    copied: Vec<(Kind, Vec<u32>)>,
    copied_count: u64,
    /// The ends between which relationships were looked for.
    pairs: Vec<[u32; 2]>,
}

fn between(ends: [u32; 2]) -> Read {
    Read::Between(ends.map(|it| NodeId(it.into())))
}

impl Kind {
    fn counts(self) -> bool {
        !matches!(self, Self::Label(_))
    }
}

impl BatchReads {
    fn copy(&mut self, kind: Kind, handles: &[u32]) {
        match self.copied.iter_mut().find(|it| it.0 == kind) {
            // Several properties of the same rows.
            Some((_, known)) if known.ends_with(handles) => return,
            Some((_, known)) => known.extend_from_slice(handles),
            None => self.copied.push((kind, handles.to_vec())),
        }
        self.copied_count += handles.len() as u64 * u64::from(kind.counts());
    }

    fn is_full(&self) -> bool {
        let handles: usize = self.copied.iter().map(|it| it.1.len()).sum();
        handles > COPIED_HANDLES_MAX || self.copied.len() > COPIED_KINDS_MAX
    }

    /// Turns the copied handles into bits: all, or only those that count.
    fn fold(&mut self, all: bool) {
        for (kind, handles) in self.copied.extract_if(.., |it| all || it.0.counts()) {
            let runs = handles.chunk_by(|a, b| a / u64::BITS == b / u64::BITS);
            for run in runs.filter(|it| it[0] != NO_HANDLE) {
                let bits = run
                    .iter()
                    .fold(0_u64, |bits, it| bits | (1 << (it % u64::BITS)));
                let word = self.words.entry((kind, run[0] / u64::BITS)).or_default();
                self.count += u64::from((bits & !*word).count_ones()) * u64::from(kind.counts());
                *word |= bits;
            }
        }
        self.copied_count = 0;
    }
}

impl EngineStore {
    pub(super) fn observe_batch(&self, kind: Kind, handles: &[u32]) {
        if !self.is_observing() {
            return;
        }
        let reads = &mut *self.batch_reads.borrow_mut();
        reads.copy(kind, handles);
        let is_full = reads.is_full();
        if is_full || !self.can_observe(reads.count + reads.copied_count) {
            reads.fold(is_full);
            if !self.can_observe(reads.count) || reads.words.len() > READ_WORDS_MAX {
                (reads.words, reads.copied) = Default::default();
                self.stop_listing();
            }
        }
    }

    #[inline]
    pub(super) fn observe_pair(&self, ends: [u32; 2]) {
        if self.is_observing() && self.batch_reads.borrow().pairs.len() < COPIED_HANDLES_MAX / 2 {
            self.batch_reads.borrow_mut().pairs.push(ends);
        } else {
            self.observe_read(between(ends));
        }
    }

    pub(super) fn observe_expansions(&self, nodes: &[u32], way: Way<'_>) {
        self.observe_types(way.types);
        for heading in headings(way.direction)
            .iter()
            .filter(|_| self.is_observing())
        {
            self.observe_batch(Kind::Edges(*heading, self.type_list(way.types)), nodes);
        }
    }

    /// Must precede the listing of the transaction's reads.
    pub(super) fn list_batch_reads(&self) {
        let mut reads = self.batch_reads.take();
        // Unlike the other reads, a pair has a key even if it is not listed.
        for ends in &reads.pairs {
            self.observe_read(between(*ends));
        }
        if self.is_observing() {
            reads.fold(true);
        }
        for ((kind, word), bits) in reads.words {
            if !self.is_observing() {
                return;
            }
            for bit in (0..u64::BITS).filter(|it| bits & (1 << it) != 0) {
                let handle = word * u64::BITS + bit;
                let node = NodeId(handle.into());
                match kind {
                    Kind::Node => self.observe_read(Read::Node(node)),
                    Kind::Relationship => {
                        self.observe_read(Read::Relationship(RelationshipId(handle.into())))
                    }
                    Kind::Label(label) => self.observe_label(node, label),
                    Kind::Edges(heading, list) => {
                        let (direct, types) = (
                            self.lent(),
                            self.caches.borrow().type_lists[list as usize].0.clone(),
                        );
                        let edges = direct
                            .view
                            .degree_bound((handle, heading), &self.names_in(direct, &types));
                        self.observe_edges((node, heading), &types, edges as usize);
                    }
                }
            }
        }
    }
}
