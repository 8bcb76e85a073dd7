"""A plug-in of pytest for Graphiti's `test_add_triplet.py`, whose mocks are behind its code.

The embedder has no `create_batch`, and the model's one answer has no `entity_resolutions`.
Without these, seven more of the tests fail on any database.
"""

import pytest


@pytest.fixture(autouse=True)
def complete_mocks(request):
    if request.path.name != "test_add_triplet.py":
        return
    embedder, model = map(request.getfixturevalue, ("mock_embedder", "mock_llm_client"))
    embedder.create_batch.side_effect = lambda texts: [*map(embedder.create.side_effect, texts)]
    model.generate_response.return_value["entity_resolutions"] = []
