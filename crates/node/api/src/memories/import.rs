//! Import: a stream of batches of memories and associations, which take the log unless a [load](super::load) holds them.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use engram_cluster::control::SpaceRecord;
use engram_cluster::routing::Deadline;
use engram_core::command::{Op, OpOutcome, Rejection, Remember};
use engram_core::limits::LABELS_MAX;
use engram_core::rows::{BadRow, MemoryRow, PackedProperties, PackedRow};
use engram_core::transaction::{has_definitions, is_schema_id, remove_inherited};
use engram_core::types::{Hlc, Values};
use engram_core::value::split_properties;
use engram_proto::convert::{values_from_api, values_to_api};
use engram_proto::v1;
use futures::{StreamExt as _, stream};
use tokio::sync::oneshot;
use tonic::Status;

use super::MemoriesRoom;
use super::pipeline::{Door, Staged};
use crate::Answers;
use crate::base::access::Reservation;
use crate::base::failure::{Failure, InputError};
use crate::base::input::{self, Requester};
use crate::base::reads::linearizable;
use crate::base::schema_copies::SchemaQuery;
use crate::base::scopes::{Ids as _, Way, records};
use crate::base::token::Positions;
use crate::base::{schemas, status};
use crate::graph::put_edge::edge_write;

/// Batches of one import stream that are worked on at once.
const IMPORT_BATCHES_IN_FLIGHT_MAX: usize = 4;
/// Memories and edges of one batch.
pub(super) const IMPORT_BATCH_ITEMS_MAX: usize = 65_536;
/// How long one batch, or one page of an export, may take.
pub(crate) const BATCH_WAIT: std::time::Duration = std::time::Duration::from_secs(30);

/// Each batch comes with the room that it holds in its quota.
pub(super) type Batches = Answers<(v1::ImportBatch, Option<Reservation>)>;

/// A batch after its items were checked.
#[derive(Default)]
struct Sorted {
    /// Each with its index within the request.
    ops: Vec<(u32, Op)>,
    rejected: Vec<v1::ImportReject>,
    /// Operations before this index are memories, the others edges.
    memories: u32,
    /// The schemas among the memories, which wait for [`Self::take_schemas`].
    schemas: Vec<(u32, Remember)>,
    /// The space's schema, if a schema is imported into one of its scopes.
    space_schema: Values,
    /// The schemas that need no write, because the scope inherits all their definitions.
    inherited: Vec<u32>,
}

/// A batch that is ready for the log.
struct Checked {
    space: SpaceRecord,
    requester: Requester,
    sorted: Sorted,
    /// Its operations are in `sorted`.
    staged: Staged,
}

impl MemoriesRoom {
    /// Chooses by the first batch how the stream is written.
    pub fn import_stream(&self, mut batches: Batches) -> Answers<v1::ImportAck> {
        let room = self.clone();
        let chosen = async move {
            let first = batches.next().await;
            if let Some(Ok((batch, _))) = &first
                && let Some(begun) = Box::pin(room.begin_load(batch)).await
            {
                return room.load_stream(begun, batches);
            }
            room.log_stream(Box::pin(stream::iter(first).chain(batches)))
        };
        Box::pin(stream::once(chosen).flatten())
    }

    /// Acknowledgements come in the order of the batches. The first failure ends the stream; what
    /// was not acknowledged can be sent again under the same request ids.
    fn log_stream(&self, batches: Batches) -> Answers<v1::ImportAck> {
        let services = self.clone();
        let acks = batches
            .map(move |batch| {
                let services = services.clone();
                async move { services.import_aside(batch?).await }
            })
            .buffered(IMPORT_BATCHES_IN_FLIGHT_MAX);
        Box::pin(acks)
    }

