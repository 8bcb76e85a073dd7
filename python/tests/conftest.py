import inspect
import itertools
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

import pytest

import engram_graph
from nodes import Node, Relay

_names = (f"space-{number}" for number in itertools.count())


@pytest.fixture(scope="session")
def shared_node(tmp_path_factory):
    with Node(tmp_path_factory.mktemp("shared") / "data") as node:
        yield node


@pytest.fixture(scope="session")
def shared_db(shared_node):
    with engram_graph.connect(shared_node.address, timeout=60) as db:
        yield db


@pytest.fixture
def relay(shared_node):
    relay = Relay(shared_node.address)
    yield relay
    relay.close()


@pytest.fixture
def space_name():
    return next(_names)


@pytest.fixture(scope="session")
def empty_space(shared_db):
    """Returns the name of a new space. Each waits for an election, so several are made at once."""
    ready = {}

    def take(**settings):
        def create(name):
            return shared_db.space(name, create=True, **settings).name

        names = ready.setdefault(repr(settings), [])
        if not names:
            with ThreadPoolExecutor(8) as pool:
                names += pool.map(create, itertools.islice(_names, 8))
        return names.pop()

    return take


class Awaitable:
    """Gives the blocking client the interface of the other one, so that each test covers both."""

    def __init__(self, inner):
        self.inner = inner

    def __getattr__(self, name):
        method = getattr(self.inner, name)
        if not callable(method):
            return method

        async def call(*args, **kwargs):
            return wrapped(method(*args, **kwargs))

        async def iterate(*args, **kwargs):
            for item in method(*args, **kwargs):
                yield item

        twin = getattr(getattr(engram_graph, f"Async{type(self.inner).__name__}"), name)
        if inspect.isasyncgenfunction(twin):
            return iterate
        return (
            call if inspect.iscoroutinefunction(twin) else lambda *a, **k: wrapped(method(*a, **k))
        )


class AwaitableWatch:
    def __init__(self, inner):
        self.inner = inner

    @property
    def cursor(self):
        return self.inner.cursor

    async def __anext__(self):
        return next(self.inner)

    async def next_batch(self):
        return self.inner.next_batch()

    async def __aenter__(self):
        self.inner.__enter__()
        return self

    async def __aexit__(self, *error):
        self.inner.__exit__(*error)


class AwaitableTransaction(Awaitable):
    async def __aenter__(self):
        self.inner.__enter__()
        return self

    async def __aexit__(self, *error):
        self.inner.__exit__(*error)


def wrapped(value):
    if isinstance(value, engram_graph.Transaction):
        return AwaitableTransaction(value)
    if isinstance(value, engram_graph.Watch):
        return AwaitableWatch(value)
    return (
        Awaitable(value)
        if isinstance(value, engram_graph.Space | engram_graph.DeviceSync)
        else value
    )


@pytest.fixture(params=["blocking", "asyncio"])
async def either(request):
    """Connects with each of the two clients in turn, and closes what it has opened."""
    opened = []

    async def connect(target, **options):
        options.setdefault("timeout", 60)
        if request.param == "blocking":
            opened.append(Awaitable(engram_graph.connect(target, **options)))
        else:
            opened.append(await engram_graph.connect_async(target, **options))
        return opened[-1]

    yield SimpleNamespace(connect=connect)
    for db in opened:
        await db.close()


@pytest.fixture
async def database(either, shared_node):
    return await either.connect(shared_node.address)


@pytest.fixture
async def vector_space(database, empty_space):
    return await database.space(empty_space(dimension=3, metric="dot", partitions=2))
