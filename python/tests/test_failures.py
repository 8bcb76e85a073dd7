"""Lost answers, dead nodes and timeouts."""

import asyncio
import contextlib
import signal
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

import grpc
import pytest

import engram_graph as eg
from engram_graph._client import client, endpoints, ids, session, status
from engram_graph._operations import batches
from engram_graph._proto import engram_pb2, envelopes_pb2
from nodes import engram, start_cluster, wait_until


@pytest.fixture
def space_name(empty_space):
    return empty_space(dimension=1)


async def test_a_write_whose_answer_is_lost_applies_once(either, relay, space_name, monkeypatch):
    monkeypatch.setattr(batches, "BATCH_ITEMS_MAX", 5)
    db = await either.connect(relay.address, discover=False)
    space = await db.space(space_name, create=True, dimension=1)
    await space.remember(id="b")
    for write in (
        lambda: space.remember(id="a", expected_version=0),
        lambda: space.associate("a", "b", "r"),
        lambda: space.associate("a", "b", "r", properties={"k": 1}),
        lambda: space.associate_many([("a", "b", "r")] * 98),
    ):
        relay.answers_to_lose = 2
        await write()
        assert relay.answers_to_lose == 0
    assert [edge.evidence for edge in (await space.neighbors("a")).edges] == [100]
    relay.answers_to_lose = 1
    assert await space.forget("a")


@pytest.mark.parametrize(
    ("message", "expected"),
    [("Timeout expired", eg.DeadlineExceededError), ("stream reset", eg.UnavailableError)],
)
def test_a_call_that_the_node_cancels_at_its_deadline_has_timed_out(message, expected):
    cancelled = grpc.aio.AioRpcError(
        grpc.StatusCode.CANCELLED, grpc.aio.Metadata(), grpc.aio.Metadata(), message
    )
    error = status.failure_of(cancelled, "node").error
    assert (type(error), error.outcome) == (expected, eg.Outcome.UNKNOWN)


def skip_time_at_each_failure(monkeypatch, seconds):
    """The client's clock jumps, so a call uses up its timeout and no attempt is short of time."""
    skipped, after = 0, client.Retries.after

    async def skip(retries, failure, address):
        nonlocal skipped
        skipped += seconds
        return await after(retries, failure, address)

    monkeypatch.setattr(client.Retries, "after", skip)
    clock = SimpleNamespace(monotonic=lambda: time.monotonic() + skipped)
    monkeypatch.setattr(client, "time", clock)


async def test_errors_say_whether_the_write_was_applied(
    either, relay, shared_db, space_name, monkeypatch
):
    db = await either.connect(relay.address, discover=False)
    space = await db.space(space_name, create=True, dimension=1)
    skip_time_at_each_failure(monkeypatch, 10)
    relay.answers_to_lose, relay.closes_after_loss = 1, True
    with pytest.raises(eg.UnavailableError, match="unknown whether") as raised:
        await space.remember(id="sent")
    assert raised.value.outcome is eg.Outcome.UNKNOWN
    with pytest.raises(eg.UnavailableError) as raised:
        await space.remember(id="never sent")
    assert (raised.value.code, raised.value.outcome) == ("CONNECTION_REFUSED", "not applied")
    assert shared_db.space(space_name).missing("never sent") == ["never sent"]


@pytest.mark.parametrize(
    ("timeout", "refusal_seconds", "oversleep", "attempts"),
    [(1, 0.92, 0, 1), (1, 0, 1, 1), (0.1, 0.035, 0, 2)],
)
async def test_no_attempt_begins_just_before_the_timeout(
    monkeypatch, timeout, refusal_seconds, oversleep, attempts
):
    now, limits = 0, []

    async def call(address, method, request, limit, is_streamed):
        nonlocal now
        limits.append(limit)
        now += min(limit, refusal_seconds)
        if limit < max(refusal_seconds, 0.02):
            raise status.timed_out(address)
        raise status.AttemptFailed(eg.UnavailableError("CONNECTION_REFUSED", "", retryable=True))

    async def sleep(seconds):
        nonlocal now
        now += seconds + oversleep

    monkeypatch.setattr(client, "time", SimpleNamespace(monotonic=lambda: now))
    transport = SimpleNamespace(call=call, sleep=sleep)
    caller = client.Client(transport, endpoints.Endpoints(["a.invalid:1"]), None)
    rpc = client.Rpc("Memories/Remember", engram_pb2.RememberResponse, client.Safety.REPEATABLE)
    with pytest.raises(eg.UnavailableError) as raised:
        await caller.call(rpc, engram_pb2.RememberRequest(), timeout)
    assert (raised.value.outcome, len(limits)) == ("not applied", attempts)


