"""One call: attempts at one node after another, until an answer, a refusal or the deadline.

An attempt is repeated only if that cannot apply a change twice.
"""

import os
import random
import time
from contextlib import suppress
from dataclasses import dataclass
from enum import Enum
from typing import Any, Generic, TypeVar

from google.protobuf.message import Message

from engram_graph._client import blocks
from engram_graph._client.endpoints import Endpoints
from engram_graph._client.ids import RequestIds
from engram_graph._client.local import LocalNode
from engram_graph._client.names import line_of, split_scope
from engram_graph._client.routes import Routes
from engram_graph._client.session import Session
from engram_graph._client.status import AttemptFailed
from engram_graph._client.transport import Transport
from engram_graph._proto import cypher_pb2 as cypher
from engram_graph._proto import engram_pb2 as pb
from engram_graph._proto import scaling_pb2 as scaling
from engram_graph.errors import EngramError, InvalidError, Outcome, UnavailableError

R = TypeVar("R", bound=Message)

ATTEMPT_SECONDS = 5.0
"""Time after which an attempt is given up in favour of another node."""
ATTEMPT_MIN_SECONDS = 0.1
"""Time that must be left for a further attempt."""
LEARN_SECONDS = 1.0
"""Longest wait for a layout; without it the call goes to any node."""
QUERY_SECONDS = 60.0
"""The default timeout of a Cypher statement: as long as a node lets one run."""
BACKOFF_FIRST_SECONDS = 0.015
BACKOFF_MAX_SECONDS = 0.4
EMBEDDER_PAUSE_MAX_SECONDS = 120
"""A longer pause for an embedding provider's rate limit is not waited for."""
EMBEDDER_PAUSES_MAX_SECONDS = 1800
"""All such pauses of one request."""

_UNDECIDED = ("CLOSED", "CURSOR_EXPIRED", "CURSOR_DIVERGED", "DIRECTORY_GONE")

_jitter = random.SystemRandom()


class Safety(Enum):
    READ = "changes nothing"
    REPEATABLE = "has a request id, or is idempotent"
    ONCE = "is repeated only if the attempt is known to have changed nothing"


@dataclass(frozen=True)
class Rpc(Generic[R]):
    """A method of the API."""

    name: str
    response: type[R]
    safety: Safety
    patience: float = 0.0
    """Share of the remaining time that one attempt may take, if that exceeds ATTEMPT_SECONDS."""
    is_streamed: bool = False
    """The node sends several answers, and the last one is the result."""
    is_framed: bool = False
    """`Transport.query` is tried first."""


LAYOUT = Rpc("Scaling/GetLayout", scaling.Layout, Safety.READ)


def backoff(attempt: int) -> float:
    """Seconds to wait after a failed attempt, counted from 0."""
    most = min(BACKOFF_FIRST_SECONDS * 2 ** min(attempt, 10), BACKOFF_MAX_SECONDS)
    return _jitter.uniform(most / 2, most)


def _id_in(request: Any) -> str | None:
    """The memory whose partition serves the request, if there is just one."""
    if isinstance(request, pb.GetRequest):
        return request.ids[0] if len(request.ids) == 1 else None
    if isinstance(request, pb.RememberRequest):
        return request.memory.id
    id: str | None = getattr(getattr(request, "edge", None), "from", None)
    return id or getattr(request, "id", None)


