"""API keys and quotas."""

from dataclasses import dataclass, field
from datetime import datetime
from typing import Literal

Role = Literal["read", "write", "admin"]


@dataclass(slots=True)
class ApiKey:
    name: str
    role: str
    spaces: list[str]
    """Names of spaces, or prefixes that end in `*`."""
    rate: int | None
    """Calls per second on each node."""
    device_rate: int | None
    """Sync calls per second of each device on each node."""
    created_at: datetime
    expires_at: datetime | None
    revoked_at: datetime | None


@dataclass(slots=True)
class CreatedKey:
    key: ApiKey
    secret: str = field(repr=False)
    """The `token` for `connect`. The cluster keeps only its hash."""


@dataclass(slots=True)
class Quota:
    """The limits of a space together with its branches, and what they use."""

    memories: int | None
    bytes: int | None
    used_memories: int
    used_bytes: int | None
    """Measured only if bytes are limited."""
