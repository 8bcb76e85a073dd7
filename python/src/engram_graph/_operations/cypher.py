"""Cypher statements and transactions.

A statement has no request id, so one that may write is never repeated after an unknown outcome.
"""

import re
import time
from collections.abc import AsyncGenerator, Awaitable, Callable, Mapping
from contextlib import aclosing, suppress
from dataclasses import replace
from functools import lru_cache
from types import TracebackType
from typing import Any, Self, TypeVar

from engram_graph._client import blocks
from engram_graph._client.client import ATTEMPT_SECONDS, Client, Rpc, Safety, backoff
from engram_graph._client.status import AttemptFailed
from engram_graph._convert import text_of
from engram_graph._cypher_values import put_parameters, value_of
from engram_graph._operations.base import SpaceBase
from engram_graph._proto import cypher_pb2 as pb
from engram_graph._proto import engram_pb2
from engram_graph.cypher import PlanOperator, QueryResult, Record
from engram_graph.errors import EngramError, InvalidError, Outcome, invalid

T = TypeVar("T")

_READ = Rpc("Cypher/Query", pb.QueryResponse, Safety.READ, 1.0, is_framed=True)
_WRITE = replace(_READ, safety=Safety.ONCE)
# Repeating it at worst leaves an empty transaction to expire.
_BEGIN = Rpc("Cypher/Begin", pb.BeginResponse, Safety.REPEATABLE)
_COMMIT = Rpc("Cypher/Commit", pb.CommitResponse, Safety.ONCE)
_ROLLBACK = Rpc("Cypher/Rollback", pb.RollbackResponse, Safety.READ)
_STREAM = "CypherStreams/StreamQuery"

# A word inside a string or a comment counts too, which only costs the retries.
_WRITING_WORD = re.compile(
    r"(?<![a-z_])(?:create|merge|set|delete|remove|drop|foreach|call)(?![a-z_])", re.IGNORECASE
)
_cached_writing_word = lru_cache(256)(_WRITING_WORD.search)
_CACHED_LENGTH_MAX = 8 << 10


