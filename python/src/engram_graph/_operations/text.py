"""Documents in, answers to questions in words out."""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from datetime import date, datetime, timedelta
from typing import Any, Literal

from engram_graph._client.client import Rpc, Safety
from engram_graph._client.status import protocol_error
from engram_graph._convert import (
    enum_name,
    enum_number,
    memory_of,
    period_millis,
    positive,
    put_values,
    put_vector,
    steps_of,
    text_of,
    texts,
)
from engram_graph._operations.base import SpaceBase
from engram_graph._operations.progress import progress_bar
from engram_graph._proto import text_pb2 as pb
from engram_graph.conversations import Time
from engram_graph.errors import EngramError, Outcome, UnavailableError, invalid
from engram_graph.filters import expression
from engram_graph.types import (
    Added,
    Context,
    Document,
    Explanation,
    Filter,
    Hit,
    Memory,
    Passage,
    Properties,
    Reembedding,
    SearchMode,
    Vector,
)

ADD_SECONDS = 60
"""Least timeout of each request of an `add`: the longest that a node grants."""
ADD_STALLS_MAX = 3
BATCH_DOCUMENTS_MAX = 256
BATCH_BYTES_MAX = 512 << 10
_POLL_SECONDS = 0.2

_ADD = Rpc("Text/Add", pb.AddResponse, Safety.REPEATABLE, 1.0)
_SEARCH = Rpc("Text/Search", pb.SearchResponse, Safety.READ, 0.5)
_CONTEXT = Rpc("Text/Context", pb.ContextResponse, Safety.READ, 0.5)
_INDEX_KEYWORDS = Rpc("Text/IndexKeywords", pb.IndexKeywordsResponse, Safety.REPEATABLE, 0.5)
_REEMBED = Rpc("Text/Reembed", pb.ReembedResponse, Safety.REPEATABLE, 1.0)


