"""Every operation, through both clients."""

import pickle
from datetime import UTC, datetime, timedelta

import numpy
import pytest

import engram_graph as eg

PROPERTIES = {
    "text": 'naïve "x"\n\0',
    "empty": "",
    "integer": 3,
    "large": 2**64 - 1,
    "small": -(2**63),
    "float": 3.0,
    "zero": 0.0,
    "no": False,
    "nothing": None,
    "texts": ["a", "b"],
    "none": [],
    "nested": {"a": [1, 2.5, {"b": None}, []], "c": {}},
}


def canonical(properties):
    """Tells 3 from 3.0 and False from 0, which == does not."""
    if isinstance(properties, dict):
        return sorted((key, canonical(value)) for key, value in properties.items())
    return repr(properties)


async def test_a_memory_reads_back_as_written(vector_space):
    expiry = datetime(2100, 1, 2, 3, 4, 5, 6000, tzinfo=UTC)
    written = await vector_space.remember(
        "tea",
        embedding=[1, 0.5, 0],
        labels="drink",
        properties=PROPERTIES,
        confidence=0.0,
        expires_at=expiry,
    )
    memory = await vector_space.get(written.id, with_embedding=True)
    assert written.created
    assert (memory.content, memory.labels, memory.embedding) == ("tea", ["drink"], [1, 0.5, 0])
    assert (memory.confidence, memory.expires_at, memory.version) == (0, expiry, written.version)
    assert canonical(memory.properties) == canonical(PROPERTIES)
    assert pickle.loads(pickle.dumps(memory)) == memory
    assert await vector_space.get("absent") is None


async def test_update_and_compare_and_set(vector_space):
    first = await vector_space.remember("a", id="m", labels=["x"], properties={"k": 1, "gone": 2})
    await vector_space.update(
        "m",
        content="",
        embedding=numpy.ones(3),
        add_labels="y",
        remove_labels=["x"],
        set_properties={"new": [1]},
        unset_properties="gone",
        expected_version=first.version,
    )
    with pytest.raises(eg.ConflictError) as raised:
        await vector_space.update("m", content="late", expected_version=first.version)
    assert (raised.value.code, raised.value.outcome) == ("VERSION_MISMATCH", "not applied")
    with pytest.raises(eg.ConflictError):
        await vector_space.remember("again", id="m", expected_version=0)
    memory = await vector_space.get("m", with_embedding=True)
    assert (memory.content, memory.labels, memory.embedding) == ("", ["y"], [1, 1, 1])
    assert memory.properties == {"k": 1, "new": [1]}


async def test_lookups_cross_the_limits_of_one_request(vector_space):
    ids = [f"m{n}" for n in range(1100)]
    await vector_space.remember_many(
        {"id": id, "properties": {"odd": n % 2}} for n, id in enumerate(ids)
    )
    assert [it.id for it in await vector_space.get_many([*ids, "absent"])] == ids
    assert await vector_space.missing([*ids * 4, "absent"]) == ["absent"]
    assert sorted([it.id async for it in vector_space.list()]) == sorted(ids)
    page = await vector_space.list_page({"odd": 1}, limit=500)
    rest = await vector_space.list_page({"odd": 1}, limit=500, page_token=page.next_page_token)
    assert (len(page.memories), len(rest.memories), rest.next_page_token) == (500, 50, "")
    assert await vector_space.forget_where({"odd": 1}) == 550
    assert (await vector_space.forget("m0"), await vector_space.forget("m0")) == (True, False)
    assert await vector_space.count() == 549


async def test_a_purge_is_waited_for(vector_space):
    await vector_space.remember("secret", id="m", embedding=[1, 0, 0])
    assert await vector_space.forget("m", purge=True)
    assert await vector_space.wait_for_purges(120)
    assert not (await vector_space.describe()).purging


def test_get_many_splits_an_answer_that_is_too_large(shared_db, space_name):
    space, ids = shared_db.space(space_name, create=True, dimension=1), list("abcdefghijklmnopq")
    space.remember_many(eg.Memory(id, "x" * 2**20) for id in ids)
    assert [memory.id for memory in space.get_many(ids)] == ids
    shared_db.drop_space(space_name)


