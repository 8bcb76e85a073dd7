//! Turns batches into restore operations, the only writes that carry their own timestamps.
//!
//! An export writes an association with much evidence as several lines, but a restore stores an
//! association only once. Consecutive lines of one association are therefore summed, also across
//! batches. The sums reproduce the exported weight and evidence to the bit.

use std::collections::BTreeMap;
use std::fmt::Display;

use engram_proto::convert::ChunkBuilder;
use engram_types::command::{EvidenceSums, Expected, Op, Remember, RestoreEdge, RestoreMemory};
use engram_types::model::{Embedding, Hlc, MemoryId, Metric, Relation, Unit, Value, Values};
use engram_types::rows::{EdgeRow, MemoryRow, PackedRow};
use engram_types::value::split_properties;
use engram_types::vector::normalise;

use super::batch::Batch;
use crate::formats::jsonl::{BadLine, Embeddings, bad};
use crate::formats::records::{Times, own_values};

/// An embedding whose squared length is this close to 1 was normalised before, and keeps its bits.
const UNIT_LENGTH_TOLERANCE: f64 = 1e-5;

pub(super) struct Timed {
    embeddings: Embeddings,
    /// For records that have no timestamp.
    now_millis: u64,
    /// The association that the next line may continue.
    open: Option<OpenEdge>,
}

struct OpenEdge {
    /// Holds its first line.
    first: Batch,
    /// Its `sum_wc` is still in multiples of 2^-64.
    restore: RestoreEdge,
    /// Nothing bounds the keys of all rows together.
    properties: BTreeMap<String, Value>,
}

impl Timed {
    pub fn new(embeddings: Embeddings, now_millis: u64) -> Self {
        Self {
            embeddings,
            now_millis,
            open: None,
        }
    }

    /// The chunk for a batch, and a batch that has the first row of each operation in it.
    pub fn chunk(&mut self, batch: Batch) -> Result<(Vec<u8>, Batch), BadLine> {
        if batch.memory_keys().next().is_some() {
            return Ok((self.memories(&batch)?, batch));
        }
        let (mut chunk, mut closed) = (ChunkBuilder::default(), Batch::default());
        let mut close = |edge: Option<OpenEdge>| {
            if let Some(edge) = edge {
                closed.copy(&edge.first, &edge.first.heads[0]);
                chunk.push(&edge.op());
            }
        };
        for head in &batch.heads {
            let Some(row) = batch.edge(head) else {
                continue;
            };
            close(self.open.take_if(|it| it.first.heads[0].key != head.key));
            let open = match &mut self.open {
                Some(open) => open,
                none => {
                    let open = none.insert(OpenEdge::new(&row)?);
                    open.first.copy(&batch, head);
                    open
                }
            };
            open.add(&row, head.times.updated.unwrap_or(self.now_millis))?;
        }
        close(self.open.take_if(|_| batch.is_last));
        Ok((chunk.finish(), closed))
    }

    /// A chunk that stores those memories of a batch that do not exist.
    pub fn memories(&self, batch: &Batch) -> Result<Vec<u8>, BadLine> {
        let mut chunk = ChunkBuilder::default();
        for head in &batch.heads {
            if let PackedRow::Memory(memory) = batch.row(head) {
                chunk.push(&self.memory(memory, head.times)?);
            }
        }
        Ok(chunk.finish())
    }

    fn memory(&self, memory: MemoryRow<'_>, times: Times) -> Result<Op, BadLine> {
        let mut components = memory.embedding;
        let square: f64 = components
            .iter()
            .map(|value| f64::from(*value).powi(2))
            .sum();
        let embedding = if components.is_empty() {
            None
        } else {
            let is_unit = (square - 1.0).abs() < UNIT_LENGTH_TOLERANCE;
            if self.embeddings.metric == Metric::Cosine && !is_unit && !normalise(&mut components) {
                return Err(invalid("the embedding has no direction"));
            }
            Some(Embedding::from_log(components).map_err(invalid)?)
        };
        let (properties, values) = split_properties(own_values(memory.properties));
        let updated = times.updated.or(times.created).unwrap_or(self.now_millis);
        Ok(Op::RestoreMemory(RestoreMemory {
            memory: Remember {
                id: MemoryId::new(memory.id).map_err(invalid)?,
                content: memory.content.to_owned(),
                embedding,
                embedding_model: memory.embedding_model.to_owned(),
                labels: memory.labels.into_iter().map(str::to_owned).collect(),
                properties,
                values,
                expires_at_millis: memory.expires_at_millis.map(i64::unsigned_abs),
                confidence: unit(memory.confidence)?,
                edges: Vec::new(),
                expected: Expected::Absent,
            },
            created: Hlc::from_millis(times.created.unwrap_or(updated)),
            updated: Hlc::from_millis(updated),
        }))
    }
}

impl OpenEdge {
    /// Without evidence.
    fn new(row: &EdgeRow<'_>) -> Result<Self, BadLine> {
        let restore = RestoreEdge {
            from: MemoryId::new(row.from).map_err(invalid)?,
            to: MemoryId::new(row.to).map_err(invalid)?,
            relation: Relation::new(row.relation).ok_or_else(|| invalid("invalid relation"))?,
            evidence: EvidenceSums {
                sum_wc: 0,
                sum_c: 0,
                count: 0,
                newest: Hlc::from_millis(0),
            },
        };
        Ok(Self {
            first: Batch::default(),
            restore,
            properties: BTreeMap::new(),
        })
    }

    fn add(&mut self, row: &EdgeRow<'_>, millis: u64) -> Result<(), BadLine> {
        let (weight, confidence) = (unit(row.weight)?, unit(row.confidence)?);
        let sums = &mut self.restore.evidence;
        sums.sum_wc += u128::from(weight.bits()) * u128::from(confidence.bits());
        sums.sum_c += u128::from(confidence.bits());
        sums.count += 1;
        sums.newest = sums.newest.max(Hlc::from_millis(millis));
        self.properties.extend(own_values(row.properties));
        Ok(())
    }

    fn op(mut self) -> Op {
        // Rounded up, because a read rounds the quotient of the sums down.
        let sums = &mut self.restore.evidence;
        sums.sum_wc = sums.sum_wc.div_ceil(u128::from(Unit::ONE.bits()));
        match self.properties.is_empty() {
            true => Op::RestoreEdge(self.restore),
            false => {
                Op::RestoreEdgeWithProperties(self.restore, Values::from_iter(self.properties))
            }
        }
    }
}

fn unit(value: Option<f64>) -> Result<Unit, BadLine> {
    value.map_or(Ok(Unit::ONE), Unit::from_f64).map_err(invalid)
}

fn invalid(reason: impl Display) -> BadLine {
    bad("MALFORMED_LINE", reason)
}
