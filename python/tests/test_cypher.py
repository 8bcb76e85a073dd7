"""Statements and transactions."""

import asyncio
import math
from concurrent.futures import ThreadPoolExecutor

import numpy
import pytest

import engram_graph as eg
from test_cypher_values import VALUES

COUNT = "MATCH (n) RETURN count(n)"
READ = "MATCH (c:Counter) RETURN c.n"
WRITE = "MATCH (c:Counter) SET c.n = $n"


@pytest.fixture
def space_name(empty_space):
    return empty_space(dimension=3, partitions=1)


@pytest.fixture
async def space(database, space_name):
    return await database.space(space_name)


@pytest.fixture
def outside(shared_db, space_name):
    """The same space through another connection, which no block affects."""
    return shared_db.space(space_name)


async def test_a_result_of_any_size_is_streamed_also_in_a_transaction(space):
    async def numbers(source, text, **parameters):
        records = source.query_stream(text, {"text": "x" * 16_384, **parameters})
        return [it["i"] async for it in records]

    wide = "UNWIND range(1, $last) AS i RETURN i, $text"
    assert await numbers(space, wide, last=1_100) == list(range(1, 1_101))
    with pytest.raises(eg.EngramError, match="ARITHMETIC_ERROR"):
        await numbers(space, "UNWIND range(30000, 0, -1) AS n RETURN 1 / n AS i")
    with pytest.raises(eg.EngramError, match="READ_ONLY"):
        await numbers(space, "CREATE () RETURN 1 AS i")
    async with space.transaction():
        await space.query("CREATE ()")
        assert len(await numbers(space, f"MATCH () {wide}", last=200)) == 200
    assert (await space.query(COUNT)).rows == [[1]]


async def test_a_result_has_nodes_relationships_and_paths(space):
    created = await space.query(
        "CREATE (:P {name: $name, _content: $text})-[:KNOWS {since: 2020}]->(:Q)",
        {"name": "Ann"},
        text="hello",
    )
    assert (created.changes["nodes_created"], created.rows) == (2, [])
    result = await space.query("MATCH p = (a)-[r]->(b) RETURN a, r, b, p")
    a, r, b, path = result.single()
    assert result.columns == ["a", "r", "b", "p"]
    assert (a.labels, a.properties, a.content) == (["P"], {"name": "Ann"}, "hello")
    assert (r.type, r.start, r.end, r["since"]) == ("KNOWS", a.id, b.id, 2020)
    assert path == eg.GraphPath([a, b], [r])
    assert (await space.get(a.id)).content == "hello"
    assert (await space.query(f"PROFILE {COUNT}")).plan[0].rows == 1


async def test_values_pass_through_a_node_unchanged(space):
    for value in VALUES:
        assert repr((await space.query("RETURN $x", x=value)).single()[0]) == repr(value)
    result = await space.query("RETURN $x, $v", x=math.nan, v=numpy.array([0.5, 1], "float32"))
    assert math.isnan(result[0][0])
    assert result[0][1] == [0.5, 1.0]


async def test_errors_have_their_classes(space):
    with pytest.raises(eg.InvalidError, match="line 1, column 8") as raised:
        await space.query("RETURN )")
    assert raised.value.code == "SYNTAX_ERROR"
    with pytest.raises(eg.ConflictError, match="READ_ONLY"):
        await space.query("CREATE ()", read_only=True)


async def test_a_block_commits_at_its_end_and_the_space_joins_it(space, outside):
    async with space.transaction() as transaction:
        await transaction.query("CREATE ()")
        await asyncio.gather(*(space.query("CREATE ()") for _ in range(3)))
        assert (await space.query(COUNT)).rows == [[4]]
        assert outside.query(COUNT).rows == [[0]]
    assert (await space.query(COUNT)).rows == [[4]]
    with pytest.raises(eg.InvalidError, match="TRANSACTION_ENDED"):
        await transaction.query(COUNT)


async def test_an_exception_rolls_back_also_if_it_is_caught(space, outside):
    with pytest.raises(KeyError):
        async with space.transaction():
            await space.query("CREATE ()")
            raise KeyError
    with pytest.raises(eg.InvalidError, match="SYNTAX_ERROR"):
        async with space.transaction():
            await space.query("CREATE ()")
            with pytest.raises(eg.InvalidError):
                await space.query("RETURN )")
    assert outside.query(COUNT).rows == [[0]]


async def test_no_other_write_escapes_a_block(space, outside):
    async with space.transaction():
        for write in (
            lambda: space.remember(id="a"),
            lambda: space.remember_many([{"id": "a"}]),
            lambda: space.scope("u1").query("CREATE ()"),
            lambda: space.transaction().__aenter__(),
        ):
            with pytest.raises(eg.InvalidError, match="IN_TRANSACTION"):
                await write()
        assert await space.count() == 0
    await space.remember(id="a")
    assert outside.count() == 1


async def test_a_conflict_is_raised_at_the_end_of_the_block(space, outside):
    outside.query("CREATE (:Counter {n: 0})")
    with pytest.raises(eg.TransactionConflictError) as raised:
        async with space.transaction():
            await space.query(WRITE, n=(await space.query(READ)).single()[0] + 1)
            outside.query(WRITE, n=10)
    assert (raised.value.outcome, raised.value.retryable) == (eg.Outcome.NOT_APPLIED, True)
    assert outside.query(READ).rows == [[10]]


def test_racing_threads_lose_no_update(outside):
    def increment(transaction):
        after = transaction.query(READ).single()[0] + 1
        outside.query(WRITE, n=after)
        return after

    outside.query("CREATE (:Counter {n: 0})")
    with ThreadPoolExecutor(4) as pool:
        assert sorted(pool.map(outside.transact, [increment] * 12)) == list(range(1, 13))


async def test_racing_tasks_lose_no_update(shared_node, outside):
    async def increment(transaction):
        await transaction.query(WRITE, n=(await transaction.query(READ)).single()[0] + 1)

    outside.query("CREATE (:Counter {n: 0})")
    async with await eg.connect_async(shared_node.address) as db:
        space = await db.space(outside.name)
        await asyncio.gather(*(space.transact(increment) for _ in range(6)))
    assert outside.query(READ).rows == [[6]]


async def test_only_a_read_is_repeated_after_a_lost_answer(either, relay, space_name):
    space = await (await either.connect(relay.address, discover=False)).space(space_name)
    relay.answers_to_lose = 1
    with pytest.raises(eg.UnavailableError) as raised:
        await space.query("CREATE ()")
    assert (raised.value.outcome, raised.value.retryable) == (eg.Outcome.UNKNOWN, False)
    relay.answers_to_lose = 1
    assert (await space.query(COUNT)).rows == [[1]]
