//! Turns batches into restore operations, the only writes that carry their own timestamps.
//!
//! An export writes an association with much evidence as several lines, but a restore stores an
//! association only once. Consecutive lines of one association are therefore summed, also across
//! batches. The sums reproduce the exported weight and evidence to the bit.

use std::fmt::Display;

use engram_client::types as v1;
use engram_proto::convert::{ChunkBuilder, properties_from_api};
use engram_types::command::{EvidenceSums, Expected, Op, Remember, RestoreEdge, RestoreMemory};
use engram_types::model::{Embedding, Hlc, MemoryId, Metric, Relation, Unit, Values};
use engram_types::vector::normalise;

use super::batches::{Batch, Origin, Origins};
use crate::formats::jsonl::{BadLine, Embeddings, bad};
use crate::formats::record::Times;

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
    edge: v1::ImportEdge,
    properties: Values,
    origin: Origin,
    /// Sum of weight x confidence, in multiples of 2^-64.
    products: u128,
    confidences: u128,
    count: u64,
    newest_millis: u64,
}

impl Timed {
    pub fn new(embeddings: Embeddings, now_millis: u64) -> Self {
        Self {
            embeddings,
            now_millis,
            open: None,
        }
    }

    /// The chunk for a batch of checked records, and the origin of each operation in it.
    pub fn chunk(&mut self, batch: Batch) -> Result<(Vec<u8>, Origins), BadLine> {
        let mut chunk = ChunkBuilder::default();
        let messages = batch.items.messages();
        let times = batch.items.heads().iter().map(|it| it.times);
        if !messages.memories.is_empty() {
            for (memory, times) in messages.memories.into_iter().zip(times) {
                chunk.push(&self.memory(memory, times)?);
            }
            return Ok((chunk.finish(), batch.origins));
        }
        let mut closed = Vec::new();
        let origins = (0..).map_while(|position| batch.origins.get(position));
        let edges = messages.edges.into_iter().zip(messages.properties);
        for (((edge, properties), times), origin) in edges.zip(times).zip(origins) {
            closed.extend(self.open.take_if(|open| !open.is_continued_by(&edge)));
            let (weight, confidence) = (unit(edge.weight)?, unit(edge.confidence)?);
            let open = self.open.get_or_insert(OpenEdge {
                edge,
                properties: Values::new(),
                origin,
                products: 0,
                confidences: 0,
                count: 0,
                newest_millis: 0,
            });
            open.products += u128::from(weight.bits()) * u128::from(confidence.bits());
            open.confidences += u128::from(confidence.bits());
            open.count += 1;
            open.properties.extend(properties);
            open.newest_millis = open
                .newest_millis
                .max(times.updated.unwrap_or(self.now_millis));
        }
        closed.extend(self.open.take_if(|_| batch.is_last));
        let mut origins = Origins::default();
        for edge in closed {
            origins.push(edge.origin.line, &edge.origin.text);
            chunk.push(&edge.op()?);
        }
        Ok((chunk.finish(), origins))
    }

    /// A chunk that stores those of these memories that do not exist.
    pub fn unless_present(&self, memories: Vec<v1::Memory>) -> Result<Vec<u8>, BadLine> {
        let mut chunk = ChunkBuilder::default();
        for memory in memories {
            chunk.push(&self.memory(memory, Times::NONE)?);
        }
        Ok(chunk.finish())
    }

    fn memory(&self, memory: v1::Memory, times: Times) -> Result<Op, BadLine> {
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
        let (properties, values) =
            properties_from_api(memory.properties, memory.values).map_err(invalid)?;
        let updated = times.updated.or(times.created).unwrap_or(self.now_millis);
        Ok(Op::RestoreMemory(RestoreMemory {
            memory: Remember {
                id: MemoryId::new(&memory.id).map_err(invalid)?,
                content: memory.content,
                embedding,
                embedding_model: memory.embedding_model,
                labels: memory.labels.into_iter().collect(),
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
    fn is_continued_by(&self, next: &v1::ImportEdge) -> bool {
        let edge = &self.edge;
        edge.from == next.from && edge.to == next.to && edge.relation == next.relation
    }

    fn op(&self) -> Result<Op, BadLine> {
        let restore = RestoreEdge {
            from: MemoryId::new(&self.edge.from).map_err(invalid)?,
            to: MemoryId::new(&self.edge.to).map_err(invalid)?,
            relation: Relation::new(&self.edge.relation)
                .ok_or_else(|| invalid("invalid relation"))?,
            evidence: EvidenceSums {
                // Rounded up, because a read rounds the quotient of the sums down.
                sum_wc: self.products.div_ceil(u128::from(Unit::ONE.bits())),
                sum_c: self.confidences,
                count: self.count,
                newest: Hlc::from_millis(self.newest_millis),
            },
        };
        Ok(match self.properties.is_empty() {
            true => Op::RestoreEdge(restore),
            false => Op::RestoreEdgeWithProperties(restore, self.properties.clone()),
        })
    }
}

fn unit(value: Option<f64>) -> Result<Unit, BadLine> {
    value.map_or(Ok(Unit::ONE), Unit::from_f64).map_err(invalid)
}

fn invalid(reason: impl Display) -> BadLine {
    bad("MALFORMED_LINE", reason)
}
