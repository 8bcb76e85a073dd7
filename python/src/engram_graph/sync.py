"""The blocking client. It runs the coroutines of `aio` on a transport that never suspends."""

import functools
import inspect
from collections.abc import AsyncGenerator, Awaitable, Callable, Generator
from types import TracebackType
from typing import Any, Concatenate, ParamSpec, Self, TypeVar, Unpack

from engram_graph._client.blocking import BlockingTransport, iterate, run
from engram_graph._client.opening import TIMEOUT_SECONDS, ConnectOptions, Target, open_client
from engram_graph._operations.base import checked_timeout
from engram_graph._operations.cypher import AsyncTransaction
from engram_graph._operations.devices import AsyncDeviceSync
from engram_graph._operations.watch import AsyncWatch
from engram_graph.aio import AsyncDatabase, AsyncSpace
from engram_graph.types import Change, Consistency, Filter, Point, SpaceSettings

P = ParamSpec("P")
T = TypeVar("T")


def _blocking(
    method: Callable[Concatenate[Any, P], Awaitable[T]],
) -> Callable[Concatenate[Any, P], T]:
    @functools.wraps(method)
    def call(self: Any, /, *args: P.args, **kwargs: P.kwargs) -> T:
        return run(method(self._inner, *args, **kwargs))

    return call


def _iterating(
    method: Callable[Concatenate[Any, P], AsyncGenerator[T, None]],
) -> Callable[Concatenate[Any, P], Generator[T, None, None]]:
    @functools.wraps(method)
    def call(self: Any, /, *args: P.args, **kwargs: P.kwargs) -> Generator[T, None, None]:
        return iterate(method(self._inner, *args, **kwargs))

    signature = inspect.signature(method).replace(return_annotation=Generator)
    call.__dict__["__signature__"] = signature
    return call


class Watch:
    """Iterates over the changes of a space, without gap or duplicate, until it is closed."""

    def __init__(self, inner: AsyncWatch) -> None:
        self._inner = inner

    @property
    def cursor(self) -> str:
        """A watch from here misses nothing. Within a batch, it repeats that batch's changes."""
        return self._inner.cursor

    next_batch = _blocking(AsyncWatch.next_batch)
    close = _blocking(AsyncWatch.close)

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> Change:
        try:
            return run(anext(self._inner))
        except StopAsyncIteration:
            raise StopIteration from None

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class DeviceSync:
    """The sync of one space of a directory. The timeout applies to each page of a transfer."""

    def __init__(self, inner: AsyncDeviceSync) -> None:
        self._inner = inner

    register = _blocking(AsyncDeviceSync.register)
    status = _blocking(AsyncDeviceSync.status)
    push = _blocking(AsyncDeviceSync.push)
    pull = _blocking(AsyncDeviceSync.pull)
    all = _blocking(AsyncDeviceSync.all)
    conflicts = _blocking(AsyncDeviceSync.conflicts)
    resolve = _blocking(AsyncDeviceSync.resolve)
    unregister = _blocking(AsyncDeviceSync.unregister)
    keep_in_sync = _iterating(AsyncDeviceSync.keep_in_sync)


class Transaction:
    """A serializable transaction. Its statements run one after another, at the node that began it.

    A statement that fails or is interrupted rolls it back. The node ends it after 60 seconds without
    a call, or after 10 minutes.
    """

    def __init__(self, inner: AsyncTransaction) -> None:
        self._inner = inner

    query = _blocking(AsyncTransaction.query)
    query_stream = _iterating(AsyncTransaction.query_stream)
    commit = _blocking(AsyncTransaction.commit)
    rollback = _blocking(AsyncTransaction.rollback)

    def __enter__(self) -> Self:
        run(self._inner.__aenter__())
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        run(self._inner.__aexit__(kind, error, traceback))


