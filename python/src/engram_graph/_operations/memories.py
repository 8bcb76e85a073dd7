"""Writes of memories."""

import json
from collections.abc import Iterable
from datetime import datetime

from engram_graph._client.client import Rpc, Safety
from engram_graph._client.ids import new_memory_id
from engram_graph._client.names import split_scope
from engram_graph._convert import millis, put_memory, put_values, put_vector, text_of, texts
from engram_graph._operations.base import SpaceBase
from engram_graph._proto import edits_pb2 as edits
from engram_graph._proto import engram_pb2 as pb
from engram_graph.errors import EngramError, InvalidError, Outcome, invalid
from engram_graph.filters import expression
from engram_graph.types import Filter, Memory, OutEdge, Properties, Vector, Written

_REMEMBER = Rpc("Memories/Remember", pb.RememberResponse, Safety.REPEATABLE)
_UPDATE = Rpc("Edits/Update", edits.UpdateResponse, Safety.REPEATABLE)
_FORGET = Rpc("Memories/Forget", pb.ForgetResponse, Safety.REPEATABLE, 0.5)
_FORGET_WHERE = Rpc("Edits/ForgetWhere", edits.ForgetWhereResponse, Safety.REPEATABLE, 0.5)


class Memories(SpaceBase):
    async def remember(
        self,
        content: str = "",
        *,
        id: str | None = None,
        embedding: Vector | None = None,
        embedding_model: str = "",
        labels: Iterable[str] = (),
        properties: Properties | None = None,
        confidence: float = 1.0,
        expires_at: datetime | None = None,
        edges: Iterable[OutEdge] = (),
        expected_version: int | None = None,
    ) -> Written:
        """Creates or replaces one memory, atomically with its outgoing `edges`.

        Without an id it gets a UUID. With `expected_version` it is written only if it has that
        version; 0 means that it must not exist.
        """
        request = pb.RememberRequest(expected_version=expected_version)
        memory = Memory(
            new_memory_id() if id is None else id,
            content,
            texts(labels),
            dict(properties or {}),
            embedding,
            embedding_model,
            confidence,
            expires_at,
        )
        put_memory(request.memory, memory)
        for edge in edges:
            if edge.properties:
                raise invalid("`remember` stores no properties of edges; use `associate`")
            request.edges.add(
                to=edge.to_id,
                relation=edge.relation,
                weight=edge.weight,
                confidence=edge.confidence,
            )
        answer = await self._write(_REMEMBER, request)
        return Written(answer.id, answer.version, answer.created, answer.truncated)

    async def update(
        self,
        id: str,
        *,
        content: str | None = None,
        embedding: Vector | None = None,
        embedding_model: str = "",
        unset_embedding: bool = False,
        add_labels: Iterable[str] = (),
        remove_labels: Iterable[str] = (),
        clear_labels: bool = False,
        set_properties: Properties | None = None,
        unset_properties: Iterable[str] = (),
        clear_properties: bool = False,
        confidence: float | None = None,
        expires_at: datetime | None = None,
        unset_expiry: bool = False,
        expected_version: int | None = None,
    ) -> Written:
        """Changes the named fields of a memory and keeps the rest. Removals apply first."""
        request = edits.UpdateRequest(
            id=text_of("the id", id),
            content=content,
            embedding_model=embedding_model,
            unset_embedding=unset_embedding,
            add_labels=texts(add_labels),
            remove_labels=texts(remove_labels),
            clear_labels=clear_labels,
            unset_properties=texts(unset_properties),
            clear_properties=clear_properties,
            confidence=confidence,
            expires_at_millis=None if expires_at is None else millis(expires_at),
            unset_expiry=unset_expiry,
            expected_version=expected_version,
        )
        if embedding is not None:
            put_vector(request, "embedding", embedding)
        put_values(request.set_properties, set_properties or {})
        answer = await self._write(_UPDATE, request)
        return Written(id, answer.version, False, answer.truncated)

    async def forget(
        self,
        id: str,
        *,
        purge: bool = False,
        expected_version: int | None = None,
    ) -> bool:
        """Removes a memory or a document, with all its edges. Returns whether it existed.

        `purge` also erases it from the files of every replica, in the background; see
        `wait_for_purges`.
        """
        request = pb.ForgetRequest(
            id=text_of("the id", id), purge=purge, expected_version=expected_version
        )
        return (await self._write(_FORGET, request)).existed

    async def forget_scope(self, *, purge: bool = False) -> int:
        """Removes all memories of this scope, as `forget_where` does."""
        if not (scope := split_scope(self.name)[1]):
            message = "this is a whole space, not one of its scopes"
            raise InvalidError("INVALID_ARGUMENT", message, hint="space.scope(NAME).forget_scope()")
        whole = f"scope = {json.dumps(scope[1:-1], ensure_ascii=False)}"
        return await self.forget_where(whole, purge=purge)

    async def forget_where(self, filter: Filter, *, purge: bool = False) -> int:
        """Removes the memories that pass a filter. It is not atomic, and is safe to repeat.

        The count leaves out what an attempt removed whose answer was lost.
        """
        request = edits.ForgetWhereRequest(filter=expression(filter), purge=purge)
        if not request.filter:
            message = "an empty filter would forget every memory"
            raise InvalidError("INVALID_FILTER", message, hint="drop_space, if that is intended")
        forgotten, has_written = 0, False
        while True:
            try:
                answer = await self._write(_FORGET_WHERE, request)
            except EngramError as error:
                if has_written:
                    error.outcome = Outcome.UNKNOWN
                raise
            forgotten, has_written = forgotten + answer.forgotten, True
            if answer.complete:
                return forgotten
