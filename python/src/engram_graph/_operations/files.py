"""Portable references to files, through `engram file`. Nothing here calls a node."""

import os
import re
from collections.abc import Iterable
from pathlib import Path

from engram_graph._client.client import Client
from engram_graph._client.command import Command
from engram_graph.files import FileReference, KnownClone
from engram_graph.types import Memory

PathLike = str | os.PathLike[str]


class Files:
    _client: Client

    async def file_reference(self, path: PathLike) -> FileReference:
        """Returns the portable reference to a file or a directory in a git clone."""
        answer = await Command(self._client, ("file", "reference"), [path]).answer()
        return FileReference(answer["repository"], answer["path"])

    async def locate_file(
        self, file: FileReference | Memory, *, clones: PathLike | Iterable[PathLike] = ()
    ) -> Path:
        """Returns the path on this machine of a reference, or of the one that a memory holds.

        It looks in `clones`, then in the current directory's clone, then in the user's list.
        """
        reference = FileReference.of(file) if isinstance(file, Memory) else file
        named = [clones] if isinstance(clones, str | os.PathLike) else clones
        # Other users can read a command line.
        repository = re.sub(r"://[^/]*@", "://", reference.repository, count=1)
        command = Command(
            self._client,
            ("file", "resolve"),
            [repository, reference.path],
            repeated=[{"clone": directory} for directory in named],
        )
        return Path((await command.answer())["local_path"])

    async def add_clone(self, directory: PathLike = ".") -> bool:
        """Adds a clone to the user's list. False if it was listed already."""
        command = Command(self._client, ("file", "clone", "add"), [directory])
        return bool((await command.answer())["added"])

    async def remove_clone(self, directory: PathLike) -> bool:
        """Removes a clone from the user's list. False if it was not listed."""
        command = Command(self._client, ("file", "clone", "remove"), [directory])
        return bool((await command.answer())["removed"])

    async def list_clones(self) -> list[KnownClone]:
        """Returns the user's list of clones."""
        answer = await Command(self._client, ("file", "clone", "list")).answer()
        return [
            KnownClone(Path(it["directory"]), it["repositories"], it["problem"])
            for it in answer["clones"]
        ]
