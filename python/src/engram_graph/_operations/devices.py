"""Device sync. The `engram` binary runs the protocol; only the list of devices is a call."""

import contextlib
import dataclasses
import json
import os
import tempfile
from collections.abc import AsyncGenerator, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, TypeVar

from engram_graph._client import blocks, endpoints
from engram_graph._client.client import Client, Rpc, Safety
from engram_graph._client.command import Command, Options, deadline_of, duration, error_of
from engram_graph._client.opening import checked_token
from engram_graph._convert import positive, text_of, texts, time_of
from engram_graph._operations.base import SpaceBase
from engram_graph._proto import sync_pb2 as api
from engram_graph.devices import (
    ConflictSide,
    Device,
    SyncConflict,
    SyncReport,
    SyncRetry,
    SyncStatus,
)
from engram_graph.errors import InvalidError, invalid
from engram_graph.filters import expression
from engram_graph.types import Edge, Filter, Memory, MergeChoice

T = TypeVar("T", SyncReport, SyncStatus, Memory, Edge)
File = str | os.PathLike[str] | None

IDS_PER_COMMAND = 200
"""Keeps a command line below the system's limit."""

_LIST = Rpc("Sync/ListDevices", api.ListDevicesResponse, Safety.READ)
_RETIRE = Rpc("Sync/RetireDevice", api.RetireDeviceResponse, Safety.REPEATABLE)
_RULE_CHOICES = {
    "ours": "ours",
    "theirs": "theirs",
    "newer": "prefer-newer",
    "longer": "prefer-longer",
}
_SIDES = ("ours", "theirs", "newer")


class AsyncDeviceSync:
    """The sync of one space of a directory. The timeout applies to each page of a transfer."""

    def __init__(self, client: Client, space: str, timeout: float, token: str | None) -> None:
        if client.local is None:
            message = "a device is a directory, and this connection is to a cluster"
            raise InvalidError("NOT_LOCAL", message, hint='connect("./directory")')
        self._client, self._space, self._token = client, space, token
        self._options: Options = {"local": client.local.directory, "deadline": deadline_of(timeout)}

    async def register(
        self,
        endpoint: str | Sequence[str],
        *,
        name: str,
        remote: str | None = None,
        filter: Filter = None,
        rules: Mapping[str, MergeChoice] | None = None,
        prefer: MergeChoice | None = None,
        token_file: File = None,
        ca: File = None,
        cert: File = None,
        key: File = None,
        allow_plaintext_token: bool = False,
    ) -> SyncStatus:
        """Makes the space a device of a cluster's space, and creates it if it is missing.

        `rules` (by field) and then `prefer` decide conflicts as they arise. The endpoint and the
        paths of the files are stored for later syncs. Nothing is transferred yet.
        """
        addresses = [part.strip() for text in texts(endpoint) for part in text.split(",")]
        endpoints.parse(addresses)
        files = {"token-file": token_file, "ca": ca, "cert": cert, "key": key}
        with _rules_file(rules, prefer) as rules_file:
            options: Options = {
                "endpoint": ",".join(addresses),
                "name": text_of("the name", name),
                "remote": remote,
                "filter": None if filter is None else expression(filter),
                "rules": rules_file,
                "allow-plaintext-token": bool(allow_plaintext_token),
                **{flag: Path(file).expanduser() for flag, file in files.items() if file},
            }
            return _result(SyncStatus, await self._command("register", options).answer())

    async def status(self) -> SyncStatus:
        """Returns the registration and what is pending. Works offline."""
        return _result(SyncStatus, await self._command("status").answer())

    async def push(self) -> SyncReport:
        """Sends this device's changes. After a failure, the next call goes on where it stopped."""
        return _result(SyncReport, await self._command("push").answer())

    async def pull(self) -> SyncReport:
        """Fetches the changes of the cluster and of other devices. Unpushed changes stay."""
        return _result(SyncReport, await self._command("pull").answer())

    async def all(self) -> SyncReport:
        """Pushes and pulls."""
        return _result(SyncReport, await self._command("all").answer())

    async def conflicts(self, limit: int = 100) -> list[SyncConflict]:
        """Returns open conflicts. Works offline."""
        answer = await self._command("resolve", {"limit": str(positive("limit", limit))}).answer()
        return [
            SyncConflict(it["id"], it["fields"], _side(it["ours"]), _side(it["theirs"]))
            for it in answer["conflicts"]
        ]

    async def resolve(
        self,
        resolutions: Mapping[str, MergeChoice] | None = None,
        *,
        rules: Mapping[str, MergeChoice] | None = None,
        prefer: MergeChoice | None = None,
    ) -> int:
        """Decides open conflicts, and returns their number. The next push sends the results.

        A conflict is decided by `resolutions` (by id), else by the first of `rules` (by field),
        else by `prefer`. This device is "ours". Works offline.
        """
        with _rules_file(rules, prefer) as rules_file:
            commands = [
                self._command("resolve", {side: True, "limit": "0"}, ids)
                for side, ids in _by_side(resolutions or {})
            ]
            if rules_file:
                commands.append(self._command("resolve", {"rules": rules_file, "limit": "0"}))
            if not commands and resolutions is None:
                raise invalid("give `resolutions`, `rules` or `prefer`")
            return sum([(await command.answer())["resolved"] for command in commands])

    async def unregister(self, *, force: bool = False) -> None:
        """Stops syncing; the memories stay. Pending changes and open conflicts need `force`."""
        await self._command("unregister", {"force": bool(force)}).answer()

    async def keep_in_sync(
        self, interval: float | None = None
    ) -> AsyncGenerator[SyncReport | SyncRetry, None]:
        """Syncs every `interval` seconds, or without one whenever either side changes.

        Yields the first report, each that has news, and each failure that may pass. Raises one
        that cannot, such as DEVICE_RETIRED. Ends when it or the database is closed.
        """
        options = {"interval": None if interval is None else duration(interval)}
        was_open = not self._client.is_closed
        async with contextlib.aclosing(self._command("daemon", options).lines()) as lines:
            try:
                async for line in lines:
                    yield _event(json.loads(line))
            except InvalidError as error:
                if error.code != "CLOSED" or not was_open:
                    raise

    def _command(
        self, name: str, options: Options | None = None, ids: Sequence[str] = ()
    ) -> Command:
        if name != "status":
            blocks.refuse_write(self._client, self._space)
        options = {**self._options, **(options or {})}
        operands = [self._space, *ids]
        return Command(self._client, ("sync", name), operands, options, token=self._token)


