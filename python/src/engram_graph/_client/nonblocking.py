"""The transport for asyncio."""

import asyncio
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import grpc.aio

from engram_graph._client.blocking import BlockingStream, BlockingTransport, run
from engram_graph._client.status import broken, failure_of
from engram_graph._client.transport import ChannelSettings, closed


class AsyncTransport:
    def __init__(self, settings: ChannelSettings) -> None:
        self._settings = settings
        self._streams = BlockingTransport(settings)
        self._is_closed = False
        self._loop = asyncio.get_running_loop()
        self._channels: dict[str, grpc.aio.Channel] = {}
        self._methods: dict[tuple[str, str], Callable[..., Any]] = {}

    def _method(self, address: str, method: str, kind: str) -> Callable[..., Any]:
        loop = asyncio.get_running_loop()
        if loop is not self._loop:
            # A channel belongs to its loop, and each `asyncio.run` makes a new one.
            self._loop, self._channels, self._methods = loop, {}, {}
        if bound := self._methods.get((address, method)):
            return bound
        if self._is_closed:
            raise closed()
        if address not in self._channels:
            self._channels[address] = self._settings.open(grpc.aio, address)
        bind = getattr(self._channels[address], kind)
        return self._methods.setdefault(
            (address, method), bind(f"/engram.v1.{method}", _registered_method=True)
        )

    async def call(
        self, address: str, method: str, request: bytes, timeout: float, is_streamed: bool
    ) -> bytes:
        bound = self._method(address, method, "unary_stream" if is_streamed else "unary_unary")
        call = bound(request, timeout=timeout, metadata=self._settings.metadata)
        try:
            last: bytes = [b"", *[it async for it in call]][-1] if is_streamed else await call
        except grpc.aio.AioRpcError as status:
            raise failure_of(status, address) from None
        except asyncio.CancelledError:
            # gRPC reports the closing of a channel as a cancellation of the caller.
            task = asyncio.current_task()
            if task is not None and not task.cancelling():
                raise broken(address, "the call was cancelled") from None
            raise
        return last

    def query(self, address: str, request: bytes, deadline: float) -> bytes | None:
        """Tasks share one connection, which takes gRPC."""
        return None

    def stream(
        self, address: str, method: str, headers: tuple[tuple[str, str], ...] = ()
    ) -> "ThreadedStream":
        return ThreadedStream(self._streams.stream(address, method, headers))

    def lock(self) -> asyncio.Lock:
        return asyncio.Lock()

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)

    async def close(self) -> None:
        self._is_closed = True
        self._methods.clear()
        await self._streams.close()
        while self._channels:
            await self._channels.popitem()[1].close()


class ThreadedStream:
    """A blocking stream on a thread of its own.

    When a node refuses a stream during a write, `grpc.aio` replaces the node's error with its own.
    """

    def __init__(self, stream: BlockingStream) -> None:
        self._stream = stream
        self._thread = ThreadPoolExecutor(1, "engram-stream")

    async def send(self, message: bytes, timeout: float) -> bool:
        sent = self._thread.submit(lambda: run(self._stream.send(message, timeout)))
        return await asyncio.wrap_future(sent)

    async def finish(self) -> None:
        await self._stream.finish()

    async def receive(self, timeout: float) -> bytes | None:
        received = self._thread.submit(lambda: run(self._stream.receive(timeout)))
        return await asyncio.wrap_future(received)

    def cancel(self) -> None:
        self._stream.cancel()
        self._thread.shutdown(wait=False)
