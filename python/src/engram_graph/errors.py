"""Exceptions. Each says whether a failed write was applied."""

from enum import StrEnum
from typing import Any

from engram_graph.types import BulkReport, MergeReport


class Outcome(StrEnum):
    """Whether a failed write happened. It is NOT_APPLIED for every read."""

    NOT_APPLIED = "not applied"
    APPLIED = "applied"
    PARTIAL = "partly applied"
    """Some changes of a bulk write or a merge were stored, and the error says which."""
    UNKNOWN = "unknown"
    """It may have happened, or may yet happen. A new call may apply it a second time."""


class EngramError(Exception):
    """A failed call. Branch on the class or on `code`, not on the message."""

    def __init__(
        self,
        code: str,
        message: str,
        *,
        outcome: Outcome = Outcome.NOT_APPLIED,
        retryable: bool = False,
        hint: str = "",
        retry_after: float = 0.0,
    ) -> None:
        super().__init__(code, message)
        self.code = code
        """A stable name, such as WRONG_DIMENSION."""
        self.message = message
        self.outcome = outcome
        self.retryable = retryable
        """The same call may succeed later. The client has already retried until its timeout."""
        self.hint = hint
        """The step to try next; may be empty."""
        self.retry_after = retry_after
        """Seconds to wait before repeating the call; 0 if the node names no time."""

    def __str__(self) -> str:
        text = f"{self.message} ({self.code})"
        if self.outcome is Outcome.UNKNOWN:
            text += "; it is unknown whether the change was applied"
        return f"{text}; try: {self.hint}" if self.hint else text


class InvalidError(EngramError, ValueError):
    """The request is wrong; repeating it cannot help."""


class CursorExpiredError(InvalidError):
    """The point is outside the history that the space keeps, or belongs to another history."""

    cursor = ""
    """In a watch, the last point that it had reached."""


class NotFoundError(EngramError):
    """The space, memory or database does not exist."""


class AlreadyExistsError(EngramError):
    """The name is taken."""


class ConflictError(EngramError):
    """The state is not what the request expected, for example another version."""


class TransactionConflictError(ConflictError):
    """A transaction lost to another one, or has expired. Nothing was applied: run it again."""


class ExhaustedError(EngramError):
    """A limit was reached, or the node is too busy."""


class UnauthenticatedError(EngramError):
    """The token or key is missing, unknown, expired or revoked."""


class PermissionDeniedError(EngramError):
    """The role or the spaces of the token or key do not allow the call."""


class UnavailableError(EngramError):
    """No node could serve the call."""


class DeadlineExceededError(UnavailableError):
    """No answer came in time."""


class UnsupportedError(EngramError):
    """The server is too old for the call."""


class InternalError(EngramError):
    """A defect of the server, or damaged data."""


class RejectedError(EngramError):
    """A bulk write stored all of its items except those in `report.rejected`."""

    def __init__(self, report: BulkReport) -> None:
        first, stored = report.rejected[0], report.memories + report.edges
        super().__init__(
            "ITEMS_REJECTED",
            f"{len(report.rejected)} items were rejected and {stored} were stored; "
            f"item {first.position}: {first.reason}",
            outcome=Outcome.PARTIAL if stored else Outcome.NOT_APPLIED,
            hint="correct the items in this exception's `report.rejected`, and send only those",
        )
        self.report = report

    def __reduce__(self) -> tuple[Any, ...]:
        return type(self), (self.report,)


class MergeError(ConflictError):
    """A merge has open conflicts, or more conflicts than it allows. `report` lists them."""

    def __init__(self, report: MergeReport, outcome: Outcome) -> None:
        if report.state == "blocked":
            code, hint = "MERGE_BLOCKED", "a greater `max_conflicts`"
            message = f"{report.conflict_count} memories are in conflict, which blocks the merge"
        else:
            code, hint = "MERGE_CONFLICTS", "`prefer`, `rules` or `resolutions`"
            message = f"{report.open_conflict_count} memories have open conflicts"
        super().__init__(code, message, outcome=outcome, hint=hint)
        self.report = report

    def __reduce__(self) -> tuple[Any, ...]:
        return type(self), (self.report, self.outcome)


def invalid(message: str) -> InvalidError:
    """Returns the error for an argument that the client refuses itself."""
    return InvalidError("INVALID_ARGUMENT", message)
