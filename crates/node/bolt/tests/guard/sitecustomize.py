"""Keeps a client from connecting to other machines, or to a Neo4j on this one.

Clients and their tests fall back on localhost:7687, and some of the tests delete all that they
find. Python imports this module in every process that has its directory on PYTHONPATH.
"""

import sys

DEFAULT_PORT = 7687


def check(event, arguments):
    if event == "socket.getaddrinfo":
        address = arguments
    elif event == "socket.connect" and isinstance(arguments[1], tuple):
        address = arguments[1]
    else:
        return
    host, port, *_ = address
    if host not in ("127.0.0.1", "::1", "localhost") or str(port) == str(DEFAULT_PORT):
        raise PermissionError(f"tests must not connect to {host}:{port}")


sys.addaudithook(check)
