import pickle

import numpy
import pytest

import engram_graph as eg
from engram_graph._operations import batches


@pytest.fixture
def small_batches(monkeypatch):
    monkeypatch.setattr(batches, "BATCH_ITEMS_MAX", 10)


async def test_rows_of_an_array_go_with_their_memories(vector_space, small_batches, capsys):
    array = numpy.arange(1, 751, dtype="float32").reshape(250, 3)
    memories = [{"id": str(n)} for n in range(250)]
    report = await vector_space.remember_many(memories, embeddings=array, progress=True)
    assert report == eg.BulkReport(memories=250)
    assert "250/250" in capsys.readouterr().err
    stored = await vector_space.get_many(map(str, range(250)), with_embedding=True)
    assert [memory.embedding for memory in stored] == array.tolist()
    with pytest.raises(eg.InvalidError, match="250 memories and 249 embeddings"):
        await vector_space.remember_many(memories, embeddings=array[1:])


async def test_the_last_write_of_an_id_wins(vector_space, small_batches):
    await vector_space.remember_many(eg.Memory(str(n % 7), str(n)) for n in range(210))
    assert sorted([int(it.content) async for it in vector_space.list()]) == list(range(203, 210))


async def test_rejected_items_are_raised_with_their_positions(vector_space, small_batches):
    items = [{"id": str(n)} for n in range(30)]
    items[3] = {"id": "3", "text": "no such field"}
    items[14] = {"id": "14", "embedding": [1.0]}
    items[29] = {"id": "29", "properties": {"k": object()}}
    with pytest.raises(
        eg.RejectedError, match="3 items were rejected and 27 were stored"
    ) as raised:
        await vector_space.remember_many(items)
    error = pickle.loads(pickle.dumps(raised.value))
    assert error.outcome is eg.Outcome.PARTIAL
    assert [(it.position, it.code) for it in error.report.rejected] == [
        (3, "INVALID_ARGUMENT"),
        (14, "WRONG_DIMENSION"),
        (29, "INVALID_PROPERTY"),
    ]
    assert await vector_space.missing(map(str, range(30))) == ["3", "14", "29"]

    edges = [
        ("0", "1", "r"),
        ("0", "2", "r", 7.0),
        ("0",),
        eg.Edge("0", "4", "", properties={"k": 1}),
    ]
    with pytest.raises(eg.RejectedError) as raised:
        await vector_space.associate_many(edges)
    assert [it.position for it in raised.value.report.rejected] == [1, 2, 3]
    assert raised.value.report.edges == 1


async def test_a_missing_space_stores_nothing(database):
    with pytest.raises(eg.NotFoundError) as raised:
        await (await database.space("absent")).associate_many([("a", "b", "r")] * 20_000)
    assert raised.value.outcome is eg.Outcome.NOT_APPLIED
    with pytest.raises(eg.NotFoundError):
        await anext((await database.space("absent")).export())


async def test_an_export_copies_a_space(database, vector_space, small_batches):
    memories = (eg.Memory(str(n), "x", ["l"], {"n": n}, [1.0, n, 0.0]) for n in range(40))
    await vector_space.remember_many(memories)
    edges = [
        eg.Edge(str(n), str(n + 1), "r", 0.5, 2.5, {"n": n} if n % 2 else {}) for n in range(40)
    ]
    assert (await vector_space.associate_many(edges)).edges == 40

    async def contents(space):
        items = [item async for item in space.export(dangling_edges=True)]
        for item in items:
            item.updated_millis = 0
            if isinstance(item, eg.Memory):
                item.version = item.created_millis = 0
        return sorted(items, key=repr)

    exported = await contents(vector_space)
    assert [it for it in exported if isinstance(it, eg.Edge)] == sorted(edges, key=repr)
    copy = await database.space(f"{vector_space.name}-copy", create=True, dimension=3, metric="dot")
    await copy.remember_many(it for it in exported if isinstance(it, eg.Memory))
    for _ in range(2):
        await copy.associate_many((it for it in exported if isinstance(it, eg.Edge)), replace=True)
    assert await contents(copy) == exported
    assert len([edge async for edge in copy.export(memories=False)]) == 39
