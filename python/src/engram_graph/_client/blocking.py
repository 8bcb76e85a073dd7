"""The transport that blocks its thread, and the means to run coroutines on it."""

import functools
import queue
import threading
import time
from collections.abc import AsyncGenerator, Awaitable, Callable, Generator, Iterator
from typing import Any, TypeVar

import grpc

from engram_graph._client.framed import FramedConnections
from engram_graph._client.status import broken, failure_of, timed_out
from engram_graph._client.transport import ChannelSettings, closed

T = TypeVar("T")

_POLL_SECONDS = 0.1


def run(work: Awaitable[T]) -> T:
    """Runs a coroutine that awaits only the blocking transport."""
    try:
        work.__await__().send(None)
    except StopIteration as stop:
        result: T = stop.value
        return result
    raise RuntimeError("a coroutine of the blocking client suspended")


def iterate(items: AsyncGenerator[T, None]) -> Generator[T, None, None]:
    try:
        while True:
            yield run(anext(items))
    except StopAsyncIteration:
        return
    finally:
        run(items.aclose())


class BlockingTransport:
    def __init__(self, settings: ChannelSettings) -> None:
        self._settings = settings
        self._lock = threading.Lock()
        self._is_closed = False
        self._channels: dict[str, grpc.Channel] = {}
        self._methods: dict[tuple[str, str], Callable[..., Any]] = {}
        self._framed: dict[str, FramedConnections] = {}

    def _method(self, address: str, method: str, kind: str) -> Callable[..., Any]:
        if bound := self._methods.get((address, method)):
            return bound
        with self._lock:
            if self._is_closed:
                raise closed()
            if address not in self._channels:
                self._channels[address] = self._settings.open(grpc, address)
            bind = getattr(self._channels[address], kind)
            return self._methods.setdefault(
                (address, method), bind(f"/engram.v1.{method}", _registered_method=True)
            )

    async def call(
        self, address: str, method: str, request: bytes, timeout: float, is_streamed: bool
    ) -> bytes:
        bound = self._method(address, method, "unary_stream" if is_streamed else "unary_unary")
        try:
            answer = bound(request, timeout, self._settings.metadata)
            last: bytes = [b"", *answer][-1] if is_streamed else answer
        except grpc.RpcError as status:
            raise failure_of(status, address) from None
        except ValueError as error:
            # Another thread has closed the channel.
            raise broken(address, str(error)) from None
        return last

    def query(self, address: str, request: bytes, deadline: float) -> bytes | None:
        if (framed := self._framed.get(address)) is None:
            with self._lock:
                # TLS stays with gRPC, so that one library decides which certificates to trust.
                if self._is_closed or self._settings.credentials is not None:
                    return None
                token = dict(self._settings.metadata or ()).get("authorization", "").encode()
                framed = self._framed.setdefault(address, FramedConnections(address, token))
        return framed.query(request, deadline)

    def stream(
        self, address: str, method: str, headers: tuple[tuple[str, str], ...] = ()
    ) -> "BlockingStream":
        bound = self._method(address, method, "stream_stream")
        metadata = (*(self._settings.metadata or ()), *headers)
        return BlockingStream(address, functools.partial(bound, metadata=metadata))

    def lock(self) -> "BlockingLock":
        return BlockingLock()

    async def sleep(self, seconds: float) -> None:
        time.sleep(seconds)  # noqa: ASYNC251 (this transport blocks)

    async def close(self) -> None:
        with self._lock:
            self._is_closed = True
            self._methods.clear()
            while self._framed:
                self._framed.popitem()[1].close()
            while self._channels:
                self._channels.popitem()[1].close()


class BlockingLock:
    def __init__(self) -> None:
        self._lock = threading.Lock()

    async def __aenter__(self) -> None:
        self._lock.acquire()

    async def __aexit__(self, *_: object) -> None:
        self._lock.release()


class BlockingStream:
    """gRPC takes the requests from a queue, on a thread of its own."""

    def __init__(self, address: str, start: Callable[[Iterator[bytes]], Any]) -> None:
        self._address = address
        self._queue: queue.SimpleQueue[bytes | None] = queue.SimpleQueue()
        self._room = threading.Semaphore(2)
        self._call = start(self._requests())

    def _requests(self) -> Iterator[bytes]:
        while (message := self._queue.get()) is not None:
            yield message
            self._room.release()

    async def send(self, message: bytes, timeout: float) -> bool:
        end = time.monotonic() + timeout
        while not self._call.done():
            if self._room.acquire(timeout=_POLL_SECONDS):
                self._queue.put(message)
                return True
            if time.monotonic() > end:
                raise timed_out(self._address)
        return False

    async def finish(self) -> None:
        self._queue.put(None)

    async def receive(self, timeout: float) -> bytes | None:
        # gRPC limits only the time of a whole call.
        watchdog = threading.Timer(timeout, self._call.cancel)
        watchdog.daemon = True
        watchdog.start()
        try:
            message: bytes | None = next(self._call, None)
        except grpc.RpcError as status:
            if self._call.cancelled():
                raise timed_out(self._address) from None
            raise failure_of(status, self._address) from None
        finally:
            watchdog.cancel()
        return message

    def cancel(self) -> None:
        self._call.cancel()
        self._queue.put(None)
