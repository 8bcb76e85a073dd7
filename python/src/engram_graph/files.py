"""The results of adding files, and portable references to files."""

from dataclasses import dataclass
from pathlib import Path
from typing import Any, Self

from engram_graph.errors import InvalidError, NotFoundError
from engram_graph.types import Memory

FILE_PROPERTY = "file"


@dataclass(slots=True)
class SkippedFile:
    path: str
    reason: str


@dataclass(slots=True)
class AddedFiles:
    added: int
    """Documents that are new or have changed."""
    unchanged: int
    removed: int
    chunks: int
    skipped: list[SkippedFile]
    """Files of a directory that cannot be read, and files without text."""
    warnings: list[str]
    id: str | None
    """The id of the document, if there was exactly one."""


@dataclass(frozen=True, slots=True)
class FileReference:
    """A file or a directory of a git repository."""

    repository: str
    path: str

    @property
    def properties(self) -> dict[str, Any]:
        """The properties that make a memory refer to the file. They also serve as a filter."""
        return {FILE_PROPERTY: {"repository": self.repository, "path": self.path}}

    @classmethod
    def of(cls, memory: Memory) -> Self:
        """Returns the reference that a memory holds."""
        match memory.properties.get(FILE_PROPERTY):
            case {"repository": str(repository), "path": str(path)}:
                return cls(repository, path)
            case None:
                message = f"the memory {memory.id!r} refers to no file"
                raise NotFoundError("NO_FILE_REFERENCE", message)
        message = f"the property 'file' of {memory.id!r} is not a repository and a path"
        raise InvalidError("BAD_FILE_REFERENCE", message)


@dataclass(slots=True)
class KnownClone:
    """An entry of the user's list of clones."""

    directory: Path
    repositories: list[str]
    problem: str | None
    """Why it cannot be used, for example because it was deleted."""