    /// In a task of its own: what a batch holds while it waits, it holds no longer than it takes, however
    /// slowly the client reads its acknowledgements.
    async fn import_aside(
        &self,
        (batch, room): (v1::ImportBatch, Option<Reservation>),
    ) -> Result<v1::ImportAck, Status> {
        use std::ops::ControlFlow::{Break, Continue};

        let services = self.clone();
        let (mut done, acknowledged) = oneshot::channel();
        self.base.seams().spawn("import-batch", async move {
            let checking = async {
                // A batch takes the place of one call; it waits for it, which slows the sender.
                let place = services.base.place().await?;
                let deadline = services.base.router().deadline(BATCH_WAIT);
                let attempt = Box::pin(services.begin_attempt(&batch, deadline)).await?;
                if let Some(ack) = attempt.stored() {
                    return Ok(Break(ack));
                }
                let checked = services.check_batch(batch, deadline).await?;
                Ok::<_, Failure>(Continue((place, attempt, checked, deadline)))
            };
            let checked = tokio::select! {
                biased;
                checked = checking => checked,
                () = done.closed() => return,
            };
            let ended = match checked {
                Err(failure) => Err(services.base.status(&failure)),
                Ok(Break(ack)) => Ok(ack),
                Ok(Continue((_place, attempt, checked, deadline))) => {
                    // An earlier batch's failure ends the stream too. Giving up then would have a provider bill the repetition.
                    let may_give_up = !checked.staged.is_embedded;
                    tokio::select! {
                        biased;
                        ended = services.store_batch(checked, deadline) => ended.inspect(|ack| attempt.finish(ack)),
                        () = done.closed(), if may_give_up => return,
                    }
                }
            };
            drop(room);
            drop(done.send(ended));
        });
        let ended = acknowledged.await;
        ended.unwrap_or_else(|_| Err(Status::unavailable("the node is shutting down")))
    }

    async fn store_batch(
        &self,
        checked: Checked,
        deadline: Deadline,
    ) -> Result<v1::ImportAck, Status> {
        let Checked {
            space,
            requester,
            mut sorted,
            staged,
        } = checked;
        let (ops, mut positions) = (std::mem::take(&mut sorted.ops), Positions::default());
        let intent = self.intend(&space, &staged.repair).await;
        let ack = async {
            let written = self.write_numbered(&space, ops, (requester, deadline), &mut positions);
            let mut outcomes = written.await?;
            Box::pin(self.settle_schemas(&space, &mut sorted, &mut outcomes, deadline)).await?;
            sorted.acknowledge(requester, &positions, outcomes)
        };
        // Other partitions may have stored their part.
        let mut ack = ack.await.map_err(|failure| status::interrupted(&failure))?;
        let token = self.finish_staged(&space, (staged.repair, intent), positions, deadline);
        ack.token = Some(token.await.map_err(|failure| self.base.status(&failure))?);
        ack.truncated = staged.truncated;
        Ok(ack)
    }

    /// An imported schema counts as stored if the space now has it, and is refused otherwise.
    async fn settle_schemas(
        &self,
        space: &SpaceRecord,
        sorted: &mut Sorted,
        outcomes: &mut BTreeMap<u32, OpOutcome>,
        deadline: Deadline,
    ) -> Result<(), Failure> {
        for index in &sorted.inherited {
            outcomes.insert(*index, OpOutcome::Restored { fresh: true });
        }
        let mut imported = std::mem::take(&mut sorted.schemas);
        if imported.is_empty() {
            return Ok(());
        }
        // Only a schema is restored in a batch without a chunk.
        let mut present = BTreeSet::new();
        for (index, outcome) in outcomes.iter_mut() {
            if let OpOutcome::Restored { fresh } = outcome
                && !std::mem::replace(fresh, true)
            {
                present.insert(*index);
            }
        }
        imported.retain(|(index, _)| present.contains(index));
        let differing = self
            .differing_schemas(space, &imported, &sorted.space_schema, deadline)
            .await?;
        for index in differing {
            outcomes.remove(&index);
            sorted.reject(index, &schemas::has_another().into());
        }
        Ok(())
    }

