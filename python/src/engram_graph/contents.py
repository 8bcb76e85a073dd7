"""What a space holds: scopes, documents and sessions."""

from dataclasses import dataclass
from datetime import datetime
from typing import Generic, TypeVar

T = TypeVar("T")


@dataclass(slots=True)
class Listing(Generic[T]):
    """One page of scopes, documents, sessions or messages."""

    items: list[T]
    next_page_token: str
    """Empty on the last page."""
    total: int | None = None
    """Of documents: their number on all pages."""


@dataclass(slots=True)
class ScopeSummary:
    name: str
    memories: int
    """Each chunk of a document and each message is one."""
    documents: int
    messages: int


@dataclass(slots=True)
class DocumentSummary:
    id: str
    title: str
    origin: str
    chunks: int
    """0 while the document is being added, and if that was interrupted."""
    labels: list[str]
    updated: datetime
    preview: str
    """The first 200 characters."""


@dataclass(slots=True)
class SessionSummary:
    name: str
    scope: str | None
    """The scope in which to read it, in a listing of the whole space."""
    messages: int
    first: datetime
    """When its first message was said."""
    last: datetime
    preview: str
    """The first 200 characters of its first message."""