class Client:
    def __init__(self, transport: Transport, endpoints: Endpoints, local: LocalNode | None) -> None:
        self.transport = transport
        self.endpoints = endpoints
        self.local = local
        self.ids = RequestIds()
        self.session = Session()
        self.routes = Routes()
        self.query_timeout = QUERY_SECONDS
        self.is_closed = False
        self.command_options: dict[str, str | bool] = {}
        """With `token` and the endpoints, they let a command of the binary connect in the same way."""
        self.token: str | None = None
        self._process = os.getpid()
        self._balanced: set[str] = set()
        """The addresses at which two connections have reached different nodes."""

    @property
    def is_inherited(self) -> bool:
        return os.getpid() != self._process

    def address(self) -> str:
        if os.getpid() != self._process:
            # Both processes would issue the same request ids, and writes would count as retries.
            message = "this connection was opened before the process forked"
            raise InvalidError("FORKED", message, hint="connect again in the new process")
        if self.local is not None:
            self.local.check()
        return self.endpoints.current

    async def call(
        self, rpc: Rpc[R], request: Message, timeout: float, request_id: pb.RequestId | None = None
    ) -> R:
        """`request_id` is the field of `request` that gets the id of a write."""
        return (await self.call_any(rpc, request, timeout, request_id))[1]

    async def call_any(
        self, rpc: Rpc[R], request: Message, timeout: float, request_id: pb.RequestId | None = None
    ) -> tuple[str, R]:
        """As `call`, and also returns the address of the node that answered."""
        if rpc.safety is not Safety.READ:
            blocks.refuse_write(self, getattr(request, "space", ""))
        address, left = self.address(), timeout
        deadline = time.monotonic() + timeout
        retries = None
        space = getattr(request, "space", "") if len(self.endpoints.addresses) > 1 else ""
        if space:
            address = await self._route(space, rpc, request, timeout) or address
            left = max(deadline - time.monotonic(), 0.001)
        if request_id is not None:
            self.ids.issue(request_id)
        try:
            while True:
                message = request.SerializeToString()
                try:
                    if rpc.is_framed:
                        if (raw := self.transport.query(address, message, deadline)) is not None:
                            break
                        left = max(deadline - time.monotonic(), 0.001)
                    limit = min(left, max(ATTEMPT_SECONDS, left * rpc.patience))
                    raw = await self.transport.call(
                        address, rpc.name, message, limit, rpc.is_streamed
                    )
                    break
                except AttemptFailed as failure:
                    retries = retries or Retries(self, rpc.safety, timeout, deadline)
                    if space and isinstance(failure.error, UnavailableError):
                        self.routes.failed(line_of(space), address)
                    if rpc.patience == 1:
                        deadline = retries.outlast_embedder_pause(failure.error, timeout)
                    address = await retries.after(failure, address)
                except EngramError as error:
                    raise (retries.judged(error) if retries else error) from None
                left = max(deadline - time.monotonic(), 0.001)
                if request_id is not None:
                    request_id.retried = True
        finally:
            if request_id is not None:
                self.ids.release(request_id)
        return address, self._answer(rpc, raw)

    async def call_at(self, address: str, rpc: Rpc[R], request: Message, timeout: float) -> R:
        """Makes one attempt at one node."""
        self.address()
        try:
            raw = await self._send_at(address, rpc, request.SerializeToString(), timeout)
        except AttemptFailed as failure:
            if isinstance(failure.error, UnavailableError):
                self.endpoints.failed(address)
                self.routes.failed(line_of(getattr(request, "space", "")), address)
            if rpc.safety is Safety.READ:
                failure.error.outcome = Outcome.NOT_APPLIED
            raise failure.error from None
        return self._answer(rpc, raw)

    async def _send_at(self, address: str, rpc: Rpc[R], message: bytes, timeout: float) -> bytes:
        """Behind a load balancer, only gRPC's connection is sure to reach a transaction's node."""
        if rpc.is_framed and address not in self._balanced:
            deadline = time.monotonic() + timeout
            try:
                if (raw := self.transport.query(address, message, deadline)) is not None:
                    return raw
            except AttemptFailed as failure:
                if failure.error.code != "TRANSACTION_ELSEWHERE":
                    raise
                self._balanced.add(address)
            timeout = max(deadline - time.monotonic(), 0.001)
        return await self.transport.call(address, rpc.name, message, timeout, rpc.is_streamed)

    def _answer(self, rpc: Rpc[R], raw: bytes) -> R:
        answer: Any = rpc.response.FromString(raw)
        if (token := getattr(answer, "token", None)) is not None:
            self.session.merge(token)
        result: R = answer
        return result

    async def _route(self, name: str, rpc: Rpc[R], request: Any, timeout: float) -> str | None:
        line, scope = line_of(name), split_scope(name)[1]
        if self.routes.is_due(line):
            # A key may be confined to the scope.
            asked = scaling.GetLayoutRequest(space=line + scope).SerializeToString()
            limit = min(timeout / 4, LEARN_SECONDS)
            with suppress(AttemptFailed, EngramError):
                raw = await self.transport.call(self.address(), LAYOUT.name, asked, limit, False)
                self.routes.learned(line, scaling.Layout.FromString(raw))
        is_statement = isinstance(request, cypher.BeginRequest | cypher.QueryRequest)
        if is_statement and not scope and not getattr(request, "read_only", False):
            return self.routes.coordinator(line, self.endpoints.addresses)
        is_read = rpc.safety is Safety.READ
        return self.routes.find(line, scope or _id_in(request), is_read, self.endpoints.addresses)

    async def close(self) -> None:
        if self.is_inherited:
            return
        self.is_closed = True
        await self.transport.close()
        if self.local is not None:
            await self.local.stop(self.transport)


