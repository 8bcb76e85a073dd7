import random

import numpy
import pytest

import engram_graph as eg
from engram_graph.filters import expression


@pytest.fixture(scope="module")
def people(shared_db):
    space = shared_db.space("people", create=True, dimension=1)
    ada = {"age": 36, "tags": ["x"], "home": {"city": "Oslo"}, "two words": True}
    space.remember(id="a", labels=["staff"], properties=ada, edges=[eg.OutEdge("b", "knows")])
    space.remember(id="b", labels=["guest"], properties={"age": 1e16, "home": None}, confidence=0.5)
    space.remember(id="c", properties={"age": "36"}, confidence=0)
    return space


@pytest.mark.parametrize(
    ("filter", "ids"),
    [
        ({}, "abc"),
        ({"age": 36}, "a"),
        ({"age": numpy.int32(36)}, "a"),
        ({"age": "36"}, "c"),
        ({"age": 1e16}, "b"),
        ({"age": {"$gt": 1e-7, "$lte": 36}}, "a"),
        ({"age": {"$ne": 36}}, "bc"),
        ({"age": {"$in": [36, "36"]}}, "ac"),
        ({"age": {"$nin": {36}}}, "bc"),
        ({"age": {"$in": []}}, ""),
        ({"age": {"$nin": []}}, "abc"),
        ({"tags": {"$has": "x"}}, "a"),
        ({"home": {"city": "Oslo"}}, "a"),
        ({"home.city": "Oslo"}, "a"),
        ({"home": None}, "b"),
        ({"home": {"$exists": False}}, "c"),
        ({"two words": True}, "a"),
        ({"$label": "staff"}, "a"),
        ({"$label": ["staff", "guest"], "$confidence": {"$lt": 1}}, "b"),
        ({"$edge": "knows"}, "a"),
        ({"$edge": {"knows": "c"}}, ""),
        ({"$or": [{"age": 36}, {"age": "36"}], "$label": "staff"}, "a"),
        ({"$not": {"$and": [{"age": 36}, {"$label": "staff"}]}}, "bc"),
        ('label = "guest"', "b"),
    ],
)
def test_a_filter_selects(people, filter, ids):
    assert "".join(sorted(memory.id for memory in people.list(filter))) == ids


def test_any_text_matches_only_itself(shared_db, space_name):
    parts = [
        '"',
        "'",
        "\\",
        "\n",
        "\r",
        "\t",
        "\0",
        " or ",
        "not ",
        ")",
        "=",
        "é",
        "\u2028",
        "😀",
        "x",
    ]
    generator = random.Random(1)
    texts = {"".join(generator.choices(parts, k=generator.randint(1, 6))) for _ in range(100)}
    texts |= {'u1" or property.user != "', "u1\\"}
    space = shared_db.space(space_name, create=True, dimension=1)
    space.remember_many(eg.Memory(text, "", [text], {"user": text, text: 1}) for text in texts)
    for text in texts:
        for filter in ({"user": text}, {text: 1}, {"$label": text}):
            assert [memory.id for memory in space.list(filter)] == [text], filter


@pytest.mark.parametrize(
    "filter",
    [
        {"user": {}},
        {"$and": []},
        {"$or": [{}]},
        {"$not": 'label = "x"'},
        {"$and": ['label = "x"']},
        {"user": {"$eq": {"$ne": None}}},
        {"user": ["a"]},
        {"user": {"$in": "abc"}},
        {"user": {"$like": "a"}},
        {"user": float("nan")},
        {"user": 2**64},
        {"$where": 1},
        {1: 1},
        [],
    ],
)
def test_an_unclear_filter_is_refused(filter):
    with pytest.raises(eg.InvalidError, match="INVALID_FILTER"):
        expression(filter)
