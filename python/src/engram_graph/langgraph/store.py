"""The store's batches: reads first, then the last write of each key."""

import asyncio
import os
import warnings
from collections.abc import Iterable
from dataclasses import dataclass

from langgraph.store.base import (
    BaseStore,
    GetOp,
    IndexConfig,
    ListNamespacesOp,
    Op,
    PutOp,
    Result,
    SearchOp,
)
from langgraph.store.base.embed import ensure_embeddings, get_text_at_path, tokenize_path

from engram_graph.errors import EngramError, NotFoundError, invalid
from engram_graph.langgraph import records
from engram_graph.langgraph.matching import fits
from engram_graph.langgraph.search import search
from engram_graph.sync import Database, Space
from engram_graph.types import Memory


@dataclass
class _Plan:
    ops: list[Op]
    puts: dict[str, PutOp]
    """The last write of each item, by its id."""
    texts: dict[str, list[str]]
    """What to embed for each of them."""
    documents: list[str]
    queries: list[str]


def _text_space(db: Database, name: str) -> Space:
    """An existing space keeps its settings. A store must also work where no model can be had."""
    space = db.space(name)
    try:
        space.describe()
        return space
    except NotFoundError:
        pass
    try:
        return db.space(name, create=True)
    except EngramError as error:
        if error.code not in ("EMBEDDER_FAILED", "EMBEDDER_FORBIDDEN", "UNKNOWN_EMBEDDER"):
            raise
        warnings.warn(f"{name!r} is searched by keywords only: {error}", stacklevel=3)
    return db.space(name, create=True, embedder=None)


class EngramStore(BaseStore):
    """A persistent store that answers as LangGraph's InMemoryStore does.

    Values must be JSON. A missing space is created, with `index["dims"]` dimensions. Without an
    `index` it gets the built-in embedder, and a query is answered by the space's own search.
    """

    def __init__(
        self, db: Database, space: str = "langgraph", *, index: IndexConfig | None = None
    ) -> None:
        self._embeddings = ensure_embeddings(index.get("embed")) if index else None
        self._fields = (index or {}).get("fields") or ["$"]
        if not index:
            self.space = _text_space(db, space)
        elif "dims" in index:
            self.space = db.space(space, create=True, dimension=index["dims"], metric="cosine")
        else:
            raise invalid("`index` needs `dims`, the length of the vectors")

    def batch(self, ops: Iterable[Op]) -> list[Result]:
        plan, model = self._plan(ops), self._embeddings
        documents = model.embed_documents(plan.documents) if model and plan.documents else []
        queries = [model.embed_query(query) for query in plan.queries] if model else []
        return self._run(plan, documents, queries)

    async def abatch(self, ops: Iterable[Op]) -> list[Result]:
        plan, model = self._plan(ops), self._embeddings
        documents = await model.aembed_documents(plan.documents) if model and plan.documents else []
        queries = await asyncio.gather(*map(model.aembed_query, plan.queries)) if model else []
        return await asyncio.to_thread(self._run, plan, documents, queries)

    def _plan(self, ops: Iterable[Op]) -> _Plan:
        listed = list(ops)
        puts = {records.item_id(op.namespace, op.key): op for op in listed if isinstance(op, PutOp)}
        texts = {id: self._texts_of(op) for id, op in puts.items()}
        documents = dict.fromkeys(text for some in texts.values() for text in some)
        queries = {op.query for op in listed if isinstance(op, SearchOp) and op.query}
        return _Plan(
            listed, puts, texts, list(documents), list(queries) if self._embeddings else []
        )

    def _texts_of(self, op: PutOp) -> list[str]:
        if self._embeddings is None or op.value is None or op.index is False:
            return []
        paths: Iterable[str | list[str]]
        paths = self._fields if op.index is None else map(tokenize_path, op.index)
        texts = (text for path in paths for text in get_text_at_path(op.value, path))
        return list(dict.fromkeys(texts))

    def _run(
        self, plan: _Plan, documents: list[list[float]], queries: list[list[float]]
    ) -> list[Result]:
        questions = dict(zip(plan.queries, queries, strict=True))
        ids = {records.item_id(op.namespace, op.key) for op in plan.ops if isinstance(op, GetOp)}
        ids |= plan.puts.keys() | {records.namespace_id(op.namespace) for op in plan.puts.values()}
        stored = {memory.id: memory for memory in self.space.get_many(ids)}
        results: list[Result] = []
        for op in plan.ops:
            if isinstance(op, GetOp):
                memory = stored.get(records.item_id(op.namespace, op.key))
                results.append(None if memory is None else records.item_of(memory))
            elif isinstance(op, SearchOp):
                results.append(search(self.space, op, questions.get(op.query or "")))
            elif isinstance(op, ListNamespacesOp):
                results.append(self._namespaces(op))
            elif isinstance(op, PutOp):
                results.append(None)
            else:
                raise invalid(f"{type(op).__name__} is not an operation of a store")
        self._write(plan, dict(zip(plan.documents, documents, strict=True)), stored)
        return results

    def _namespaces(self, op: ListNamespacesOp) -> list[tuple[str, ...]]:
        namespaces = map(records.namespace_of, self.space.list({"$label": records.NAMESPACE}))
        conditions = op.match_conditions or ()
        found = {it[: op.max_depth] for it in namespaces if all(fits(it, c) for c in conditions)}
        return sorted(found)[op.offset : op.offset + op.limit]

    def _write(
        self, plan: _Plan, vectors: dict[str, list[float]], stored: dict[str, Memory]
    ) -> None:
        """Writes what an item needs before it, so an interrupted batch leaves each item whole."""
        prerequisites: dict[str, Memory] = {}
        items, obsolete = [], []
        for id, op in plan.puts.items():
            earlier = stored.get(id)
            if op.value is None:
                obsolete += [id] if earlier else []
            else:
                namespace = records.namespace_record(op.namespace)
                if namespace.id not in stored:
                    prerequisites.setdefault(namespace.id, namespace)
                order = earlier.properties["order"] if earlier else records.stamp()
                own = [vectors[text] for text in plan.texts[id]]
                item, *further = records.item_records(op, own, order, os.urandom(8).hex())
                prerequisites |= {memory.id: memory for memory in further}
                items.append(item)
            obsolete += records.vector_ids(earlier) if earlier else []
        self._remember(list(prerequisites.values()))
        self._remember(items)
        for id in obsolete:
            self.space.forget(id)

    def _remember(self, memories: list[Memory]) -> None:
        if len(memories) > 1:
            self.space.remember_many(memories, progress=False)
        elif memories:
            it = memories[0]
            self.space.remember(
                it.content,
                id=it.id,
                labels=it.labels,
                properties=it.properties,
                embedding=it.embedding,
            )
