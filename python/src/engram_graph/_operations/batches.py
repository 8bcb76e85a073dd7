"""Encodes the items of a bulk write into batches."""

from collections.abc import Iterable, Iterator, Mapping, Sized
from dataclasses import dataclass, field
from itertools import zip_longest
from typing import Any

from engram_graph._client.ids import new_memory_id
from engram_graph._convert import put_memory, put_values, put_vector, text_of
from engram_graph._proto import edits_pb2 as edits
from engram_graph._proto import engram_pb2 as pb
from engram_graph.errors import EngramError, invalid
from engram_graph.types import Edge, Memory, Rejection, SupportsArray, Vector

MemoryLike = Memory | Mapping[str, Any]
EdgeLike = Edge | Mapping[str, Any] | tuple[str, str, str] | tuple[str, str, str, float]
Embeddings = Iterable[Vector] | SupportsArray

BATCH_ITEMS_MAX = 4096
"""What fits one log entry."""
BATCH_BYTES_MAX = 1 << 20
EMBEDDED_ITEMS_MAX = 32
"""Memories in a batch that the space's embedder has to embed."""
ITEM_BYTES_MAX = 4 << 20
EVIDENCE_MAX = 8192
"""Evidence of one edge. Each unit is sent as an observation of its own."""

_ITEM_ERRORS = (TypeError, ValueError, AttributeError, OverflowError)
_ABSENT: Any = object()


@dataclass
class Batch:
    message: Any
    """An ImportBatch, or an ImportEdgesRequest for edges with properties."""
    positions: list[int] = field(default_factory=list)
    """The index in the input of each item."""
    ids: set[str] = field(default_factory=set)
    size: int = 0

    @property
    def is_full(self) -> bool:
        return len(self.positions) >= BATCH_ITEMS_MAX or self.size >= BATCH_BYTES_MAX


def _rejection(position: int, error: Exception) -> Rejection:
    if isinstance(error, EngramError):
        return Rejection(position, error.code, error.message)
    return Rejection(position, "INVALID_ARGUMENT", str(error))


def _checked_size(message: Any) -> int:
    size: int = message.ByteSize()
    if size > ITEM_BYTES_MAX:
        raise invalid(f"the item has {size} bytes, and the limit is {ITEM_BYTES_MAX}")
    return size


def _with_rows(items: Iterable[MemoryLike], embeddings: Embeddings) -> Iterator[tuple[Any, Any]]:
    rows: Any = embeddings
    if hasattr(rows, "__array__"):
        import numpy

        rows = numpy.asarray(rows)
        if rows.ndim < 2 and rows.dtype != object and rows.size:
            raise invalid(f"embeddings need one row for each memory, not the shape {rows.shape}")
    if isinstance(items, Sized) and isinstance(rows, Sized) and len(items) != len(rows):
        raise invalid(f"there are {len(items)} memories and {len(rows)} embeddings")
    for item, row in zip_longest(items, rows, fillvalue=_ABSENT):
        if item is _ABSENT or row is _ABSENT:
            raise invalid("the numbers of memories and of embeddings differ")
        yield item, row


def memory_batches(
    items: Iterable[MemoryLike],
    embeddings: Embeddings | None,
    rejected: list[Rejection],
    *,
    has_embedder: bool = False,
) -> Iterator[Batch]:
    if isinstance(items, str | Mapping):
        raise invalid("expected a list of memories; use `remember` for one")
    pairs = (
        ((item, None) for item in items) if embeddings is None else _with_rows(items, embeddings)
    )
    batch, to_embed = Batch(pb.ImportBatch()), 0
    messages = batch.message.memories
    for position, (item, row) in enumerate(pairs):
        message = messages.add()
        try:
            memory = item if isinstance(item, Memory) else Memory(**item)
            put_memory(message, memory)
            if row is not None:
                if memory.embedding is not None:
                    raise invalid("the memory has an embedding, and `embeddings` has one too")
                put_vector(message, "embedding", row)
                message.embedding_model = memory.embedding_model
            if not memory.id:
                message.id = new_memory_id()
            batch.size += _checked_size(message)
        except _ITEM_ERRORS as error:
            del messages[-1]
            rejected.append(_rejection(position, error))
            continue
        batch.positions.append(position)
        batch.ids.add(message.id)
        to_embed += has_embedder and row is None and memory.embedding is None
        if batch.is_full or to_embed == EMBEDDED_ITEMS_MAX:
            yield batch
            batch, to_embed = Batch(pb.ImportBatch()), 0
            messages = batch.message.memories
    if batch.positions:
        yield batch


def edge_batches(
    items: Iterable[EdgeLike], rejected: list[Rejection], *, replace: bool = False
) -> Iterator[Batch]:
    """Edges without properties go into batches of their own, which can be streamed."""
    if isinstance(items, str | Mapping):
        raise invalid("expected a list of edges; use `associate` for one")
    plain, rich = Batch(pb.ImportBatch()), Batch(edits.ImportEdgesRequest())
    for position, item in enumerate(items):
        try:
            edge = _edge_of(item)
            _put_edge(rich if replace or edge.properties else plain, edge, position, replace)
        except _ITEM_ERRORS as error:
            rejected.append(_rejection(position, error))
            continue
        if plain.is_full:
            yield plain
            plain = Batch(pb.ImportBatch())
        if rich.is_full:
            yield rich
            rich = Batch(edits.ImportEdgesRequest())
    yield from (batch for batch in (plain, rich) if batch.positions)


def _edge_of(item: Any) -> Edge:
    if isinstance(item, tuple | list):
        return Edge(*item)
    return item if isinstance(item, Edge) else Edge(**item)


def _put_edge(batch: Batch, edge: Edge, position: int, replace: bool) -> None:
    messages = batch.message.edges
    message = messages.add()
    try:
        setattr(message, "from", text_of("the source's id", edge.from_id))
        message.to = text_of("the target's id", edge.to_id)
        message.relation, message.weight = text_of("the relation", edge.relation), edge.weight
        if edge.evidence != 1:
            if not 0 <= edge.evidence <= EVIDENCE_MAX:
                raise invalid(f"evidence must be from 0 to {EVIDENCE_MAX}, not {edge.evidence}")
            message.confidence = min(edge.evidence, 1)
        if replace or edge.properties:
            message.replace = replace
            put_values(message.properties, edge.properties or {})
        batch.size += _checked_size(message)
    except _ITEM_ERRORS:
        del messages[-1]
        raise
    batch.positions.append(position)
    left = edge.evidence - 1
    while left > 0:
        more = messages.add(to=edge.to_id, relation=edge.relation, weight=edge.weight)
        setattr(more, "from", edge.from_id)
        more.confidence = min(left, 1)
        batch.positions.append(position)
        batch.size += more.ByteSize()
        left -= 1