    /// All that comes before the first write.
    async fn check_batch(
        &self,
        mut batch: v1::ImportBatch,
        deadline: Deadline,
    ) -> Result<Checked, Failure> {
        let items = batch.memories.len() + batch.edges.len();
        input::at_most("the batch", "items", items, IMPORT_BATCH_ITEMS_MAX)?;
        let (mut memories, mut edges) = unpack(&batch.packed_rows, items)?;
        if !batch.chunk.is_empty() {
            // Of a chunk nothing is taken when anything of it is wrong.
            let items = items + memories.len() + edges.len();
            input::at_most("items beside a chunk", "items", items, 0)?;
        }
        let space = self.base.space(&batch.space, deadline).await?;
        if let Some(scope) = space.scope() {
            memories.translate(Way::In(scope));
            edges.translate(Way::In(scope));
        }
        batch.memories.append(&mut memories);
        let mut requester = self.base.requester(batch.request.as_ref())?;
        requester.checks_restores = batch.checks_constraints;
        // A repeated batch may have been applied, so a refusal could not say that it was not.
        let grows_index = !batch.chunk.is_empty()
            || batch
                .memories
                .iter()
                .any(|it| !it.embedding.is_empty() || space.embedder().is_some());
        if grows_index && !requester.retried {
            self.base.inner.room.admit_embeddings().await?;
        }
        let mut sorted = if batch.chunk.is_empty() {
            let edges = batch.edges.into_iter().map(plain_write).chain(edges);
            sort(&space, requester, batch.memories, edges.collect())
        } else {
            let ops = input::restore(&space.config, &batch.chunk)?.into_iter();
            let ops: Result<_, _> = ops.map(|op| records::enter(op, space.scope())).collect();
            sort_chunk(ops?)
        };
        if space.scope().is_some() && sorted.has_schema() {
            let reading = linearizable(&space, deadline);
            let read = Box::pin(
                self.base
                    .read_one(&reading, space.partitions[0], SchemaQuery),
            );
            let (of_space, _) = read.await?.answer;
            sorted.skip_inherited(of_space.properties);
        }
        let mut staged = self
            .stage(&space, sorted.ops, Door::Import, deadline)
            .await?;
        sorted.ops = std::mem::take(&mut staged.ops);
        for (index, why) in &staged.refused {
            sorted.reject(*index, why);
        }
        let now = Hlc::from_millis(self.base.seams().clock.wall_millis());
        sorted.take_schemas(&space, now);
        Ok(Checked {
            space,
            requester,
            sorted,
            staged,
        })
    }

    /// One batch of associations that may have properties, or replace.
    pub(crate) async fn import_edges(
        &self,
        request: v1::ImportEdgesRequest,
        deadline: Deadline,
    ) -> Result<v1::ImportAck, Failure> {
        input::at_most(
            "the batch",
            "items",
            request.edges.len(),
            IMPORT_BATCH_ITEMS_MAX,
        )?;
        let space = self.base.space(&request.space, deadline).await?;
        let requester = self.base.requester(request.request.as_ref())?;
        // For the whole batch: a later item must not add to an edge whose replacement was refused.
        let mut sorted = Sorted::default();
        for (index, edge) in (0..).zip(request.edges) {
            sorted.take(index, edge_write(edge));
        }
        let (ops, mut positions) = (std::mem::take(&mut sorted.ops), Positions::default());
        let written = self.write_numbered(&space, ops, (requester, deadline), &mut positions);
        let outcomes = written.await.map_err(|cause| Failure::Incomplete {
            what: "the batch may have been stored in part",
            cause: cause.to_string(),
        })?;
        sorted.acknowledge(requester, &positions, outcomes)
    }

    /// Returns the indexes of the imported schemas that differ from the stored ones.
    pub(crate) async fn differing_schemas(
        &self,
        space: &SpaceRecord,
        imported: &[(u32, Remember)],
        space_schema: &Values,
        deadline: Deadline,
    ) -> Result<Vec<u32>, Failure> {
        if imported.is_empty() {
            return Ok(Vec::new());
        }
        let ids = Vec::from_iter(imported.iter().map(|(_, it)| it.id.to_string()));
        let reading = linearizable(space, deadline);
        let stored = self.stored_schemas(&reading, &ids).await?;
        let is_stored = |schema: &Remember| {
            let values = stored
                .get(schema.id.as_str())
                .map(|it| it.properties.clone());
            values
                .and_then(|it| Some(split_properties(values_from_api(it).ok()?).1))
                .is_some_and(|mut stored| {
                    remove_inherited(&mut stored, space_schema);
                    stored == schema.values
                })
        };
        let differing = imported.iter().filter(|(_, schema)| !is_stored(schema));
        Ok(differing.map(|(index, _)| *index).collect())
    }
}

