"""Recall by vector, and spreading activation."""

from collections.abc import Iterable, Mapping
from dataclasses import replace
from itertools import zip_longest
from typing import Any, Literal

from engram_graph._client.client import Rpc, Safety
from engram_graph._client.status import protocol_error
from engram_graph._convert import enum_number, memory_of, positive, put_decay, put_vector, texts
from engram_graph._operations.base import SpaceBase
from engram_graph._operations.edges import direction_number
from engram_graph._proto import engram_pb2 as pb
from engram_graph.errors import invalid
from engram_graph.filters import expression
from engram_graph.types import (
    Activated,
    Decay,
    Direction,
    Filter,
    Hit,
    Memory,
    Spread,
    Step,
    Vector,
)

_RECALL = Rpc("Memories/Recall", pb.RecallResponse, Safety.READ, 0.5)
_SPREAD = Rpc("Memories/Spread", pb.SpreadEvent, Safety.READ, 0.5, is_streamed=True)
_REINFORCE = replace(_SPREAD, safety=Safety.REPEATABLE)
_ACTIVATION_UNIT = 2**32


def _put_query(target: Any, vector: Vector | None, like: str | None) -> None:
    if vector is not None and like is None:
        put_vector(target.vector, "components", vector)
    elif vector is None and like is not None:
        target.like = like
    else:
        raise invalid("give either a vector or `like`, the id of a memory")


class Queries(SpaceBase):
    async def recall(
        self,
        vector: Vector | None = None,
        *,
        like: str | None = None,
        limit: int = 10,
        filter: Filter = None,
        effort: int = 0,
        embedding_model: str = "",
        scale_by_confidence: bool = False,
        with_content: bool = True,
    ) -> list[Hit]:
        """Finds the memories nearest to a vector, or to the memory with the id `like`."""
        request = pb.RecallRequest(limit=positive("limit", limit), with_content=with_content)
        _put_query(request, vector, like)
        if filter is not None:
            request.filter = expression(filter)
        if effort or embedding_model or scale_by_confidence:
            request.effort, request.embedding_model = effort, embedding_model
            request.scale_by_confidence = scale_by_confidence
        hits = (await self._read(_RECALL, request)).hits
        if with_content:
            return [Hit(hit.id, hit.score, memory_of(hit.memory)) for hit in hits]
        return [Hit(id := hit.id, hit.score, Memory(id)) for hit in hits]

    async def spread(
        self,
        seeds: Iterable[str] | Mapping[str, float] = (),
        *,
        vector: Vector | None = None,
        like: str | None = None,
        nearest: int = 10,
        similarity_weight: float = 0.5,
        activation_weight: float = 0.5,
        effort: int = 0,
        embedding_model: str = "",
        hops: int = 3,
        decay: float = 0.5,
        threshold: float = 0.0,
        direction: Direction = "out",
        relations: Iterable[str] = (),
        relation_factors: Mapping[str, float] | None = None,
        normalization: Literal["fan", "none"] = "fan",
        revisit_factor: float = 1.0,
        refractory_hops: int = 0,
        fan_limit: int = 0,
        edge_decay: Decay | Literal["space"] = "space",
        mode: Literal["exact", "async"] = "exact",
        cut_off: float = 0.0,
        filter: Filter = None,
        limit: int = 100,
        explain: bool = False,
        with_content: bool = True,
        require_complete: bool = False,
        reinforce: float | None = None,
        reinforce_limit: int = 32,
    ) -> Spread:
        """Spreads activation along associations.

        It starts at `seeds` (ids, or activations by id) and at the `nearest` memories to `vector`
        or `like`. With `reinforce`, a confidence, the associations that carried the most
        activation are strengthened.
        """
        request = pb.SpreadRequest(
            hops=positive("hops", hops),
            decay=decay,
            threshold=threshold,
            direction=direction_number(direction),
            relations=texts(relations),
            relation_factors=relation_factors,
            normalization=enum_number(pb.Normalization, "NORMALIZATION", normalization),
            revisit_factor=revisit_factor,
            refractory_hops=refractory_hops,
            fan_limit=fan_limit,
            mode=enum_number(pb.SpreadMode, "SPREAD_MODE", mode),
            cut_off=cut_off,
            filter=expression(filter),
            limit=positive("limit", limit),
            explain=explain,
            with_content=with_content,
            require_complete=require_complete,
        )
        for id in texts(seeds):
            request.seeds.add(id=id, activation=seeds[id] if isinstance(seeds, Mapping) else None)
        if vector is not None or like is not None:
            query = request.nearest
            _put_query(query, vector, like)
            query.count, query.effort = positive("nearest", nearest), effort
            query.embedding_model = embedding_model
            query.similarity_weight, query.activation_weight = similarity_weight, activation_weight
        if edge_decay != "space":
            put_decay(request.edge_decay, edge_decay)
        if reinforce is None:
            event = await self._read(_SPREAD, request)
        else:
            request.reinforcement.confidence = reinforce
            request.reinforcement.limit = positive("reinforce_limit", reinforce_limit)
            event = await self._read(_REINFORCE, request, request.reinforcement.request)
        if not event.HasField("result"):
            raise protocol_error("the spread ended without a result")
        self._client.session.merge(event.result.token)
        return _spread_of(event.result)


def _spread_of(result: pb.SpreadResult) -> Spread:
    accounting = result.accounting
    return Spread(
        activated=[_activated_of(activated) for activated in result.activated],
        total=result.activated_total,
        missing_seeds=result.missing_seeds[:],
        confidence=accounting.confidence,
        excluded_partitions=sorted(
            {*accounting.excluded_partitions, *result.hybrid.unsearched_partitions}
        ),
        error_bound=accounting.error_bound if accounting.HasField("error_bound") else None,
        reinforced=result.reinforced,
        refractory=result.refractory,
    )


def _activated_of(source: pb.Activated) -> Activated:
    path = [
        Step(step.id, step.relation, step.share / _ACTIVATION_UNIT, bool(is_reversed))
        for step, is_reversed in zip_longest(source.path, source.path_reversed)
    ]
    return Activated(
        id=source.id,
        activation=source.score,
        score=source.combined if source.HasField("combined") else source.score,
        similarity=source.similarity if source.HasField("similarity") else None,
        path=path,
        memory=memory_of(source.memory) if source.HasField("memory") else Memory(source.id),
    )
