"""A session for OpenAI's Agents SDK. Needs `engram-graph[openai-agents]`.

An item is a message, whose text is what a search finds, and whose property `openai_item` is the
item as JSON. An item that is too large for a property, such as one with an image, is cut into
*parts*: memories without content, which are written before their message and removed with it.
"""

import asyncio
import json
from collections.abc import Mapping
from typing import Any, cast

from agents import SessionSettings, TResponseInputItem
from agents.memory import SessionABC, await_session_mutation

from engram_graph._client.ids import new_memory_id
from engram_graph._texts import has_text, searchable
from engram_graph.conversations import Message
from engram_graph.errors import NotFoundError, invalid
from engram_graph.sync import Space

PART_BYTES_MAX = 192 << 10
"""JSON in one memory, which keeps it within the limit of its properties."""

_ITEM, _PARTS, _PART_LABEL = "openai_item", "openai_parts", "openai:part"
_PART_OF = "openai_part_of"
_TEXT_KEYS = ("text", "content", "refusal", "transcript", "output", "stdout", "stderr")
_ARGUMENT_KEYS = ("arguments", "input", "action", "queries", "code")
_ROLES = ("user", "assistant", "system", "developer")


class EngramSession(SessionABC):
    """Keeps the items of an agent's conversation in a space, where `search` and `context` find them.

    Items come back exactly as they were added, and in that order.
    """

    def __init__(
        self, space: Space, session_id: str, *, session_settings: SessionSettings | None = None
    ) -> None:
        self.space, self.session_id = space, session_id
        self.session_settings = SessionSettings().resolve(session_settings)

    async def get_items(self, limit: int | None = None) -> list[TResponseInputItem]:
        if limit is None and self.session_settings:
            limit = self.session_settings.limit
        if limit is not None and limit <= 0:
            return []
        return await asyncio.to_thread(self._get, limit)

    async def add_items(self, items: list[TResponseInputItem]) -> None:
        await await_session_mutation(asyncio.to_thread(self._add, items))

    async def pop_item(self) -> TResponseInputItem | None:
        return await await_session_mutation(asyncio.to_thread(self._pop))

    async def clear_session(self) -> None:
        await await_session_mutation(asyncio.to_thread(self._clear))

    def _get(self, limit: int | None) -> list[TResponseInputItem]:
        return [self._item_of(it) for it in self.space.messages(self.session_id, last=limit)]

    def _add(self, items: list[TResponseInputItem]) -> None:
        try:
            encoded = [json.dumps(item) for item in items]
        except (TypeError, ValueError) as error:
            raise invalid(f"an item is not JSON: {error}") from None
        # The items' own ids are not used: models repeat them, or give all items a placeholder.
        turns = [_turn(json.loads(it)) | self._payload(it) for it in encoded]
        self.space.add_messages(turns, session=self.session_id, append=True)

    def _payload(self, encoded: str) -> dict[str, Any]:
        """Returns the keys that give the item back, after it has written any parts."""
        if len(encoded) <= PART_BYTES_MAX:
            return {_ITEM: encoded}
        ids, message = [], new_memory_id()
        for start in range(0, len(encoded), PART_BYTES_MAX):
            properties = {_ITEM: encoded[start : start + PART_BYTES_MAX], _PART_OF: message}
            part = self.space.remember(
                id=new_memory_id(), labels=[_PART_LABEL], properties=properties
            )
            ids.append(part.id)
        return {"id": message, _PARTS: ids}

    def _item_of(self, message: Message) -> TResponseInputItem:
        item: Any
        if _ITEM in message.properties:
            item = json.loads(message.properties[_ITEM])
        elif ids := message.properties.get(_PARTS):
            parts = self.space.get_many(ids)
            if len(parts) < len(ids):
                why = f"a part of the item {message.id!r} was forgotten"
                raise NotFoundError("UNKNOWN_MEMORY", why, hint="forget that item too")
            item = json.loads("".join(part.properties[_ITEM] for part in parts))
        else:
            # Another program has added this turn.
            role = message.role if message.role in _ROLES else "user"
            item = {"role": role, "content": message.text}
        return cast(TResponseInputItem, item)

    def _pop(self) -> TResponseInputItem | None:
        while last := self.space.messages(self.session_id, last=1):
            item = self._item_of(last[0])
            if self.space.forget(last[0].id):
                return item
        return None

    def _clear(self) -> None:
        # A filter would also match the sessions of this name in every scope.
        for message in self.space.messages(self.session_id):
            self.space.forget(message.id)


def _turn(item: Mapping[str, Any]) -> dict[str, Any]:
    kind = str(item.get("type") or "message")
    lines = [] if kind == "reasoning" else _lines(item)
    if arguments := next((item[key] for key in _ARGUMENT_KEYS if item.get(key)), None):
        shown = (
            arguments if isinstance(arguments, str) else json.dumps(arguments, ensure_ascii=False)
        )
        lines.insert(0, f"{item.get('name') or kind}({shown})")
    text = searchable("\n".join(lines))
    role = item.get("role") or ("tool" if kind.endswith("_output") else "assistant")
    # A turn without text would not be stored.
    return {"role": role, "text": text if has_text(text) else f"[{kind}]"}


def _lines(value: Any) -> list[str]:
    if isinstance(value, list):
        return [line for member in value for line in _lines(member)]
    if isinstance(value, Mapping):
        return [line for key in _TEXT_KEYS for line in _lines(value.get(key))]
    return [value] if isinstance(value, str) and value else []
