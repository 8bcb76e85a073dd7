//! An immutable set of entries with their postings or vectors, and the merging of several into one.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::io;
use std::sync::Arc;

use roaring::RoaringBitmap;

use super::lists::{Items, Lists, lower_bound};
use super::{Content, Shape};
use crate::checkpoint::{Reader, Writer};
use crate::index::FixedGraph;
use crate::types::MemoryHash;

/// A run is rewritten when more than one in so many of its entries are dead.
const DEAD_SHARE: u64 = 4;

pub type Digest = [u8; 16];
/// By the name of their subject.
pub type Entries = BTreeMap<Vec<u8>, (Digest, Content)>;

pub fn digest_of(bytes: &[u8]) -> Digest {
    let hash = blake3::hash(bytes);
    std::array::from_fn(|at| hash.as_bytes()[at])
}

/// Entries are numbered from 0.
#[derive(Default)]
pub struct Run {
    /// The name of each entry's subject. It is empty if the entry only keeps a slot in the graph.
    pub names: Lists<u8>,
    /// The entries that have a name, in the order of the names.
    order: Items<u32>,
    /// The digest of each entry's values, so that a write of other properties changes nothing here.
    pub digests: Items<Digest>,
    /// The number of terms, for each entry and field.
    pub lengths: Items<u32>,
    /// Ascending; see [`term_key`].
    pub terms: Lists<u8>,
    /// For each term and each entry that has it: the entry's number, a count, and so many positions.
    postings: Lists<u32>,
    pub graph: Option<FixedGraph>,
    /// The same in memory and in a checkpoint.
    pub bytes: usize,
    resident_list_bytes: usize,
}

/// A run as one version sees it. At least one entry is alive.
#[derive(Clone)]
pub struct Layer {
    pub run: Arc<Run>,
    pub dead: Arc<RoaringBitmap>,
}

pub fn term_key(field: usize, term: &str) -> Vec<u8> {
    [&(field as u32).to_be_bytes()[..], term.as_bytes()].concat()
}

fn push_posting(list: &mut Vec<u32>, number: u32, positions: &[u32]) {
    list.extend([number, positions.len() as u32]);
    list.extend_from_slice(positions);
}

impl Run {
    fn new(shape: &Shape) -> Self {
        Self {
            graph: shape.graph().map(FixedGraph::new),
            ..Self::default()
        }
    }

    pub fn len(&self) -> u32 {
        self.names.len() as u32
    }

    pub fn resident_bytes(&self) -> usize {
        self.resident_list_bytes + self.graph.as_ref().map_or(0, FixedGraph::resident_bytes)
    }

    /// The position of the first term that is not below a key.
    pub fn seek(&self, key: &[u8]) -> usize {
        lower_bound(self.terms.len(), |at| self.terms.get(at) < key)
    }

    /// The entries that have the term at a position, ascending.
    pub fn postings(&self, term: usize) -> impl Iterator<Item = (u32, &[u32])> {
        let mut rest = self.postings.get(term);
        std::iter::from_fn(move || {
            let (&[number, count], after) = rest.split_first_chunk()?;
            let positions;
            (positions, rest) = after.split_at_checked(count as usize)?;
            Some((number, positions))
        })
    }

    /// Orders the names, and returns the run with its nameless entries dead.
    fn finish(mut self, shape: &Shape) -> Layer {
        let name = |number: &u32| self.names.get(*number as usize);
        let (dead, mut order): (Vec<u32>, Vec<u32>) =
            (0..self.len()).partition(|it| name(it).is_empty());
        order.sort_by(|a, b| name(a).cmp(name(b)));
        self.order.resident = order;
        self.resident_list_bytes = self.names.finish()
            + self.order.finish()
            + self.digests.finish()
            + self.lengths.finish()
            + self.terms.finish()
            + self.postings.finish();
        self.bytes = self.resident_list_bytes + self.names.len() * shape.slot_bytes();
        Layer {
            run: Arc::new(self),
            dead: Arc::new(dead.into_iter().collect()),
        }
    }

    /// `numbers` has the new number of each live entry of each layer.
    fn merge_postings(&mut self, layers: &[Layer], numbers: &[Vec<Option<u32>>]) {
        let head = |layer: usize, at: usize| {
            let terms = &layers[layer].run.terms;
            (at < terms.len()).then(|| Reverse((terms.get(at), layer, at)))
        };
        let mut heads = BinaryHeap::from_iter((0..layers.len()).filter_map(|it| head(it, 0)));
        let mut list = Vec::new();
        while let Some(Reverse((term, layer, at))) = heads.pop() {
            for (old, positions) in layers[layer].run.postings(at) {
                if let Some(Some(number)) = numbers[layer].get(old as usize) {
                    push_posting(&mut list, *number, positions);
                }
            }
            heads.extend(head(layer, at + 1));
            if !list.is_empty() && heads.peek().is_none_or(|next| next.0.0 != term) {
                self.terms.push(term);
                self.postings.push(&list);
                list.clear();
            }
        }
    }
}