class Space:
    """A named set of memories and the associations between them."""

    def __init__(self, inner: AsyncSpace) -> None:
        self._inner = inner
        self.name = inner.name

    def __repr__(self) -> str:
        return f"Space({self.name!r})"

    def with_options(
        self, *, timeout: float | None = None, consistency: Consistency | None = None
    ) -> "Space":
        """Returns the same space with another timeout in seconds, or another consistency of reads."""
        return Space(self._inner.with_options(timeout=timeout, consistency=consistency))

    def scope(self, name: str) -> "Space":
        """Returns the memories of one user, project or conversation, without a call.

        Their ids are their own, and no answer depends on other scopes.
        """
        return Space(self._inner.scope(name))

    describe = _blocking(AsyncSpace.describe)

    add = _blocking(AsyncSpace.add)
    add_many = _blocking(AsyncSpace.add_many)
    add_files = _blocking(AsyncSpace.add_files)
    search = _blocking(AsyncSpace.search)
    context = _blocking(AsyncSpace.context)
    add_messages = _blocking(AsyncSpace.add_messages)
    messages = _blocking(AsyncSpace.messages)
    supersede = _blocking(AsyncSpace.supersede)
    index_keywords = _blocking(AsyncSpace.index_keywords)
    reembed = _blocking(AsyncSpace.reembed)

    scopes = _iterating(AsyncSpace.scopes)
    scopes_page = _blocking(AsyncSpace.scopes_page)
    documents = _iterating(AsyncSpace.documents)
    documents_page = _blocking(AsyncSpace.documents_page)
    sessions = _iterating(AsyncSpace.sessions)
    sessions_page = _blocking(AsyncSpace.sessions_page)
    read_session = _iterating(AsyncSpace.read_session)
    read_session_page = _blocking(AsyncSpace.read_session_page)

    consolidate = _blocking(AsyncSpace.consolidate)
    schedule_consolidation = _blocking(AsyncSpace.schedule_consolidation)
    consolidation_schedule = _blocking(AsyncSpace.consolidation_schedule)
    set_refractory = _blocking(AsyncSpace.set_refractory)

    remember = _blocking(AsyncSpace.remember)
    update = _blocking(AsyncSpace.update)
    forget = _blocking(AsyncSpace.forget)
    forget_where = _blocking(AsyncSpace.forget_where)
    forget_scope = _blocking(AsyncSpace.forget_scope)
    wait_for_purges = _blocking(AsyncSpace.wait_for_purges)

    get = _blocking(AsyncSpace.get)
    get_many = _blocking(AsyncSpace.get_many)
    missing = _blocking(AsyncSpace.missing)
    count = _blocking(AsyncSpace.count)
    list_page = _blocking(AsyncSpace.list_page)
    list = _iterating(AsyncSpace.list)

    associate = _blocking(AsyncSpace.associate)
    strengthen = _blocking(AsyncSpace.strengthen)
    dissociate = _blocking(AsyncSpace.dissociate)
    replace_edges = _blocking(AsyncSpace.replace_edges)
    neighbors = _blocking(AsyncSpace.neighbors)
    neighborhood = _blocking(AsyncSpace.neighborhood)
    find_path = _blocking(AsyncSpace.find_path)
    reaches = _blocking(AsyncSpace.reaches)

    recall = _blocking(AsyncSpace.recall)
    spread = _blocking(AsyncSpace.spread)

    query = _blocking(AsyncSpace.query)
    query_stream = _iterating(AsyncSpace.query_stream)

    remember_many = _blocking(AsyncSpace.remember_many)
    associate_many = _blocking(AsyncSpace.associate_many)
    export = _iterating(AsyncSpace.export)

    cursor = _blocking(AsyncSpace.cursor)
    history = _iterating(AsyncSpace.history)
    describe_history = _blocking(AsyncSpace.describe_history)
    set_history = _blocking(AsyncSpace.set_history)
    create_tag = _blocking(AsyncSpace.create_tag)
    drop_tag = _blocking(AsyncSpace.drop_tag)
    tags = _blocking(AsyncSpace.tags)
    drop_branch = _blocking(AsyncSpace.drop_branch)
    branches = _blocking(AsyncSpace.branches)
    diff = _iterating(AsyncSpace.diff)
    merge = _blocking(AsyncSpace.merge)
    revert = _blocking(AsyncSpace.revert)

    devices = _blocking(AsyncSpace.devices)
    retire_device = _blocking(AsyncSpace.retire_device)

    def transaction(self) -> Transaction:
        """Returns a transaction on a space or a scope.

        As a context manager, it commits at the end of the block, or rolls back after an exception.
        Inside the block, this space's `query` joins it, and its other writes raise an error.
        """
        return Transaction(self._inner.transaction())

    def transact(self, work: Callable[[Transaction], T]) -> T:
        """Calls `work` with a transaction, commits it, and returns what `work` returned.

        After a conflict, or the loss of the node before the commit, all of it runs again, for as
        long as one statement may take. So `work` should have no effect outside the transaction.
        """

        async def call(transaction: AsyncTransaction) -> T:
            return work(Transaction(transaction))

        return run(self._inner.transact(call))

    def sync(self, *, token: str | None = None) -> DeviceSync:
        """Returns the sync of this space of a directory. `token` is for the cluster."""
        return DeviceSync(self._inner.sync(token=token))

    def watch(
        self, since: Point | None = None, *, filter: Filter = None, with_embedding: bool = False
    ) -> Watch:
        """Starts to follow the changes after a point, or after now."""
        return Watch(run(self._inner.watch(since, filter=filter, with_embedding=with_embedding)))

    def as_of(self, point: Point) -> "Space":
        """Returns the space as it was at a tag, a cursor or a time. It refuses writes."""
        return Space(self._inner.as_of(point))

    def branch(self, name: str) -> "Space":
        """Returns an existing branch, without a call."""
        return Space(self._inner.branch(name))

    def create_branch(self, name: str) -> "Space":
        """Forks the space, or a past state of it, and returns the branch. Nothing is copied."""
        return Space(run(self._inner.create_branch(name)))


