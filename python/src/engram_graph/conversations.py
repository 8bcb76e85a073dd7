"""Messages, and versions of a fact."""

from dataclasses import dataclass, field
from datetime import date, datetime
from typing import Any, Literal

Time = str | datetime | date
"""RFC 3339, a date, a month or a year. A search also takes phrases such as "last week"."""
MessageOutcome = Literal["added", "changed", "unchanged", "skipped"]


@dataclass(slots=True)
class Message:
    """A stored turn of a conversation."""

    id: str
    session: str
    position: int
    time: datetime
    speaker: str
    role: str
    text: str
    labels: list[str] = field(default_factory=list)
    properties: dict[str, Any] = field(default_factory=dict)


@dataclass(slots=True)
class AddedMessage:
    id: str
    """Empty if the message was skipped, because it has no text or was forgotten."""
    outcome: MessageOutcome


@dataclass(slots=True)
class Version:
    """The place of a memory among the versions of a fact."""

    valid_from: datetime
    previous: str | None
    next: str | None
