"""How items are stored as memories.

- An *item* has its value as JSON in the content, and its first vector as the embedding.
- Each further *vector* of an item is a memory that names the item and its revision. It is written
  before the item, and counts only while the item has that revision.
- A *namespace* is written with its first item.

The property `terms` holds hashes of an item's namespace prefixes and text fields. The server
narrows a search by them, and the client then applies the exact test.
"""

import hashlib
import json
import threading
import time
from collections.abc import Mapping, Sequence
from itertools import islice
from typing import Any

from langgraph.store.base import Item, PutOp, SearchItem, SearchOp

from engram_graph._convert import time_of
from engram_graph.errors import invalid
from engram_graph.types import Memory

ITEM, VECTOR, NAMESPACE = "langgraph:item", "langgraph:vector", "langgraph:namespace"
UNINDEXED = "unindexed"
"""The property of an item that no query may rank."""
SEARCH_TERMS_MAX = 32
"""Terms in one filter, which keeps it within the server's limit."""

_stamp_lock = threading.Lock()
_last_stamp = 0


def stamp() -> int:
    """The time in nanoseconds, never twice the same. It orders items by their creation."""
    global _last_stamp
    with _stamp_lock:
        _last_stamp = max(_last_stamp + 1, time.time_ns())
        return _last_stamp


def _digest(*parts: object) -> str:
    return hashlib.sha256(json.dumps(parts).encode()).hexdigest()[:32]


def item_id(namespace: Sequence[str], key: str) -> str:
    return f"item:{_digest(namespace, key)}"


def namespace_id(namespace: Sequence[str]) -> str:
    return f"namespace:{_digest(namespace)}"


def namespace_record(namespace: Sequence[str]) -> Memory:
    properties = {"namespace": list(namespace), "order": stamp()}
    return Memory(namespace_id(namespace), "", [NAMESPACE], properties)


def namespace_of(memory: Memory) -> tuple[str, ...]:
    return tuple(memory.properties["namespace"])


def _field_terms(value: Mapping[str, Any]) -> list[str]:
    return [_digest(key, text)[:16] for key, text in value.items() if isinstance(text, str)]


def candidates(op: SearchOp, *labels: str) -> dict[str, Any]:
    """A filter that passes every record of the items that the search may return."""
    fields = islice(_field_terms(op.filter or {}), SEARCH_TERMS_MAX)
    terms = [_digest(op.namespace_prefix)[:16], *fields]
    return {"$label": labels, "$and": [{"terms": {"$has": term}} for term in terms]}


def item_records(op: PutOp, vectors: list[list[float]], order: int, revision: str) -> list[Memory]:
    """Returns the item, then its further vectors."""
    try:
        content = json.dumps(dict(op.value or {}), ensure_ascii=False)
    except (TypeError, ValueError) as error:
        raise invalid(f"the value of {op.key!r} is not JSON: {error}") from None
    prefixes = [_digest(op.namespace[:length])[:16] for length in range(len(op.namespace) + 1)]
    id = item_id(op.namespace, op.key)
    shared = {"terms": prefixes + _field_terms(json.loads(content)), "revision": revision}
    own = {"namespace": list(op.namespace), "key": op.key, "order": order, "vectors": len(vectors)}
    if op.index is False:
        own[UNINDEXED] = True
    item = Memory(id, content, [ITEM], shared | own, vectors[0] if vectors else None)
    further = zip(vector_ids(item), vectors[1:], strict=True)
    return [item, *(Memory(at, "", [VECTOR], shared | {"item": id}, row) for at, row in further)]


def vector_ids(item: Memory) -> list[str]:
    revision, count = item.properties["revision"], item.properties["vectors"]
    return [f"{item.id}/{revision}/{number}" for number in range(1, count)]


def _fields(memory: Memory) -> dict[str, Any]:
    return {
        "namespace": namespace_of(memory),
        "key": memory.properties["key"],
        "value": json.loads(memory.content),
        "created_at": time_of(memory.created_millis),
        "updated_at": time_of(memory.updated_millis),
    }


def item_of(memory: Memory) -> Item:
    return Item(**_fields(memory))


def search_item_of(memory: Memory, score: float | None = None) -> SearchItem:
    return SearchItem(**_fields(memory), score=score)
