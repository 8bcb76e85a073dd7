"""The client for asyncio."""

from types import TracebackType
from typing import Self, Unpack

from google.protobuf.message import DecodeError

from engram_graph._client.client import LAYOUT, Client, Rpc, Safety
from engram_graph._client.names import split_scope
from engram_graph._client.nonblocking import AsyncTransport
from engram_graph._client.opening import (
    TIMEOUT_SECONDS,
    ConnectOptions,
    Target,
    check_keywords,
    open_client,
)
from engram_graph._convert import enum_number, period_millis, put_decay, retention_millis
from engram_graph._operations.adding import Adding
from engram_graph._operations.base import DROP_SPACE, checked_timeout, space_info
from engram_graph._operations.bulk import Bulk
from engram_graph._operations.consolidation import Consolidation
from engram_graph._operations.contents import Contents
from engram_graph._operations.conversations import Conversations
from engram_graph._operations.cypher import Cypher
from engram_graph._operations.devices import Devices
from engram_graph._operations.edges import Edges
from engram_graph._operations.files import Files
from engram_graph._operations.lookup import Lookup
from engram_graph._operations.memories import Memories
from engram_graph._operations.merges import Merges
from engram_graph._operations.purges import Purges
from engram_graph._operations.queries import Queries
from engram_graph._operations.tenancy import Tenancy
from engram_graph._operations.text import Text
from engram_graph._proto import engram_pb2 as pb
from engram_graph._proto.scaling_pb2 import GetLayoutRequest
from engram_graph.errors import AlreadyExistsError, NotFoundError, invalid
from engram_graph.types import SpaceInfo, SpaceSettings

MODEL_SECONDS = 1800
"""Creating a space may wait this long for the first download of its model."""

_CREATE = Rpc("Spaces/CreateSpace", pb.Space, Safety.REPEATABLE)
_CREATE_WITH_MODEL = Rpc("Spaces/CreateSpace", pb.Space, Safety.REPEATABLE, 1.0)
_LIST = Rpc("Spaces/ListSpaces", pb.ListSpacesResponse, Safety.READ)


class AsyncSpace(
    Memories,
    Lookup,
    Edges,
    Queries,
    Cypher,
    Text,
    Adding,
    Conversations,
    Contents,
    Bulk,
    Purges,
    Merges,
    Devices,
    Consolidation,
):
    """A named set of memories and the associations between them."""


class AsyncDatabase(Files, Tenancy):
    """A connection to a cluster or a directory. Use it from one event loop at a time."""

    def __init__(self, client: Client, timeout: float) -> None:
        self._client = client
        self._timeout = timeout

    async def space(
        self, name: str, *, create: bool = False, **settings: Unpack[SpaceSettings]
    ) -> AsyncSpace:
        """Returns a space, and with `create` creates it if it is missing.

        An existing space must have the settings that are given. Without `create` and settings,
        this makes no call.
        """
        check_keywords(settings, SpaceSettings)
        space = AsyncSpace(self._client, name, self._timeout)
        if not create and not settings:
            return space
        try:
            existing = (await space.describe()).settings
        except NotFoundError:
            if not create:
                raise
            await self._create(split_scope(name)[0], settings)
            return space
        for setting, wanted in settings.items():
            if (actual := getattr(existing, setting)) != wanted:
                if (setting, wanted, actual) == ("embedder", "builtin", "builtin:int8"):
                    continue  # `builtin` was the default, so it accepts today's.
                has_more = setting == "partitions" and actual > settings["partitions"]
                if has_more and await self._splits_automatically(name):
                    continue
                message = f"the space {name!r} exists with {setting}={actual!r}, not {wanted!r}"
                raise AlreadyExistsError("SPACE_EXISTS", message, hint="another name")
        return space

    async def _splits_automatically(self, name: str) -> bool:
        layout = await self._client.call(LAYOUT, GetLayoutRequest(space=name), self._timeout)
        return layout.split_bytes > 0

    async def _create(self, name: str, settings: SpaceSettings) -> None:
        is_for_text = "dimension" not in settings
        embedder = settings.get("embedder")
        if is_for_text and "embedder" not in settings:
            embedder = "builtin:int8"
        request = pb.CreateSpaceRequest(
            name=name,
            if_not_exists=True,
            dimension=settings.get("dimension"),
            embedder=embedder,
            keywords=settings.get("keywords", is_for_text),
            metric=enum_number(pb.Metric, "METRIC", settings.get("metric", "cosine")),
            partitions=settings.get("partitions"),
            replicas=settings.get("replicas"),
            embedding_model=settings.get("embedding_model"),
            m=settings.get("m"),
            ef_construction=settings.get("ef_construction"),
            refractory_millis=period_millis("refractory", settings.get("refractory")),
        )
        if (decay := settings.get("decay")) is not None:
            put_decay(request.decay, decay)
        if quantization := settings.get("quantization"):
            request.quantization = enum_number(pb.Quantization, "QUANTIZATION", quantization)
        if settings.get("local_fallback"):
            request.local_fallback = pb.LOCAL_FALLBACK_ALLOWED
        if "history" in settings:
            request.history_millis = retention_millis(settings["history"])
        if request.embedder:
            await self._client.call(_CREATE_WITH_MODEL, request, max(self._timeout, MODEL_SECONDS))
        else:
            await self._client.call(_CREATE, request, self._timeout)

    async def list_spaces(self) -> list[SpaceInfo]:
        """Returns the settings of every space."""
        answer = await self._client.call(_LIST, pb.ListSpacesRequest(), self._timeout)
        return [space_info(space) for space in answer.spaces]

    async def drop_space(self, name: str) -> None:
        """Deletes a space and all its data."""
        await self._client.call(DROP_SPACE, pb.DropSpaceRequest(name=name), self._timeout)

    def session_token(self) -> bytes:
        """Returns what this connection has read and written, for `join_session` elsewhere."""
        token = pb.SessionToken()
        self._client.session.fill(token)
        return token.SerializeToString()

    def join_session(self, token: bytes) -> None:
        """Makes reads with session consistency see what another connection has seen."""
        try:
            self._client.session.merge(pb.SessionToken.FromString(token))
        except DecodeError:
            raise invalid("the token does not come from `session_token`") from None

    async def close(self) -> None:
        """Closes the connections. In local mode, waits until the server has stopped."""
        await self._client.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        await self.close()


async def connect_async(
    target: Target, *, timeout: float | None = None, **options: Unpack[ConnectOptions]
) -> AsyncDatabase:
    """As `connect`, for asyncio."""
    seconds = TIMEOUT_SECONDS if timeout is None else checked_timeout(timeout)
    return AsyncDatabase(await open_client(target, options, timeout, AsyncTransport), seconds)
