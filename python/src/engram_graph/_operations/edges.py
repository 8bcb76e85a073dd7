"""Associations, and walks along them."""

from collections.abc import Iterable
from typing import Any, Literal

from engram_graph._client.client import Rpc, Safety
from engram_graph._convert import edge_of, enum_number, positive, put_values, steps_of, texts
from engram_graph._operations.base import SpaceBase
from engram_graph._proto import edits_pb2 as edits
from engram_graph._proto import engram_pb2 as pb
from engram_graph.errors import NotFoundError, invalid
from engram_graph.filters import expression
from engram_graph.types import (
    Direction,
    Durability,
    Filter,
    Neighborhood,
    Neighbors,
    OutEdge,
    Path,
    Properties,
    Replaced,
)

_ASSOCIATE = Rpc("Memories/Associate", pb.EdgeChangeResponse, Safety.REPEATABLE)
_STRENGTHEN = Rpc("Memories/Strengthen", pb.EdgeChangeResponse, Safety.REPEATABLE)
_DISSOCIATE = Rpc("Memories/Dissociate", pb.EdgeChangeResponse, Safety.REPEATABLE)
_PUT_EDGE = Rpc("Edits/PutEdge", pb.EdgeChangeResponse, Safety.REPEATABLE)
_REPLACE = Rpc("Edits/ReplaceEdges", edits.ReplaceEdgesResponse, Safety.REPEATABLE)
_NEIGHBORS = Rpc("Memories/Neighbors", pb.NeighborsResponse, Safety.READ)
_NEIGHBORHOOD = Rpc("Memories/Neighborhood", pb.NeighborhoodResponse, Safety.READ, 0.5)
_FIND_PATH = Rpc("Memories/FindPath", pb.FindPathResponse, Safety.READ, 0.5)


def direction_number(direction: Direction) -> Any:
    return enum_number(pb.NeighborsRequest.Direction, "DIRECTION", direction)


def _ends(from_id: str, to_id: str, relation: str) -> dict[str, Any]:
    return dict(zip(("from", "to", "relation"), texts([from_id, to_id, relation]), strict=True))


class Edges(SpaceBase):
    async def _change_edge(
        self, rpc: Rpc[pb.EdgeChangeResponse], request: Any, durability: Durability | None
    ) -> Durability:
        if durability is not None:
            request.durability = enum_number(pb.Durability, "DURABILITY", durability)
        answer = await self._write(rpc, request)
        return "local" if answer.durability == pb.DURABILITY_LOCAL else "majority"

    async def associate(
        self,
        from_id: str,
        to_id: str,
        relation: str,
        *,
        weight: float = 1.0,
        confidence: float = 1.0,
        properties: Properties | None = None,
        replace: bool = False,
        durability: Durability | None = None,
    ) -> Durability:
        """Adds evidence to an association, or replaces it. Returns the durability achieved.

        The ends need not exist; reads skip the association until they do.
        """
        ends = _ends(from_id, to_id, relation)
        if not properties and not replace:
            request = pb.AssociateRequest(edge=ends, weight=weight, confidence=confidence)
            return await self._change_edge(_ASSOCIATE, request, durability)
        if durability not in (None, "majority"):
            raise invalid("properties and replace=True need the durability `majority`")
        edge = edits.EdgeWrite(**ends, weight=weight, confidence=confidence, replace=replace)
        put_values(edge.properties, properties or {})
        return await self._change_edge(_PUT_EDGE, edits.PutEdgeRequest(edge=edge), None)

    async def strengthen(
        self,
        from_id: str,
        to_id: str,
        relation: str,
        *,
        confidence: float = 1.0,
        durability: Durability | None = None,
    ) -> Durability:
        """Adds evidence of weight 1 to an association. Returns the durability achieved."""
        request = pb.StrengthenRequest(edge=_ends(from_id, to_id, relation), confidence=confidence)
        return await self._change_edge(_STRENGTHEN, request, durability)

    async def dissociate(
        self, from_id: str, to_id: str, relation: str, *, durability: Durability | None = None
    ) -> Durability:
        """Removes an association. Returns the durability achieved."""
        request = pb.DissociateRequest(edge=_ends(from_id, to_id, relation))
        return await self._change_edge(_DISSOCIATE, request, durability)

    async def replace_edges(
        self, from_id: str, edges: Iterable[OutEdge], *, source: str
    ) -> Replaced:
        """Atomically replaces the outgoing edges whose property `source` is this text."""
        request = edits.ReplaceEdgesRequest(source=source)
        setattr(request, "from", from_id)
        for edge in edges:
            added = request.edges.add(
                to=edge.to_id,
                relation=edge.relation,
                weight=edge.weight,
                confidence=edge.confidence,
            )
            put_values(added.properties, edge.properties)
        answer = await self._write(_REPLACE, request)
        return Replaced(answer.removed, answer.skipped[:])

    async def neighbors(
        self,
        id: str,
        *,
        direction: Direction = "out",
        relations: Iterable[str] = (),
        limit: int = 100,
    ) -> Neighbors:
        """Returns the associations of a memory, strongest first."""
        request = pb.NeighborsRequest(
            id=id,
            direction=direction_number(direction),
            relations=texts(relations),
            limit=positive("limit", limit),
        )
        answer = await self._read(_NEIGHBORS, request)
        return Neighbors([edge_of(edge) for edge in answer.edges], answer.truncated)

    async def neighborhood(
        self,
        ids: Iterable[str],
        *,
        hops: int | None = None,
        direction: Direction = "out",
        relations: Iterable[str] = (),
        filter: Filter = None,
        limit: int = 1000,
    ) -> Neighborhood:
        """Returns the memories within `hops` of these; without `hops`, all that they reach."""
        request = pb.NeighborhoodRequest(
            ids=texts(ids),
            hops=0 if hops is None else positive("hops", hops),
            direction=direction_number(direction),
            relations=texts(relations),
            filter=expression(filter),
            limit=positive("limit", limit),
        )
        answer = await self._read(_NEIGHBORHOOD, request)
        members = {member.id: member.hops for member in answer.members}
        return Neighborhood(members, answer.truncated, answer.complete_hops, answer.missing[:])

    async def find_path(
        self,
        from_id: str,
        to_id: str,
        *,
        by: Literal["hops", "strength"] = "hops",
        max_hops: int = 8,
        direction: Direction = "out",
        relations: Iterable[str] = (),
        filter: Filter = None,
    ) -> Path | None:
        """Returns the shortest or the strongest path, or None. Raises if an end is missing."""
        request = pb.FindPathRequest(
            to=to_id,
            by=enum_number(pb.FindPathRequest.By, "BY", by),
            hops_max=positive("max_hops", max_hops),
            direction=direction_number(direction),
            relations=texts(relations),
            filter=expression(filter),
        )
        setattr(request, "from", from_id)
        answer = await self._read(_FIND_PATH, request)
        if answer.missing:
            message = f"{answer.missing[0]!r} does not exist, or does not pass the filter"
            raise NotFoundError("UNKNOWN_MEMORY", message)
        return Path(steps_of(answer.steps), answer.strength) if answer.steps else None
