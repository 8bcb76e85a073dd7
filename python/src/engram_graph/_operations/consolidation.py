"""Consolidation, its schedule, and the refractory period."""

from collections.abc import Mapping
from contextlib import aclosing
from datetime import UTC, datetime, timedelta

from engram_graph._client.client import Rpc, Safety
from engram_graph._client.status import protocol_error
from engram_graph._convert import period_millis, positive
from engram_graph._operations.base import SpaceBase
from engram_graph._proto import consolidation_pb2 as pb
from engram_graph._proto import engram_pb2
from engram_graph.consolidation import Consolidated, ConsolidatedGroup, ConsolidationSchedule
from engram_graph.errors import EngramError, Outcome, invalid
from engram_graph.filters import expression
from engram_graph.types import Filter

_SET_SCHEDULE = Rpc("Consolidation/SetSchedule", pb.ConsolidationSchedule, Safety.REPEATABLE)
_GET_SCHEDULE = Rpc("Consolidation/GetSchedule", pb.ConsolidationSchedule, Safety.READ)
_SET_REFRACTORY = Rpc("Consolidation/SetRefractoryPeriod", engram_pb2.Space, Safety.REPEATABLE)
_MILLISECOND = timedelta(milliseconds=1)


class Consolidation(SpaceBase):
    async def consolidate(
        self,
        *,
        filter: Filter = None,
        within: str = "",
        similarity: float | None = None,
        min_size: int = 2,
        forget_older_than: timedelta | None = None,
        forget_weaker_than: float | None = None,
        summaries: Mapping[str, str] | None = None,
        dry_run: bool = False,
    ) -> Consolidated:
        """Groups similar episodes into semantic memories. It is safe to repeat.

        `within` names a property that keeps users apart. `summaries` gives semantic memories their
        contents, by id. The timeout bounds the node's silence, not the run.
        """
        rules = _rules(filter, within, similarity, min_size, forget_older_than, forget_weaker_than)
        request = pb.ConsolidateRequest(
            space=self.name, rules=rules, dry_run=dry_run, summaries=summaries
        )
        total, has_begun = pb.ConsolidateEvent(), False
        events = self._read_stream("Consolidation/Consolidate", request, self._timeout)
        try:
            async with aclosing(events):
                async for raw in events:
                    has_begun = True
                    total.MergeFromString(raw)
            if not total.HasField("report"):
                raise protocol_error("the consolidation ended without a report")
        except EngramError as error:
            if has_begun and not dry_run:
                error.outcome = Outcome.UNKNOWN
            raise
        report = total.report
        self._client.session.merge(report.token)
        return Consolidated(
            groups=[
                ConsolidatedGroup(it.id, it.created, it.episodes[:], it.support, it.excerpt)
                for it in total.groups
            ],
            forgotten=total.forgotten[:],
            episodes=report.episodes,
            skipped=report.skipped,
            summarized=report.summarized,
            unused_summaries=report.unused_summaries[:],
            across_scopes=report.across_scopes[:],
        )

    async def schedule_consolidation(
        self,
        every: timedelta | None,
        *,
        filter: Filter = None,
        within: str = "",
        similarity: float | None = None,
        min_size: int = 2,
        forget_older_than: timedelta | None = None,
        forget_weaker_than: float | None = None,
    ) -> None:
        """Has the cluster run `consolidate` now and then periodically. None removes the schedule."""
        rules = _rules(filter, within, similarity, min_size, forget_older_than, forget_weaker_than)
        request = pb.SetScheduleRequest(every_millis=period_millis("every", every), rules=rules)
        await self._write(_SET_SCHEDULE, request)

    async def consolidation_schedule(self) -> ConsolidationSchedule | None:
        """Returns the schedule with the outcome of its last run, or None."""
        request = pb.GetScheduleRequest(space=self.name)
        answer = await self._client.call(_GET_SCHEDULE, request, self._timeout)
        if not answer.every_millis:
            return None
        rules, ended = answer.rules, answer.last_run_millis
        forgets = rules.HasField("forget_older_than_millis")
        return ConsolidationSchedule(
            every=answer.every_millis * _MILLISECOND,
            filter=rules.filter,
            within=rules.within,
            similarity=rules.similarity,
            min_size=rules.min_size,
            forget_older_than=rules.forget_older_than_millis * _MILLISECOND if forgets else None,
            forget_weaker_than=rules.forget_weaker_than if forgets else None,
            last_run=datetime.fromtimestamp(ended / 1000, UTC) if ended else None,
            failure=answer.failure,
        )

    async def set_refractory(self, period: timedelta | None) -> None:
        """Sets how long a memory that fired in a spread does not fire again. None turns it off."""
        millis = period_millis("the period", period)
        request = engram_pb2.SetRefractoryPeriodRequest(refractory_millis=millis)
        await self._write(_SET_REFRACTORY, request)


def _rules(
    filter: Filter,
    within: str,
    similarity: float | None,
    min_size: int,
    older_than: timedelta | None,
    weaker_than: float | None,
) -> pb.ConsolidationRules:
    if older_than is not None and (not isinstance(older_than, timedelta) or older_than.days < 0):
        raise invalid(f"forget_older_than must be a timedelta of 0 or more, not {older_than!r:.80}")
    return pb.ConsolidationRules(
        filter=expression(filter),
        within=within,
        similarity=similarity,
        min_size=positive("min_size", min_size),
        forget_older_than_millis=None if older_than is None else older_than // _MILLISECOND,
        forget_weaker_than=weaker_than,
    )
