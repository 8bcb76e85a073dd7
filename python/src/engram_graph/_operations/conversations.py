"""The turns of conversations."""

from collections.abc import Iterable, Iterator, Mapping
from datetime import date
from typing import Any, cast

from engram_graph._client.client import Rpc, Safety
from engram_graph._convert import enum_name, positive, put_values, text_of, time_of, values_of
from engram_graph._operations.base import SpaceBase
from engram_graph._operations.text import ADD_SECONDS, time_text
from engram_graph._proto import conversations_pb2 as pb
from engram_graph._proto import retrieval_pb2 as retrieval
from engram_graph._proto.value_pb2 import Value
from engram_graph.conversations import AddedMessage, Message, MessageOutcome, Time, Version
from engram_graph.errors import EngramError, Outcome, invalid

BATCH_MESSAGES_MAX = 4_096
BATCH_BYTES_MAX = 4 << 20
_PAGE_MESSAGES = 200
_MEDIA = {
    "image",
    "image_url",
    "input_image",
    "audio",
    "input_audio",
    "file",
    "input_file",
    "document",
}

_ADD = Rpc("Conversations/AddMessages", pb.AddMessagesResponse, Safety.REPEATABLE, 1.0)
_LIST = Rpc("Conversations/ListMessages", pb.ListMessagesResponse, Safety.READ, 0.5)
_SUPERSEDE = Rpc("Retrieval/Supersede", retrieval.SupersedeResponse, Safety.REPEATABLE, 0.5)


class Conversations(SpaceBase):
    async def add_messages(
        self, messages: Iterable[Any], *, session: str = "", append: bool = False
    ) -> list[AddedMessage]:
        """Stores the turns of conversations, given in the order spoken.

        A message is a dictionary with `text` or `content`, and optionally `id`, `session`, `time`,
        `speaker` and `role`; those of the OpenAI and Anthropic libraries are accepted as they are.
        They are a transcript, whole or trimmed, of which only the new turns are stored; a forgotten
        turn is skipped, and an ambiguous list is refused. With `append` they are all new, and none
        replaces another text.
        """
        if isinstance(messages, str | Mapping):
            raise invalid("`add_messages` takes a list of messages")
        added: list[AddedMessage] = []
        continuation: dict[str, str] = {}
        try:
            for batch, sessions, more in _batches(messages, text_of("the session", session)):
                request = pb.AddMessagesRequest(
                    messages=batch, session=session, append=append, more=more, allow_partial=True
                )
                while request.messages:
                    for name in sessions & continuation.keys():
                        request.continuation[name] = continuation[name]
                    answer = await self._write(_ADD, request, least_timeout=ADD_SECONDS)
                    continuation.update(answer.continuation)
                    added += map(_added, answer.messages)
                    del request.messages[: len(answer.messages)]
                    request.ClearField("request")
        except EngramError as error:
            if added:
                if error.outcome is Outcome.NOT_APPLIED:
                    error.outcome = Outcome.PARTIAL
                error.add_note(f"The first {len(added)} messages were stored.")
            raise
        return added

    async def messages(self, session: str = "", *, last: int | None = None) -> list[Message]:
        """Returns the messages of a session, or only the last ones, in the order spoken."""
        request = pb.ListMessagesRequest(session=text_of("the session", session))
        request.limit = (
            _PAGE_MESSAGES if last is None else min(positive("last", last), _PAGE_MESSAGES)
        )
        found: list[Message] = []
        while True:
            page = (await self._read(_LIST, request)).messages
            found += map(message_of, reversed(page))
            if len(page) < request.limit or (last is not None and len(found) >= last):
                return found[:last][::-1]
            request.before = page[0].position

    async def supersede(self, new: str, old: str, *, valid_from: Time | None = None) -> Version:
        """Makes two memories versions of one fact: the earlier is valid until the later begins.

        Nothing is deleted. `valid_from` defaults to the start that the new memory has, to when it
        was said, or to now.
        """
        request = retrieval.SupersedeRequest(
            id=text_of("the id", new),
            supersedes=text_of("the id", old),
            valid_from=time_text(valid_from),
        )
        answer = await self._write(_SUPERSEDE, request)
        return Version(
            time_of(answer.valid_from_millis), answer.previous or None, answer.next or None
        )


def message_of(it: pb.ChatMessage) -> Message:
    properties = values_of(it.properties)
    time = time_of(it.time_millis)
    return Message(
        it.id, it.session, it.position, time, it.speaker, it.role, it.text, it.labels[:], properties
    )


def _plain(given: Any) -> Any:
    """The libraries' objects as JSON, without the bytes of images and files."""
    if hasattr(given, "model_dump"):
        given = given.model_dump(mode="json", exclude_unset=True)
    if isinstance(given, Mapping):
        return {key: _parts(it) if key == "content" else _plain(it) for key, it in given.items()}
    if isinstance(given, list | tuple):
        return [_plain(it) for it in given]
    return time_text(given) if isinstance(given, date) else given


def _parts(content: Any) -> Any:
    content = _plain(content)
    if not isinstance(content, list):
        return content
    return [_without_bytes(part) for part in content]


def _without_bytes(part: Any) -> Any:
    if not isinstance(part, dict) or str(part.get("type")) not in _MEDIA:
        return part
    source = part.get("source")
    is_text = isinstance(source, dict) and source.get("type") in ("text", "content")
    kept = ("type", "title", "transcript", "source") if is_text else ("type", "title", "transcript")
    return {key: it for key, it in part.items() if key in kept}


def _added(message: pb.AddedMessage) -> AddedMessage:
    outcome = enum_name(pb.MessageOutcome, "MESSAGE_OUTCOME", message.outcome)
    return AddedMessage(message.id, cast(MessageOutcome, outcome))


def _batches(messages: Iterable[Any], session: str) -> Iterator[tuple[list[Value], set[str], bool]]:
    """Each with the sessions that it may have, and whether another follows."""
    batch: list[Value] = []
    sessions, size = {session}, 0
    for given in map(_plain, messages):
        if not isinstance(given, dict):
            raise invalid(f"a message is a dictionary with `text` or `content`, not {given!r:.80}")
        if len(batch) == BATCH_MESSAGES_MAX or size >= BATCH_BYTES_MAX:
            yield batch, sessions, True
            batch, sessions, size = [], {session}, 0
        value = Value()
        value.object.SetInParent()
        put_values(value.object.fields, given)
        batch.append(value)
        sessions |= {str(given[key]) for key in ("session", "session_id") if key in given}
        size += value.ByteSize()
    if batch:
        yield batch, sessions, False
