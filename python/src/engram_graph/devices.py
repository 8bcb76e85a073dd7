"""The values of device sync."""

from dataclasses import dataclass, field

from engram_graph.errors import EngramError
from engram_graph.types import Edge, Memory


@dataclass(slots=True)
class Device:
    """A device as its cluster knows it."""

    id: str
    name: str
    filter: str | None
    registered_millis: int
    seen_millis: int
    """When its last sync began."""
    retired_millis: int | None


@dataclass(slots=True)
class SyncStatus:
    """A device's registration and its unsynced work."""

    device: str
    name: str
    remote_space: str
    endpoint: str | None
    filter: str | None
    pending_memories: int
    pending_edges: int
    """Operations, of which one association can have several."""
    conflicts: int
    pushed_millis: int | None
    """When a push last finished."""
    pulled_millis: int | None


@dataclass(slots=True)
class SyncReport:
    """What a sync did."""

    pushed_memories: int
    pushed_edges: int
    stale: int
    """Versions that the cluster rejected, because it has a later one."""
    pulled_memories: int
    pulled_edges: int
    merged: int
    """Concurrent versions whose changes combined."""
    resolved: int
    """Conflicts that the device's rules decided."""
    conflicts: int
    """Conflicts that are open now."""
    has_new_identity: bool
    """The directory was copied or restored, and now syncs as a new device."""
    duplicates: list[str] = field(default_factory=list)
    """Describes the pairs that break a unique constraint now."""


@dataclass(slots=True)
class SyncRetry:
    """A sync failed for a cause that may pass, and is tried again after `seconds`."""

    error: EngramError
    seconds: float


@dataclass(slots=True)
class ConflictSide:
    memory: Memory | None
    """Without its embedding. None if it was forgotten."""
    device: str | None
    """The id of the device that wrote it. None: it was written on the cluster."""
    millis: int
    edge: Edge | None = None
    """In a conflict over an association, instead of `memory`. None if it was removed."""


@dataclass(slots=True)
class SyncConflict:
    """Two versions of a memory or an association that do not combine. The device's is `ours`."""

    id: str
    fields: list[str]
    ours: ConflictSide
    theirs: ConflictSide
