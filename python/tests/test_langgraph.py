"""The store beside LangGraph's InMemoryStore, on random operations."""

import itertools
import random

import pytest
from langgraph.store.base import GetOp, ListNamespacesOp, MatchCondition, PutOp, SearchOp
from langgraph.store.memory import InMemoryStore

import engram_graph
from engram_graph.langgraph import EngramStore, search

LABELS = ["a", "b", 'q"\\ é']
KEYS = ["k", "007", "a/b", "", "x" * 600]
FILTERS = [
    None,
    None,
    {"colour": "red"},
    {"colour": None},
    {"colour": {"$ne": "red"}},
    {"n": 1},
    {"n": True},
    {"n": {"$gt": 0, "$lte": 2.5}},
    {"n": {"$gte": "2"}},
    {"n": {"$lt": 2}, "colour": {"$eq": "blue"}},
    {"inner": {"tags": ["x"]}},
    {"inner": {}},
]


def embed(texts):
    generators = (random.Random(text) for text in texts)
    return [[generator.gauss() for _ in range(8)] for generator in generators]


INDEX = {"dims": 8, "embed": embed, "fields": ["text", "more[*]"]}


def operations(generator):
    # InMemoryStore fails on a batch that embeds one text twice.
    texts = (f"text {n}" for n in itertools.count())

    def path(least, labels=LABELS):
        return tuple(generator.choices(labels, k=generator.randint(least, 2)))

    def value():
        optional = {
            "colour": generator.choice(["red", "blue", None]),
            "inner": {"tags": generator.choice([["x"], ["x", "y"], "x"])},
            "text": next(texts),
            "more": [next(texts) for _ in range(generator.randint(0, 3))],
        }
        kept = {key: it for key, it in optional.items() if generator.random() < 0.7}
        return {
            "n": generator.choice([0, 1, 1.0, True, 2.5, "3", 2**70]),
            "id": next(texts),
            **kept,
        }

    while True:
        kind, key = generator.random(), generator.choice(KEYS)
        page = {
            "limit": generator.choice([0, 1, 3, 10, 100]),
            "offset": generator.choice([0, 0, 2]),
        }
        if kind < 0.35:
            yield PutOp(path(1), key, value(), generator.choice([None, None, False, ["$"], ["id"]]))
        elif kind < 0.45:
            yield PutOp(path(1), key, None)
        elif kind < 0.55:
            yield GetOp(path(1), key)
        elif kind < 0.9:
            query = generator.choice([None, next(texts)])
            yield SearchOp(path(0), generator.choice(FILTERS), query=query, **page)
        else:
            sides = generator.sample(["prefix", "suffix"], generator.randint(0, 2))
            conditions = tuple(MatchCondition(side, path(1, [*LABELS, "*"])) for side in sides)
            yield ListNamespacesOp(conditions, generator.choice([None, 1, 2]), **page)


class Reference(InMemoryStore):
    """InMemoryStore without two leftovers that docs/guides/langchain.md names as differences."""

    def _prepare_ops(self, ops):
        # Reading a namespace creates it.
        for op in ops:
            if isinstance(op, GetOp) and op.namespace not in self._data:
                op = GetOp(next(iter(self._data)), "absent")
            self.reads.append(op)
        return super()._prepare_ops(self.reads)

    def batch(self, ops):
        self.reads = []
        return super().batch(ops)

    def _extract_texts(self, put_ops):
        # A new value keeps the vectors of fields that it no longer has.
        for namespace, key in put_ops:
            self._vectors[namespace].pop(key, None)
        return super()._extract_texts(put_ops)

    def _apply_put_ops(self, put_ops):
        # Deleting from a namespace creates it.
        for address, op in put_ops.items():
            if op.value is not None or op.namespace in self._data:
                super()._apply_put_ops({address: op})


def comparable(result):
    if isinstance(result, list):
        return [comparable(member) for member in result]
    if result is None or isinstance(result, tuple):
        return result
    score = getattr(result, "score", None)
    return result.namespace, result.key, repr(result.value), pytest.approx(score, abs=1e-5)


