"""LangChain's standard suites, and what they leave out."""

from collections import deque
from dataclasses import make_dataclass
from datetime import UTC, date, datetime, time, timedelta, timezone
from decimal import Decimal
from enum import Enum
from fractions import Fraction
from ipaddress import ip_address
from pathlib import Path
from uuid import UUID

import numpy
import pytest
from langchain_core.documents import Document
from langchain_core.embeddings import Embeddings
from langchain_tests.integration_tests.retrievers import RetrieversIntegrationTests
from langchain_tests.integration_tests.vectorstores import (
    EMBEDDING_SIZE,
    VectorStoreIntegrationTests,
)
from pydantic import create_model

from engram_graph import InvalidError, RejectedError
from engram_graph.langchain import EngramRetriever, EngramVectorStore


class TestVectorStore(VectorStoreIntegrationTests):
    @pytest.fixture
    def vectorstore(self, shared_db, empty_space):
        space = empty_space(dimension=EMBEDDING_SIZE, keywords=True)
        return EngramVectorStore(shared_db, space, self.get_embeddings())


@pytest.fixture(scope="module")
def harbour(shared_db):
    space = shared_db.space("harbour", create=True)
    texts = [
        "The harbour budget passed.",
        "The ferry leaves at seven.",
        "Pilots guide ships.",
        "Tea.",
    ]
    space.add_many(
        {"text": it, "properties": {"user": f"u{n % 2}", "n": n}} for n, it in enumerate(texts)
    )
    return space


class TestRetriever(RetrieversIntegrationTests):
    retriever_constructor = EngramRetriever
    retriever_query_example = "When does the boat depart?"

    @pytest.fixture(autouse=True)
    def use_space(self, harbour):
        self.space = harbour

    @property
    def retriever_constructor_params(self):
        return {"space": self.space}


async def test_a_calls_filter_narrows_the_retrievers(harbour):
    retriever = EngramRetriever(space=harbour, filter={"user": "u1"})
    found = await retriever.ainvoke("When does the boat depart?", k=1)
    assert [it.page_content for it in found] == ["The ferry leaves at seven."]
    found = await retriever.ainvoke("boat", filter={"n": {"$gte": 2}})
    assert [it.metadata["n"] for it in found] == [3]
    with pytest.raises(ValueError, match="filters"):
        EngramRetriever(space=harbour, filters={"user": "u1"})


class Coordinates(Embeddings):
    def embed_query(self, text):
        return [1.0, 0.0] if text == "dimension" else [float(word) for word in text.split()]

    def embed_documents(self, texts):
        return [self.embed_query(text) for text in texts]


def test_filters_scores_and_diversity(shared_db, space_name):
    texts = ["1 0.1", "1 0.11", "1 -1", "-1 0"]
    documents = [Document(text, id=str(n), metadata={"n": n}) for n, text in enumerate(texts)]
    store = EngramVectorStore.from_documents(
        documents, Coordinates(), db=shared_db, space=space_name
    )
    assert store.similarity_search("1 0", filter={"n": {"$gt": 1}}) == documents[2:]
    assert [it.id for it in store.max_marginal_relevance_search("1 0", 2, 3)] == ["0", "2"]
    scores = [score for _, score in store.similarity_search_with_relevance_scores("1 -1")]
    assert (scores[0], scores[-1]) == (pytest.approx(1), 0)
    with pytest.raises(TypeError, match="where"):
        store.similarity_search("1 0", where={"n": 0})
    with pytest.raises(ValueError, match="ids or a filter"):
        store.delete()
    store.delete(filter={"n": {"$ne": 3}})
    assert store.as_retriever().invoke("1 0") == documents[3:]


def test_without_an_embedding_the_space_embeds(shared_db, space_name):
    store = EngramVectorStore(shared_db, space_name)
    store.add_texts(["A puppy barks.", "Taxes are due."])
    assert store.similarity_search("a young dog", k=1)[0].page_content == "A puppy barks."


