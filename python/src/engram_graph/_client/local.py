"""Local mode: `engram hold` as a child process, reached through the directory's socket.

The child ends when its standard input closes, so it cannot outlive this process. It ends at once
if another process already serves the directory; when that one goes, a new child takes over.
"""

import json
import os
import select
import shutil
import subprocess
import tempfile
import threading
import weakref
from importlib import metadata
from pathlib import Path
from urllib.parse import quote_from_bytes

from engram_graph import errors
from engram_graph._client.transport import Transport
from engram_graph.errors import EngramError

SOCKET_FILE = "engram.sock"
ADDRESS_BYTES_MAX = 103
_POLL_SECONDS = 0.002
_INSTALL = 'pip install "engram-graph[local]", or set ENGRAM_BINARY to the engram binary'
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
            if file.name == "engram":
                return str(file.locate())
    if found := shutil.which("engram"):
        return found
    raise errors.NotFoundError("NO_BINARY", "local mode needs the Engram server", hint=_INSTALL)


def no_binary(binary: str, error: OSError) -> EngramError:
    return errors.NotFoundError(
        "NO_BINARY", f"cannot run {binary}: {error.strerror}", hint=_INSTALL
    )


class _Child:
    def __init__(self, binary: str, directory: Path, create: bool) -> None:
        self._binary = binary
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
            )
        except OSError as error:
            self._log.close()
            raise no_binary(binary, error) from None

    def has_announced(self) -> bool | None:
        """None while it starts; False if it ended instead."""
        assert self.process.stdout is not None
        poll = select.poll()
        poll.register(self.process.stdout, select.POLLIN)
        return self.process.stdout.readline() == b"ready\n" if poll.poll(0) else None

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

    def release(self) -> None:
        assert self.process.stdin is not None
        self.process.stdin.close()

    def reap(self) -> None:
        assert self.process.stdout is not None
        self.release()
        self.process.wait()
        self.process.stdout.close()
        self._log.close()


class LocalNode:
    def __init__(self, directory: Path, binary: str | None) -> None:
        self.directory = directory.expanduser().absolute()
        binary = binary or find_binary()
        # The working directory may change before a new child has to take over.
        self.binary = os.path.abspath(binary) if os.sep in binary else binary
        self._lock = threading.Lock()
        self._owner = os.getpid()
        self._child: _Child | None = None
        self._link_directory: str | None = None
        self.address = "unix://" + quote_from_bytes(os.fsencode(self._socket_path()))
        _NODES.add(self)

    @property
    def has_link(self) -> bool:
        """The directory's path is too long for a socket, so a temporary link leads to it."""
        return self._link_directory is not None

    def _socket_path(self) -> Path:
        path = self.directory / SOCKET_FILE
        if len(os.fsencode(path)) <= ADDRESS_BYTES_MAX:
            return path
        is_short = len(os.fsencode(tempfile.gettempdir())) <= ADDRESS_BYTES_MAX // 2
        self._link_directory = tempfile.mkdtemp(prefix="engram-", dir=None if is_short else "/tmp")
        link = Path(self._link_directory, "d")
        link.symlink_to(self.directory)
        return link / SOCKET_FILE

    async def start(self, transport: Transport, create: bool) -> None:
        self._child = child = _Child(self.binary, self.directory, create)
        while (is_ready := child.has_announced()) is None:
            await transport.sleep(_POLL_SECONDS)
        if not is_ready:
            raise child.failure()

    def revive(self) -> None:
        """Starts a new child unless one runs. Raises the error of one that could not start."""
        with self._lock:
            ended = self._child
            if ended is None or ended.process.poll() is None:
                return
            failure = ended.failure() if ended.process.returncode > 0 else None
            self._child = _Child(self.binary, self.directory, create=False)
            ended.reap()
            if failure is not None:
                raise failure

    async def stop(self, transport: Transport) -> None:
        """Waits until the directory is released, without blocking an event loop."""
        with self._lock:
            child, self._child = self._child, None
        if child is not None:
            child.release()
            while child.process.poll() is None:
                await transport.sleep(_POLL_SECONDS)
            child.reap()
        self.abandon()

    def abandon(self) -> None:
        """Tells the child to end, and does not wait."""
        if self._child is not None:
            self._child.release()
        if self._link_directory is not None and os.getpid() == self._owner:
            shutil.rmtree(self._link_directory, ignore_errors=True)


_NODES: weakref.WeakSet[LocalNode] = weakref.WeakSet()


def _release_inherited_pipes() -> None:
    for node in _NODES:
        node.abandon()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_release_inherited_pipes)
