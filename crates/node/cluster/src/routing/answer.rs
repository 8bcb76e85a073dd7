//! One partition's answers to the queries that have no [`Reader`](super::Reader), because they concern the replica or
//! need more of routing. Blocking; the same code answers local and forwarded reads.

use engram_core::device_sync::SyncQuestion;
use engram_core::edges::Conflict;
use engram_core::filter::Filter;
use engram_core::limits::LIST_LIMIT_MAX;
use engram_core::partition::{
    FoundEdge, FoundMemory, LoadState, NumberedConflict, Partition, PartitionView, ReadError,
    Selection,
};
use engram_core::planted;
use engram_core::scope::Scope;
use engram_core::storage::StorageError;
use engram_core::transaction::schema_hash;
use engram_core::types::{EdgeKey, MemoryHash, MemoryId, PartitionId};
use engram_proto::convert::{decode_record, encode_record, memory_to_api, values_to_api};
use engram_proto::{peer, v1};
use prost::Message as _;
use serde::{Deserialize, Serialize};

use super::refusal::Refusal;
use super::wire::{Answer, Ask as _, Query, Served};
use super::{digests, history, sync};

/// Memories, or edges, in one page of an export.
const EXPORT_PAGE_ITEMS_MAX: planted::Limit = planted::limit(4_096, 7);
/// Bytes of memories in one page of an export, whatever the caller asks for.
const EXPORT_PAGE_BYTES_MAX: usize = 4 << 20;

/// Answers a query from the partition's newest state.
pub fn execute(partition: &Partition, query: &Query) -> Result<Answer, Refusal> {
    match query.name() {
        peer::StatusQuery::NAME => query.answer(|query: &peer::StatusQuery| {
            let mut answer = status(partition);
            if query.measures_records {
                answer.record_bytes = usage(partition)?.total();
            }
            Ok(answer)
        }),
        peer::MarkQuery::NAME => query.answer(|it| digests::answer(partition, *it)),
        peer::ExportQuery::NAME => query.answer(|it| export(partition, None, it)),
        peer::ConflictsQuery::NAME => query.answer(|it| conflicts(&partition.view(), *it)),
        peer::HistoryQuery::NAME => query.answer(|it| history::answer(partition, it)),
        SyncQuestion::NAME => query.answer(|it| sync::answer(partition, it)),
        // `Here` answers the rest, itself or with a `Reader`.
        _ => Err(Refusal::Invalid("unknown query type".into())),
    }
}

/// What a partition uses. Only the first answer of a replica reads its records.
///
/// # Errors
/// When they cannot be read.
pub fn usage(partition: &Partition) -> Result<engram_core::partition::Usage, Refusal> {
    let count_scan = || metrics::counter!("engram_quota_scans_total").increment(1);
    let usage = partition.observed_usage(&count_scan);
    usage.map_err(|error| Refusal::Storage(error.to_string()))
}

/// An answer and a position that covers all that it shows: it is taken after the read.
pub fn served(partition: &Partition, answer: Answer) -> Served {
    let position = partition.context();
    Served { position, answer }
}

fn api_memory(found: FoundMemory) -> v1::Memory {
    memory_to_api(&found.memory, found.embedding)
}

/// With the stored numbers, by which the coordinator orders the edges of several partitions.
///
/// # Errors
/// When its properties cannot be read.
pub fn api_edge(view: &PartitionView, edge: &FoundEdge) -> Result<v1::Edge, Refusal> {
    Ok(v1::Edge {
        from: edge.from.as_str().to_owned(),
        to: edge.to.as_str().to_owned(),
        relation: edge.relation.as_str().to_owned(),
        weight: edge.weight.to_f64(),
        evidence: edge.confidence,
        updated_millis: edge.newest.millis() as i64,
        properties: values_to_api(&view.edge_properties(edge)?),
        stored_weight: None,
        stored_evidence: None,
    })
}

