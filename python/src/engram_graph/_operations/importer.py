"""Streams batches, a bounded number of them unanswered.

When the stream breaks, another is opened and the unanswered batches are sent again under the same
request ids, so each applies once.
"""

import time
from collections import deque
from collections.abc import Callable

from engram_graph._client.client import Client, Retries, Safety
from engram_graph._client.status import AttemptFailed, broken, protocol_error
from engram_graph._client.transport import Stream
from engram_graph._operations.batches import Batch
from engram_graph._proto import engram_pb2 as pb

IN_FLIGHT_MAX = 8
STALL_SECONDS = 60
"""Least time without an acknowledgement after which the write fails."""


class Importer:
    def __init__(
        self,
        client: Client,
        space: str,
        timeout: float,
        acknowledged: Callable[[Batch, pb.ImportAck], None],
    ) -> None:
        self._client = client
        self._space = space
        self._timeout = max(timeout, STALL_SECONDS)
        self._acknowledged = acknowledged
        self._address = client.address()
        self._stream: Stream | None = None
        self._unanswered: deque[Batch] = deque()
        self._sent = 0
        """How many of the unanswered batches the open stream has carried."""
        self._was_interrupted = False
        self._was_refused = False

    @property
    def is_settled(self) -> bool:
        """Whether it is known that no unanswered batch was stored."""
        return not self._unanswered or (self._was_refused and not self._was_interrupted)

    async def send(self, batch: Batch) -> None:
        # Batches in flight apply in any order, and the last write of an id has to win.
        while len(self._unanswered) >= IN_FLIGHT_MAX or any(
            not batch.ids.isdisjoint(earlier.ids) for earlier in self._unanswered
        ):
            await self._advance(awaits_ack=True)
        batch.message.space = self._space
        self._client.ids.issue(batch.message.request)
        self._unanswered.append(batch)
        await self._advance(awaits_ack=False)

    async def finish(self) -> None:
        while self._unanswered:
            await self._advance(awaits_ack=True)

    def close(self) -> None:
        if self._stream is not None:
            self._stream.cancel()
        for batch in self._unanswered:
            self._client.ids.release(batch.message.request)

    async def _advance(self, *, awaits_ack: bool) -> None:
        deadline = time.monotonic() + self._timeout
        retries = Retries(self._client, Safety.REPEATABLE, self._timeout, deadline)
        while True:
            if self._client.local is not None:
                self._client.local.check()
            stream = self._stream or self._client.transport.stream(self._address, "Memories/Import")
            self._stream = stream
            try:
                # If the stream has ended, reading it says why.
                if not await self._flush(stream, deadline) or awaits_ack:
                    self._accept(await stream.receive(deadline - time.monotonic()))
                return
            except AttemptFailed as failure:
                # A node admits batches in order, and reads none after one that a quota refuses.
                self._was_refused = failure.error.code == "QUOTA_EXCEEDED"
                self._was_interrupted |= not self._was_refused
                stream.cancel()
                self._stream, self._sent = None, 0
                deadline = retries.outlast_embedder_pause(failure.error, self._timeout)
                self._address = await retries.after(failure, self._address)

    async def _flush(self, stream: Stream, deadline: float) -> bool:
        while self._sent < len(self._unanswered):
            message = self._unanswered[self._sent].message
            encoded = message.SerializeToString()
            message.request.retried = True
            if not await stream.send(encoded, deadline - time.monotonic()):
                return False
            self._sent += 1
        return True

    def _accept(self, raw: bytes | None) -> None:
        if raw is None:
            raise broken(self._address, "the node ended the import before its last batch")
        ack, batch = pb.ImportAck.FromString(raw), self._unanswered.popleft()
        self._client.ids.release(batch.message.request)
        if ack.counter != batch.message.request.counter:
            raise protocol_error("the node acknowledged a batch out of order")
        self._sent -= 1
        self._client.session.merge(ack.token)
        self._acknowledged(batch, ack)