class Retries:
    """What a call remembers of its failed attempts."""

    def __init__(self, client: Client, safety: Safety, timeout: float, deadline: float) -> None:
        self._client = client
        self._safety = safety
        self._deadline = deadline
        # A call with a short timeout must still be able to try another node.
        self._time_needed = min(ATTEMPT_MIN_SECONDS, max(timeout / 4, BACKOFF_FIRST_SECONDS))
        self._attempts = 0
        self._was_unknown = False
        self._embedder_pauses = 0.0
        self._followed_hint = False
        self._tls_failures = 0

    def judged(self, error: EngramError) -> EngramError:
        """Gives the last attempt's error the outcome of the whole call."""
        # These refusals hold for an earlier attempt too. Others say nothing about what it did.
        is_decided = error.code == "VERSION_MISMATCH" or (
            isinstance(error, InvalidError) and error.code not in _UNDECIDED
        )
        if self._safety is Safety.READ:
            error.outcome = Outcome.NOT_APPLIED
        elif self._was_unknown and not is_decided:
            error.outcome = Outcome.UNKNOWN
        return error

    def outlast_embedder_pause(self, error: EngramError, timeout: float) -> float:
        """Starts the timeout again after a provider's rate limit, and returns the deadline.

        The node keeps the vectors that each attempt gets, so a batch advances.
        """
        if error.code == "EMBEDDER_BUSY" and 0 < error.retry_after <= EMBEDDER_PAUSE_MAX_SECONDS:
            self._embedder_pauses += error.retry_after
            if self._embedder_pauses <= EMBEDDER_PAUSES_MAX_SECONDS:
                self._deadline = time.monotonic() + error.retry_after + timeout
        return self._deadline

    def _is_late(self, wait: float) -> bool:
        """An attempt that runs out of time would turn a plain refusal into an unknown outcome."""
        return time.monotonic() + wait + self._time_needed >= self._deadline

    async def after(self, failure: AttemptFailed, address: str) -> str:
        """Waits, and returns the address for the next attempt; or raises the call's error."""
        client, error = self._client, self.judged(failure.error)
        self._was_unknown |= error.outcome is Outcome.UNKNOWN
        if isinstance(error, UnavailableError):
            client.endpoints.failed(address)
        if error.code == "TLS_FAILED":
            # Waiting does not help, so each node is tried once.
            self._tls_failures += 1
            error.retryable = self._tls_failures < len(client.endpoints.addresses)
        if failure.is_connection and client.local is not None:
            try:
                client.local.revive()
            except EngramError as cause:
                cause.outcome = error.outcome
                raise cause from None
        may_repeat = self._safety is not Safety.ONCE or error.outcome is Outcome.NOT_APPLIED
        hint = failure.leader_hint
        # Not twice in a row: two nodes may name each other.
        self._followed_hint = not self._followed_hint and hint in client.endpoints.addresses
        wait = 0.0 if self._followed_hint else backoff(self._attempts)
        wait += error.retry_after
        if not error.retryable or not may_repeat or self._is_late(wait):
            raise error from None
        self._attempts += 1
        await client.transport.sleep(wait)
        # The sleep may have ended late.
        if self._is_late(0):
            raise error from None
        try:
            return hint if self._followed_hint else client.address()
        except EngramError as cause:
            raise self.judged(cause) from None
