//! A value for each node. The statement reads them from the shards page by page, and merges them by key.

use std::collections::VecDeque;

use rustc_hash::FxHashMap;

use super::wire::{NODE_BYTES, Packed};
use super::{Key, Shard, Sharded, Shards, Top};
use crate::algorithms::Meter;
use crate::{NodeId, Result, Value};

/// A node and its value.
const ROW_BYTES: usize = NODE_BYTES + u64::BYTES;
/// The rows that one read takes from all shards together, and at least from each.
const READ_ROWS: usize = 1 << 15;
const PAGE_ROWS_MIN: usize = 256;
/// Handles are made for so many rows at a time, so that a store can read their records together.
const BATCH_ROWS: usize = 1024;
const COMPONENT_BYTES: usize = 40;

/// In place of the root of a node that is connected to no other. No table has to remember its component.
pub(super) const ALONE: u64 = u64::MAX;

/// The result of a shard, from ascending numbers of nodes and their values.
pub(super) fn put_rows(
    shard: &Shard,
    count: usize,
    rows: impl Iterator<Item = (usize, u64)>,
    meter: &mut dyn Meter,
) -> Result<Vec<u8>> {
    meter.charge(count * ROW_BYTES)?;
    let mut out = Vec::with_capacity(count * ROW_BYTES);
    for (node, value) in rows {
        shard.keys[node].put(&mut out);
        shard.parts[node].put(&mut out);
        value.put(&mut out);
    }
    Ok(out)
}

/// The result of a shard, from the scores of all its nodes.
pub(super) fn put_scores(
    shard: &Shard,
    scores: &[f64],
    top: Option<Top>,
    meter: &mut dyn Meter,
) -> Result<Vec<u8>> {
    let mut wanted = f64::NEG_INFINITY..=f64::INFINITY;
    if let Some(top) = top.filter(|it| (1..scores.len()).contains(&it.count)) {
        meter.charge(size_of_val(scores))?;
        let place = match top.descends {
            true => scores.len() - top.count,
            false => top.count - 1,
        };
        let last = *scores
            .to_vec()
            .select_nth_unstable_by(place, f64::total_cmp)
            .1;
        wanted = match top.descends {
            true => last..=f64::INFINITY,
            false => f64::NEG_INFINITY..=last,
        };
    }
    let rows = scores.iter().enumerate().filter(|it| wanted.contains(it.1));
    let count = rows.clone().count();
    put_rows(shard, count, rows.map(|it| (it.0, it.1.to_bits())), meter)
}

/// How keys become handles.
pub(crate) enum Handles<'a> {
    Of(&'a dyn Sharded),
    /// A key is a position in this list.
    Listed(Vec<NodeId>),
}

#[derive(Clone, Copy)]
pub(super) enum Kind {
    Scores,
    /// Each value is a root. Components get their numbers in the order of their first rows.
    Components,
}

#[derive(Clone, Copy)]
struct Row {
    key: Key,
    value: u64,
    part: u16,
}

#[derive(Clone, Default)]
struct Source {
    rows: Vec<Row>,
    offset: usize,
    has_ended: bool,
}

pub(crate) struct NodeRows<'a> {
    shards: Box<dyn Shards + 'a>,
    handles: Handles<'a>,
    kind: Kind,
    sources: Vec<Source>,
    page_rows: usize,
    merged: VecDeque<Row>,
    components: FxHashMap<u64, i64>,
    component_count: i64,
}

impl<'a> NodeRows<'a> {
    pub(super) fn new(
        (shards, handles): (Box<dyn Shards + 'a>, Handles<'a>),
        kind: Kind,
        nodes: usize,
        meter: &mut dyn Meter,
    ) -> Result<Self> {
        let count = shards.count();
        let page_rows = PAGE_ROWS_MIN.max(READ_ROWS / count);
        meter.charge(nodes.min(2 * count * page_rows) * 2 * size_of::<Row>())?;
        Ok(Self {
            shards,
            handles,
            kind,
            sources: vec![Source::default(); count],
            page_rows,
            merged: VecDeque::new(),
            components: FxHashMap::default(),
            component_count: 0,
        })
    }

    /// The nodes and the values of the next rows, and none at the end. Without `with_nodes` there are only values.
    pub fn next_batch(
        &mut self,
        with_nodes: bool,
        meter: &mut dyn Meter,
    ) -> Result<(Vec<NodeId>, Vec<Value>)> {
        if self.merged.is_empty() {
            self.merge()?;
        }
        let count = self.merged.len().min(BATCH_ROWS);
        let rows = self.merged.range(..count);
        let nodes = match &self.handles {
            _ if !with_nodes => Vec::new(),
            Handles::Of(store) => store.handles(&mut rows.map(|it| (it.part, it.key)))?,
            Handles::Listed(nodes) => rows.map(|it| nodes[it.key as usize]).collect(),
        };
        let mut values = Vec::with_capacity(count);
        for row in self.merged.drain(..count) {
            values.push(match self.kind {
                Kind::Scores => Value::Float(f64::from_bits(row.value)),
                Kind::Components => Value::Int(match self.components.get(&row.value) {
                    Some(number) => *number,
                    None => {
                        if row.value != ALONE {
                            meter.charge(COMPONENT_BYTES)?;
                            self.components.insert(row.value, self.component_count);
                        }
                        self.component_count += 1;
                        self.component_count - 1
                    }
                }),
            });
        }
        Ok((nodes, values))
    }

    /// Takes the rows before which no shard has any left.
    fn merge(&mut self) -> Result<()> {
        let sources = self.sources.iter().enumerate();
        let short = sources.filter(|(_, it)| !it.has_ended && it.rows.len() < self.page_rows);
        let from = Vec::from_iter(short.map(|(shard, it)| (shard, it.offset)));
        let len = self.page_rows * ROW_BYTES;
        for (&(shard, _), page) in from.iter().zip(self.shards.read(&from, len)?) {
            let source = &mut self.sources[shard];
            (source.offset, source.has_ended) = (source.offset + page.len(), page.len() < len);
            source
                .rows
                .extend(page.as_chunks::<ROW_BYTES>().0.iter().map(|it| Row {
                    key: Key::of(&it[..Key::BYTES]),
                    part: u16::of(&it[Key::BYTES..NODE_BYTES]),
                    value: u64::of(&it[NODE_BYTES..]),
                }));
        }
        let open = self.sources.iter().filter(|it| !it.has_ended);
        let last = open.filter_map(|it| Some(it.rows.last()?.key)).min();
        for source in &mut self.sources {
            let end = (source.rows).partition_point(|it| last.is_none_or(|last| it.key <= last));
            self.merged.extend(source.rows.drain(..end));
        }
        // The stable sort merges sorted runs.
        self.merged.make_contiguous().sort_by_key(|it| it.key);
        Ok(())
    }
}