class Database:
    """A connection to a cluster or a directory. Threads may share it."""

    def __init__(self, inner: AsyncDatabase) -> None:
        self._inner = inner

    def space(self, name: str, *, create: bool = False, **settings: Unpack[SpaceSettings]) -> Space:
        """Returns a space, and with `create` creates it if it is missing.

        An existing space must have the settings that are given. Without `create` and settings,
        this makes no call.
        """
        return Space(run(self._inner.space(name, create=create, **settings)))

    list_spaces = _blocking(AsyncDatabase.list_spaces)
    drop_space = _blocking(AsyncDatabase.drop_space)
    close = _blocking(AsyncDatabase.close)

    create_key = _blocking(AsyncDatabase.create_key)
    list_keys = _blocking(AsyncDatabase.list_keys)
    revoke_key = _blocking(AsyncDatabase.revoke_key)
    quota = _blocking(AsyncDatabase.quota)
    set_quota = _blocking(AsyncDatabase.set_quota)

    file_reference = _blocking(AsyncDatabase.file_reference)
    locate_file = _blocking(AsyncDatabase.locate_file)
    add_clone = _blocking(AsyncDatabase.add_clone)
    remove_clone = _blocking(AsyncDatabase.remove_clone)
    list_clones = _blocking(AsyncDatabase.list_clones)

    def session_token(self) -> bytes:
        """Returns what this connection has read and written, for `join_session` elsewhere."""
        return self._inner.session_token()

    def join_session(self, token: bytes) -> None:
        """Makes reads with session consistency see what another connection has seen."""
        self._inner.join_session(token)

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        self.close()


def connect(
    target: Target, *, timeout: float | None = None, **options: Unpack[ConnectOptions]
) -> Database:
    """Opens a directory, or connects to a cluster.

    `target` is a path, an endpoint such as "https://host:7400", or a list of endpoints. `timeout`
    is the time in seconds that this call and each later one may take, retries included. Without
    it, calls get 10 seconds, and a directory gets the time that it needs to load.
    """
    seconds = TIMEOUT_SECONDS if timeout is None else checked_timeout(timeout)
    client = run(open_client(target, options, timeout, BlockingTransport))
    return Database(AsyncDatabase(client, seconds))