async def test_associations_and_walks(vector_space):
    space = vector_space
    await space.remember_many([eg.Memory(id) for id in "bcd"])
    await space.remember(id="a", edges=[eg.OutEdge("b", "next", 0.5)])
    assert await space.associate("b", "c", "next", weight=0.5) == "majority"
    await space.associate("a", "c", "see", weight=0.125, properties={"line": 7})
    await space.strengthen("a", "b", "next")
    edges = (await space.neighbors("a")).edges
    assert [(it.from_id, it.to_id, it.weight, it.evidence, it.properties) for it in edges] == [
        ("a", "b", 0.75, 2, {}),
        ("a", "c", 0.125, 1, {"line": 7}),
    ]
    assert (await space.neighbors("c", direction="in", limit=1)).truncated
    assert (await space.neighborhood("a", relations="next")).hops == {"a": 0, "b": 1, "c": 2}
    assert [it.id for it in (await space.find_path("a", "c")).steps] == ["a", "c"]
    assert (await space.find_path("a", "c", by="strength")).strength == 0.375
    assert await space.find_path("a", "d") is None
    with pytest.raises(eg.NotFoundError, match="absent"):
        await space.find_path("a", "absent")
    assert await space.reaches("a", "c", relations="next")
    assert not await space.reaches("a", "b", relations="see")
    assert not await space.reaches("c", "a")
    with pytest.raises(eg.NotFoundError, match="absent"):
        await space.reaches("a", "absent")

    await space.replace_edges("d", [eg.OutEdge("a", "x"), eg.OutEdge("b", "x")], source="job")
    assert (await space.replace_edges("d", [eg.OutEdge("b", "x")], source="job")).removed == 1
    await space.associate("a", "b", "next", weight=0.25, replace=True)
    await space.dissociate("a", "c", "see")
    assert [(it.weight, it.evidence) for it in (await space.neighbors("a")).edges] == [(0.25, 1)]
    await space.forget("b")
    await space.remember(id="b")
    assert (await space.neighbors("b", direction="both")).edges == []


async def test_recall_and_spread(database, space_name):
    space = await database.space(space_name, create=True, dimension=3, partitions=2)
    memories = [eg.Memory(id, id.upper(), properties={"id": id}) for id in "abc"]
    await space.remember_many(memories, embeddings=numpy.array([[1, 0, 0], [1, 1, 0], [0, 0, 1]]))
    await space.associate("a", "c", "next")
    hits = await space.recall([1, 0, 0], limit=2)
    assert [(hit.id, hit.memory.content) for hit in hits] == [("a", "A"), ("b", "B")]
    assert hits[1].score == pytest.approx(0.5**0.5)
    assert [it.id for it in await space.recall(like="a", filter={"id": "c"})] == ["c"]
    assert (await space.recall([0, 0, 1], with_content=False))[0].memory == eg.Memory("c")

    spread = await space.spread({"a": 2.0, "absent": 1.0}, explain=True)
    assert [(it.id, it.activation, it.memory.content) for it in spread.activated] == [
        ("a", 2, "A"),
        ("c", 1, "C"),
    ]
    assert spread.activated[1].path[1] == eg.Step("c", "next", 1, False)
    assert (spread.missing_seeds, spread.confidence) == (["absent"], 1)
    backwards = await space.spread("c", direction="in", explain=True)
    assert backwards.activated[1].path[1].reversed
    hybrid = await space.spread(vector=[1, 0, 0], nearest=1)
    assert [(it.id, it.similarity) for it in hybrid.activated] == [("a", 1), ("c", 0)]
    assert (await space.spread("a", reinforce=0.5)).reinforced == 1


@pytest.mark.parametrize(
    "vector",
    [
        (3, 0, 4),
        numpy.array([3, 0, 4], dtype="float16"),
        numpy.array([3, 0, 4], dtype=">f8"),
        numpy.array([[3, 0, 4]]),
        numpy.array([3, 9, 0, 9, 4], dtype="float32")[::2],
        list(numpy.array([3, 0, 4], dtype="float32")),
    ],
)
def test_vectors_of_any_type_and_layout(shared_db, vector):
    space = shared_db.space("layouts", create=True, dimension=3, metric="dot")
    properties = {
        "n": numpy.int64(7),
        "x": numpy.float32(0.5),
        "b": numpy.True_,
        "v": numpy.arange(2),
    }
    space.remember(id="m", embedding=vector, properties=properties)
    memory = space.get("m", with_embedding=True)
    assert memory.embedding == [3, 0, 4]
    assert canonical(memory.properties) == canonical({"n": 7, "x": 0.5, "b": True, "v": [0, 1]})


@pytest.mark.parametrize(
    ("arguments", "cause"),
    [
        ({"embedding": [1, 2]}, "WRONG_DIMENSION"),
        ({"embedding": []}, "empty"),
        ({"embedding": numpy.ones((3, 3))}, r"shape \(3, 3\)"),
        ({"embedding": [[1, 2, 3]]}, "flat list"),
        ({"id": 0}, "the id must be a text, not 0"),
        ({"embedding": "tea"}, "use `search`"),
        ({"properties": {"when": datetime.now(UTC)}}, "'when': datetime is not a JSON value"),
        ({"properties": {"when": numpy.datetime64(1, "ns")}}, "datetime64 is not a JSON value"),
        ({"properties": {"n": 2**64}}, "64 bits"),
        ({"properties": {"x": [float("nan")]}}, "'x': nan is not finite"),
        ({"properties": {"o": {1: 2}}}, "the key 1 is not a text"),
        ({"expires_at": 5}, "must be a datetime"),
    ],
)
def test_a_bad_value_is_refused_with_its_cause(shared_db, arguments, cause):
    space = shared_db.space("refusals", create=True, dimension=3)
    with pytest.raises(eg.InvalidError, match=cause) as raised:
        space.remember(**arguments)
    assert raised.value.outcome is eg.Outcome.NOT_APPLIED
    assert str(pickle.loads(pickle.dumps(raised.value))) == str(raised.value)
    assert space.count() == 0