class AsyncTransaction:
    """A serializable transaction. Its statements run one after another, at the node that began it.

    A statement that fails or is cancelled rolls it back. The node ends it after 60 seconds without
    a call, or after 10 minutes.
    """

    def __init__(self, client: Client, space: str, timeout: float, query_timeout: float) -> None:
        self._client = client
        self._timeout = timeout
        self._query_timeout = query_timeout
        self._request = pb.TransactionRequest(space=space)
        self._address = ""
        self._lock = client.transport.lock()
        self._block = blocks.Block(client, space, self)
        self._ended_by: EngramError | None = None
        """What any further statement or commit raises."""
        self._is_finished = False
        """Whether it has been committed or rolled back on request."""

    async def query(
        self,
        text: str,
        /,
        parameters: Mapping[str, Any] | None = None,
        *,
        read_only: bool = False,
        **more: Any,
    ) -> QueryResult:
        """Runs a statement, which sees the changes of those before it."""
        async with self._lock:
            # This stays if the statement is interrupted: it may or may not have run.
            self._end("one of its statements has failed or was cancelled")
            try:
                request = _request(text, parameters, more, read_only)
                await self._begin()
                request.space, request.transaction = self._request.space, self._request.transaction
                answer = await self._client.call_at(
                    self._address, _READ, request, self._query_timeout
                )
            except EngramError as error:
                self._ended_by = error
                raise
            self._ended_by = None
        return _result_of(answer)

    async def query_stream(
        self, text: str, /, parameters: Mapping[str, Any] | None = None, **more: Any
    ) -> AsyncGenerator[Record, None]:
        """Yields the records of a statement that only reads, however many there are.

        Until the last has been read, the transaction can only be rolled back.
        """
        async with self._lock:
            self._end("the result of a statement was not read to its end")
            request = _request(text, parameters, more, True)
            try:
                await self._begin()
            except EngramError as error:
                self._ended_by = error
                raise
        request.space, request.transaction = self._request.space, self._request.transaction
        try:
            async with aclosing(_records_of(self._client, self._parts(request))) as records:
                async for record in records:
                    yield record
        except EngramError as error:
            self._ended_by = error
            raise
        if not self._is_finished:
            self._ended_by = None

    async def _parts(self, request: pb.QueryRequest) -> AsyncGenerator[bytes, None]:
        self._client.address()
        stream = self._client.transport.stream(self._address, _STREAM)
        try:
            await stream.send(request.SerializeToString(), self._query_timeout)
            await stream.finish()
            while (raw := await stream.receive(self._query_timeout)) is not None:
                yield raw
        except AttemptFailed as failure:
            failure.error.outcome = Outcome.NOT_APPLIED
            raise failure.error from None
        finally:
            stream.cancel()

    async def commit(self) -> None:
        """Applies all changes or none. Raises TransactionConflictError if what it read has changed."""
        async with self._lock:
            self._end("its commit was interrupted")
            try:
                if self._address:
                    timeout = self._query_timeout
                    await self._client.call_at(self._address, _COMMIT, self._request, timeout)
            except EngramError as error:
                self._ended_by = _final_if_unknown(error)
                raise
            self._ended_by, self._is_finished = _ended("it has been committed"), True

    async def rollback(self) -> None:
        """Discards all changes. A transaction that has ended already is no error."""
        async with self._lock:
            was_finished, self._is_finished = self._is_finished, True
            self._ended_by = self._ended_by or _ended("it has been rolled back")
            if self._address and not was_finished:
                # A node that is not told discards it by itself.
                with suppress(EngramError):
                    timeout = min(self._timeout, ATTEMPT_SECONDS)
                    await self._client.call_at(self._address, _ROLLBACK, self._request, timeout)

    def _end(self, reason: str) -> None:
        if self._ended_by is not None:
            raise self._ended_by
        self._ended_by = _ended(reason)

    async def _begin(self) -> None:
        if self._address:
            return
        request = pb.BeginRequest(space=self._request.space)
        try:
            self._address, answer = await self._client.call_any(_BEGIN, request, self._timeout)
        except EngramError as error:
            error.outcome = Outcome.NOT_APPLIED
            raise
        self._request.transaction = answer.transaction

    async def __aenter__(self) -> Self:
        if self._ended_by is not None:
            raise self._ended_by
        blocks.refuse_write(self._client, self._request.space)
        await self._begin()
        blocks.enter(self._block)
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        try:
            if error is None and not self._is_finished:
                await self.commit()
        finally:
            blocks.leave(self._block)
            await self.rollback()


