"""The past of a space: watches, tags, branches and merges."""

import asyncio
import contextlib
import pickle
import signal
import threading
from datetime import UTC, datetime, timedelta

import pytest

import engram_graph as eg
from engram_graph._client.client import Client
from engram_graph._operations import history, watch
from engram_graph._proto import history_pb2
from nodes import start_cluster


async def collect(items):
    return [item async for item in items]


async def take(changes, count):
    return [await anext(changes) for _ in range(count)]


async def test_a_past_state_is_read_and_never_written(vector_space, monkeypatch):
    space = vector_space
    await space.remember("old", id="a", embedding=[1, 0, 0])
    tag, cursor = await space.create_tag("v1"), await space.cursor()
    time = datetime.now(UTC)
    await asyncio.sleep(0.01)
    await space.remember("new", id="a", embedding=[0, 1, 0])
    await space.remember(id="b", embedding=[2, 0, 0])
    for point in ("v1", cursor, time):
        past = space.as_of(point)
        assert [hit.memory.content for hit in await past.recall([1, 0, 0])] == ["old"]
        assert [memory.content for memory in await collect(past.export())] == ["old"]
    assert await past.as_of("v1").cursor() == tag.cursor
    for write in (past.remember(id="c"), past.remember_many([{"id": "c"}]), past.forget("a")):
        with pytest.raises(eg.InvalidError, match="READ_ONLY_REVISION"):
            await write
    with pytest.raises(eg.CursorExpiredError):
        await space.as_of(datetime(2020, 1, 1, tzinfo=UTC)).count()
    with pytest.raises(eg.InvalidError, match="a point is"):
        await space.watch("")

    assert (await space.revert("v1", dry_run=True)).memories == await space.count() == 2
    assert (await space.revert("v1")).memories == 2
    monkeypatch.setattr(history, "VERSIONS_PER_PAGE", 2)
    versions = [(it.memory.content, it.origin) for it in await collect(space.history("a"))]
    assert versions == [("old", "revert"), ("new", "write"), ("old", "write")]
    assert await space.tags() == [tag]
    await space.drop_tag("v1")
    with pytest.raises(eg.NotFoundError):
        await space.as_of("v1").count()


async def test_a_branch_is_compared_and_merged(vector_space):
    space = vector_space
    await space.remember_many([eg.Memory(id, "base") for id in "abc"])
    idea = await space.create_branch("idea")
    assert [(it.name, it.parent) for it in await space.branches()] == [(idea.name, space.name)]
    await idea.forget("c")
    await idea.associate("a", "b", "r")
    differences = await collect(space.diff(idea.name))
    assert {(type(it.base), type(it.target)) for it in differences} == {
        (eg.Memory, type(None)),
        (type(None), eg.Edge),
    }
    for id in "ab":
        await space.update(id, content="ours")
        await space.branch("idea").update(id, content="theirs")

    assert (await space.merge(idea, dry_run=True)).state == "conflicts"
    with pytest.raises(eg.MergeError, match="MERGE_BLOCKED"):
        await space.merge(idea, prefer="ours", max_conflicts=0)
    with pytest.raises(eg.MergeError) as raised:
        await space.merge(idea, resolutions={"b": "ours"})
    error = pickle.loads(pickle.dumps(raised.value))
    assert (error.code, error.outcome) == ("MERGE_CONFLICTS", "not applied")
    conflict = error.report.conflicts[0]
    sides = [side.content for side in (conflict.base, conflict.ours, conflict.theirs)]
    assert (conflict.id, conflict.fields, sides) == ("a", ["content"], ["base", "ours", "theirs"])

    choices = {"resolutions": {"b": "ours"}, "rules": {"content": "longer"}, "prefer": "ours"}
    report = await space.merge(idea, **choices)
    assert (report.memories, report.edges, report.conflict_count) == (2, 1, 2)
    assert [memory.content for memory in await space.get_many(["a", "b", "c"])] == [
        "theirs",
        "ours",
    ]
    await space.drop_branch(idea.name)
    assert await space.branches() == []


async def test_a_running_merge_is_waited_for(shared_node, empty_space, monkeypatch):
    """A real merge runs on only after 60 seconds, so the answers before it are staged."""
    call, staged = Client.call, []

    async def call_or_stage(self, rpc, *arguments):
        if not staged:
            return await call(self, rpc, *arguments)
        if isinstance(answer := staged.pop(0), Exception):
            raise answer
        return answer

    monkeypatch.setattr(Client, "call", call_or_stage)
    running = history_pb2.MergeResponse(state="RUNNING", conflict_count=1)
    async with await eg.connect_async(shared_node.address, timeout=60) as db:
        space = await db.space(empty_space(dimension=3, metric="dot", partitions=2))
        idea = await space.create_branch("idea")
        await idea.remember(id="a")
        staged += [running, eg.UnavailableError("CONNECTION_REFUSED", "down")]
        with pytest.raises(eg.UnavailableError, match="unknown whether"):
            await space.merge(idea)
        staged += [running, running]
        report = await space.merge(idea)
        assert (report.state, report.memories, report.conflict_count) == ("merged", 1, 1)


