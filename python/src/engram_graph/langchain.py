"""A vector store, a retriever and a chat history for LangChain. Needs `engram-graph[langchain]`."""

import asyncio
import json
from collections.abc import Callable, Iterable, Mapping, Sequence
from itertools import zip_longest
from typing import Any, Self

import numpy
from langchain_core.callbacks import (
    AsyncCallbackManagerForRetrieverRun,
    CallbackManagerForRetrieverRun,
)
from langchain_core.chat_history import BaseChatMessageHistory
from langchain_core.documents import Document
from langchain_core.embeddings import Embeddings
from langchain_core.messages import BaseMessage, ChatMessage, message_to_dict, messages_from_dict
from langchain_core.retrievers import BaseRetriever
from langchain_core.vectorstores import VectorStore
from langchain_core.vectorstores.utils import maximal_marginal_relevance

from engram_graph._client.ids import new_memory_id
from engram_graph._metadata import jsonable
from engram_graph.conversations import Message
from engram_graph.errors import NotFoundError, invalid
from engram_graph.sync import Database, Space
from engram_graph.types import Filter, Hit, Memory, SearchMode

_RELEVANCE: dict[str, Callable[[float], float]] = {
    "cosine": lambda cosine: min(max(cosine, 0.0), 1.0),
    "l2": lambda negated_square: 1 / (1 - negated_square),
}


def _document(id: str, memory: Memory) -> Document:
    return Document(memory.content, id=id, metadata=memory.properties)


def _filter(given: Any) -> Any:
    """Another store's filter object stays as it is, and is refused."""
    return jsonable(given) if isinstance(given, Mapping) else given


class EngramVectorStore(VectorStore):
    """Keeps each document as one memory, with its metadata as properties.

    A missing space is created. Without `embedding`, the space's embedder makes the vectors.
    Searches take a `filter`, and their scores are similarities: greater is nearer.
    Values that JSON lacks, such as dates, are converted alike in metadata and in filters.
    """

    def __init__(
        self, db: Database, space: str = "langchain", embedding: Embeddings | None = None
    ) -> None:
        self._embedding = embedding
        self.space = db.space(space)
        try:
            settings = self.space.describe().settings
        except NotFoundError:
            if embedding is None:
                db.space(space, create=True)
            else:
                dimension = len(embedding.embed_query("dimension"))
                db.space(space, create=True, dimension=dimension, keywords=True)
            settings = self.space.describe().settings
        if embedding is None and settings.embedder is None:
            raise invalid(f"the space {space!r} has no embedder; pass `embedding`")
        self._metric = settings.metric

    @property
    def embeddings(self) -> Embeddings | None:
        return self._embedding

    @classmethod
    def from_texts(
        cls,
        texts: list[str],
        embedding: Embeddings | None,
        metadatas: list[dict[str, Any]] | None = None,
        *,
        ids: list[str] | None = None,
        **kwargs: Any,
    ) -> Self:
        """Takes `db` and `space` as keyword arguments."""
        store = cls(embedding=embedding, **kwargs)
        store.add_texts(texts, metadatas, ids=ids)
        return store

    def add_texts(
        self,
        texts: Iterable[str],
        metadatas: list[dict[str, Any]] | None = None,
        *,
        ids: list[str] | None = None,
        **kwargs: Any,
    ) -> list[str]:
        contents = list(texts)
        for name, values in (("ids", ids), ("metadatas", metadatas)):
            if values and len(values) != len(contents):
                raise invalid(f"there are {len(contents)} texts and {len(values)} {name}")
        if not contents:
            return []
        memories = [
            Memory(new_memory_id() if id in (None, "") else id, content, [], jsonable(extra or {}))
            for content, id, extra in zip_longest(contents, ids or (), metadatas or ())
        ]
        vectors = None if self._embedding is None else self._embedding.embed_documents(contents)
        self.space.remember_many(memories, embeddings=vectors)
        return [memory.id for memory in memories]

    def delete(self, ids: list[str] | None = None, *, filter: Filter = None, **kwargs: Any) -> bool:
        """Removes the documents with these ids, or those that pass a filter."""
        if (ids is None) == (filter is None):
            raise invalid("`delete` needs either ids or a filter")
        if ids is None:
            self.space.forget_where(_filter(filter))
        else:
            for id in [ids] if isinstance(ids, str) else ids:
                self.space.forget(id)
        return True

    def get_by_ids(self, ids: Sequence[str], /) -> list[Document]:
        return [_document(memory.id, memory) for memory in self.space.get_many(ids)]

    def _nearest(self, query: str | list[float], k: int, options: dict[str, Any]) -> list[Hit]:
        # An ignored `where=` or `filters=` would return other users' documents.
        for name in options.keys() - {"filter", "fetch_k", "lambda_mult"}:
            raise TypeError(f"unexpected argument {name!r}; metadata is matched by `filter`")
        if k == 0:
            return []
        filter = _filter(options.get("filter"))
        if isinstance(query, str):
            if self._embedding is None:
                return self.space.search(query, mode="vector", limit=k, filter=filter)
            query = self._embedding.embed_query(query)
        return self.space.recall(query, limit=k, filter=filter)

    def similarity_search(self, query: str, k: int = 4, **kwargs: Any) -> list[Document]:
        return [document for document, _ in self.similarity_search_with_score(query, k, **kwargs)]

    def similarity_search_by_vector(
        self, embedding: list[float], k: int = 4, **kwargs: Any
    ) -> list[Document]:
        return [_document(hit.id, hit.memory) for hit in self._nearest(embedding, k, kwargs)]

    def similarity_search_with_score(
        self, query: str, k: int = 4, **kwargs: Any
    ) -> list[tuple[Document, float]]:
        hits = self._nearest(query, k, kwargs)
        return [(_document(hit.id, hit.memory), hit.score) for hit in hits]

    def _select_relevance_score_fn(self) -> Callable[[float], float]:
        if self._metric not in _RELEVANCE:
            raise invalid(f"scores of the metric {self._metric} have no range from 0 to 1")
        return _RELEVANCE[self._metric]

    def max_marginal_relevance_search(
        self, query: str, k: int = 4, fetch_k: int = 20, lambda_mult: float = 0.5, **kwargs: Any
    ) -> list[Document]:
        if self._embedding is None:
            raise invalid("maximal marginal relevance needs the query's vector; pass `embedding`")
        vector = self._embedding.embed_query(query)
        return self.max_marginal_relevance_search_by_vector(
            vector, k, fetch_k, lambda_mult, **kwargs
        )

    def max_marginal_relevance_search_by_vector(
        self,
        embedding: list[float],
        k: int = 4,
        fetch_k: int = 20,
        lambda_mult: float = 0.5,
        **kwargs: Any,
    ) -> list[Document]:
        ids = [hit.id for hit in self._nearest(embedding, max(k, fetch_k), kwargs)]
        found = [it for it in self.space.get_many(ids, with_embedding=True) if it.embedding]
        vectors: list[Any] = [memory.embedding for memory in found]
        chosen = maximal_marginal_relevance(numpy.array(embedding), vectors, lambda_mult, k)
        return [_document(found[at].id, found[at]) for at in chosen]