class Cypher(SpaceBase):
    async def query(
        self,
        text: str,
        /,
        parameters: Mapping[str, Any] | None = None,
        *,
        read_only: bool = False,
        **more: Any,
    ) -> QueryResult:
        """Runs a Cypher statement: in the transaction of the block around it, or else in its own.

        Further keyword arguments are parameters too. `read_only` refuses a statement that can write.
        It may take 60 seconds, unless a timeout was given. Beyond 16 MiB, use `query_stream`.
        """
        if (transaction := blocks.transaction_of(self._client, self.name)) is not None:
            joined: AsyncTransaction = transaction
            return await joined.query(text, _merged(parameters, more), read_only=read_only)
        request = _request(text, parameters, more, read_only)
        search = _cached_writing_word if len(text) <= _CACHED_LENGTH_MAX else _WRITING_WORD.search
        request.read_only = read_only = read_only or not search(text)
        rpc = _READ if read_only else _WRITE
        try:
            return _result_of(await self._read(rpc, request, timeout=self._query_timeout))
        except EngramError as error:
            raise _final_if_unknown(error) from None

    async def query_stream(
        self, text: str, /, parameters: Mapping[str, Any] | None = None, **more: Any
    ) -> AsyncGenerator[Record, None]:
        """Yields the records of a statement that only reads, however many there are.

        The statement starts when the first is asked for, runs as fast as they are read, and is
        cancelled when the iterator is closed. The timeout applies to each wait for the node.
        """
        if (transaction := blocks.transaction_of(self._client, self.name)) is not None:
            joined: AsyncTransaction = transaction
            records = joined.query_stream(text, _merged(parameters, more))
        else:
            request = _request(text, parameters, more, True)
            request.space, request.consistency = self.name, self._consistency
            if self._consistency == engram_pb2.CONSISTENCY_SESSION:
                self._client.session.fill(request.token)
            parts = self._read_stream(_STREAM, request, self._query_timeout)
            records = _records_of(self._client, parts)
        async with aclosing(records):
            async for record in records:
                yield record

    def transaction(self) -> AsyncTransaction:
        """Returns a transaction on a space or a scope.

        As a context manager, it commits at the end of the block, or rolls back after an exception.
        Inside the block, this space's `query` joins it, and its other writes raise an error.
        """
        return AsyncTransaction(self._client, self.name, self._timeout, self._query_timeout)

    async def transact(self, work: Callable[[AsyncTransaction], Awaitable[T]]) -> T:
        """Calls `work` with a transaction, commits it, and returns what `work` returned.

        After a conflict, or the loss of the node before the commit, all of it runs again, for as
        long as one statement may take. So `work` should have no effect outside the transaction.
        """
        deadline, attempt = time.monotonic() + self._query_timeout, 0
        while True:
            transaction = self.transaction()
            try:
                async with transaction:
                    return await work(transaction)
            except EngramError as error:
                wait = backoff(attempt) + error.retry_after
                is_repeatable = error is transaction._ended_by and error.retryable
                if not is_repeatable or time.monotonic() + wait >= deadline:
                    raise
            attempt += 1
            await self._client.transport.sleep(wait)


def _merged(parameters: Mapping[str, Any] | None, more: dict[str, Any]) -> Mapping[str, Any]:
    if type(parameters) is dict and not more:
        return parameters
    if parameters is not None and not isinstance(parameters, Mapping):
        raise invalid(f"the parameters must be a dictionary, not {parameters!r:.80}")
    return {**(parameters or {}), **more}


def _request(
    text: str, parameters: Mapping[str, Any] | None, more: dict[str, Any], read_only: bool
) -> pb.QueryRequest:
    request = pb.QueryRequest(text=text_of("the statement", text), read_only=read_only)
    put_parameters(request.parameters, _merged(parameters, more))
    return request


def _result_of(answer: pb.QueryResponse) -> QueryResult:
    # A repeated field ends each iteration with an exception, which costs more than a slice.
    rows = [[*map(value_of, row.values[:])] for row in answer.rows[:]]
    plan = [
        PlanOperator(
            it.depth,
            it.name,
            it.details,
            it.estimated_rows,
            it.rows if it.HasField("rows") else None,
        )
        for it in answer.plan[:]
    ]
    counts = answer.changes
    changes = {name: counts[name] for name in sorted(counts)} if counts else {}
    return QueryResult(answer.columns[:], rows, changes, plan)


async def _records_of(
    client: Client, parts: AsyncGenerator[bytes, None]
) -> AsyncGenerator[Record, None]:
    columns: list[str] = []
    async with aclosing(parts):
        async for raw in parts:
            part = pb.QueryResponse.FromString(raw)
            client.session.merge(part.token)
            result = _result_of(part)
            result.columns = columns = columns or result.columns
            for record in result:
                yield record


def _final_if_unknown(error: EngramError) -> EngramError:
    """Keeps callers that look only at `retryable` from applying a write twice."""
    error.retryable &= error.outcome is Outcome.NOT_APPLIED
    return error


def _ended(reason: str) -> InvalidError:
    message = f"the transaction has ended: {reason}"
    return InvalidError("TRANSACTION_ENDED", message, hint="a new transaction")
