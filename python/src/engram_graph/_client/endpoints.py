"""The addresses of a cluster, and which one to try next."""

import ipaddress
import re
import threading
from collections.abc import Iterable, Sequence

from engram_graph.errors import InvalidError

_HOST_AND_PORT = r"(?P<host>[\w.-]+|\[[0-9a-fA-F:.]+\])(?::(?P<port>[0-9]{1,5}))?"
_ENDPOINT = re.compile(rf"(?:(?P<scheme>https?)://)?{_HOST_AND_PORT}/?", re.ASCII)


def is_address(text: str) -> bool:
    match = _ENDPOINT.fullmatch(text)
    return bool(match and match["port"] and 0 < int(match["port"]) < 65536)


def is_loopback(address: str) -> bool:
    host = address.rpartition(":")[0].strip("[]")
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host.lower() == "localhost"


def parse(endpoints: Sequence[str]) -> tuple[list[str], set[str]]:
    """Returns each endpoint as HOST:PORT, and the schemes that they name."""
    addresses, schemes = [], set()
    for text in endpoints:
        match = _ENDPOINT.fullmatch(text.strip())
        if match is None or not is_address(match[0]):
            hint = "http://HOST:PORT or https://HOST:PORT, such as http://127.0.0.1:7400"
            # What precedes an @ may be a password.
            shown = text.rpartition("@")[2]
            raise InvalidError("BAD_ENDPOINT", f"{shown!r} is not an endpoint", hint=hint)
        addresses.append(f"{match['host']}:{match['port']}")
        if match["scheme"]:
            schemes.add(match["scheme"])
    if not addresses:
        raise InvalidError("NO_ENDPOINT", "the list of endpoints is empty")
    return addresses, schemes


class Endpoints:
    """Stays with one node until it fails. Any node accepts any call."""

    def __init__(self, addresses: Iterable[str]) -> None:
        self._lock = threading.Lock()
        self.addresses = list(dict.fromkeys(addresses))
        self.current = self.addresses[0]

    def learn(self, addresses: Iterable[str]) -> None:
        with self._lock:
            self.addresses = list(dict.fromkeys([*self.addresses, *addresses]))

    def failed(self, address: str) -> None:
        with self._lock:
            # Concurrent calls that failed at the same node move on only once.
            if address == self.current:
                following = self.addresses.index(address) + 1
                self.current = self.addresses[following % len(self.addresses)]