impl Sorted {
    fn acknowledge(
        mut self,
        requester: Requester,
        positions: &Positions,
        outcomes: BTreeMap<u32, OpOutcome>,
    ) -> Result<v1::ImportAck, Failure> {
        let mut ack = v1::ImportAck {
            counter: requester.counter,
            token: Some(positions.token()),
            ..Default::default()
        };
        for (index, outcome) in outcomes {
            match outcome {
                // Its outcome is unknown, so it must not be listed as refused.
                OpOutcome::Rejected(it @ Rejection::RequestTooOld) => return Err(it.into()),
                OpOutcome::Rejected(rejection) => self.reject(index, &Failure::from(rejection)),
                OpOutcome::OverLimit => self.reject(index, &InputError::EdgeOverLimit.into()),
                OpOutcome::Restored { fresh: false } => ack.present += 1,
                _ if index < self.memories => ack.memories += 1,
                _ => ack.edges += 1,
            }
        }
        ack.rejected = self.rejected;
        ack.rejected.sort_by_key(|it| (it.edge, it.position));
        Ok(ack)
    }

    fn reject(&mut self, index: u32, failure: &Failure) {
        let edge = index >= self.memories;
        self.rejected.push(v1::ImportReject {
            edge,
            position: if edge { index - self.memories } else { index },
            code: status::code(failure).to_owned(),
            reason: failure.to_string(),
        });
    }

    fn has_schema(&self) -> bool {
        let mut restored = self.ops.iter().filter_map(|(_, op)| op.memory());
        !self.schemas.is_empty() || restored.any(|it| is_schema_id(it.id.as_str()))
    }

    /// A scope's own copy of an inherited definition would outlast a `DROP` in the space.
    fn skip_inherited(&mut self, space_schema: Values) {
        let mut is_needed = |index: u32, schema: &mut Remember| {
            remove_inherited(&mut schema.values, &space_schema);
            let has_own = has_definitions(&schema.values);
            self.inherited.extend((!has_own).then_some(index));
            has_own
        };
        self.schemas.retain_mut(|(index, it)| is_needed(*index, it));
        self.ops.retain_mut(|(index, op)| match op {
            Op::RestoreMemory(it) | Op::RestoreText(it, _) => {
                !is_schema_id(it.memory.id.as_str()) || is_needed(*index, &mut it.memory)
            }
            _ => true,
        });
        self.space_schema = space_schema;
    }

    /// Adds the operations that store each schema where there is none.
    fn take_schemas(&mut self, space: &SpaceRecord, now: Hlc) {
        if self.schemas.is_empty() {
            return;
        }
        for (index, schema) in self.schemas.clone() {
            let op = schemas::creation(space, schema, now);
            self.ops.push((index, op));
        }
        self.ops.sort_by_key(|(index, _)| *index);
    }

    fn take(&mut self, index: u32, op: Result<Op, InputError>) {
        match op {
            Ok(op) => self.ops.push((index, op)),
            Err(error) => self.reject(index, &Failure::Input(error)),
        }
    }
}

/// Checks every item. The index of an item
/// depends on its place in the batch only, so a repeated batch repeats its request ids.
fn sort(
    space: &SpaceRecord,
    requester: Requester,
    memories: Vec<v1::Memory>,
    edges: Vec<v1::EdgeWrite>,
) -> Sorted {
    let mut sorted = Sorted {
        memories: memories.len() as u32,
        ..Sorted::default()
    };
    let mut index = 0;
    for mut memory in memories {
        let request = requester.request_id(index);
        input::name_in_scope(space.scope(), request, &mut memory);
        match schemas::imported(&space.config, request, memory) {
            Ok(schema) if is_schema_id(schema.id.as_str()) => sorted.schemas.push((index, schema)),
            memory => sorted.take(index, memory.map(Op::Remember)),
        }
        index += 1;
    }
    for edge in edges {
        sorted.take(index, edge_write(edge));
        index += 1;
    }
    sorted
}

