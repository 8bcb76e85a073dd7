"""API keys and quotas: the commands, and what the client makes of their refusals."""

import json

import pytest

import engram_graph as eg
from nodes import Node, engram
from test_mcp_embedder import configure, mock


@pytest.fixture
def cluster(tmp_path):
    """A node with a token file and an embedder, and a way to run commands as its admin."""
    tokens = tmp_path / "tokens"
    root = engram("token", "create", "--token-file", tokens, "--name=root", "--role=admin").strip()
    options = ("--insecure", f"--token-file={tokens}", f"--config={tmp_path / 'engram.toml'}")
    with mock() as provider:
        configure(tmp_path, provider)
        with Node(tmp_path / "data", *options) as node:
            client = (f"--endpoint={node.address}", f"--token={root}", "--output=json")
            yield node.address, lambda *words: json.loads(engram(*words, *client))


def test_a_key_is_scoped_limited_and_revoked(cluster):
    address, admin = cluster
    created = admin("key", "create", "app", "--role=admin", "--space=a/*", "--rate=4")
    with eg.connect(address, token=created["secret"]) as db:
        space = db.space("a/notes", create=True)
        with pytest.raises(eg.PermissionDeniedError, match="SPACE_FORBIDDEN"):
            db.space("b/notes", create=True)

        assert admin("quota", "a/notes", "--memories=1")["memories"] == {"used": 0, "limit": 1}
        space.remember(id="first")
        with pytest.raises(eg.ExhaustedError, match="QUOTA_EXCEEDED"):
            space.remember(id="second")

        with pytest.raises(eg.ExhaustedError, match="RATE_LIMITED") as raised:
            for _ in range(10_000):
                try:
                    space.with_options(timeout=0.1).get("first")
                except eg.DeadlineExceededError:
                    continue
        assert 0 < raised.value.retry_after <= 0.25
        assert space.get("first").id == "first"

        admin("key", "revoke", "app")
        assert [key["state"] for key in admin("key", "list")["keys"]] == ["revoked"]
        with pytest.raises(eg.UnauthenticatedError, match="KEY_REVOKED"):
            space.get("first")


def test_spaces_share_no_embeddings_once_there_is_a_key(cluster, tmp_path):
    _, admin = cluster
    note = tmp_path / "note.txt"
    note.write_text("The barge leaves at noon.")

    def cache_hits(space):
        return admin("add", space, note, "--embedder=mock")["cache_hits"]

    assert [cache_hits("a/first"), cache_hits("a/second")] == [0, 1]
    admin("key", "create", "b", "--role=write", "--space=b/*")
    assert cache_hits("b/notes") == 0