async def test_a_lost_answer_to_a_tag_or_branch_is_unknown(either, relay, empty_space):
    db = await either.connect(relay.address, discover=False)
    space = await db.space(empty_space(dimension=3, metric="dot", partitions=2))
    for create in (space.create_tag, space.create_branch):
        await space.count()
        relay.answers_to_lose = 1
        with pytest.raises(eg.UnavailableError) as raised:
            await create("once")
        assert raised.value.outcome is eg.Outcome.UNKNOWN
    assert (len(await space.tags()), len(await space.branches())) == (1, 1)


def test_retention_is_set_at_creation_and_later(shared_db, space_name):
    space = shared_db.space(space_name, create=True, dimension=1, history=None)
    with pytest.raises(eg.ConflictError, match="NO_HISTORY"):
        space.watch()
    for retention in ("forever", timedelta(days=7)):
        space.set_history(retention)
        assert space.describe_history().retention == space.describe().settings.history == retention
    with pytest.raises(eg.InvalidError, match="at least a second"):
        space.set_history(timedelta(0))

    with space.watch() as changes:
        start = changes.cursor
    space.remember(id="a")
    space.set_history(None)
    space.set_history("forever")
    with pytest.raises(eg.CursorExpiredError) as raised:
        space.watch(start)
    assert raised.value.cursor == start


async def test_a_watch_resumes_from_its_cursor(vector_space):
    space = vector_space
    page = await space.list_page()
    await space.remember(id="b")
    await space.remember(id="a", labels=["x"], embedding=[1, 2, 3], edges=[eg.OutEdge("b", "r")])
    async with await space.watch(page.cursor, filter={"$label": "x"}, with_embedding=True) as feed:
        created = await anext(feed)
        assert (created.kind, created.memory.embedding) == ("memory_created", [1, 2, 3])
        within_batch = feed.cursor
        assert [it.edge.to_id for it in await feed.next_batch()] == ["b"]
    await space.update("a", content="later")
    for cursor, kinds in (
        (within_batch, ["memory_created", "edge_changed", "memory_updated"]),
        (feed.cursor, ["memory_updated"]),
    ):
        async with await space.watch(cursor, filter={"$label": "x"}) as again:
            assert [change.kind for change in await take(again, len(kinds))] == kinds


async def test_a_wait_that_is_cancelled_or_closed_loses_nothing(
    shared_db, shared_node, empty_space
):
    name = empty_space(dimension=3, metric="dot", partitions=2)
    async with await eg.connect_async(shared_node.address, timeout=60) as db:
        space = await db.space(name)
        changes = await space.watch()
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(anext(changes), 0.05)
        await space.remember(id="a")
        assert (await anext(changes)).id == "a"
        rest = asyncio.create_task(collect(changes))
        await asyncio.sleep(0.05)
        await changes.close()
        assert await rest == []
    changes = shared_db.space(name).watch()
    threading.Timer(0.05, changes.close).start()
    assert list(changes) == []


async def test_a_watch_outlives_a_dead_node_and_a_silent_one(tmp_path, monkeypatch):
    with contextlib.ExitStack() as stack:
        nodes, _ = start_cluster(stack, tmp_path)
        addresses = [node.address for node in nodes]
        writer = stack.enter_context(eg.connect(addresses[2], timeout=60, discover=False))
        space = writer.space("s", create=True, dimension=1, partitions=3, replicas=3)
        blocking = stack.enter_context(eg.connect([addresses[0], addresses[2]], timeout=60))
        async with await eg.connect_async([addresses[0], addresses[2]], timeout=60) as db:
            watches = blocking.space("s").watch(), await (await db.space("s")).watch()
            seen, written = ([], []), []

            def write(count):
                ids = [f"m{len(written) + n}" for n in range(count)]
                space.remember_many([eg.Memory(id) for id in ids])
                written.extend(ids)

            async def read(count):
                seen[0].extend(next(watches[0]).id for _ in range(count))
                seen[1].extend(change.id for change in await take(watches[1], count))

            write(30)
            await read(5)
            nodes[0].kill()
            write(30)
            await read(55)

            # Both watches are at the last node now.
            nodes[0].start()
            writer = stack.enter_context(eg.connect(addresses[1], timeout=60, discover=False))
            space = writer.space("s")
            monkeypatch.setattr(watch, "SILENCE_SECONDS", 0.5)
            nodes[2].process.send_signal(signal.SIGSTOP)
            write(30)
            await read(30)
            write(1)
            await read(1)
            assert sorted(seen[0]) == sorted(seen[1]) == sorted(written)
