"""A memory service for Google's Agent Development Kit. Needs `engram-graph[adk]`."""

import asyncio
import hashlib
import json
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from typing import Any
from urllib.parse import quote

from google.adk.events import Event
from google.adk.memory import BaseMemoryService
from google.adk.memory.base_memory_service import SearchMemoryResponse
from google.adk.memory.memory_entry import MemoryEntry
from google.adk.sessions import Session
from google.genai.types import Content, Part

from engram_graph._convert import time_of
from engram_graph._texts import has_text, question, searchable
from engram_graph.errors import invalid
from engram_graph.sync import Space
from engram_graph.types import Hit

SCOPE_BYTES_MAX = 128

_ENTRY, _INVOCATION = "adk_entry", "adk_invocation"
# Begins the id of an empty memory that stands for a deleted turn. It outlasts the turn's session.
_DELETED = "adk_deleted:"


class EngramMemoryService(BaseMemoryService):
    """Keeps what was said in a space, with a scope for each user of each application.

    A search returns at most `limit` memories, none with a relevance below `min_relevance`.
    """

    def __init__(self, space: Space, *, limit: int = 10, min_relevance: float = 0) -> None:
        self.space, self.limit, self.min_relevance = space, limit, min_relevance

    def scope(self, app_name: str, user_id: str) -> Space:
        """Returns the memories of one user: the scope `APP/USER`, or a hash if that is too long."""
        name = f"{quote(app_name, safe='')}/{quote(user_id, safe='@+')}"
        return self.space.scope(name if len(name) <= SCOPE_BYTES_MAX else _digest(name))

    async def add_session_to_memory(self, session: Session) -> None:
        scope = self.scope(session.app_name, session.user_id)
        await asyncio.to_thread(_add_events, scope, session.id, list(session.events), None)

    async def add_events_to_memory(
        self,
        *,
        app_name: str,
        user_id: str,
        events: Sequence[Event],
        session_id: str | None = None,
        custom_metadata: Mapping[str, object] | None = None,
    ) -> None:
        scope = self.scope(app_name, user_id)
        await asyncio.to_thread(_add_events, scope, session_id or "", events, custom_metadata)

    async def add_memory(
        self,
        *,
        app_name: str,
        user_id: str,
        memories: Sequence[MemoryEntry],
        custom_metadata: Mapping[str, object] | None = None,
    ) -> None:
        scope = self.scope(app_name, user_id)
        if not all(has_text(_text_of(entry.content)) for entry in memories):
            raise invalid("a memory has no text; only text is stored")
        for entry in memories:
            text = _text_of(entry.content)
            metadata = {**(custom_metadata or {}), **entry.custom_metadata}
            fields = _fields(entry.content, entry.author, entry.timestamp, metadata)
            id = entry.id or _digest(text, fields)
            await asyncio.to_thread(scope.remember, text, id=id, properties={_ENTRY: fields})

    async def search_memory(
        self, *, app_name: str, user_id: str, query: str
    ) -> SearchMemoryResponse:
        if not (asked := question(query)):
            return SearchMemoryResponse()
        search = self.scope(app_name, user_id).search
        hits = await asyncio.to_thread(
            search, asked, limit=self.limit, min_relevance=self.min_relevance
        )
        return SearchMemoryResponse(memories=[_entry_of(hit) for hit in hits])

    async def delete_memory(
        self, *, app_name: str, user_id: str, memory_id: str | None = None
    ) -> None:
        if memory_id:
            await asyncio.to_thread(_delete, self.scope(app_name, user_id), memory_id)


def _delete(scope: Space, id: str) -> None:
    if any(_INVOCATION in memory.properties for memory in scope.get_many([id])):
        scope.remember(id=_DELETED + id)
    scope.forget(id)


def _digest(*parts: str) -> str:
    return hashlib.sha256(json.dumps(parts).encode()).hexdigest()[:32]


def _text_of(content: Content | None) -> str:
    """Thoughts, calls of tools and media are left out, as in the kit's own services."""
    parts = (content and content.parts) or []
    return searchable("\n".join(part.text for part in parts if part.text and not part.thought))


def _fields(
    content: Content, author: str | None, time: str | None, metadata: Mapping[str, object] | None
) -> str:
    """What a MemoryEntry has beside its text, as JSON."""
    fields = {"role": content.role, "author": author, "timestamp": time, "metadata": metadata or {}}
    try:
        return json.dumps(fields)
    except (TypeError, ValueError) as error:
        raise invalid(f"`custom_metadata` is not JSON: {error}") from None


def _add_events(
    scope: Space, session: str, events: Sequence[Event], metadata: Mapping[str, object] | None
) -> None:
    """Each turn has an id, so a session that is added again adds only its new turns."""
    ids = [_digest(session, event.id) for event in events]
    rewound = _rewound(scope, session, ids, events)
    turns: dict[str, dict[str, Any]] = {}
    for id, event in zip(ids, events, strict=True):
        if event.content and not event.partial and id not in rewound:
            text, is_user = _text_of(event.content), event.author == "user"
            time = datetime.fromtimestamp(event.timestamp, UTC).isoformat()
            turn = {
                "id": id,
                "text": text,
                "time": time,
                "role": "user" if is_user else "assistant",
                "speaker": "" if is_user else event.author,
                _INVOCATION: event.invocation_id,
                _ENTRY: _fields(event.content, event.author, time, metadata),
            }
            if has_text(text):
                turns.setdefault(id, turn)
    for memory in scope.get_many(rewound):
        scope.forget(memory.id)
    for mark in scope.get_many([_DELETED + id for id in turns]):
        del turns[mark.id.removeprefix(_DELETED)]
    scope.add_messages(turns.values(), session=session)


def _rewound(scope: Space, session: str, ids: list[str], events: Sequence[Event]) -> set[str]:
    """The turns, stored or given, from the invocation that a rewind names up to that rewind."""
    targets = [event.actions.rewind_before_invocation_id for event in events]
    if not any(targets):
        return set()
    given, earlier = set(ids), []
    for message in scope.messages(session):
        if message.id in given:
            break
        earlier.append((message.id, message.properties.get(_INVOCATION), None))
    history = [*earlier, *zip(ids, (it.invocation_id for it in events), targets, strict=True)]
    starts: dict[str | None, int] = {}
    for position, (_, invocation, _) in enumerate(history):
        starts.setdefault(invocation, position)
    rewound, end = set(), len(history)
    while end > 0:
        end -= 1
        if target := history[end][2]:
            start = min(starts.get(target, end), end)
            rewound |= {id for id, _, _ in history[start:end]}
            end = start
    return rewound


def _entry_of(hit: Hit) -> MemoryEntry:
    """A memory that another program has stored has no fields of the kit."""
    marks = hit.memory.properties.get("engram", {})
    speaker, text = marks.get("speaker"), hit.memory.content
    said = time_of(marks["time"]).isoformat() if "time" in marks else None
    fields = {"role": "user", "author": speaker or marks.get("role"), "timestamp": said}
    fields |= json.loads(hit.memory.properties.get(_ENTRY, "{}"))
    part = Part(text=text.removeprefix(f"{speaker}: ") if speaker else text)
    return MemoryEntry(
        id=hit.id,
        content=Content(role=fields["role"], parts=[part]),
        author=fields["author"],
        timestamp=fields["timestamp"],
        custom_metadata=fields.get("metadata", {}),
    )
