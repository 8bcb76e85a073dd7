"""What local mode does differently on Unix and on Windows."""

import os
import sys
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

else:
    import select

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


def socket_address(path: Path) -> str:
    return _SCHEME + quote_from_bytes(os.fsencode(path.as_posix()))


def is_socket_address(address: str) -> bool:
    return address.startswith(_SCHEME) and "/" in address.removeprefix(_SCHEME)
