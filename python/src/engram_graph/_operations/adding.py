"""Files and directories, through `engram add`, which has the only readers of their formats."""

import json
import os
from collections.abc import Iterable, Sequence
from typing import Any

from engram_graph._client import blocks
from engram_graph._client.command import Command, Options, deadline_of
from engram_graph._convert import text_of, texts
from engram_graph._operations.base import SpaceBase
from engram_graph._operations.files import PathLike
from engram_graph._operations.text import time_text
from engram_graph.conversations import Time
from engram_graph.errors import invalid
from engram_graph.files import AddedFiles, SkippedFile
from engram_graph.types import Properties


class Adding(SpaceBase):
    async def add_files(
        self,
        paths: PathLike | Iterable[PathLike],
        *,
        id: str | None = None,
        title: str | None = None,
        labels: Sequence[str] = (),
        properties: Properties | None = None,
        format: str | None = None,
        encoding: str | None = None,
        links: bool = True,
        remove: bool = True,
        confirm: bool = False,
        valid_from: Time | None = None,
        valid_to: Time | None = None,
    ) -> AddedFiles:
        """Adds files and directories as `engram add` does. It needs the `engram` binary.

        Adding them again writes only what changed. Unless `remove` is False, it also removes the
        documents whose files are gone from these paths. A directory that has become empty, or a
        record with the id of another memory, is refused unless you `confirm`.
        `id` and `title` apply to a single file.
        `encoding`, such as "windows-1252", applies to every file that does not state its own.
        """
        named = [paths] if isinstance(paths, str | os.PathLike) else list(paths)
        if not named:
            raise invalid("`add_files` needs a file or a directory")
        blocks.refuse_write(self._client, self.name)
        options: Options = {
            **self._client.command_options,
            "deadline": deadline_of(self._timeout),
            "id": id,
            "title": title,
            "format": format,
            "encoding": encoding,
            "no-links": not links,
            "no-remove": not remove,
            "yes": confirm,
            "valid-from": time_text(valid_from) or None,
            "valid-to": time_text(valid_to) or None,
        }
        if self._client.local is None:
            first, known = self._client.address(), self._client.endpoints.addresses
            options = {**options, "endpoint": ",".join(dict.fromkeys([first, *known]))}
        command = Command(
            self._client,
            ("add", *(word for pair in (properties or {}).items() for word in _property(*pair))),
            [self.name, *map(_operand, named)],
            options,
            [{"label": label} for label in texts(labels)],
            self._client.token,
        )
        answer = await command.answer()
        return AddedFiles(
            added=answer["added"],
            unchanged=answer["unchanged"],
            removed=answer["removed"],
            chunks=answer["chunks"],
            skipped=[SkippedFile(it["path"], it["reason"]) for it in answer["skips"]],
            warnings=answer["warnings"],
            id=answer["id"],
        )


def _operand(path: PathLike) -> str:
    if not isinstance(path, str | os.PathLike):
        raise invalid(f"a path is a text or a Path, not a {type(path).__name__}")
    text = os.path.expanduser(path)
    # The command would read its standard input.
    return os.path.join(os.curdir, text) if text == "-" else text


def _property(key: str, value: Any) -> tuple[str, str, str]:
    """This option takes two words, whatever they begin with."""
    try:
        return "--property-json", text_of("a key", key), json.dumps(value, allow_nan=False)
    except (TypeError, ValueError) as error:
        raise invalid(f"the property {key!r}: {error}") from None
