"""Request ids, which make a retried write apply once."""

import os
import threading
import time

from engram_graph._proto import engram_pb2 as pb

REQUESTS_PER_CLIENT = 1024
"""A partition remembers this many counters of each identity."""
IDENTITY_SECONDS = 600
"""A partition forgets an identity that has not written for long, and then refuses it."""


def uuid7() -> bytes:
    raw = bytearray((time.time_ns() // 1_000_000).to_bytes(6) + os.urandom(10))
    raw[6] = raw[6] & 0x0F | 0x70
    raw[8] = raw[8] & 0x3F | 0x80
    return bytes(raw)


def new_memory_id() -> str:
    digits = uuid7().hex()
    return f"{digits[:8]}-{digits[8:12]}-{digits[12:16]}-{digits[16:20]}-{digits[20:]}"


class RequestIds:
    """Issues ids so that no unanswered one falls out of the range that a partition remembers."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._renew()

    def _renew(self) -> None:
        self._client = uuid7()
        # The wall clock, because the monotonic one stops while a machine sleeps.
        self._born = time.time()
        self._next = 1
        self._unanswered: dict[int, None] = {}

    def issue(self, target: pb.RequestId) -> None:
        """Fills in the next id. When the range is full, a new identity starts, so no caller waits."""
        with self._lock:
            oldest = next(iter(self._unanswered), self._next)
            is_full = self._next - oldest >= REQUESTS_PER_CLIENT
            if is_full or abs(time.time() - self._born) > IDENTITY_SECONDS:
                self._renew()
            target.client, target.counter = self._client, self._next
            self._unanswered[self._next] = None
            self._next += 1

    def release(self, issued: pb.RequestId) -> None:
        """Records that the request will not be sent again."""
        with self._lock:
            if issued.client == self._client:
                self._unanswered.pop(issued.counter, None)
