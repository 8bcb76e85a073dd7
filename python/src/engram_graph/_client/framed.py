"""Statements in plain frames on a node's client port: gRPC costs more than a short statement.

A connection carries one statement at a time. What cannot be sent here is left to gRPC, which also
reports why a node cannot be reached. `crates/node/server/src/doors/framed.rs` describes the frames.
"""

import socket
import struct
import threading
import time
from contextlib import suppress

from engram_graph._client.status import broken, failure_in, timed_out
from engram_graph._client.system import SEND_FLAGS, connect, poller
from engram_graph._client.transport import MESSAGE_BYTES_MAX

PREFACE = b"\xe5ngram/1\r\n\r\n"
REQUEST_HEAD = struct.Struct(">II")
REPLY_HEAD = struct.Struct(">BI")
RESPONSE, FAILURE, WORKING, CLOSING = range(4)

REQUEST_BYTES_MAX = 1 << 20
CONNECTIONS_MAX = 8
"""To one node. The statements of further threads share gRPC's connection."""
CONNECT_SECONDS = 1.0
AVOIDED_SECONDS = 60.0
"""After a connection has failed to open, as it does to a proxy."""
IDLE_SECONDS = 30.0
"""A connection is not used after this, because a firewall may have forgotten it."""
SILENCE_SECONDS = 20.0
"""A node that works on a statement says so every 5 seconds."""

_CHUNK_BYTES = 1 << 16


class _Connection:
    def __init__(self, stream: socket.socket) -> None:
        self._socket = stream
        # With a timeout, each transfer would take further system calls.
        stream.setblocking(False)
        self._poll = poller(stream)
        self._used = time.monotonic()

    def __del__(self) -> None:
        self._socket.close()

    def end(self) -> None:
        """Cancels the statement, and wakes the thread that waits for it."""
        with suppress(OSError):
            self._socket.shutdown(socket.SHUT_RDWR)

    def greet(self, credentials: bytes, deadline: float) -> bool:
        self._send(PREFACE + len(credentials).to_bytes(2) + credentials, deadline)
        return self._receive(b"", len(PREFACE), deadline) == PREFACE

    def exchange(self, request: bytes, deadline: float) -> tuple[int, bytes]:
        """Returns the kind and the message of the answer."""
        now = time.monotonic()
        # A write that is sent to a node that has gone would have an unknown outcome.
        if now - self._used > IDLE_SECONDS or self._poll(0):
            return CLOSING, b""
        self._used = now
        millis = min(max(int((deadline - now) * 1000), 1), 0xFFFF_FFFF)
        try:
            self._send(REQUEST_HEAD.pack(millis, len(request)) + request, deadline)
        except ConnectionError:
            # The node starts only a request that it has whole.
            return CLOSING, b""
        data = b""
        while True:
            data = self._receive(data, REPLY_HEAD.size, deadline)
            kind, length = REPLY_HEAD.unpack_from(data)
            if kind > CLOSING or length > MESSAGE_BYTES_MAX:
                raise ConnectionError("the answer is malformed")
            end = REPLY_HEAD.size + length
            if len(data) < end:
                data = self._receive(data, end, deadline)
            if kind != WORKING:
                if len(data) > end:
                    # Only CLOSING can follow an answer.
                    self.end()
                return kind, data[REPLY_HEAD.size : end]
            data = data[end:]

    def _send(self, data: bytes, deadline: float) -> None:
        try:
            sent = self._socket.send(data, SEND_FLAGS)
        except BlockingIOError:
            sent = 0
        if sent < len(data):
            self._socket.settimeout(max(deadline - time.monotonic(), 0.001))
            self._socket.sendall(data[sent:], SEND_FLAGS)
            self._socket.setblocking(False)

    def _receive(self, data: bytes, least: int, deadline: float) -> bytes:
        """Extends `data` to at least so many bytes."""
        chunks, missing = [data], least - len(data)
        while missing > 0:
            left = deadline - time.monotonic()
            if not self._poll(min(max(left, 0), SILENCE_SECONDS) * 1000):
                if left > SILENCE_SECONDS:
                    raise ConnectionError("the node has stopped responding")
                raise TimeoutError
            try:
                chunk = self._socket.recv(_CHUNK_BYTES)
            except BlockingIOError:
                continue
            if not chunk:
                raise ConnectionError("the connection was closed")
            chunks.append(chunk)
            missing -= len(chunk)
            if missing > 0 and left < 0:
                raise TimeoutError
        return b"".join(chunks)


class FramedConnections:
    """The connections to one node."""

    def __init__(self, address: str, credentials: bytes) -> None:
        self._address = address
        self._credentials = credentials
        self._all: set[_Connection] = set()
        self._idle: list[_Connection] = []
        self._opening = threading.Lock()
        self._avoided_until = 0.0
        self._is_closed = False

    def query(self, request: bytes, deadline: float) -> bytes | None:
        """Returns the answer, or None if the statement was not started. Raises AttemptFailed."""
        if len(request) > REQUEST_BYTES_MAX:
            return None
        connection: _Connection | None
        try:
            connection = self._idle.pop()
        except IndexError:
            connection = self._open(deadline)
        if connection is None:
            return None
        kind = CLOSING
        try:
            kind, message = connection.exchange(request, deadline)
        except TimeoutError:
            raise timed_out(self._address) from None
        except OSError as error:
            raise broken(self._address, str(error)) from None
        finally:
            if kind == CLOSING:
                connection.end()
                self._all.discard(connection)
            else:
                self._idle.append(connection)
        if kind == FAILURE:
            raise failure_in(message, self._address)
        return message if kind == RESPONSE else None

    def _open(self, deadline: float) -> _Connection | None:
        now = time.monotonic()
        if now < self._avoided_until or not self._opening.acquire(blocking=False):
            return None
        try:
            if len(self._all) >= CONNECTIONS_MAX:
                return None
            # Most of the time is left for gRPC.
            limit = min(max((deadline - now) / 4, 0.001), CONNECT_SECONDS)
            with suppress(OSError, OverflowError, UnicodeError):
                connection = _Connection(connect(self._address, limit))
                if connection.greet(self._credentials, now + limit):
                    self._all.add(connection)
                    return None if self._is_closed else connection
            # A hurried attempt proves less.
            self._avoided_until = now + AVOIDED_SECONDS * limit / CONNECT_SECONDS
            return None
        finally:
            self._opening.release()

    def close(self) -> None:
        self._is_closed = True
        for connection in self._all.copy():
            connection.end()
