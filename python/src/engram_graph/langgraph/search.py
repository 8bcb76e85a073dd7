"""Searches of the store, with and without a query."""

import functools
import json
import math
import warnings
from collections.abc import Iterable
from typing import Any

from langgraph.store.base import SearchItem, SearchOp

from engram_graph._texts import question
from engram_graph.errors import EngramError, PermissionDeniedError
from engram_graph.langgraph import records
from engram_graph.langgraph.matching import passes
from engram_graph.sync import Space
from engram_graph.types import Hit, Memory

RECALL_LIMIT_MAX = 1000
SEARCH_LIMIT_MAX = 200


def search(space: Space, op: SearchOp, vector: list[float] | None) -> list[SearchItem]:
    end = op.offset + op.limit
    if op.limit <= 0:
        return []
    if vector is None and (asked := question(op.query or "")):
        return _answering(space, op, asked, end)[op.offset : end]
    if vector is None:
        return [records.search_item_of(item) for item in _listed(space, op, {})[op.offset : end]]
    found = _nearest(space, op, vector, end)[op.offset : end]
    if len(found) < op.limit:
        unindexed = _listed(space, op, {"vectors": 0})[: op.limit - len(found)]
        found += [records.search_item_of(item) for item in unindexed]
    return found


def _is_wanted(item: Memory, op: SearchOp) -> bool:
    prefix = tuple(op.namespace_prefix)
    if records.namespace_of(item)[: len(prefix)] != prefix:
        return False
    return not op.filter or passes(json.loads(item.content), op.filter)


def _listed(space: Space, op: SearchOp, tests: dict[str, Any]) -> list[Memory]:
    """Returns the matching items, by the age of their namespace and then by their own."""
    listed = space.list(records.candidates(op, records.ITEM) | tests)
    items = [item for item in listed if _is_wanted(item, op)]
    namespaces = {records.namespace_of(item) for item in items}
    stored = space.get_many(map(records.namespace_id, namespaces)) if len(namespaces) > 1 else []
    ages = {records.namespace_of(it): it.properties["order"] for it in stored}
    items.sort(key=lambda item: (ages.get(records.namespace_of(item), 0), item.properties["order"]))
    return items


def _answering(space: Space, op: SearchOp, asked: str, count: int) -> list[SearchItem]:
    """The hits of the space's own search, and then the other items, which have no score."""
    scores, found = {hit.id: hit.score for hit in _text_hits(space, op, asked)}, []
    ids = list(scores)
    for start in range(0, len(ids), count):
        items = space.get_many(ids[start : start + count])
        found += [records.search_item_of(it, scores[it.id]) for it in items if _is_wanted(it, op)]
        if len(found) >= count:
            return found
    others = (item for item in _listed(space, op, {}) if item.id not in scores)
    return found + [records.search_item_of(item) for item in others]


def _text_hits(space: Space, op: SearchOp, asked: str) -> list[Hit]:
    """Always asks for as many, because scores depend on that, and pages must agree."""
    filter = records.candidates(op, records.ITEM) | {records.UNINDEXED: {"$ne": True}}
    ask = functools.partial(
        space.search, asked, limit=SEARCH_LIMIT_MAX, filter=filter, mode="fused", with_content=False
    )
    try:
        return ask()
    except EngramError as error:
        # Earlier releases made the space without that index.
        if error.code not in ("NO_KEYWORD_INDEX", "INDEX_BUILDING"):
            raise
    try:
        space.index_keywords()
    except PermissionDeniedError:
        message = f"the query is ignored until an admin calls index_keywords() on {space.name!r}"
        warnings.warn(message, stacklevel=2)
        return []
    return ask()


def _nearest(space: Space, op: SearchOp, vector: list[float], count: int) -> list[SearchItem]:
    """Widens the recall until enough items pass the exact filter."""
    filter = records.candidates(op, records.ITEM, records.VECTOR)
    limit = min(2 * count, RECALL_LIMIT_MAX)
    while True:
        hits = space.recall(vector, limit=limit, filter=filter)
        found = _items_of(space, op, hits)
        if len(found) >= count or len(hits) < limit:
            return found
        if limit == RECALL_LIMIT_MAX:
            return _items_of(space, op, _scored(space.list(filter, with_embedding=True), vector))
        limit = min(4 * limit, RECALL_LIMIT_MAX)


def _scored(memories: Iterable[Memory], query: list[float]) -> list[Hit]:
    """An exact scan, for searches that reach deeper than a recall."""
    hits, length = [], math.hypot(*query)
    for memory in memories:
        vector: Any = memory.embedding
        if vector:
            product = sum(a * b for a, b in zip(vector, query, strict=True))
            hits.append(Hit(memory.id, product / (math.hypot(*vector) * length), memory))
            memory.embedding = None
    return sorted(hits, key=lambda hit: -hit.score)


def _items_of(space: Space, op: SearchOp, hits: list[Hit]) -> list[SearchItem]:
    """Gives each item the score of its best vector."""
    items = {hit.id: hit.memory for hit in hits if records.ITEM in hit.memory.labels}
    owners = [hit.memory.properties.get("item", hit.id) for hit in hits]
    items |= {item.id: item for item in space.get_many(set(owners) - items.keys())}
    found = []
    for owner, hit in zip(owners, hits, strict=True):
        item = items.get(owner)
        if item and item.properties["revision"] == hit.memory.properties["revision"]:
            del items[owner]
            if _is_wanted(item, op):
                found.append(records.search_item_of(item, hit.score))
    return found
