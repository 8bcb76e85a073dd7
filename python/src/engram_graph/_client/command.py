"""Runs a command of the `engram` binary, for the protocols that only it implements.

Options are passed as `--name=value` and operands after `--`, so no text is read as a flag. A token
travels in the environment. On Unix, the command ends with this process, even after `kill -9`.
"""

import contextlib
import json
import math
import os
import subprocess
import tempfile
from collections.abc import AsyncGenerator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import IO, Any

from engram_graph import errors
from engram_graph._client import system
from engram_graph._client.client import Client
from engram_graph._client.local import find_binary, no_binary
from engram_graph._client.transport import closed
from engram_graph.errors import EngramError, Outcome, invalid

DURATION_SECONDS_MAX = 86_400
_POLL_FIRST_SECONDS = 0.001
_POLL_MAX_SECONDS = 0.05
# The rest of the client does not read these either.
_IGNORED_VARIABLES = {
    f"ENGRAM_{name}"
    for name in (
        *("ENDPOINT", "LOCAL", "DEADLINE", "OUTPUT", "CA", "CERT", "KEY"),
        *("TOKEN", "CLIENT_TOKEN_FILE", "ALLOW_PLAINTEXT_TOKEN"),
    )
}
_EXIT_NEGATIVE, _EXIT_USAGE, _EXIT_UNAVAILABLE = 1, 2, 3
_CODES: dict[type[EngramError], str] = {
    errors.NotFoundError: "UNKNOWN_SPACE UNKNOWN_DEVICE NO_DATABASE FILE_NOT_FOUND CLONE_NOT_FOUND",
    errors.AlreadyExistsError: "SPACE_EXISTS HASH_COLLISION",
    errors.ConflictError: "NOT_REGISTERED ALREADY_REGISTERED SYNC_MODEL_MISMATCH SYNC_ROLE_CONFLICT"
    " INCOMPLETE_DOCUMENT"
    " NO_HISTORY UNKNOWN_EMBEDDER NOT_POSSIBLE ANOTHER_CHANGE REFUSED",
    errors.ExhaustedError: "TOO_MANY_DEVICES LIMIT_REACHED MEMORY_FULL OVERLOADED TOO_MANY_REQUESTS"
    " DISK_FULL"
    " RATE_LIMITED QUOTA_EXCEEDED",
    errors.UnauthenticatedError: "TOKEN_REQUIRED TOKEN_UNKNOWN KEY_EXPIRED KEY_REVOKED",
    errors.PermissionDeniedError: "DEVICE_RETIRED ROLE_TOO_LOW SPACE_FORBIDDEN CLUSTER_FORBIDDEN",
    errors.DeadlineExceededError: "DEADLINE_EXCEEDED OUTCOME_UNKNOWN",
    errors.UnsupportedError: "UNIMPLEMENTED",
    errors.InternalError: "INTERNAL PROTOCOL DISK_FAILED",
}
_CLASSES = {code: kind for kind, codes in _CODES.items() for code in codes.split()}

Options = Mapping[str, str | os.PathLike[str] | bool | None]
"""True is a flag without a value. False and None are left out."""


def duration(seconds: float) -> str:
    if not 0 < seconds <= DURATION_SECONDS_MAX:
        raise invalid(f"expected a positive number of seconds up to a day, not {seconds!r}")
    return f"{math.ceil(seconds * 1000)}ms"


def deadline_of(timeout: float) -> str:
    return duration(min(timeout, DURATION_SECONDS_MAX))


def error_of(printed: Mapping[str, Any], may_pass: bool) -> EngramError:
    """The command prints a code but no class, so an unlisted code is judged by `may_pass`."""
    code = printed["code"]
    kind = _CLASSES.get(code, errors.UnavailableError if may_pass else errors.InvalidError)
    return kind(
        code,
        printed["message"].removesuffix(f" ({code})"),
        outcome=Outcome(printed["outcome"] or Outcome.NOT_APPLIED),
        retryable=may_pass and kind is not errors.InternalError,
        hint=printed["next"],
    )


@dataclass(frozen=True)
class Command:
    client: Client
    name: Sequence[str]
    operands: Sequence[str | os.PathLike[str]] = ()
    options: Options = field(default_factory=dict)
    repeated: Sequence[Options] = ()
    """Further options, whose names may repeat."""
    token: str | None = field(default=None, repr=False)

    async def answer(self) -> Any:
        """Waits for the end, and returns what the command has printed."""
        async with contextlib.aclosing(self.lines()) as lines:
            return json.loads(b"".join([line async for line in lines]))

    async def lines(self) -> AsyncGenerator[bytes, None]:
        """Yields the lines of the output as they come. Closing it ends the command."""
        self._check_open()
        with contextlib.ExitStack() as stack:
            log = stack.enter_context(tempfile.TemporaryFile())
            process = self._start(stack, log)
            rest, has_answered = b"", False
            while chunk := await self._read(process):
                *lines, rest = (rest + chunk).split(b"\n")
                has_answered = True
                for line in lines:
                    yield line
            # A negative result, such as an open conflict, comes with an answer.
            if process.wait() not in ((0, _EXIT_NEGATIVE) if has_answered else (0,)):
                raise self._failure(process.returncode, log)

    def _check_open(self) -> None:
        self.client.address()
        if self.client.is_closed:
            raise closed()

    def _words(self) -> list[str]:
        words = [self.client.local.binary if self.client.local else find_binary(), *self.name]
        for options in ({"output": "json"}, self.options, *self.repeated):
            for name, value in options.items():
                if value is True:
                    words.append(f"--{name}")
                elif value is not None and value is not False:
                    words.append(f"--{name}={os.fspath(value)}")
        return [*words, "--", *(os.fspath(operand) for operand in self.operands)]

    def _start(self, stack: contextlib.ExitStack, log: IO[bytes]) -> subprocess.Popen[bytes]:
        words = self._words()
        environment = {k: v for k, v in os.environ.items() if k not in _IGNORED_VARIABLES}
        if self.token is not None:
            environment["ENGRAM_TOKEN"] = self.token
        group = system.watched_group(stack)
        try:
            process = subprocess.Popen(
                words,
                bufsize=0,
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=log,
                env=environment,
                process_group=group,
            )
        except ValueError:
            raise invalid("an argument has a null character, or is not valid Unicode") from None
        except OSError as error:
            raise no_binary(words[0], error) from None
        stack.enter_context(process)
        # Every command may stop anywhere.
        stack.callback(process.kill)
        return process

    async def _read(self, process: subprocess.Popen[bytes]) -> bytes:
        """Empty at the end."""
        assert process.stdout is not None
        pause = _POLL_FIRST_SECONDS
        while True:
            self._check_open()
            if system.is_readable(process.stdout.fileno()):
                return os.read(process.stdout.fileno(), 1 << 16)
            await self.client.transport.sleep(pause)
            pause = min(pause * 1.5, _POLL_MAX_SECONDS)

    def _failure(self, status: int, log: IO[bytes]) -> EngramError:
        log.seek(0)
        text = log.read().decode(errors="replace").strip()
        with contextlib.suppress(ValueError, LookupError, TypeError):
            printed = json.loads(text.rpartition("\n")[2])["error"]
            return error_of(printed, may_pass=status == _EXIT_UNAVAILABLE)
        message = f"engram {' '.join(self.name)} ended with status {status}: {text[-500:]}"
        if status == _EXIT_USAGE:
            return errors.InvalidError("USAGE", message)
        return errors.UnavailableError("COMMAND_FAILED", message, outcome=Outcome.UNKNOWN)
