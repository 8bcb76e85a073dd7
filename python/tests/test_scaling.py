"""Scopes, and calls that go straight to their nodes."""

import contextlib
import json
from collections import Counter

import pytest

import engram_graph as eg
from engram_graph._client import blocking, routes
from nodes import engram, start_cluster


async def test_a_scope_has_its_own_ids_past_and_end(vector_space):
    ann, bob = vector_space.scope("ann"), vector_space.scope('b "o" b')
    for scope, content in ((ann, "hers"), (bob, "his")):
        await scope.remember(content, id="a", embedding=[1, 0, 0])
    before = await ann.cursor()
    await ann.remember("changed", id="a", embedding=[0, 1, 0])
    assert (await ann.as_of(before).get("a")).content == "hers"
    assert [hit.id for hit in await bob.recall([1, 0, 0])] == ["a"]
    assert (await vector_space.count(), (await ann.describe()).memories) == (2, 1)
    with pytest.raises(eg.InvalidError):
        await vector_space.forget_scope()
    with pytest.raises(eg.InvalidError):
        await ann.scope("other").get("a")
    assert await bob.forget_scope(purge=True) == 1
    assert await bob.wait_for_purges(60)
    assert (await vector_space.get("{ann}a")).content == "changed"
    assert await vector_space.count() == 1


def test_a_slot_is_the_start_of_the_seahash():
    assert routes.slot_of("to be or not to be") == 1988685042348123509 >> 50
    assert routes.slot_of("x{tag}y") == routes.slot_of("tag") != routes.slot_of("{}tag")


def test_writes_go_to_their_primary_and_reads_take_turns(tmp_path, monkeypatch):
    calls, send = [], blocking.BlockingTransport.call

    def note(transport, address, method, *rest):
        calls.append((method, address))
        return send(transport, address, method, *rest)

    monkeypatch.setattr(blocking.BlockingTransport, "call", note)
    # Statements would otherwise travel in frames.
    monkeypatch.setattr(blocking.BlockingTransport, "query", lambda *_: None)
    with contextlib.ExitStack() as stack:
        nodes, everywhere = start_cluster(stack, tmp_path)
        db = stack.enter_context(eg.connect(nodes[0].address, timeout=60))
        space = db.space("hot", create=True, dimension=1, partitions=3, replicas=1)
        engram("space", "alter", "hot", "--read-replicas=all", *everywhere)
        for _ in range(routes.CALLS_BEFORE_LEARNING + 30):
            space.count()
        assert list(Counter(it for _, it in calls[-30:]).values()) == [10] * 3

        for number in range(30):
            space.scope(f"u{number}").remember(id="a")
        sent = Counter(address for _, address in calls[-30:])
        described = json.loads(engram("space", "describe", "hot", "--output=json", *everywhere))
        stored = [it["replicas"][0]["memories"] for it in described["partitions"]]
        assert sorted(sent.values()) == sorted(stored)

        for _ in range(30):
            space.query("CREATE ()")
        assert list(Counter(it for _, it in calls[-30:]).values()) == [10] * 3

        nodes[2].kill()
        stale = space.with_options(consistency="stale")
        assert all(stale.count() > 0 for _ in range(6))
