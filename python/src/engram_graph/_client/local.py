"""Local mode: `engram hold` as a child process, reached through the directory's socket.

The child ends when its standard input closes, so it cannot outlive this process. It ends at once
if another process already serves the directory; when that one goes, a new child takes over.

A child whose database has been deleted or replaced is killed. It would acknowledge writes to deleted
files, and in an orderly stop it would change whatever is at that path now.
"""

import atexit
import contextlib
import json
import math
import os
import shutil
import subprocess
import tempfile
import threading
import time
import weakref
from importlib import metadata
from pathlib import Path

from engram_graph import errors
from engram_graph._client import system
from engram_graph._client.transport import Transport
from engram_graph.errors import EngramError

SOCKET_FILE = "engram.sock"
ADDRESS_BYTES_MAX = 103
_MARK_FILES = {"log-marks", "log-marks.staging"}
_POLL_SECONDS = 0.002
_INSTALL = (
    "install the wheel engram-graph-server that `make dist` builds in a checkout, "
    "put engram on the path, or set ENGRAM_BINARY to it"
)
_ERROR_CLASSES: dict[str, type[EngramError]] = {
    "NO_DATABASE": errors.NotFoundError,
    "NOT_A_DATABASE": errors.InvalidError,
    "PART_OF_CLUSTER": errors.InvalidError,
    "USAGE": errors.InvalidError,
}
_HINTS = {
    "NO_DATABASE": "check the path, or connect with create=True",
    "NOT_A_DATABASE": "a new or empty directory",
    "PART_OF_CLUSTER": "start its node, or connect to another node of the cluster",
    "DIRECTORY_BUSY": "stop the other process",
}


def find_binary() -> str:
    if named := os.environ.get("ENGRAM_BINARY"):
        return named
    for package in metadata.distributions(name="engram-graph-server"):
        for file in package.files or ():
            if file.name == system.BINARY:
                return str(file.locate())
    if found := shutil.which("engram"):
        return found
    raise errors.NotFoundError("NO_BINARY", "local mode needs the Engram server", hint=_INSTALL)


def no_binary(binary: str, error: OSError) -> EngramError:
    return errors.NotFoundError(
        "NO_BINARY", f"cannot run {binary}: {error.strerror}", hint=_INSTALL
    )


class _Store:
    """Tells the database that was opened from any later one at the same path."""

    def __init__(self, directory: Path) -> None:
        self._path = os.fspath(directory / system.STORE_FILE)
        descriptor = os.open(self._path, os.O_RDONLY)
        # While the file is open, no other gets its inode.
        weakref.finalize(self, os.close, descriptor).atexit = False
        self._identity = os.fstat(descriptor)

    def is_gone(self) -> bool:
        try:
            return not os.path.samestat(self._identity, os.stat(self._path))
        except OSError as error:
            return isinstance(error, FileNotFoundError | NotADirectoryError)


class _Child:
    def __init__(
        self, binary: str, directory: Path, create: bool, store: _Store | None = None
    ) -> None:
        self._binary = binary
        self._directory = directory
        self.store = store
        self.is_abandoned = False
        self._log = tempfile.TemporaryFile()  # noqa: SIM115 (closed by `reap`)
        command = [binary, "hold", *(["--create"] if create else []), str(directory)]
        try:
            # In a session of its own, Ctrl-C in a notebook or a shell does not reach it.
            self.process = subprocess.Popen(
                command,
                bufsize=0,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=self._log,
                start_new_session=True,
                creationflags=system.OWN_GROUP,
            )
        except OSError as error:
            self._log.close()
            raise no_binary(binary, error) from None
        _CHILDREN.add(self)

    def has_announced(self) -> bool | None:
        """None while it starts; False if it ended instead."""
        assert self.process.stdout is not None
        if not system.is_readable(self.process.stdout.fileno()):
            return None
        return self.process.stdout.readline() == b"ready\n"

    def failure(self) -> EngramError:
        self._log.seek(0)
        log = self._log.read().decode(errors="replace").strip()
        try:
            error = json.loads(log.rpartition("\n")[2])["error"]
            code, message, hint = error["code"], error["message"], error["next"]
        except (ValueError, LookupError, TypeError):
            message = (
                f"{self._binary} did not start as an Engram server (0.2 or later): {log[-500:]}"
            )
            return errors.UnavailableError("NO_BINARY", message, hint=_INSTALL)
        error_class = _ERROR_CLASSES.get(code, errors.UnavailableError)
        return error_class(code, message, hint=_HINTS.get(code, hint))

    def kill_if_orphaned(self) -> None:
        if self.store is None or not self.store.is_gone() or self.process.poll() is not None:
            return
        self.process.kill()
        self.process.wait()
        # A node saves these a second after a write, and makes the directory again to do so.
        # With them in it, the directory would be neither empty nor a database.
        with contextlib.suppress(OSError):
            if (names := set(os.listdir(self._directory))) <= _MARK_FILES:
                for name in names:
                    (self._directory / name).unlink()

    def release(self) -> None:
        assert self.process.stdin is not None
        self.process.stdin.close()

    def reap(self) -> None:
        assert self.process.stdout is not None
        self.release()
        self.process.wait()
        self.process.stdout.close()
        self._log.close()
        _CHILDREN.discard(self)