class Text(SpaceBase):
    async def add(
        self,
        text: str,
        *,
        id: str = "",
        title: str = "",
        labels: Sequence[str] = (),
        properties: Properties | None = None,
        format: Literal["text", "markdown"] = "text",
        single_hit: bool = False,
        entities: Sequence[str] = (),
        triples: Sequence[tuple[str, str, str]] = (),
        links: bool = True,
        valid_from: Time | None = None,
        valid_to: Time | None = None,
    ) -> Added:
        """Chunks, embeds, links and stores a text. Adding it again writes only what changed.

        A search finds it only for times from `valid_from` until just before `valid_to`.
        """
        ends = {"engram_valid_from": valid_from, "engram_valid_to": valid_to}
        if validity := {key: time_text(it) for key, it in ends.items() if it is not None}:
            properties = {**(properties or {}), **validity}
        if not isinstance(text, str):
            raise invalid(f"`add` takes one text, not a {type(text).__name__}; use `add_many`")
        document = Document(
            text, id, title, labels, properties, format, single_hit, "", entities, triples
        )
        return (await self.add_many([document], links=links, progress=False))[0]

    async def add_many(
        self,
        documents: Iterable[str | Document | Mapping[str, Any]],
        *,
        links: bool = True,
        progress: bool | None = None,
    ) -> list[Added]:
        """Adds texts, documents, or dictionaries with a document's fields. It is safe to repeat."""
        if isinstance(documents, str | Mapping):
            raise invalid("`add_many` takes a list of documents; use `add` for one")
        added: list[Added] = []
        try:
            with progress_bar(progress, self.name, "documents", documents) as advance:
                for batch in _batches(documents):
                    added += await self._add_batch(batch, links, advance)
        except EngramError as error:
            if added:
                if error.outcome is Outcome.NOT_APPLIED:
                    error.outcome = Outcome.PARTIAL
                error.add_note(f"The first {len(added)} documents were stored.")
            raise
        return added

    async def _add_batch(
        self, batch: list[pb.Document], links: bool, advance: Callable[[int], object]
    ) -> list[Added]:
        """A node works for half of a request's time, so a batch may take several requests."""
        done: dict[int, Added] = {}
        stalls, has_written = 0, False
        try:
            while pending := [position for position in range(len(batch)) if position not in done]:
                if stalls == ADD_STALLS_MAX:
                    message = f"{stalls} requests made no progress"
                    hint = "add the documents again when no other program writes them"
                    raise UnavailableError("NO_PROGRESS", message, hint=hint)
                documents = [batch[position] for position in pending]
                request = pb.AddRequest(documents=documents, without_links=not links)
                answer = await self._write(_ADD, request, least_timeout=ADD_SECONDS)
                if len(answer.documents) != len(pending):
                    raise protocol_error("the answer to `add` lacks documents")
                finished = {
                    position: Added(document.id, document.chunks, document.unchanged)
                    for position, document in zip(pending, answer.documents, strict=True)
                    if document.done
                }
                done |= finished
                advance(len(finished))
                has_written |= answer.chunks_written + answer.chunks_removed > 0
                # Each request rewrites the first chunk of an unfinished document.
                has_progress = finished or answer.chunks_written > 1 or answer.chunks_removed
                stalls = 0 if has_progress else stalls + 1
        except EngramError as error:
            if has_written:
                error.outcome = Outcome.UNKNOWN
            raise
        return [done[position] for position in range(len(batch))]

    async def search(
        self,
        query: str,
        *,
        limit: int = 10,
        filter: Filter = None,
        mode: SearchMode = "graph",
        vector: Vector | None = None,
        embedding_model: str = "",
        explain: bool = False,
        with_content: bool = True,
        valid_at: Time | None = None,
        since: Time | None = None,
        until: Time | None = None,
        now: Time | None = None,
        half_life: timedelta | None = None,
        min_relevance: float = 0,
        rerank: bool = False,
    ) -> list[Hit]:
        """Finds the memories that answer a question, by meaning, keywords and associations.

        `vector` is the question's embedding, for a space that has no embedder. `valid_at` is a
        time or "any"; the default is now, and the period that the question names. `now` is
        when, and in which time zone, the question is asked.
        """
        request = pb.SearchRequest(
            limit=positive("limit", limit), explain=explain, with_content=with_content
        )
        _put_question(request, query, filter, mode, vector)
        if embedding_model:
            request.options.embedding_model = embedding_model
        _put_options(
            request.options, (valid_at, since, until, now), half_life, min_relevance, rerank
        )
        return [_hit_of(hit) for hit in (await self._read(_SEARCH, request)).hits]

    async def context(
        self,
        query: str,
        *,
        tokens: int = 2000,
        filter: Filter = None,
        mode: SearchMode = "graph",
        vector: Vector | None = None,
        embedding_model: str = "",
        valid_at: Time | None = None,
        since: Time | None = None,
        until: Time | None = None,
        now: Time | None = None,
        half_life: timedelta | None = None,
        min_relevance: float = 0,
        rerank: bool = False,
        tokenizer: str = "",
    ) -> Context:
        """Packs the results of a search into one text of at most `tokens` tokens.

        `tokenizer` is a model of the Hugging Face hub that counts them. The default is o200k_base.
        """
        request = pb.ContextRequest(tokens=positive("tokens", tokens), tokenizer=tokenizer)
        _put_options(
            request.options, (valid_at, since, until, now), half_life, min_relevance, rerank
        )
        _put_question(request, query, filter, mode, vector)
        if embedding_model:
            request.options.embedding_model = embedding_model
        answer = await self._read(_CONTEXT, request)
        passages = [Passage(it.id, it.score, it.truncated) for it in answer.passages]
        return Context(answer.text, answer.tokens, passages)

    async def index_keywords(self) -> None:
        """Gives the space a keyword index, and waits until it is complete."""
        while (await self._write(_INDEX_KEYWORDS, pb.IndexKeywordsRequest())).pending:
            await self._client.transport.sleep(_POLL_SECONDS)

    async def reembed(
        self,
        embedder: str = "",
        *,
        drop_vectors_without_content: bool = False,
        drop_history: bool = False,
        cancel: bool = False,
        wait: bool = False,
    ) -> Reembedding:
        """Starts or cancels a change of the space's embedder, and reports its progress.

        The history starts again. If it is kept for over 24 hours, `drop_history` must confirm that.
        `wait` returns when the change has ended, or when it reports a `failure`.
        """
        request = pb.ReembedRequest(
            embedder=embedder,
            drop_vectors_without_content=drop_vectors_without_content,
            drop_history=drop_history,
            cancel=cancel,
        )
        answer = await self._write(_REEMBED, request, least_timeout=ADD_SECONDS if embedder else 0)
        while wait and answer.state != pb.REEMBED_STATE_IDLE and not answer.failure:
            await self._client.transport.sleep(_POLL_SECONDS)
            answer = await self._write(_REEMBED, pb.ReembedRequest(revision=answer.revision))
        state = enum_name(pb.ReembedState, "REEMBED_STATE", answer.state)
        return Reembedding(
            state, answer.embedder, answer.target, answer.embedded, answer.total, answer.failure
        )


