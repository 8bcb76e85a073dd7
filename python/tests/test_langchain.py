"""LangChain's standard suites, and what they leave out."""

import pytest
from langchain_core.documents import Document
from langchain_core.embeddings import Embeddings
from langchain_tests.integration_tests.retrievers import RetrieversIntegrationTests
from langchain_tests.integration_tests.vectorstores import (
    EMBEDDING_SIZE,
    VectorStoreIntegrationTests,
)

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