/// `None` for the empty text.
///
/// # Errors
/// When the text is not a filter.
pub fn parse_filter(text: &str) -> Result<Option<Filter>, Refusal> {
    let filter = (!text.is_empty())
        .then(|| Filter::parse_extended(text))
        .transpose();
    filter.map_err(Refusal::invalid)
}

pub(super) fn status(partition: &Partition) -> peer::StatusAnswer {
    let status = partition.status();
    peer::StatusAnswer {
        memories: status.memories,
        edges: status.edges,
        index_tail: u64::from(status.index.tail),
        overlay_deltas: status.overlay_deltas as u64,
        bytes: status.bytes,
        record_bytes: 0,
        overlay_bytes: status.overlay.bytes as u64,
        folded_edges: status.folded_edges,
        edge_conflicts: status.edge_conflicts,
        reused_dots: status.overlay_conflicts,
        index_bytes: status.index.bytes,
        index_generations: status.index.generations,
        purge_last: status.purges.last.0,
        purge_done: 0,
        load: Some(load_state(partition)),
        // Known to consensus only: the caller fills them in.
        leader: 0,
        epoch: 0,
        stopped: String::new(),
        catching_up: Vec::new(),
        verification: None,
    }
}

fn load_state(partition: &Partition) -> peer::LoadState {
    use peer::load_state::{Fresh, Loaded, State};
    let state = match partition.load_state() {
        LoadState::Fresh => Some(State::Fresh(Fresh {})),
        LoadState::Loaded {
            id,
            memories,
            edges,
        } => Some(State::Loaded(Loaded {
            id: id.0.to_vec().into(),
            memories,
            edges,
        })),
        LoadState::Used => None,
    };
    peer::LoadState { state }
}

fn conflicts(
    view: &PartitionView,
    query: peer::ConflictsQuery,
) -> Result<peer::ConflictsAnswer, Refusal> {
    let storage = |error: StorageError| Refusal::Storage(error.to_string());
    let found = view.conflicts(query.limit as usize).map_err(storage)?;
    let total = found.first().map_or(0, |newest| newest.number);
    let mut conflicts = Vec::with_capacity(found.len());
    for conflict in found {
        let from = view.id_of(conflict.record.edge.from).map_err(storage)?;
        conflicts.push(api_conflict(view.partition(), from, &conflict));
    }
    Ok(peer::ConflictsAnswer { conflicts, total })
}

fn api_conflict(
    partition: PartitionId,
    from: Option<MemoryId>,
    conflict: &NumberedConflict,
) -> v1::EdgeConflict {
    use v1::edge_conflict::Kind;
    let record = &conflict.record;
    let (kind, request) = match &record.conflict {
        Conflict::RemovalMissesBase { request, .. } => (Kind::RemovalTooLate, Some(request)),
        Conflict::RetryMeetsBase {
            request, counted, ..
        } => {
            let kind = if *counted {
                Kind::RetryCounted
            } else {
                Kind::RetryDropped
            };
            (kind, Some(request))
        }
        Conflict::DotReused { .. } => (Kind::MarkReused, None),
    };
    v1::EdgeConflict {
        partition: partition.0,
        number: conflict.number,
        sequence: record.sequence.0,
        from: from.map(|id| id.as_str().to_owned()).unwrap_or_default(),
        to: record.to.as_str().to_owned(),
        relation: record.edge.relation.as_str().to_owned(),
        kind: kind.into(),
        index: request.map_or(0, |request| request.index),
        request: request.map(|request| v1::RequestId {
            client: request.client.0.to_vec().into(),
            counter: request.counter,
            retried: false,
        }),
    }
}

/// Where the next page of an export begins: behind the last key.
#[derive(Serialize, Deserialize)]
enum Cursor {
    Memories(Option<MemoryHash>),
    Edges(Option<EdgeKey>),
    End,
}