DAY = date(2024, 1, 31)
CONVERSIONS = [
    (DAY, "2024-01-31"),
    (time(9, 30), "09:30:00"),
    (datetime.fromisoformat("2024-01-31 09:30"), "2024-01-31T09:30:00"),
    (datetime(2024, 1, 31, 9, tzinfo=timezone(timedelta(hours=2))), "2024-01-31T07:00:00+00:00"),
    (timedelta(minutes=1, milliseconds=500), 60.5),
    (UUID(int=1), "00000000-0000-0000-0000-000000000001"),
    (Path("a/b.txt"), "a/b.txt"),
    (ip_address("192.0.2.1"), "192.0.2.1"),
    (float("nan"), None),
    (float("-inf"), "-Infinity"),
    (Decimal("12.50"), 12.5),
    (Decimal(2**60 + 1), 2**60 + 1),
    (Decimal("0.12345678901234567890123"), "0.12345678901234567890123"),
    (Decimal("NaN"), None),
    (Decimal("Infinity"), "Infinity"),
    (Fraction(1, 4), 0.25),
    (2**64, "18446744073709551616"),
    (b"\xff\x00", "/wA="),
    (memoryview(b"\xff\x00"), "/wA="),
    (Enum("Due", {"FIRST": DAY}).FIRST, "2024-01-31"),
    ((1, DAY), [1, "2024-01-31"]),
    ({10, 9}, [9, 10]),
    (frozenset({"a", 1}), ["a", 1]),
    (deque([range(2)]), [[0, 1]]),
    ({0: {DAY: float("nan")}}, {"0": {"2024-01-31": None}}),
    (make_dataclass("Row", ["day"])(DAY), {"day": "2024-01-31"}),
    (create_model("Row", day=date)(day=DAY), {"day": "2024-01-31"}),
    (numpy.int64(3), 3),
    (numpy.True_, True),
    (numpy.str_("a"), "a"),
    (numpy.float32("nan"), None),
    (numpy.longdouble(0.5), 0.5),
    (numpy.array(2), 2),
    (numpy.array([[0.5, numpy.nan]]), [[0.5, None]]),
    (numpy.ma.array([1, 2], mask=[False, True]), [1, None]),
    (numpy.datetime64("2024-01-31"), "2024-01-31"),
    (numpy.array(["2024-01-31T09:30", "NaT"], "M8[ns]"), ["2024-01-31T09:30:00", None]),
    (numpy.timedelta64(1_500_000_000, "ns"), 1.5),
]


@pytest.fixture
def store(shared_db, space_name):
    return EngramVectorStore(shared_db, space_name, Coordinates())


def test_metadata_that_json_lacks_is_converted(store):
    metadata = {f"k{n}": given for n, (given, _) in enumerate(CONVERSIONS)}
    (stored,) = store.get_by_ids(store.add_documents([Document("1 0", metadata=metadata)]))
    for n, (given, wanted) in enumerate(CONVERSIONS):
        assert repr(stored.metadata[f"k{n}"]) == repr(wanted), given
        assert metadata[f"k{n}"] is given


def test_filters_take_the_values_of_the_metadata(store):
    times = [datetime(2024, 1, 31, 9, tzinfo=it) for it in (timezone(timedelta(hours=2)), UTC)]
    rows = [{"at": at, "row": UUID(int=n), "price": Decimal(n) / 2} for n, at in enumerate(times)]
    store.add_texts(["1 0", "0 1"], rows, ids=["early", "late"])
    found = store.similarity_search("1 0", filter={"at": {"$gt": times[0]}})
    assert [it.id for it in found] == ["late"]
    retriever = EngramRetriever(
        space=store.space, embedding=Coordinates(), filter={"row": {"$in": {UUID(int=1)}}}
    )
    found = retriever.invoke("1 0", filter={"price": {"$lte": Decimal("0.5")}})
    assert [it.id for it in found] == ["late"]
    store.delete(filter={"row": UUID(int=1)})
    assert store.space.missing(["early", "late"]) == ["late"]


def test_metadata_without_a_conversion_is_refused_by_name(store):
    loop = []
    loop.append(loop)
    for value in (object(), loop):
        with pytest.raises(RejectedError) as raised:
            store.add_texts(["1 0"], [{"odd": value}])
        assert "'odd'" in str(raised.value.report.rejected)
    with pytest.raises(InvalidError, match="two keys"):
        store.add_texts(["1 0"], [{1: "a", "1": "b"}])
    assert store.space.count() == 0