class LocalNode:
    def __init__(self, directory: Path, binary: str | None) -> None:
        self.directory = directory.expanduser().absolute()
        binary = binary or find_binary()
        # The working directory may change before a new child has to take over.
        self.binary = os.path.abspath(binary) if os.sep in binary else binary
        self._lock = threading.Lock()
        self._owner = os.getpid()
        self._child: _Child | None = None
        self._store: _Store | None = None
        self._link_directory: str | None = None
        self.address = system.socket_address(self._socket_path())

    @property
    def has_link(self) -> bool:
        """The directory's path is too long for a socket, so a temporary link leads to it."""
        return self._link_directory is not None

    def _socket_path(self) -> Path:
        path = self.directory / SOCKET_FILE
        if len(os.fsencode(path)) <= ADDRESS_BYTES_MAX:
            return path
        is_short = len(os.fsencode(tempfile.gettempdir())) <= ADDRESS_BYTES_MAX // 2
        parent = None if is_short else system.SHORT_DIRECTORY
        self._link_directory = tempfile.mkdtemp(prefix="engram-", dir=parent)
        link = Path(self._link_directory, "d")
        link.symlink_to(self.directory)
        return link / SOCKET_FILE

    async def start(self, transport: Transport, create: bool, timeout: float | None) -> None:
        deadline = time.monotonic() + (timeout or math.inf)
        _end_orphans()
        self._child = child = _Child(self.binary, self.directory, create)
        try:
            while (is_ready := child.has_announced()) is None:
                if time.monotonic() > deadline:
                    raise errors.DeadlineExceededError(
                        "DEADLINE_EXCEEDED",
                        f"{self.directory} did not open within {timeout:g} s: it is slow to load, "
                        "or another process holds it and does not serve it",
                        retryable=True,
                        hint="a longer timeout, or stop the other process",
                    )
                await transport.sleep(_POLL_SECONDS)
        except BaseException:
            # An orderly stop would wait for the store to open.
            child.process.kill()
            raise
        if not is_ready:
            raise child.failure()
        try:
            self._store = child.store = _Store(self.directory)
        except FileNotFoundError:
            child.process.kill()
            raise self._gone() from None

    def check(self) -> None:
        """Raises an error unless the path still leads to the database that was opened."""
        if self._store is not None and self._store.is_gone():
            _end_orphans()
            raise self._gone()

    def _gone(self) -> EngramError:
        message = f"the database in {self.directory} was deleted, moved or replaced while open"
        return errors.InvalidError("DIRECTORY_GONE", message, hint="connect again")

    def revive(self) -> None:
        """Starts a new child unless one runs. Raises the error of one that could not start."""
        self.check()
        with self._lock:
            ended = self._child
            if ended is None or ended.process.poll() is None:
                return
            failure = ended.failure() if ended.process.returncode > 0 else None
            self._child = _Child(self.binary, self.directory, create=False, store=self._store)
            ended.reap()
            if failure is not None:
                raise failure

    async def stop(self, transport: Transport) -> None:
        """Waits until the directory is released, without blocking an event loop."""
        with self._lock:
            child, self._child, self._store = self._child, None, None
        if child is not None:
            child.kill_if_orphaned()
            child.release()
            while child.process.poll() is None:
                await transport.sleep(_POLL_SECONDS)
                child.kill_if_orphaned()
            child.reap()
        self.abandon()

    def abandon(self) -> None:
        """Tells the child to end, and does not wait."""
        if os.getpid() != self._owner:
            return
        if (child := self._child) is not None:
            child.kill_if_orphaned()
            child.release()
            child.is_abandoned = True
        if self._link_directory is not None:
            shutil.rmtree(self._link_directory, ignore_errors=True)


# Also the children of collected connections, which may still be stopping.
_CHILDREN: set[_Child] = set()


def _end_orphans() -> None:
    for child in _CHILDREN.copy():
        child.kill_if_orphaned()
        if child.is_abandoned and child.process.poll() is not None:
            child.reap()


def _release_inherited_pipes() -> None:
    while _CHILDREN:
        _CHILDREN.pop().release()


atexit.register(_end_orphans)
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_release_inherited_pipes)
