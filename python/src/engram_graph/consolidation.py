"""The results of consolidation."""

from dataclasses import dataclass
from datetime import datetime, timedelta


@dataclass(slots=True)
class ConsolidatedGroup:
    """A semantic memory that a run created, or gave more episodes."""

    id: str
    created: bool
    episodes: list[str]
    """The episodes that this run added."""
    support: int
    """The number of all its episodes, forgotten ones included."""
    excerpt: str


@dataclass(slots=True)
class Consolidated:
    """What a consolidation did, or in a dry run would do."""

    groups: list[ConsolidatedGroup]
    forgotten: list[str]
    episodes: int
    """Memories that passed the filter and can be consolidated, or already are."""
    skipped: int
    summarized: int
    unused_summaries: list[str]
    across_scopes: list[str]
    """Semantic memories that a release before 0.5 made outside the scopes of their episodes."""


@dataclass(slots=True)
class ConsolidationSchedule:
    every: timedelta
    filter: str
    within: str
    similarity: float
    min_size: int
    forget_older_than: timedelta | None
    forget_weaker_than: float | None
    last_run: datetime | None
    """When the last run ended."""
    failure: str
    """Why the last run failed; empty if it did not."""
