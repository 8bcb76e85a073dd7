"""Diff, merge and revert."""

from collections.abc import AsyncGenerator, Mapping
from contextlib import aclosing
from dataclasses import replace
from typing import Any, Protocol

from engram_graph._client import blocks
from engram_graph._client.client import Rpc, Safety
from engram_graph._client.names import split_scope
from engram_graph._convert import edge_of, enum_name, enum_number, memory_of, point_text, text_of
from engram_graph._operations.base import SpaceBase
from engram_graph._proto import history_pb2 as api
from engram_graph.errors import EngramError, MergeError, Outcome, invalid
from engram_graph.types import (
    Difference,
    Edge,
    Memory,
    MergeChoice,
    MergeConflict,
    MergeReport,
    Point,
)

CALL_SECONDS_MIN = 120
"""A merge is planned within one attempt, to which a node gives at most 60 seconds."""
RUNNING_PAUSE_SECONDS = 0.1

_MERGE = Rpc("History/Merge", api.MergeResponse, Safety.REPEATABLE, 0.5)
_REVERT = Rpc("History/Revert", api.MergeResponse, Safety.REPEATABLE, 0.5)


class Named(Protocol):
    name: str


Revision = Named | str
"""A space, a branch or a past state, or its name, such as "notes@idea:v1"."""


class Merges(SpaceBase):
    async def diff(
        self, target: Revision, *, with_embedding: bool = False
    ) -> AsyncGenerator[Difference, None]:
        """Yields each memory and association that differs in another revision of this space."""
        other = _name_of(target)
        other += "" if split_scope(other)[1] else split_scope(self.name)[1]
        request = api.DiffRequest(base=self.name, target=other, with_embedding=with_embedding)
        batches = self._read_stream("History/Diff", request, max(self._timeout, CALL_SECONDS_MIN))
        async with aclosing(batches):
            async for raw in batches:
                for difference in api.DiffBatch.FromString(raw).differences:
                    yield Difference(_side(difference, "base"), _side(difference, "target"))

    async def merge(
        self,
        source: Revision,
        *,
        resolutions: Mapping[str, MergeChoice] | None = None,
        rules: Mapping[str, MergeChoice] | None = None,
        prefer: MergeChoice | None = None,
        max_conflicts: int | None = None,
        dry_run: bool = False,
    ) -> MergeReport:
        """Takes the changes of a branch, or of this branch's parent, and waits until they apply.

        A conflict is decided by `resolutions` (by id), else by the first of `rules` (by field),
        else by `prefer`. Raises MergeError if one stays open, unless this is a dry run.
        """
        if max_conflicts is not None and max_conflicts < 0:
            raise invalid(f"max_conflicts must be at least 0, not {max_conflicts}")
        request = api.MergeRequest(
            source=_name_of(source), target=self.name, max_conflicts=max_conflicts, dry_run=dry_run
        )
        for id, choice in (resolutions or {}).items():
            request.resolutions.add(id=text_of("each id", id), choice=_choice(choice))
        for field, choice in (rules or {}).items():
            request.rules.add(field=text_of("each field", field), choice=_choice(choice))
        if prefer is not None:
            request.rules.add(field="*", choice=_choice(prefer))
        return await self._run_job(_MERGE, request)

    async def revert(self, to: Point, *, dry_run: bool = False) -> MergeReport:
        """Undoes all changes since a tag, a cursor or a time, as new changes."""
        line, scope = split_scope(self.name)
        request = api.RevertRequest(revision=f"{line}:{point_text(to)}{scope}", dry_run=dry_run)
        return await self._run_job(_REVERT, request)

    async def _run_job(
        self, rpc: Rpc[api.MergeResponse], request: api.MergeRequest | api.RevertRequest
    ) -> MergeReport:
        client, timeout = self._client, max(self._timeout, CALL_SECONDS_MIN)
        if request.dry_run:
            return _report_of(await client.call(replace(rpc, safety=Safety.READ), request, timeout))
        blocks.refuse_write(client, self.name)
        running: list[MergeReport] = []
        while True:
            try:
                report = _report_of(await client.call(rpc, request, timeout, request.request))
            except EngramError as error:
                # The cluster goes on with a job that has started.
                error.outcome = Outcome.UNKNOWN if running else error.outcome
                raise
            if report.state != "running":
                break
            running.append(report)
            await client.transport.sleep(RUNNING_PAUSE_SECONDS)
        if report.state == "merged":
            return _combined([report, *running])
        if report.memories or report.edges:
            raise MergeError(report, Outcome.PARTIAL)
        may_have_written = running or request.request.retried
        raise MergeError(report, Outcome.UNKNOWN if may_have_written else Outcome.NOT_APPLIED)


def _combined(reports: list[MergeReport]) -> MergeReport:
    """Only the call that planned a job lists its conflicts and the associations that it drops."""
    planned = max(reports, key=lambda it: it.conflict_count + it.dropped_edge_count)
    return replace(
        planned,
        state="merged",
        memories=max(it.memories for it in reports),
        edges=max(it.edges for it in reports),
    )


def _name_of(revision: Revision) -> str:
    return text_of("a revision", getattr(revision, "name", revision))


def _choice(choice: MergeChoice) -> Any:
    return enum_number(api.MergeChoice, "MERGE_CHOICE", choice)


def _memory_in(message: Any, field: str) -> Memory | None:
    return memory_of(getattr(message, field)) if message.HasField(field) else None


def _side(difference: Any, side: str) -> Memory | Edge | None:
    if difference.HasField(f"{side}_edge"):
        return edge_of(getattr(difference, f"{side}_edge"))
    return _memory_in(difference, f"{side}_memory")


def _conflict_of(source: api.MergeConflict) -> MergeConflict:
    return MergeConflict(
        id=source.id,
        fields=source.fields[:],
        resolved=source.resolved,
        base=_memory_in(source, "base"),
        ours=_memory_in(source, "ours"),
        theirs=_memory_in(source, "theirs"),
        ours_writer=source.ours_writer,
        theirs_writer=source.theirs_writer,
        base_edge=edge_of(source.base_edge) if source.HasField("base_edge") else None,
        ours_edge=edge_of(source.ours_edge) if source.HasField("ours_edge") else None,
        theirs_edge=edge_of(source.theirs_edge) if source.HasField("theirs_edge") else None,
    )


def _report_of(source: api.MergeResponse) -> MergeReport:
    return MergeReport(
        state=enum_name(api.MergeResponse.State, "STATE", source.state),
        memories=source.memories,
        edges=source.edges,
        conflict_count=source.conflict_count,
        open_conflict_count=source.open_conflict_count,
        conflicts=[_conflict_of(conflict) for conflict in source.conflicts],
        dropped_edge_count=source.dropped_edge_count,
        dropped_edges=[edge_of(edge) for edge in source.dropped_edges],
    )
