"""The interface between the client's logic and gRPC.

The logic is written once, as coroutines. The blocking transport never suspends, so the blocking
client runs the same coroutines without an event loop.
"""

from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass, field
from typing import Any, Protocol

import grpc

from engram_graph._client.system import is_socket_address
from engram_graph.errors import InvalidError

MESSAGE_BYTES_MAX = 32 << 20

_OPTIONS: list[tuple[str, Any]] = [
    ("grpc.primary_user_agent", "engram-graph"),
    ("grpc.max_receive_message_length", MESSAGE_BYTES_MAX),
    ("grpc.enable_http_proxy", 0),
    # Only this client knows which calls may be repeated.
    ("grpc.enable_retries", 0),
    ("grpc.enable_channelz", 0),
    ("grpc.use_local_subchannel_pool", 1),
    ("grpc.initial_reconnect_backoff_ms", 100),
    ("grpc.max_reconnect_backoff_ms", 500),
    # Despite its name, the time limit of a connection attempt.
    ("grpc.min_reconnect_backoff_ms", 2_000),
    ("grpc.keepalive_time_ms", 10_000),
    ("grpc.keepalive_timeout_ms", 10_000),
    ("grpc.http2.max_pings_without_data", 0),
]


@dataclass(frozen=True)
class ChannelSettings:
    credentials: grpc.ChannelCredentials | None = None
    options: tuple[tuple[str, Any], ...] = ()
    metadata: tuple[tuple[str, str], ...] | None = field(default=None, repr=False)

    def open(self, module: Any, address: str) -> Any:
        """`module` is `grpc` or `grpc.aio`."""
        target = address if is_socket_address(address) else f"dns:///{address}"
        options = [*_OPTIONS, *self.options]
        if self.credentials is None:
            return module.insecure_channel(target, options)
        return module.secure_channel(target, self.credentials, options)


def closed() -> InvalidError:
    return InvalidError("CLOSED", "the database has been closed", hint="connect again")


class Stream(Protocol):
    """A call that streams both ways. Its methods raise AttemptFailed."""

    async def send(self, message: bytes, timeout: float) -> bool:
        """Waits for room. False if the call has ended; `receive` then says why."""

    async def finish(self) -> None:
        """Ends the requests."""

    async def receive(self, timeout: float) -> bytes | None:
        """None at the end of the answers."""

    def cancel(self) -> None: ...


class Transport(Protocol):
    async def call(
        self, address: str, method: str, request: bytes, timeout: float, is_streamed: bool
    ) -> bytes:
        """Returns the answer, or the last one of a stream. Raises AttemptFailed."""

    def query(self, address: str, request: bytes, deadline: float) -> bytes | None:
        """Runs a statement without gRPC. Returns None if it was not started, and needs `call`."""

    def stream(
        self, address: str, method: str, headers: tuple[tuple[str, str], ...] = ()
    ) -> Stream: ...

    def lock(self) -> AbstractAsyncContextManager[None]: ...

    async def sleep(self, seconds: float) -> None: ...

    async def close(self) -> None: ...
