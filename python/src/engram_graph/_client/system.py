"""What the client does differently on Unix and on Windows."""

import os
import sys
from contextlib import ExitStack
from pathlib import Path
from urllib.parse import quote_from_bytes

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

else:
    import select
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


def socket_address(path: Path) -> str:
    return _SCHEME + quote_from_bytes(os.fsencode(path.as_posix()))


def is_socket_address(address: str) -> bool:
    return address.startswith(_SCHEME) and "/" in address.removeprefix(_SCHEME)
