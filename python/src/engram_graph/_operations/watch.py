"""The change feed. A broken stream is opened again, at any node, from the last cursor received."""

import time
from collections import deque
from typing import Self

from engram_graph._client.client import ATTEMPT_SECONDS, Client, Retries, Safety
from engram_graph._client.status import AttemptFailed, broken
from engram_graph._client.transport import Stream
from engram_graph._convert import edge_of, enum_name, memory_of
from engram_graph._proto import history_pb2 as history
from engram_graph.errors import CursorExpiredError, InvalidError
from engram_graph.types import Change

SILENCE_SECONDS = 15.0
"""An idle stream has a message every 5 seconds. One that is silent for this long is given up."""
RECOVERED_SECONDS = 1.0
"""A stream that lasts this long ends an outage, so the next one gets the whole timeout again."""


def change_of(source: history.Change) -> Change:
    return Change(
        kind=enum_name(history.Change.Kind, "KIND", source.kind),
        id=source.id,
        memory=memory_of(source.memory) if source.HasField("memory") else None,
        edge=edge_of(source.edge) if source.HasField("edge") else None,
        id_hash=source.id_hash,
        to_hash=source.to_hash,
        partition=source.partition,
        sequence=source.sequence,
        millis=source.millis,
        writer=source.writer,
        origin=enum_name(history.Change.Origin, "ORIGIN", source.origin),
        ours_writer=source.ours_writer,
        theirs_writer=source.theirs_writer,
        resolved=source.resolved,
    )


class AsyncWatch:
    """Iterates over the changes of a space, without gap or duplicate, until it is closed."""

    def __init__(self, client: Client, request: history.WatchRequest, timeout: float) -> None:
        self._client = client
        self._request = request
        self._timeout = timeout
        self._stream: Stream | None = None
        self._address = ""
        self._is_closed = False
        self._pending: deque[Change] = deque()
        # The points before and after the pending changes.
        self._before = self._after = getattr(request, "from")

    @classmethod
    async def _start(cls, client: Client, request: history.WatchRequest, timeout: float) -> Self:
        watch = cls(client, request, timeout)
        await watch._connect(watch._new_retries(), client.address())
        return watch

    @property
    def cursor(self) -> str:
        """A watch from here misses nothing. Within a batch, it repeats that batch's changes."""
        return str(self._before if self._pending else self._after)

    async def next_batch(self) -> list[Change]:
        """Returns the next changes, after which `cursor` is exact; none after some idle seconds."""
        if not self._pending:
            await self._fetch()
        if self._is_closed:
            raise InvalidError("CLOSED", "the watch has been closed", hint="watch from its cursor")
        changes, self._pending = list(self._pending), deque()
        return changes

    async def close(self) -> None:
        """Ends the iteration, also one that waits in another thread or task."""
        self._is_closed = True
        self._disconnect()

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Change:
        while not self._is_closed:
            if self._pending:
                return self._pending.popleft()
            await self._fetch()
        raise StopAsyncIteration

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def _fetch(self) -> None:
        """Receives one message, unless the watch is closed."""
        retries, connected_at = None, 0.0
        while not self._is_closed:
            if self._stream is None:
                retries = retries or self._new_retries()
                await self._connect(retries, self._client.address())
                connected_at = time.monotonic()
                continue
            try:
                return await self._receive(SILENCE_SECONDS)
            except AttemptFailed as failure:
                if retries is None or time.monotonic() - connected_at > RECOVERED_SECONDS:
                    retries = self._new_retries()
                await self._back_off(retries, failure)
        self._disconnect()

    async def _connect(self, retries: Retries, address: str) -> None:
        """Opens a stream and takes its first message, which has a cursor and no changes."""
        setattr(self._request, "from", self._after)
        while not self._is_closed:
            self._address = address
            self._stream = self._client.transport.stream(address, "History/Watch")
            try:
                return await self._receive(min(self._timeout, ATTEMPT_SECONDS), self._request)
            except AttemptFailed as failure:
                address = await self._back_off(retries, failure)

    async def _receive(self, timeout: float, request: history.WatchRequest | None = None) -> None:
        if (stream := self._stream) is None:
            return
        try:
            if request is not None:
                await stream.send(request.SerializeToString(), timeout)
                await stream.finish()
            if self._is_closed:
                return
            if (raw := await stream.receive(timeout)) is None:
                raise broken(self._address, "the watch ended")
            message = history.WatchResponse.FromString(raw)
            changes = deque(map(change_of, message.changes))
        except BaseException:
            # After a cancellation too: the stream may yet deliver a message that nobody takes.
            self._disconnect()
            raise
        self._before, self._pending, self._after = self._after, changes, message.cursor

    async def _back_off(self, retries: Retries, failure: AttemptFailed) -> str:
        if self._is_closed:
            return self._address
        if isinstance(failure.error, CursorExpiredError):
            failure.error.cursor = self.cursor
        return await retries.after(failure, self._address)

    def _new_retries(self) -> Retries:
        return Retries(self._client, Safety.READ, self._timeout, time.monotonic() + self._timeout)

    def _disconnect(self) -> None:
        stream, self._stream = self._stream, None
        if stream is not None:
            stream.cancel()