def time_text(time: Time | None) -> str:
    """A datetime without a zone is in this machine's, as everywhere in Python."""
    if isinstance(time, datetime) and time.tzinfo is None:
        time = time.astimezone()
    return time.isoformat() if isinstance(time, date) else text_of("a time", time or "")


def _put_options(
    options: pb.SearchOptions,
    times: Sequence[Time | None],
    half_life: timedelta | None,
    min_relevance: float,
    rerank: bool,
) -> None:
    options.valid_at, options.since, options.until, options.now = map(time_text, times)
    options.half_life_millis = period_millis("half_life", half_life)
    options.min_relevance, options.rerank = min_relevance, rerank


def _put_question(
    request: Any, query: str, filter: Filter, mode: SearchMode, vector: Vector | None
) -> None:
    request.query, request.filter = query, expression(filter)
    request.mode = enum_number(pb.SearchMode, "SEARCH_MODE", mode)
    if vector is not None:
        put_vector(request, "vector", vector)


def _hit_of(hit: pb.SearchHit) -> Hit:
    relevance = hit.relevance if hit.HasField("relevance") else None
    memory = memory_of(hit.memory) if hit.HasField("memory") else Memory(hit.id)
    if not hit.HasField("explanation"):
        return Hit(hit.id, hit.score, memory, relevance=relevance)
    why = hit.explanation
    vector = why.vector if why.HasField("vector") else None
    keyword = why.keyword if why.HasField("keyword") else None
    explanation = Explanation(vector, keyword, why.relevance, why.activation, steps_of(why.path))
    explanation.episodes, explanation.support = why.episodes[:], why.support
    explanation.signals = {it.name: it.value for it in hit.signals}
    return Hit(hit.id, hit.score, memory, explanation, relevance)


def _encoded(given: str | Document | Mapping[str, Any]) -> pb.Document:
    try:
        document = Document(given) if isinstance(given, str) else given
        document = document if isinstance(document, Document) else Document(**document)
        message = pb.Document(
            id=text_of("the id", document.id),
            text=text_of("the text", document.text),
            title=document.title,
            format=enum_number(pb.DocumentFormat, "DOCUMENT_FORMAT", document.format),
            labels=texts(document.labels),
            single_hit=document.single_hit,
            origin=document.origin,
            entities=texts(document.entities),
            triples=[pb.Triple(subject=s, predicate=p, object=o) for s, p, o in document.triples],
        )
        put_values(message.properties, document.properties or {})
    except EngramError:
        raise
    except (TypeError, ValueError) as error:
        raise invalid(f"the document {given!r:.80}: {error}") from None
    return message


def _batches(
    documents: Iterable[str | Document | Mapping[str, Any]],
) -> Iterator[list[pb.Document]]:
    """A request may not name a document twice, so a repetition starts the next batch."""
    batch: dict[object, pb.Document] = {}
    size = 0
    for message in map(_encoded, documents):
        key = message.id or (message.title, message.text, _identifying(message))
        length = message.ByteSize()
        is_full = len(batch) == BATCH_DOCUMENTS_MAX or size + length > BATCH_BYTES_MAX
        if batch and (is_full or key in batch):
            yield list(batch.values())
            batch, size = {}, 0
        batch[key] = message
        size += length
    if batch:
        yield list(batch.values())


def _identifying(message: pb.Document) -> bytes:
    """The other fields from which the server derives a missing id."""
    fields = pb.Document(labels=sorted(set(message.labels)), properties=message.properties)
    return fields.SerializeToString(deterministic=True)