async def test_dropping_a_space_is_not_repeated(either, relay, space_name):
    db = await either.connect(relay.address, discover=False)
    await db.space(space_name, create=True, dimension=1)
    relay.answers_to_lose = 1
    with pytest.raises(eg.UnavailableError) as raised:
        await db.drop_space(space_name)
    assert raised.value.outcome is eg.Outcome.UNKNOWN


async def test_a_silent_node_ends_calls_at_their_timeout(shared_node, vector_space):
    space = vector_space.with_options(timeout=0.2)
    shared_node.freeze()
    try:
        for call, outcome in [
            (space.count, "not applied"),
            (lambda: anext(space.export()), "not applied"),
            (space.remember, "unknown"),
        ]:
            with pytest.raises(eg.DeadlineExceededError) as raised:
                await call()
            assert raised.value.outcome == outcome
    finally:
        shared_node.process.send_signal(signal.SIGCONT)


async def test_concurrent_writes_each_count_once(shared_node, space_name, monkeypatch):
    monkeypatch.setattr(ids, "REQUESTS_PER_CLIENT", 64)
    async with await eg.connect_async(shared_node.address, timeout=60) as db:
        space = await db.space(space_name, create=True, dimension=1)
        await space.remember(id="a")
        await space.remember(id="b")
        await asyncio.gather(*(space.strengthen("a", "b", "r") for _ in range(300)))
        assert (await space.neighbors("a")).edges[0].evidence == 300


def test_no_unanswered_id_leaves_the_remembered_range():
    issuer, stuck = ids.RequestIds(), engram_pb2.RequestId()
    issuer.issue(stuck)
    seen = set()
    for _ in range(3 * ids.REQUESTS_PER_CLIENT):
        issuer.issue(id := engram_pb2.RequestId())
        issuer.release(id)
        seen.add((id.client, id.counter))
    assert len(seen) == 3 * ids.REQUESTS_PER_CLIENT
    assert max(n for name, n in seen if name == stuck.client) == ids.REQUESTS_PER_CLIENT
    assert len({name for name, _ in seen}) == 2


def test_sets_of_local_changes_join():
    def context(floor, *above):
        def dots(numbers):
            return [{"actor": b"a" * 16, "n": n} for n in numbers]

        message = envelopes_pb2.OverlayContext(floors=dots([floor]), above=dots(above))
        return message.SerializeToString()

    assert session.join_overlays(context(1, 3, 5, 8), context(4, 8, 9)) == context(5, 8, 9)


def test_a_writer_loses_and_doubles_nothing_while_nodes_are_killed(tmp_path, monkeypatch):
    monkeypatch.setattr(batches, "BATCH_ITEMS_MAX", 5)
    with contextlib.ExitStack() as stack:
        nodes, everywhere = start_cluster(stack, tmp_path)
        # The client is told of one node, and has to find the others.
        db = stack.enter_context(eg.connect(nodes[0].address, timeout=60))
        space = db.space("s", create=True, dimension=1, partitions=3, replicas=3)
        space.remember_many([eg.Memory(id) for id in ("single", "stream", "target")])
        stop, written = threading.Event(), {"single": 0, "stream": 0}

        def write_singly():
            while not stop.is_set():
                # Each of these fails, or counts twice, if a retry applies again.
                space.remember(id=f"m{written['single']}", expected_version=0)
                space.strengthen("single", "target", "r")
                written["single"] += 1

        def edges():
            while not stop.wait(0.002):
                written["stream"] += 1
                yield ("stream", "target", f"r{written['stream'] % 50}")

        def wait_for_progress(writers):
            goal = {"single": written["single"] + 10, "stream": written["stream"] + 100}

            def has_progressed():
                for writer in writers:
                    assert not writer.done(), writer.result()
                return all(written[name] >= goal[name] for name in goal)

            wait_until(has_progressed, "the writers make progress")

        with ThreadPoolExecutor() as pool:
            writers = [pool.submit(write_singly), pool.submit(space.associate_many, edges())]
            try:
                for node in nodes:
                    wait_for_progress(writers)
                    node.kill()
                    wait_for_progress(writers)
                    node.start()
                    engram("cluster", "health", "--wait", *everywhere)
            finally:
                stop.set()
        writers[0].result()
        assert writers[1].result().edges == written["stream"]
        assert space.missing(f"m{n}" for n in range(written["single"])) == []
        assert space.count() == 3 + written["single"]
        for id, count in written.items():
            assert sum(edge.evidence for edge in space.neighbors(id).edges) == count