impl Cursor {
    fn decode(query: &peer::ExportQuery) -> Result<Self, Refusal> {
        match query.after[..] {
            [] if query.memories => Ok(Self::Memories(None)),
            [] if query.edges => Ok(Self::Edges(None)),
            [] => Ok(Self::End),
            _ => decode_record(&query.after)
                .map_err(|_| Refusal::invalid("the export's cursor is damaged")),
        }
    }
}

/// A page of the export of a partition, or of one of its scopes.
///
/// # Errors
/// When the cursor is damaged, or storage cannot be read.
pub fn export(
    partition: &Partition,
    scope: Option<&Scope>,
    query: &peer::ExportQuery,
) -> Result<peer::ExportAnswer, Refusal> {
    let selection = scope.map(|scope| partition.select(Some(Filter::of_scope(scope))));
    let view = &(selection.as_ref()).map_or_else(|| partition.view(), |it| it.view().clone());
    export_view(view, scope.zip(selection.as_ref()), query)
}

/// As [`export`], of a state that is already pinned.
pub(super) fn export_view(
    view: &PartitionView,
    scope: Option<(&Scope, &Selection)>,
    query: &peer::ExportQuery,
) -> Result<peer::ExportAnswer, Refusal> {
    let (scope, selection) = scope.unzip();
    let bytes_max = usize::try_from(query.bytes_max).unwrap_or(usize::MAX);
    let bytes_max = bytes_max.clamp(1, EXPORT_PAGE_BYTES_MAX);
    let mut answer = peer::ExportAnswer::default();
    let next = match Cursor::decode(query)? {
        Cursor::Memories(after) => {
            let (memories, next) = match &selection {
                Some(selection) => {
                    let limit = EXPORT_PAGE_ITEMS_MAX.get().min(LIST_LIMIT_MAX);
                    let page = selection.list(after, limit, bytes_max, query.embeddings)?;
                    let last = page.memories.last().filter(|_| page.has_more);
                    let next = last.map(|it| it.memory.id.hash());
                    (page.memories, next)
                }
                None => {
                    let page =
                        view.export_memories(after, EXPORT_PAGE_ITEMS_MAX.get(), bytes_max)?;
                    (page.memories, page.next)
                }
            };
            // An export carries the schema, which the listing of a scope leaves out.
            if let Some(scope) = scope.filter(|_| after.is_none()) {
                // A complete copy also has what the scope inherits from its space.
                let schema = match query.dangling_edges {
                    true => view.standalone_schema(scope).map_err(ReadError::from)?,
                    false => view.schema(schema_hash(Some(scope.name())))?,
                };
                (answer.memories).extend(schema.map(|it| memory_to_api(&it, None)));
            }
            answer.memories.extend(memories.into_iter().map(api_memory));
            if !query.embeddings {
                answer
                    .memories
                    .iter_mut()
                    .for_each(|memory| memory.embedding.clear());
            }
            match next {
                Some(last) => Cursor::Memories(Some(last)),
                None if query.edges => Cursor::Edges(None),
                None => Cursor::End,
            }
        }
        Cursor::Edges(after) => {
            let (after, limit, dangling) = (
                after.as_ref(),
                EXPORT_PAGE_ITEMS_MAX.get(),
                query.dangling_edges,
            );
            let page = match &selection {
                Some(selection) => selection.export_edges(after, limit, dangling)?,
                None => view.export_edges(after, limit, dangling)?,
            };
            let (mut next, mut bytes) = (page.next, 0);
            for found in &page.edges {
                let edge = api_edge(view, found)?;
                bytes += edge.encoded_len();
                answer.edges.push(edge);
                if bytes >= EXPORT_PAGE_BYTES_MAX {
                    next = Some(EdgeKey::of(&found.from, &found.to, &found.relation));
                    break;
                }
            }
            next.map_or(Cursor::End, |last| Cursor::Edges(Some(last)))
        }
        Cursor::End => Cursor::End,
    };
    if !matches!(next, Cursor::End) {
        answer.next = encode_record(&next);
    }
    Ok(answer)
}