/// The records of a chunk come as memories, then edges.
fn sort_chunk(ops: Vec<Op>) -> Sorted {
    let is_memory = |op: &&Op| op.memory().is_some();
    let mut sorted = Sorted {
        memories: ops.iter().take_while(is_memory).count() as u32,
        ..Sorted::default()
    };
    for (index, op) in (0..).zip(ops) {
        sorted.take(index, schemas::restored(op));
    }
    sorted
}

fn plain_write(edge: v1::ImportEdge) -> v1::EdgeWrite {
    v1::EdgeWrite {
        from: edge.from,
        to: edge.to,
        relation: edge.relation,
        weight: edge.weight,
        confidence: edge.confidence,
        ..Default::default()
    }
}

/// The messages that packed rows stand for, so that both pass the same checks. The batch has `items` beside them.
fn unpack(
    mut rows: &[u8],
    items: usize,
) -> Result<(Vec<v1::Memory>, Vec<v1::EdgeWrite>), InputError> {
    let (mut memories, mut edges) = (Vec::new(), Vec::new());
    while let Some(row) = PackedRow::take(&mut rows) {
        let items = items + memories.len() + edges.len() + 1;
        input::at_most("the batch", "items", items, IMPORT_BATCH_ITEMS_MAX)?;
        match row.map_err(malformed)? {
            PackedRow::Memory(row) => memories.push(memory_of(row)?),
            PackedRow::Edge(row) => edges.push(v1::EdgeWrite {
                from: row.from.to_owned(),
                to: row.to.to_owned(),
                relation: row.relation.to_owned(),
                weight: row.weight,
                confidence: row.confidence,
                properties: properties_of(row.properties)?,
                replace: row.replaces,
            }),
        }
    }
    Ok((memories, edges))
}

pub(super) fn memory_of(row: MemoryRow<'_>) -> Result<v1::Memory, InputError> {
    input::at_most("labels", "labels", row.labels.len(), LABELS_MAX)?;
    Ok(v1::Memory {
        id: row.id.to_owned(),
        content: row.content.to_owned(),
        embedding: row.embedding,
        embedding_model: row.embedding_model.to_owned(),
        labels: row.labels.into_iter().map(str::to_owned).collect(),
        properties: properties_of(row.properties)?,
        confidence: row.confidence,
        expires_at_millis: row.expires_at_millis,
        ..Default::default()
    })
}

fn properties_of(packed: PackedProperties<'_>) -> Result<HashMap<String, v1::Value>, InputError> {
    Ok(values_to_api(&packed.to_values().map_err(malformed)?))
}

fn malformed(why: BadRow) -> InputError {
    InputError::Invalid(format!(
        "{why}; use the engram command of the node's release"
    ))
}

#[cfg(test)]
mod tests {
    use engram_cluster::control::PartitionRecord;
    use engram_core::types::{
        ClientId, Decay, GroupId, IndexParameters, Metric, PartitionId, SlotRange, SpaceConfig,
        SpaceId,
    };

    use super::*;
    use crate::base::writes::home_of;
    use crate::memories::pipeline::{COMMAND_BYTES_TARGET, by_home, cut};

    fn space(parts: u32) -> SpaceRecord {
        let config = SpaceConfig {
            space: SpaceId(1),
            name: "s".into(),
            dimension: 2,
            metric: Metric::L2,
            index: IndexParameters::new(1),
            embedding_model: String::new(),
            decay: Decay::None,
        };
        let place = |(n, slots): (usize, SlotRange)| PartitionRecord {
            id: PartitionId(n as u64),
            group: GroupId(n as u64 + 1),
            slots,
        };
        let partitions = SlotRange::split_evenly(parts)
            .into_iter()
            .enumerate()
            .map(place);
        SpaceRecord {
            config,
            replicas: 1,
            partitions: partitions.collect(),
            local_fallback: Default::default(),
            history: None,
            extensions: Default::default(),
            as_of: None,
            text: None,
        }
    }

    fn memory(id: &str, embedding: Vec<f32>) -> v1::Memory {
        v1::Memory {
            id: id.into(),
            embedding,
            ..Default::default()
        }
    }

    fn edge(from: &str, relation: &str) -> v1::EdgeWrite {
        let (from, to, relation) = (from.into(), "b".into(), relation.into());
        v1::EdgeWrite {
            from,
            to,
            relation,
            ..Default::default()
        }
    }

