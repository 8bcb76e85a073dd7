"""Turns a gRPC status into an exception."""

from contextlib import suppress
from typing import Any

from google.protobuf.message import DecodeError
from grpc import StatusCode

from engram_graph import errors
from engram_graph._proto import engram_pb2 as pb
from engram_graph._proto.envelopes_pb2 import Status
from engram_graph.errors import EngramError, Outcome

_CLASSES: dict[StatusCode, type[EngramError]] = {
    StatusCode.INVALID_ARGUMENT: errors.InvalidError,
    StatusCode.OUT_OF_RANGE: errors.InvalidError,
    StatusCode.NOT_FOUND: errors.NotFoundError,
    StatusCode.ALREADY_EXISTS: errors.AlreadyExistsError,
    StatusCode.FAILED_PRECONDITION: errors.ConflictError,
    StatusCode.ABORTED: errors.ConflictError,
    StatusCode.RESOURCE_EXHAUSTED: errors.ExhaustedError,
    StatusCode.UNAUTHENTICATED: errors.UnauthenticatedError,
    StatusCode.PERMISSION_DENIED: errors.PermissionDeniedError,
    StatusCode.UNAVAILABLE: errors.UnavailableError,
    StatusCode.CANCELLED: errors.UnavailableError,
    StatusCode.DEADLINE_EXCEEDED: errors.DeadlineExceededError,
    StatusCode.UNIMPLEMENTED: errors.UnsupportedError,
}
_OUTCOMES = {
    pb.ErrorDetail.OUTCOME_NOT_APPLIED: Outcome.NOT_APPLIED,
    pb.ErrorDetail.OUTCOME_APPLIED: Outcome.APPLIED,
}
# Without an ErrorDetail, these come from a broken connection or from a proxy that gave up.
_BROKEN = {
    StatusCode.UNAVAILABLE,
    StatusCode.UNKNOWN,
    StatusCode.CANCELLED,
    StatusCode.INTERNAL,
    StatusCode.ABORTED,
    StatusCode.RESOURCE_EXHAUSTED,
}
# gRPC says only in words that it had no connection. Any other wording gives the outcome unknown.
_NEVER_SENT = ("failed to connect to all addresses", "DNS resolution failed", "errors resolving")
_UNTRUSTED = "ca= with the ca.crt of this cluster, and an address that the node's certificate names"
# Failures of TLS that last until a setting or a certificate changes, and the next step for each.
_TLS_FAILURES = {
    "CERTIFICATE_VERIFY_FAILED": _UNTRUSTED,
    "Hostname Verification Check failed": _UNTRUSTED,
    "is not in peer certificate": _UNTRUSTED,
    "WRONG_VERSION_NUMBER": "the node does not use TLS: connect without ca=",
}


class AttemptFailed(Exception):
    """One attempt at one node has failed."""

    def __init__(
        self, error: EngramError, *, is_connection: bool = False, leader_hint: str = ""
    ) -> None:
        self.error = error
        self.is_connection = is_connection
        self.leader_hint = leader_hint


def timed_out(address: str) -> AttemptFailed:
    error = errors.DeadlineExceededError(
        "DEADLINE_EXCEEDED",
        f"{address} gave no answer in time",
        outcome=Outcome.UNKNOWN,
        retryable=True,
        hint="a longer timeout, or engram cluster health",
    )
    return AttemptFailed(error, is_connection=True)


def broken(address: str, cause: str, *, was_sent: bool = True) -> AttemptFailed:
    error = errors.UnavailableError(
        "CONNECTION" if was_sent or "refused" not in cause else "CONNECTION_REFUSED",
        f"{address}: {cause}",
        outcome=Outcome.UNKNOWN if was_sent else Outcome.NOT_APPLIED,
        retryable=True,
        hint="check the address, the TLS settings and that the node runs",
    )
    return AttemptFailed(error, is_connection=True)


def protocol_error(message: str) -> EngramError:
    return errors.InternalError("PROTOCOL", message, outcome=Outcome.UNKNOWN)


def failure_of(status: Any, address: str) -> AttemptFailed:
    """`status` is the RpcError of a blocking or an asyncio call."""
    trailers = status.trailing_metadata() or ()
    details = next((value for key, value in trailers if key == "grpc-status-details-bin"), b"")
    return _failure(status.code(), status.details() or "", details, address)


def failure_in(frame: bytes, address: str) -> AttemptFailed:
    failure = pb.CallFailure.FromString(frame)
    code = next((it for it in StatusCode if it.value[0] == failure.code), StatusCode.UNKNOWN)
    return _failure(code, failure.message, failure.details, address)


def _failure(code: StatusCode, message: str, details: bytes, address: str) -> AttemptFailed:
    error_class = _CLASSES.get(code, errors.InternalError)
    if detail := _detail_of(details):
        outcome = _OUTCOMES.get(detail.outcome, Outcome.UNKNOWN)
        if detail.code in ("CURSOR_EXPIRED", "CURSOR_DIVERGED"):
            error_class = errors.CursorExpiredError
        elif detail.code in ("TRANSACTION_CONFLICT", "UNKNOWN_TRANSACTION"):
            error_class = errors.TransactionConflictError
        elif detail.code == "DIRECTORY_GONE" and not detail.retryable:
            error_class = errors.InvalidError
        error = error_class(
            detail.code,
            message,
            outcome=outcome,
            retryable=detail.retryable,
            hint=detail.hint,
            retry_after=detail.retry_after_millis / 1000,
        )
        return AttemptFailed(error, leader_hint=detail.leader_hint)
    # On a busy node the transport may notice the deadline first, and it cancels the call.
    has_expired = code is StatusCode.CANCELLED and message == "Timeout expired"
    if code is StatusCode.DEADLINE_EXCEEDED or has_expired:
        return timed_out(address)
    if code in _BROKEN:
        never_sent = code is StatusCode.UNAVAILABLE and message.startswith(_NEVER_SENT)
        hints = (hint for words, hint in _TLS_FAILURES.items() if words in message)
        if never_sent and (hint := next(hints, "")):
            cause = f"no TLS connection to {address}: {message}"
            return AttemptFailed(errors.UnavailableError("TLS_FAILED", cause, hint=hint))
        return broken(address, message, was_sent=not never_sent)
    name = "MESSAGE_TOO_LARGE" if code is StatusCode.OUT_OF_RANGE else code.name
    return AttemptFailed(error_class(name, message or f"{address} answered {code.name}"))


def _detail_of(status: bytes) -> pb.ErrorDetail | None:
    with suppress(DecodeError):
        for detail in Status.FromString(status).details:
            if detail.type_url.endswith("/engram.v1.ErrorDetail"):
                return pb.ErrorDetail.FromString(detail.value)
    return None