def test_arguments_that_the_api_would_misread_are_refused(shared_db):
    space, cyclic = shared_db.space("refusals", create=True, dimension=3), []
    cyclic.append(cyclic)
    for call, cause in [
        (lambda: space.recall([1, 0, 0], limit=0), "at least 1"),
        (lambda: space.recall([1, 0, 0], like="a"), "either"),
        (lambda: space.neighborhood("a", hops=0), "at least 1"),
        (lambda: space.neighbors("a", direction="up"), "one of out, in, both"),
        (lambda: space.forget_where({}), "every memory"),
        (lambda: space.remember(properties={"loop": cyclic}), "16 levels"),
        (lambda: space.with_options(timeout=0), "positive"),
    ]:
        with pytest.raises(eg.InvalidError, match=cause):
            call()
    with pytest.raises(TypeError, match="dimensions"):
        shared_db.space("misspelt", create=True, dimensions=3)


async def test_spaces(database, space_name):
    settings = {"dimension": 8, "metric": "l2", "decay": timedelta(days=2), "quantization": "int8"}
    with pytest.raises(eg.NotFoundError):
        await (await database.space(space_name)).count()
    space = await database.space(space_name, create=True, **settings)
    await space.remember(id="m")
    for again in (settings, {}):
        assert await (await database.space(space_name, create=True, **again)).count() == 1
    with pytest.raises(eg.AlreadyExistsError, match="dimension=8, not 9"):
        await database.space(space_name, create=True, dimension=9)
    description = await space.describe()
    assert (description.memories, description.settings.embedder) == (1, None)
    assert description.settings in await database.list_spaces()
    await database.drop_space(space_name)
    assert space_name not in [it.name for it in await database.list_spaces()]


async def test_a_session_carries_over_to_another_connection(
    either, shared_node, database, vector_space
):
    await vector_space.remember_many([eg.Memory("a"), eg.Memory("b")])
    for relation in ("x", "y"):
        assert await vector_space.associate("a", "b", relation, durability="local") == "local"
    other = await either.connect(shared_node.address)
    other.join_session(database.session_token())
    assert other.session_token() == database.session_token() != b""
    space = (await other.space(vector_space.name)).with_options(consistency="session")
    assert len((await space.neighbors("a")).edges) == 2


async def test_text_by_keywords(database, space_name):
    space = await database.space(space_name, create=True, embedder=None)
    budget = "The harbour budget was approved by the Works Committee."
    added = await space.add(budget, properties={"user": "u1"})
    documents = [
        eg.Document("Its members are the pilot and the treasurer.", "who", "Works Committee"),
        {"text": "The budget of the ferry.", "id": "ferry", "properties": {"user": "u2"}},
        "A repeated text.",
        "A repeated text.",
    ]
    assert [it.unchanged for it in await space.add_many(documents)] == [False, False, False, True]
    hits = await space.search("harbour budget", explain=True)
    assert (hits[0].id, hits[0].memory.content) == (added.id, budget)
    assert next(hit for hit in hits if hit.id == "who").explanation.path[-1].id == "who"
    assert [hit.id for hit in await space.search("budget", filter={"user": "u2"})] == ["ferry"]
    context = await space.context("ferry", mode="keyword")
    assert context.text.startswith("[ferry]\n")
    assert [passage.id for passage in context.passages] == ["ferry"]


def test_add_many_says_how_far_it_came(shared_db, space_name):
    space = shared_db.space(space_name, create=True, embedder=None)
    with pytest.raises(eg.InvalidError, match="contents") as raised:
        space.add_many([*(f"text {n}" for n in range(257)), {"contents": "misspelt"}])
    assert raised.value.outcome is eg.Outcome.PARTIAL
    assert raised.value.__notes__ == ["The first 256 documents were stored."]
    assert space.count() == 256


def test_an_existing_space_gains_keywords_and_an_embedder(shared_db, space_name):
    space = shared_db.space(space_name, create=True, embedder=None, keywords=False)
    space.remember_many([eg.Memory("dog", "A puppy barks."), eg.Memory("tax", "Taxes are due.")])
    space.index_keywords()
    assert [hit.id for hit in space.search("puppy")] == ["dog"]
    # The first download of the model may take longer than `reembed` waits.
    shared_db.space("builtin", create=True)
    assert space.reembed("builtin", wait=True).embedder == "builtin"
    assert space.search("a young dog", mode="vector")[0].id == "dog"
