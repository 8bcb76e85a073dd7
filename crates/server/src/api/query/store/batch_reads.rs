//! What the batches of a transaction have read, as a bit for each handle. Only a commit lists these reads one by one, so
//! a scan costs about the same whether or not its transaction may write.

use engram_core::transaction::Heading;
use engram_cypher::store::{NO_HANDLE, Token, Way};
use engram_cypher::{NodeId, RelationshipId};
use rustc_hash::FxHashMap;

use super::EngineStore;
use super::observed::Read;
use super::relationships::headings;

/// A transaction with more words of bits no longer lists its reads.
const READ_WORDS_MAX: usize = 1 << 16;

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
}

impl EngineStore {
    pub(super) fn observe_batch(&self, kind: Kind, handles: &[u32]) {
        if !self.is_observing() {
            return;
        }
        let reads = &mut *self.batch_reads.borrow_mut();
        let runs = handles.chunk_by(|a, b| a / u64::BITS == b / u64::BITS);
        for run in runs.filter(|it| it[0] != NO_HANDLE) {
            let bits = run
                .iter()
                .fold(0_u64, |bits, it| bits | (1 << (it % u64::BITS)));
            let word = reads.words.entry((kind, run[0] / u64::BITS)).or_default();
            if !matches!(kind, Kind::Label(_)) {
                reads.count += u64::from((bits & !*word).count_ones());
            }
            *word |= bits;
        }
        if !self.can_observe(reads.count) || reads.words.len() > READ_WORDS_MAX {
            *reads = BatchReads::default();
            self.stop_listing();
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
        for ((kind, word), bits) in self.batch_reads.take().words {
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
