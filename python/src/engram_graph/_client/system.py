"""What the client does differently on Unix and on Windows."""

import os
import select
import socket
import sys
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from urllib.parse import quote_from_bytes, unquote_to_bytes

# A program may have asked to be ended by SIGPIPE.
SEND_FLAGS: int = getattr(socket, "MSG_NOSIGNAL", 0)

if sys.platform == "win32":
    import _winapi
    import msvcrt

    BINARY = "engram.exe"
    # RocksDB lets nobody else open its LOCK here.
    STORE_FILE = "store/SYNCED"
    OWN_GROUP = _winapi.CREATE_NEW_PROCESS_GROUP
    SHORT_DIRECTORY = None
    # After "unix://", a drive would be taken for a host.
    _SCHEME = "unix:"

    def is_readable(pipe: int) -> bool:
        try:
            return bool(_winapi.PeekNamedPipe(msvcrt.get_osfhandle(pipe))[0])
        except BrokenPipeError:
            return True

    def watched_group(stack: ExitStack) -> int | None:
        """A process cannot join another's group here."""
        return None

    def poller(stream: socket.socket) -> Callable[[float], object]:
        return lambda millis: select.select([stream], [], [], millis / 1000)[0]

    def _unix_socket() -> socket.socket:
        raise OSError("Python has no Unix sockets on Windows")

else:
    import subprocess

    BINARY = "engram"
    # A file that lives as long as the database.
    STORE_FILE = "store/LOCK"
    OWN_GROUP = 0
    SHORT_DIRECTORY = "/tmp"
    _SCHEME = "unix://"

    def is_readable(pipe: int) -> bool:
        """Whether the pipe has data, or has ended."""
        poll = select.poll()
        poll.register(pipe, select.POLLIN)
        return bool(poll.poll(0))

    def watched_group(stack: ExitStack) -> int | None:
        """A new process group, which ends if this process does before `stack` is closed."""
        command = ["/bin/sh", "-c", "read _; kill 0"]
        watchdog = subprocess.Popen(command, stdin=subprocess.PIPE, process_group=0)
        stack.enter_context(watchdog)
        stack.callback(watchdog.kill)
        return watchdog.pid

    def poller(stream: socket.socket) -> Callable[[float], object]:
        """Returns a test of whether the socket has data, or has ended, within some milliseconds."""
        poll = select.poll()
        poll.register(stream, select.POLLIN)
        return poll.poll

    def _unix_socket() -> socket.socket:
        return socket.socket(socket.AF_UNIX)


def socket_address(path: Path) -> str:
    return _SCHEME + quote_from_bytes(os.fsencode(path.as_posix()))


def is_socket_address(address: str) -> bool:
    return address.startswith(_SCHEME) and "/" in address.removeprefix(_SCHEME)


def connect(address: str, timeout: float) -> socket.socket:
    with ExitStack() as stack:
        if is_socket_address(address):
            stream = stack.enter_context(_unix_socket())
            stream.settimeout(timeout)
            stream.connect(unquote_to_bytes(address.removeprefix(_SCHEME)))
        else:
            host, _, port = address.rpartition(":")
            target = (host.strip("[]"), int(port))
            stream = stack.enter_context(socket.create_connection(target, timeout))
            stream.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        stack.pop_all()
    return stream
