"""From the arguments of `connect` to a client."""

import os
import ssl
import time
import weakref
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import TypedDict

import grpc

from engram_graph._client import endpoints
from engram_graph._client.blocking import BlockingTransport, run
from engram_graph._client.client import Client, Rpc, Safety
from engram_graph._client.local import LocalNode
from engram_graph._client.transport import ChannelSettings, Transport
from engram_graph._proto import engram_pb2 as pb
from engram_graph.errors import InvalidError, invalid

Target = str | os.PathLike[str] | Sequence[str]

TIMEOUT_SECONDS = 10.0

_LIST_NODES = Rpc("Cluster/ListNodes", pb.ListNodesResponse, Safety.READ)


class ConnectOptions(TypedDict, total=False):
    token: str | None
    ca: str | os.PathLike[str] | None
    """PEM file of the authority that signed the nodes' certificates. It enables TLS."""
    cert: str | os.PathLike[str] | None
    key: str | os.PathLike[str] | None
    allow_plaintext_token: bool
    discover: bool
    """Also fail over to the addresses that the cluster's nodes advertise. Default: True."""
    create: bool
    """Create the database in a missing or empty directory. Default: True."""
    binary: str | os.PathLike[str] | None
    """The server of local mode."""


def check_keywords(given: object, known: type) -> None:
    """Python does not check the names of `**options`, and a misspelt one must not be ignored."""
    assert isinstance(given, dict)
    for name in given.keys() - known.__annotations__:
        raise TypeError(
            f"unexpected argument {name!r}; expected {', '.join(known.__annotations__)}"
        )


async def open_client(
    target: Target,
    options: ConnectOptions,
    timeout: float | None,
    transport_for: Callable[[ChannelSettings], Transport],
) -> Client:
    """Without a `timeout`, a directory may take as long to load as its size needs."""
    began = time.monotonic()
    check_keywords(options, ConnectOptions)
    place, metadata = _place_of(target), _authorization(options.get("token"))
    if isinstance(place, Path):
        binary = options.get("binary")
        local = LocalNode(place, os.fspath(binary) if binary else None)
        # gRPC would send the socket's path, which is not a valid authority.
        settings = ChannelSettings(None, (("grpc.default_authority", "localhost"),), metadata)
        client = Client(transport_for(settings), endpoints.Endpoints([local.address]), local)
        finalizer = weakref.finalize(client, _clean_up, client.transport, local, os.getpid())
        # The child ends with this process anyway, and other exit handlers may still write.
        finalizer.atexit = local.has_link
        client.command_options = {"local": os.fspath(local.directory)}
        may_use = None
    else:
        addresses, schemes = endpoints.parse(place)
        credentials = _credentials(schemes, options)
        is_exposed = metadata and not credentials and not options.get("allow_plaintext_token")
        remote = [address for address in addresses if not endpoints.is_loopback(address)]
        if is_exposed and remote:
            message = f"refusing to send the token to {remote[0]} without TLS"
            hint = "https:// or ca=FILE; allow_plaintext_token=True for a node with --insecure"
            raise InvalidError("PLAINTEXT_TOKEN", message, hint=hint)
        transport = transport_for(ChannelSettings(credentials, (), metadata))
        client = Client(transport, endpoints.Endpoints(addresses), None)
        client.command_options = _command_options(options, has_tls=credentials is not None)

        def may_use(address: str) -> bool:
            # The loopback address of a remote node would lead to this machine.
            return not remote if endpoints.is_loopback(address) else not is_exposed

    if (token := options.get("token")) is not None:
        client.token = checked_token(token)
    client.query_timeout = timeout or client.query_timeout
    try:
        if client.local is not None:
            await client.local.start(client.transport, options.get("create", True), timeout)
        left = TIMEOUT_SECONDS if timeout is None else timeout - (time.monotonic() - began)
        addresses = await _node_addresses(client, max(left, 0.001))
    except BaseException:
        await client.close()
        raise
    if may_use is not None and options.get("discover", True):
        client.endpoints.learn(filter(may_use, filter(endpoints.is_address, addresses)))
    return client


def _clean_up(transport: Transport, local: LocalNode, owner: int) -> None:
    """Runs when a client that was not closed is collected."""
    if os.getpid() == owner and isinstance(transport, BlockingTransport):
        run(transport.close())
    local.abandon()


async def _node_addresses(client: Client, timeout: float) -> list[str]:
    nodes = (await client.call(_LIST_NODES, pb.ListNodesRequest(), timeout)).nodes
    return [node.client_address for node in nodes]


def _place_of(target: Target) -> Path | Sequence[str]:
    if isinstance(target, os.PathLike):
        return Path(target)
    if not isinstance(target, str):
        return target
    parts = [part.strip() for part in target.split(",")]
    if "://" in target or all(map(endpoints.is_address, parts)):
        return parts
    if target in ("", ":memory:"):
        raise invalid(f"{target!r} is neither a directory nor an endpoint; data is always on disk")
    return Path(target)


def checked_token(token: str) -> str:
    token = token.strip().removeprefix("\ufeff")
    if not token or not token.isascii() or not token.isprintable():
        raise InvalidError("BAD_TOKEN", "the token is empty, or has characters that no token has")
    return token


def _authorization(token: str | None) -> tuple[tuple[str, str], ...] | None:
    return None if token is None else (("authorization", f"Bearer {checked_token(token)}"),)


def _credentials(schemes: set[str], options: ConnectOptions) -> grpc.ChannelCredentials | None:
    files = options.get("ca"), options.get("key"), options.get("cert")
    if "https" not in schemes and not any(files):
        return None
    if "http" in schemes:
        raise InvalidError(
            "BAD_ENDPOINT", "http:// contradicts https://, ca and cert", hint="https://"
        )
    if bool(files[1]) != bool(files[2]):
        raise invalid("cert and key must be given together")
    return grpc.ssl_channel_credentials(*(_pem(file) if file else None for file in files))


def _command_options(options: ConnectOptions, *, has_tls: bool) -> dict[str, str | bool]:
    """The binary has no built-in authorities, so without `ca` it gets those of the system."""
    ca = options.get("ca")
    if has_tls and not ca:
        # If the file is missing, the command fails and does not connect without TLS.
        paths = ssl.get_default_verify_paths()
        ca = paths.cafile or paths.openssl_cafile
    files = {"ca": ca, "cert": options.get("cert"), "key": options.get("key")}
    return {
        "allow-plaintext-token": bool(options.get("allow_plaintext_token")),
        **{name: str(Path(file).expanduser().absolute()) for name, file in files.items() if file},
    }


def _pem(file: str | os.PathLike[str]) -> bytes:
    data = Path(file).expanduser().read_bytes()
    if b"-----BEGIN " not in data:
        raise invalid(f"{file} is not a PEM file")
    return data
