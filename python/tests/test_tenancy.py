"""API keys and quotas: the methods, the commands, and what the client makes of refusals."""

import json
from datetime import timedelta

import pytest

import engram_graph as eg
from nodes import Node, Relay, engram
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
        with pytest.raises(eg.ExhaustedError, match="QUOTA_EXCEEDED") as refused:
            space.remember_many([{"id": "second"}])
        assert refused.value.outcome == eg.Outcome.NOT_APPLIED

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


def test_a_langgraph_query_with_a_key_that_cannot_build_the_index(cluster):
    from engram_graph.langgraph import EngramStore

    address, admin = cluster
    owner, writer = (
        admin("key", "create", role, f"--role={role}", "--space=*")["secret"]
        for role in ("admin", "write")
    )
    with eg.connect(address, token=owner) as db:
        db.space("store", create=True, embedder=None, keywords=False)
    with eg.connect(address, token=writer) as db:
        store = EngramStore(db, "store")
        store.put(("u",), "drink", {"text": "tea"})
        with pytest.warns(UserWarning, match="index_keywords"):
            assert [it.key for it in store.search(("u",), query="tea")] == ["drink"]


@pytest.fixture
def root(cluster):
    """The address, and a token that manages keys."""
    address, admin = cluster
    return address, admin("key", "create", "ops", "--role=admin", "--space=*")["secret"]


async def test_the_client_manages_keys(either, root):
    address, token = root
    db = await either.connect(address, token=token)
    day = timedelta(days=1)
    created = await db.create_key(
        "app", role="write", spaces="a/*", expires_in=day, rate=500, device_rate=5
    )
    at = created.key.created_at
    assert created.key == eg.ApiKey("app", "write", ["a/*"], 500, 5, at, at + day, None)
    assert created.secret not in repr(created)
    app, ops = await db.list_keys()
    assert app == created.key
    assert (ops.role, ops.rate, ops.device_rate, ops.expires_at) == ("admin", None, None, None)
    with pytest.raises(eg.AlreadyExistsError, match="KEY_EXISTS"):
        await db.create_key("app", role="read", spaces=["b", "c"])
    for wrong in ({"role": "owner"}, {"spaces": []}, {"rate": 0}, {"expires_in": timedelta()}):
        with pytest.raises(eg.InvalidError):
            await db.create_key("other", **{"role": "read", "spaces": "b", **wrong})

    tenant = await either.connect(address, token=created.secret)
    with pytest.raises(eg.PermissionDeniedError):
        await tenant.list_keys()
    assert (await db.revoke_key("app")).revoked_at >= at
    with pytest.raises(eg.UnauthenticatedError, match="KEY_REVOKED"):
        await tenant.list_spaces()
    with pytest.raises(eg.NotFoundError):
        await db.revoke_key("other")


def test_a_lost_answer_does_not_lose_a_keys_secret(root):
    address, token = root
    relay = Relay(address)
    with eg.connect(relay.address, token=token, discover=False, timeout=60) as db:
        relay.answers_to_lose = 1
        secret = db.create_key("app", role="read", spaces="a").secret
        assert relay.answers_to_lose == 0
    relay.close()
    with eg.connect(address, token=secret, timeout=60) as db:
        assert db.list_spaces() == []


def test_a_quota_that_ends_a_bulk_write_says_what_was_stored(root):
    with eg.connect(root[0], token=root[1], timeout=60) as db:
        space = db.space("bulk", create=True, dimension=1)
        # A batch has a bounded size, so these take several.
        memories = [{"id": f"m{it}", "content": "x" * 1_000_000} for it in range(4)]
        db.set_quota("bulk", memories=len(memories) - 1)
        with pytest.raises(eg.ExhaustedError, match="QUOTA_EXCEEDED") as refused:
            space.remember_many(memories)
        assert refused.value.outcome == eg.Outcome.PARTIAL
        assert f"{space.count()} items were stored, and no later ones." in refused.value.__notes__


async def test_the_client_manages_quotas(either, root):
    db = await either.connect(root[0], token=root[1])
    await db.set_quota("notes", memories=1)
    space = await db.space("notes", create=True, dimension=1)
    assert await db.quota("notes") == eg.Quota(1, None, 0, None)
    await space.remember(id="first")
    with pytest.raises(eg.ExhaustedError, match="QUOTA_EXCEEDED"):
        await space.remember(id="second")

    await db.set_quota("notes", bytes=2**40)
    quota = await db.quota("notes")
    assert (quota.memories, quota.bytes, quota.used_memories) == (1, 2**40, 1)
    assert quota.used_bytes > 0
    await db.set_quota("notes", memories=None)
    await space.remember(id="second")
    assert (await db.quota("notes")).bytes == 2**40
    for wrong in ({}, {"memories": 0}, {"memories": True}, {"bytes": "1GiB"}, {"bytes": 2**64}):
        with pytest.raises(eg.InvalidError, match="|".join(wrong) or "give"):
            await db.set_quota("notes", **wrong)