class EngramRetriever(BaseRetriever):
    """Retrieves with `search`: by meaning, keywords and associations.

    `invoke` takes `k`, `filter` and `mode` for one call. A call's filter narrows the retriever's.
    """

    space: Space
    k: int = 4
    filter: dict[str, Any] | None = None
    mode: SearchMode = "graph"
    embedding: Embeddings | None = None
    """Embeds the question, for a space that has vectors and no embedder."""

    model_config = {"extra": "forbid"}  # noqa: RUF012 (pydantic's own attribute)

    def _get_relevant_documents(
        self,
        query: str,
        *,
        run_manager: CallbackManagerForRetrieverRun,
        k: int | None = None,
        filter: dict[str, Any] | None = None,
        mode: SearchMode | None = None,
        verbose: bool = False,
    ) -> list[Document]:
        filters = [_filter(it) for it in (self.filter, filter) if it]
        hits = self.space.search(
            query,
            limit=self.k if k is None else k,
            filter={"$and": filters} if filters else None,
            mode=mode or self.mode,
            vector=None if self.embedding is None else self.embedding.embed_query(query),
        )
        return [_document(hit.id, hit.memory) for hit in hits]

    async def _aget_relevant_documents(
        self, query: str, *, run_manager: AsyncCallbackManagerForRetrieverRun, **kwargs: Any
    ) -> list[Document]:
        return await asyncio.to_thread(
            self._get_relevant_documents, query, run_manager=run_manager.get_sync(), **kwargs
        )


class EngramChatMessageHistory(BaseChatMessageHistory):
    """Keeps a session's messages in a space, where `search` and `context` find them.

    Messages come back as they were added, with their tool calls and metadata.
    """

    def __init__(self, space: Space, session: str = "") -> None:
        self.space, self.session = space, session

    @property
    def messages(self) -> list[BaseMessage]:  # type: ignore[override]
        return [_chat_message(it) for it in self.space.messages(self.session)]

    def add_messages(self, messages: Sequence[BaseMessage]) -> None:
        self.space.add_messages(map(_turn, messages), session=self.session, append=True)

    def clear(self) -> None:
        # A filter would also match the sessions of this name in every scope.
        for message in self.space.messages(self.session):
            self.space.forget(message.id)


def _turn(message: BaseMessage) -> dict[str, Any]:
    """A content that is plain text is stored once. The rest of the message is a property."""
    original, calls = message_to_dict(message), getattr(message, "tool_calls", [])
    content: Any = message.content
    if not calls and not (content.strip() if isinstance(content, str) else content):
        # A turn without text would not be stored.
        content = "[empty]"
    elif not calls and isinstance(content, str) and "\r" not in content:
        del original["data"]["content"]
    return {
        "role": getattr(message, "role", message.type.lower().removesuffix("messagechunk")),
        "name": message.name,
        "content": content,
        "tool_calls": jsonable(calls),
        "langchain": json.dumps(jsonable(original)),
    }


def _chat_message(message: Message) -> BaseMessage:
    kinds = {"user": "human", "assistant": "ai", "system": "system"}
    if "langchain" in message.properties:
        original = json.loads(message.properties["langchain"])
    elif message.role in kinds:
        original = {"type": kinds[message.role], "data": {}}
    else:
        return ChatMessage(content=message.text, role=message.role or message.speaker)
    original["data"].setdefault("content", message.text)
    return messages_from_dict([original])[0]