@pytest.mark.parametrize(
    ("seed", "index"), [(1, None), (2, INDEX | {"fields": None}), (3, INDEX), (4, INDEX)]
)
async def test_random_operations(shared_db, space_name, seed, index, monkeypatch):
    if seed == 3:
        monkeypatch.setattr(search, "RECALL_LIMIT_MAX", 4)
    generator = random.Random(seed)
    if index is None:
        shared_db.space(space_name, create=True, embedder=None)
    store, reference = EngramStore(shared_db, space_name, index=index), Reference(index=index)
    source, answered = operations(generator), 0
    if index is None:
        # InMemoryStore ignores a query then.
        source = (op._replace(query=None) if isinstance(op, SearchOp) else op for op in source)
    batch = [PutOp(("a",), "first", {"n": 0})]
    for step in range(120):
        actual = await store.abatch(batch) if step % 2 else store.batch(batch)
        for op, ours, theirs in zip(batch, actual, reference.batch(batch), strict=True):
            assert comparable(ours) == comparable(theirs), (step, op)
            answered += bool(ours)
        batch = list(itertools.islice(source, generator.randint(1, 5)))
    assert answered > 50
    for item in store.search((), limit=1000):
        store.delete(item.namespace, item.key)
    assert store.space.count({"$not": {"$label": "langgraph:namespace"}}) == 0


async def test_an_async_embedder_and_a_value_that_is_not_json(shared_db, space_name):
    async def embed_later(texts):
        return embed(texts)

    store = EngramStore(shared_db, space_name, index=INDEX | {"embed": embed_later})
    await store.aput(("u1",), "k", {"text": "coffee"})
    created = store.get(("u1",), "k").created_at
    await store.aput(("u1",), "k", {"text": "tea"})
    assert store.get(("u1",), "k").created_at == created
    assert (await store.asearch(("u1",), query="tea"))[0].score == pytest.approx(1)
    assert store.search(("u1",), filter={"absent": {"$gt": 1}}) == []
    with pytest.raises(ValueError, match="'k' is not JSON"):
        store.put(("u1",), "k", {"set": {1}})
    assert EngramStore(shared_db, space_name).get(("u1",), "k").value == {"text": "tea"}


def test_a_query_searches_without_an_index(shared_db, space_name):
    # As earlier releases made it.
    shared_db.space(space_name, create=True, embedder=None, keywords=False)
    store = EngramStore(shared_db, space_name)
    store.put(("u1",), "home", {"text": "lives in Oslo", "n": 1})
    store.put(("u1",), "hidden", {"text": "tea, tea and tea", "n": 1}, index=False)
    store.put(("u1",), "gift", {"text": "gave a tin of tea to a neighbour in May", "n": 2})
    store.put(("u1",), "drink", {"text": "tea", "n": 1})
    store.put(("u2",), "other", {"text": "tea", "n": 1})

    def keys(**options):
        found = store.search(("u1",), query="tea", **options)
        return [(item.key, item.score is not None) for item in found]

    everything = [("drink", True), ("gift", True), ("home", False), ("hidden", False)]
    assert keys() == everything
    assert [keys(limit=1, offset=offset)[0] for offset in range(4)] == everything
    assert keys(filter={"n": {"$gt": 1}}, limit=1) == [("gift", True)]


def test_a_store_works_where_no_model_can_be_loaded(tmp_path, monkeypatch):
    monkeypatch.setenv("ENGRAM_MODEL_DIR", str(tmp_path))
    with engram_graph.connect(tmp_path / "data", timeout=60) as db:
        with pytest.warns(UserWarning, match="keywords only"):
            store = EngramStore(db)
        store.put(("u1",), "home", {"text": "lives in Oslo"})
        store.put(("u1",), "drink", {"text": "prefers tea"})
        assert store.search(("u1",), query="tea")[0].key == "drink"
