"""What the operations of a space share."""

import copy
import math
import time
from collections.abc import AsyncGenerator
from datetime import timedelta
from typing import Any, Self

from google.protobuf.message import Message

from engram_graph._client.client import Client, R, Retries, Rpc, Safety
from engram_graph._client.status import AttemptFailed
from engram_graph._convert import decay_of, enum_name, enum_number, retention_of, text_of
from engram_graph._proto import engram_pb2 as pb
from engram_graph.errors import invalid
from engram_graph.types import Consistency, SpaceDescription, SpaceInfo

DESCRIBE_SPACE = Rpc("Spaces/DescribeSpace", pb.DescribeSpaceResponse, Safety.READ)
# A space of that name may have been made again meanwhile.
DROP_SPACE = Rpc("Spaces/DropSpace", pb.DropSpaceResponse, Safety.ONCE, 1.0)


def checked_timeout(seconds: float) -> float:
    if not 0 < seconds < math.inf:
        raise invalid(f"timeout must be a positive number of seconds, not {seconds!r}")
    return seconds


def space_info(space: pb.Space) -> SpaceInfo:
    quantization = enum_name(pb.Quantization, "QUANTIZATION", space.quantization)
    return SpaceInfo(
        name=space.name,
        dimension=space.dimension,
        embedder=space.embedder or None,
        keywords=space.keywords,
        metric=enum_name(pb.Metric, "METRIC", space.metric or pb.METRIC_COSINE),
        partitions=space.partitions,
        replicas=space.replicas,
        embedding_model=space.embedding_model,
        decay=decay_of(space.decay),
        quantization=quantization if space.quantization else None,
        local_fallback=space.local_fallback == pb.LOCAL_FALLBACK_ALLOWED,
        m=space.m,
        ef_construction=space.ef_construction,
        history=retention_of(space.history_millis),
        refractory=timedelta(milliseconds=space.refractory_millis) or None,
    )


class SpaceBase:
    def __init__(self, client: Client, name: str, timeout: float) -> None:
        self._client = client
        self._timeout = timeout
        self._query_timeout = client.query_timeout
        self._consistency = pb.CONSISTENCY_UNSPECIFIED
        self.name = name

    def __repr__(self) -> str:
        return f"{type(self).__name__}({self.name!r})"

    def with_options(
        self, *, timeout: float | None = None, consistency: Consistency | None = None
    ) -> Self:
        """Returns the same space with another timeout in seconds, or another consistency of reads."""
        other = copy.copy(self)
        if timeout is not None:
            other._timeout = other._query_timeout = checked_timeout(timeout)
        if consistency is not None:
            other._consistency = enum_number(pb.Consistency, "CONSISTENCY", consistency)
        return other

    def scope(self, name: str) -> Self:
        """Returns the memories of one user, project or conversation, without a call.

        Their ids are their own, and no answer depends on other scopes.
        """
        return self._named(f"{self.name}{{{text_of('the scope', name)}}}")

    def _named(self, name: str) -> Self:
        other = copy.copy(self)
        other.name = name
        return other

    async def describe(self) -> SpaceDescription:
        """Returns the settings and the size of the space."""
        request = pb.DescribeSpaceRequest(name=self.name)
        answer = await self._client.call(DESCRIBE_SPACE, request, self._timeout)
        settings, is_purging = space_info(answer.space), bool(answer.purging)
        return SpaceDescription(
            settings, answer.memories, answer.edges, answer.index_bytes, is_purging
        )

    async def _read(
        self,
        rpc: Rpc[R],
        request: Any,
        request_id: pb.RequestId | None = None,
        *,
        timeout: float | None = None,
    ) -> R:
        request.space = self.name
        if self._consistency:
            request.consistency = self._consistency
            if self._consistency == pb.CONSISTENCY_SESSION:
                self._client.session.fill(request.token)
        return await self._client.call(rpc, request, timeout or self._timeout, request_id)

    async def _write(self, rpc: Rpc[R], request: Any, *, least_timeout: float = 0) -> R:
        request.space = self.name
        timeout = max(self._timeout, least_timeout)
        return await self._client.call(rpc, request, timeout, getattr(request, "request", None))

    async def _read_stream(
        self,
        method: str,
        request: Message,
        timeout: float,
        headers: tuple[tuple[str, str], ...] = (),
    ) -> AsyncGenerator[bytes, None]:
        """Yields the answers, each within the timeout. Only the first is asked for again."""
        client, has_yielded = self._client, False
        retries = Retries(client, Safety.READ, self._timeout, time.monotonic() + self._timeout)
        address = client.address()
        while True:
            stream = client.transport.stream(address, method, headers)
            try:
                await stream.send(request.SerializeToString(), timeout)
                await stream.finish()
                while (raw := await stream.receive(timeout)) is not None:
                    has_yielded = True
                    yield raw
                return
            except AttemptFailed as failure:
                if has_yielded:
                    raise retries.judged(failure.error) from None
                address = await retries.after(failure, address)
            finally:
                stream.cancel()