    fn requester() -> Requester {
        Requester {
            client: ClientId([1; 16]),
            counter: 5,
            retried: false,
            checks_restores: false,
        }
    }

    #[test]
    fn items_keep_their_index_wherever_they_go() {
        let memories = vec![
            memory("a", vec![]),
            memory("", vec![1.0]),
            memory("c", vec![]),
        ];
        let edges = vec![edge("a", ""), edge("a", "r")];
        let mut sorted = sort(&space(4), requester(), memories, edges);
        let mut indexes: Vec<u32> = Vec::new();
        for (place, ops) in by_home(&space(4), sorted.ops) {
            assert!(
                ops.iter()
                    .all(|(_, op)| home_of(&space(4), op).id == place.id)
            );
            assert!(
                ops.is_sorted_by_key(|(index, _)| *index),
                "as the log wants them"
            );
            indexes.extend(ops.iter().map(|(index, _)| *index));
        }
        indexes.sort_unstable();
        assert_eq!(indexes, [0, 2, 4]);
        sorted
            .rejected
            .sort_by_key(|reject| (reject.edge, reject.position));
        let rejected: Vec<_> = sorted
            .rejected
            .iter()
            .map(|r| (r.edge, r.position, r.code.as_str()))
            .collect();
        assert_eq!(
            rejected,
            [(false, 1, "WRONG_DIMENSION"), (true, 0, "INVALID_RELATION")]
        );
    }

    #[test]
    fn packed_rows_are_counted_and_refused_whole_if_one_is_malformed() {
        let mut rows = Vec::new();
        PackedRow::Memory(MemoryRow::default()).pack(&mut rows);
        PackedRow::Edge(Default::default()).pack(&mut rows);
        let counts = |rows, items| unpack(rows, items).map(|it| (it.0.len(), it.1.len())).ok();
        assert_eq!(counts(&rows, IMPORT_BATCH_ITEMS_MAX - 2), Some((1, 1)));
        assert_eq!(counts(&rows, IMPORT_BATCH_ITEMS_MAX - 1), None);
        assert_eq!(counts(&rows[..rows.len() - 1], 0), None);
    }

    #[test]
    fn an_item_of_unknown_outcome_is_not_listed_as_refused() {
        let answer = |rejection| {
            let outcomes = [(0, OpOutcome::Rejected(rejection))].into();
            Sorted::default().acknowledge(requester(), &Positions::default(), outcomes)
        };
        let ack = answer(Rejection::HashCollision).unwrap();
        assert_eq!(ack.rejected[0].code, "HASH_COLLISION");
        let failure = answer(Rejection::RequestTooOld).unwrap_err();
        assert_eq!(status::code(&failure), "REQUEST_TOO_OLD");
    }

    #[test]
    fn large_parts_are_cut_in_order() {
        let content = "x".repeat(COMMAND_BYTES_TARGET.get() / 3);
        let memories: Vec<v1::Memory> = (0..7)
            .map(|n| v1::Memory {
                content: content.clone(),
                ..memory(&n.to_string(), vec![])
            })
            .collect();
        let sorted = sort(&space(1), requester(), memories, Vec::new());
        let parts = cut(sorted.ops);
        let sizes: Vec<usize> = parts.iter().map(Vec::len).collect();
        assert_eq!(sizes, [2, 2, 2, 1]);
        let indexes: Vec<u32> = parts.iter().flatten().map(|(index, _)| *index).collect();
        assert_eq!(indexes, [0, 1, 2, 3, 4, 5, 6]);
    }

    #[test]
    fn properties_count_as_the_rest_does() {
        let text = v1::Value::from(serde_json::json!("x".repeat(100_000)));
        let memories = (0..60).map(|n| v1::Memory {
            properties: [("p".to_owned(), text.clone())].into(),
            ..memory(&n.to_string(), vec![])
        });
        let sorted = sort(&space(1), requester(), memories.collect(), Vec::new());
        assert!(sorted.rejected.is_empty());
        assert!(cut(sorted.ops).len() >= 60 * 100_000 / COMMAND_BYTES_TARGET.get());
    }
}
