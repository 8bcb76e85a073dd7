"""A plug-in of pytest for Graphiti's tests.

Their mock embedder answers `create` but not `create_batch`, which `add_triplet` calls. Without
this, eight more of them fail on any database.
"""

import pytest


@pytest.fixture(autouse=True)
def embed_batches(request):
    if request.path.name == "test_add_triplet.py" and "mock_embedder" in request.fixturenames:
        embedder = request.getfixturevalue("mock_embedder")
        embedder.create_batch.side_effect = lambda texts: [*map(embedder.create.side_effect, texts)]
