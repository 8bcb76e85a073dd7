"""Reads of memories by id or by filter."""

import builtins
from collections.abc import AsyncGenerator, Iterable

from engram_graph._client.client import Rpc, Safety
from engram_graph._convert import memory_of, positive, texts
from engram_graph._operations.base import SpaceBase
from engram_graph._proto import engram_pb2 as pb
from engram_graph._proto import lookup_pb2 as lookup
from engram_graph.errors import InvalidError, NotFoundError
from engram_graph.filters import expression
from engram_graph.types import Filter, Memory, Page

GET_IDS_MAX = 1024
LOOKUP_IDS_MAX = 4096
LIST_LIMIT_MAX = 1000

_GET = Rpc("Memories/Get", pb.GetResponse, Safety.READ)
_MISSING = Rpc("Lookup/Missing", lookup.MissingResponse, Safety.READ)
_REACHES = Rpc("Lookup/Reaches", lookup.ReachesResponse, Safety.READ, 0.5)
_LIST = Rpc("Lookup/List", lookup.ListResponse, Safety.READ, 0.5)
_COUNT = Rpc("Lookup/Count", lookup.CountResponse, Safety.READ, 0.5)


class Lookup(SpaceBase):
    async def get(self, id: str, *, with_embedding: bool = False) -> Memory | None:
        """Returns a memory, or None."""
        answer = await self._read(
            _GET, pb.GetRequest(ids=texts([id]), with_embedding=with_embedding)
        )
        return memory_of(answer.memories[0]) if answer.memories else None

    async def get_many(
        self, ids: Iterable[str], *, with_embedding: bool = False
    ) -> builtins.list[Memory]:
        """Returns the memories that exist, in the order of `ids`."""
        wanted, found = texts(ids), []
        start, size = 0, min(len(wanted), GET_IDS_MAX)
        while start < len(wanted):
            request = pb.GetRequest(ids=wanted[start : start + size], with_embedding=with_embedding)
            try:
                answer = await self._read(_GET, request)
            except InvalidError as error:
                if error.code != "TOO_LARGE" or size == 1:
                    raise
                size //= 2
            else:
                found += [memory_of(memory) for memory in answer.memories]
                start += size
        return found

    async def missing(self, ids: Iterable[str]) -> builtins.list[str]:
        """Returns the ids that have no memory."""
        wanted = texts(ids)
        absent: builtins.list[str] = []
        for start in range(0, len(wanted), LOOKUP_IDS_MAX):
            request = lookup.MissingRequest(ids=wanted[start : start + LOOKUP_IDS_MAX])
            absent += (await self._read(_MISSING, request)).missing
        return absent

    async def reaches(self, from_id: str, to_id: str, *, relations: Iterable[str] = ()) -> bool:
        """Says whether a path of any length leads to a memory. Raises if an end is missing."""
        request = lookup.ReachesRequest(to=to_id, relations=texts(relations))
        setattr(request, "from", from_id)
        answer = await self._read(_REACHES, request)
        if answer.missing:
            raise NotFoundError("UNKNOWN_MEMORY", f"{answer.missing[0]!r} does not exist")
        return answer.reaches

    async def count(self, filter: Filter = None) -> int:
        """Counts the memories that pass a filter."""
        return (await self._read(_COUNT, lookup.CountRequest(filter=expression(filter)))).count

    async def list_page(
        self,
        filter: Filter = None,
        *,
        limit: int = 100,
        page_token: str = "",
        with_embedding: bool = False,
    ) -> Page:
        """Returns one page of the memories that pass a filter."""
        request = lookup.ListRequest(
            filter=expression(filter),
            limit=positive("limit", limit),
            page_token=page_token,
            with_embedding=with_embedding,
        )
        answer = await self._read(_LIST, request)
        memories = [memory_of(memory) for memory in answer.memories]
        return Page(memories, answer.next_page_token, answer.cursor)

    async def list(
        self, filter: Filter = None, *, with_embedding: bool = False
    ) -> AsyncGenerator[Memory, None]:
        """Yields every memory that passes a filter, fetching a page at a time."""
        token = ""
        while True:
            page = await self.list_page(
                filter, limit=LIST_LIMIT_MAX, page_token=token, with_embedding=with_embedding
            )
            for memory in page.memories:
                yield memory
            if not (token := page.next_page_token):
                return
