"""The listings of scopes, documents and sessions, and a session from its beginning."""

from collections.abc import AsyncGenerator, Awaitable, Callable
from functools import partial
from typing import Any, TypeVar

from engram_graph._client.client import Rpc, Safety
from engram_graph._convert import positive, text_of, time_of
from engram_graph._operations.base import SpaceBase
from engram_graph._operations.conversations import message_of
from engram_graph._operations.lookup import LIST_LIMIT_MAX
from engram_graph._proto import contents_pb2 as pb
from engram_graph.contents import DocumentSummary, Listing, ScopeSummary, SessionSummary
from engram_graph.conversations import Message
from engram_graph.errors import invalid

T = TypeVar("T")

_SCOPES = Rpc("Contents/ListScopes", pb.ListScopesResponse, Safety.READ, 0.5)
_DOCUMENTS = Rpc("Contents/ListDocuments", pb.ListDocumentsResponse, Safety.READ, 0.5)
_SESSIONS = Rpc("Contents/ListSessions", pb.ListSessionsResponse, Safety.READ, 0.5)
_READ = Rpc("Contents/ReadSession", pb.ReadSessionResponse, Safety.READ, 0.5)


class Contents(SpaceBase):
    async def scopes_page(
        self, prefix: str = "", *, limit: int = 100, page_token: str = ""
    ) -> Listing[ScopeSummary]:
        """Returns one page of the scopes whose name begins with `prefix`."""
        request = pb.ListScopesRequest(**_paging(limit, page_token, prefix=prefix))
        answer = await self._read(_SCOPES, request)
        items = [
            ScopeSummary(it.name, it.memories, it.documents, it.messages) for it in answer.scopes
        ]
        return Listing(items, answer.next_page_token)

    async def scopes(self, prefix: str = "") -> AsyncGenerator[ScopeSummary, None]:
        """Yields the scopes that have memories, by name, fetching a page at a time."""
        async for scope in _items(partial(self.scopes_page, prefix)):
            yield scope

    async def documents_page(
        self, prefix: str = "", *, limit: int = 100, page_token: str = ""
    ) -> Listing[DocumentSummary]:
        """Returns one page of the documents whose id begins with `prefix`, and their total."""
        request = pb.ListDocumentsRequest(**_paging(limit, page_token, prefix=prefix))
        answer = await self._read(_DOCUMENTS, request)
        items = [_document_of(it) for it in answer.documents]
        return Listing(items, answer.next_page_token, answer.total)

    async def documents(self, prefix: str = "") -> AsyncGenerator[DocumentSummary, None]:
        """Yields the documents, by id, fetching a page at a time."""
        async for document in _items(partial(self.documents_page, prefix)):
            yield document

    async def sessions_page(
        self, prefix: str = "", *, limit: int = 100, page_token: str = ""
    ) -> Listing[SessionSummary]:
        """Returns one page of the sessions whose name begins with `prefix`."""
        request = pb.ListSessionsRequest(**_paging(limit, page_token, prefix=prefix))
        answer = await self._read(_SESSIONS, request)
        return Listing([_session_of(it) for it in answer.sessions], answer.next_page_token)

    async def sessions(self, prefix: str = "") -> AsyncGenerator[SessionSummary, None]:
        """Yields the sessions of conversations, by name, fetching a page at a time."""
        async for session in _items(partial(self.sessions_page, prefix)):
            yield session

    async def read_session_page(
        self, session: str = "", *, start: int = 0, limit: int = 100, page_token: str = ""
    ) -> Listing[Message]:
        """Returns one page of the messages of a session, from the position `start` on."""
        if not isinstance(start, int) or not 0 <= start < 2**32:
            raise invalid(f"start must be the position of a message, not {start!r:.80}")
        request = pb.ReadSessionRequest(**_paging(limit, page_token, session=session))
        request.from_position = start
        answer = await self._read(_READ, request)
        return Listing([message_of(it) for it in answer.messages], answer.next_page_token)

    async def read_session(
        self, session: str = "", *, start: int = 0
    ) -> AsyncGenerator[Message, None]:
        """Yields the messages of a session in the order spoken, fetching a page at a time."""
        async for message in _items(partial(self.read_session_page, session, start=start)):
            yield message


def _paging(limit: int, page_token: str, **texts: str) -> dict[str, Any]:
    checked = {name: text_of(name, it) for name, it in {"page_token": page_token, **texts}.items()}
    return {"limit": positive("limit", limit), **checked}


async def _items(read: Callable[..., Awaitable[Listing[T]]]) -> AsyncGenerator[T, None]:
    token = ""
    while True:
        page = await read(limit=LIST_LIMIT_MAX, page_token=token)
        for item in page.items:
            yield item
        if not (token := page.next_page_token):
            return


def _document_of(it: pb.DocumentSummary) -> DocumentSummary:
    updated = time_of(it.updated_millis)
    return DocumentSummary(it.id, it.title, it.origin, it.chunks, it.labels[:], updated, it.preview)


def _session_of(it: pb.SessionSummary) -> SessionSummary:
    first, last = time_of(it.first_millis), time_of(it.last_millis)
    return SessionSummary(it.name, it.scope or None, it.messages, first, last, it.preview)