class Devices(SpaceBase):
    def sync(self, *, token: str | None = None) -> AsyncDeviceSync:
        """Returns the sync of this space of a directory. `token` is for the cluster."""
        token = None if token is None else checked_token(token)
        return AsyncDeviceSync(self._client, self.name, self._timeout, token)

    async def devices(self) -> list[Device]:
        """Returns the devices of this space of a cluster, the oldest first, retired ones too."""
        request = api.ListDevicesRequest(space=self.name)
        answer = await self._client.call(_LIST, request, self._timeout)
        return [_device_of(device) for device in answer.devices]

    async def retire_device(self, id: str) -> None:
        """Refuses all further syncs of a device."""
        await self._write(_RETIRE, api.RetireDeviceRequest(device=text_of("the id", id)))


@contextlib.contextmanager
def _rules_file(
    rules: Mapping[str, MergeChoice] | None, prefer: MergeChoice | None
) -> Iterator[str | None]:
    entries = []
    for field, choice in [*(rules or {}).items(), *([("*", prefer)] if prefer else [])]:
        if choice not in _RULE_CHOICES:
            raise invalid(f"a choice must be one of {', '.join(_RULE_CHOICES)}, not {choice!r}")
        entries.append({"field": text_of("each field", field), "choice": _RULE_CHOICES[choice]})
    if not entries:
        yield None
        return
    with tempfile.NamedTemporaryFile("w", prefix="engram-rules-") as file:
        json.dump({"rules": entries}, file)
        file.flush()
        yield file.name


def _by_side(resolutions: Mapping[str, MergeChoice]) -> Iterator[tuple[str, list[str]]]:
    for choice in set(resolutions.values()).difference(_SIDES):
        raise invalid(f"a resolution must be one of {', '.join(_SIDES)}, not {choice!r}")
    for side in _SIDES:
        ids = [text_of("each id", id) for id, choice in resolutions.items() if choice == side]
        for start in range(0, len(ids), IDS_PER_COMMAND):
            yield side, ids[start : start + IDS_PER_COMMAND]


def _result(kind: type[T], printed: Mapping[str, Any]) -> T:
    """Skips the keys that a later release adds."""
    names = {field.name for field in dataclasses.fields(kind)}
    return kind(**{name: value for name, value in printed.items() if name in names})


def _event(printed: Mapping[str, Any]) -> SyncReport | SyncRetry:
    if "error" in printed:
        return SyncRetry(error_of(printed["error"], may_pass=True), printed["retry_millis"] / 1000)
    return _result(SyncReport, printed)


def _side(printed: Mapping[str, Any]) -> ConflictSide:
    memory = None
    if (fields := printed["memory"]) is not None:
        memory = _result(Memory, fields)
        if "expires_at_millis" in fields:
            memory.expires_at = time_of(fields["expires_at_millis"])
    edge = None
    if (fields := printed.get("edge")) is not None:
        edge = _result(Edge, {**fields, "from_id": fields["from"], "to_id": fields["to"]})
    return ConflictSide(memory, printed["device"], printed["millis"], edge)


def _device_of(source: api.Device) -> Device:
    return Device(
        id=source.id,
        name=source.name,
        filter=source.filter or None,
        registered_millis=source.registered_millis,
        seen_millis=source.seen_millis,
        retired_millis=source.retired_millis or None,
    )