impl Layer {
    pub fn of(shape: &Shape, entries: &Entries) -> Self {
        let (mut run, mut postings) = (Run::new(shape), BTreeMap::<_, Vec<u32>>::new());
        for (number, (name, (digest, content))) in (0..).zip(entries) {
            run.names.push(name);
            run.digests.resident.push(*digest);
            if let (Content::Vector(components), Some(graph)) = (content, &mut run.graph) {
                graph.push(MemoryHash(digest_of(name)), components);
            }
            let Content::Terms(fields) = content else {
                continue;
            };
            for (field, terms) in fields.iter().enumerate() {
                run.lengths
                    .resident
                    .push(terms.values().map(|it| it.len() as u32).sum());
                for (term, positions) in terms {
                    push_posting(
                        postings.entry((field, term)).or_default(),
                        number,
                        positions,
                    );
                }
            }
        }
        for ((field, term), list) in postings {
            run.terms.push(&term_key(field, term));
            run.postings.push(&list);
        }
        run.finish(shape)
    }

    /// One run with the live entries of all, and nothing of the dead ones. The first keeps its links unless it is worn.
    pub fn merged(shape: &Shape, layers: &[Self]) -> Self {
        let (mut run, mut numbers, fields) = (Run::new(shape), Vec::new(), shape.keys.len());
        for (place, layer) in layers.iter().enumerate() {
            let old = &layer.run;
            let keeps_slots = place == 0
                && !layer.is_worn()
                && old.graph.as_ref().is_some_and(FixedGraph::has_links);
            match run.graph.as_mut().zip(old.graph.as_ref()) {
                Some((graph, old)) if keeps_slots => *graph = old.copy_without(&layer.dead),
                Some((graph, old)) => graph.append(old, &layer.dead),
                None => {}
            }
            numbers.push(Vec::from_iter((0..old.names.len()).map(|at| {
                let number = (!layer.dead.contains(at as u32)).then_some(run.len());
                if number.is_some() {
                    run.names.push(old.names.get(at));
                    run.digests.resident.push(old.digests.get(at));
                    run.lengths
                        .resident
                        .extend_from_slice(old.lengths.slice(at * fields..(at + 1) * fields));
                } else if keeps_slots {
                    run.names.push(&[]);
                    run.digests.resident.push(Digest::default());
                }
                number
            })));
        }
        run.merge_postings(layers, &numbers);
        run.finish(shape)
    }

    pub fn live(&self) -> usize {
        self.run
            .names
            .len()
            .saturating_sub(self.dead.len() as usize)
    }

    pub(crate) fn is_worn(&self) -> bool {
        self.dead.len() * DEAD_SHARE > u64::from(self.run.len())
    }

    /// Whether the run still has the values of a dead entry.
    pub(crate) fn holds_dead_values(&self) -> bool {
        self.live() < self.run.order.len()
    }

    /// The live entry with a name.
    pub fn find(&self, name: &[u8]) -> Option<u32> {
        let Run { names, order, .. } = &*self.run;
        let name_at = |at: usize| names.get(order.get(at) as usize);
        // A first build goes in the order of the names, so it ends here.
        if name_at(order.len().checked_sub(1)?) < name {
            return None;
        }
        let at = lower_bound(order.len(), |at| name_at(at) < name);
        Some(order.get(at)).filter(|it| name_at(at) == name && !self.dead.contains(*it))
    }

    pub fn save(&self, writer: &mut Writer<'_>) -> io::Result<()> {
        let (run, mut dead) = (&self.run, Vec::new());
        self.dead.serialize_into(&mut dead)?;
        writer.value(&(run.bytes, dead));
        run.names.save(writer)?;
        run.order.save(writer)?;
        run.digests.save(writer)?;
        run.lengths.save(writer)?;
        run.terms.save(writer)?;
        run.postings.save(writer)?;
        run.graph.iter().try_for_each(|it| it.save(writer))?;
        writer.separate()
    }

    pub fn load(reader: &mut Reader<'_>, shape: &Shape) -> io::Result<Self> {
        let (bytes, dead): (usize, Vec<u8>) = reader.value()?;
        let run = Run {
            names: Lists::load(reader)?,
            order: Items::load(reader)?,
            digests: Items::load(reader)?,
            lengths: Items::load(reader)?,
            terms: Lists::load(reader)?,
            postings: Lists::load(reader)?,
            graph: shape
                .graph()
                .map(|it| FixedGraph::load(reader, it))
                .transpose()?,
            bytes,
            resident_list_bytes: 0,
        };
        Ok(Self {
            run: Arc::new(run),
            dead: Arc::new(RoaringBitmap::deserialize_from(&dead[..])?),
        })
    }
}
