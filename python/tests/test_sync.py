"""Device sync between directories and a real node."""

import asyncio
import subprocess
import sys
import threading
from contextlib import aclosing
from pathlib import Path

import pytest

import engram_graph as eg
from nodes import Node, engram, wait_until

ODD = "--help me"


@pytest.fixture
async def hub(database, empty_space):
    return await database.space(empty_space(dimension=3, metric="dot", partitions=2))


@pytest.fixture
async def device(either, tmp_path):
    """Its name looks like a flag."""
    return await (await either.connect(tmp_path / "device")).space("-notes")


@pytest.fixture
async def sync(device, hub, shared_node):
    await device.sync().register(shared_node.address, name=ODD, remote=hub.name)
    return device.sync()


def processes_of(directory):
    listed = subprocess.check_output(["ps", "-A", "-ww", "-o", "args="], text=True)
    return [line for line in listed.splitlines() if f"--local={directory}" in line]


async def test_changes_travel_until_the_device_is_retired(device, hub, sync, monkeypatch):
    monkeypatch.setenv("ENGRAM_CERT", "/no/such/file")
    await device.remember("ours", id="a", embedding=[1, 2, 3])
    await hub.remember("theirs", id="b")
    status = await sync.status()
    assert (status.name, status.pending_memories, status.pushed_millis) == (ODD, 1, None)
    with pytest.raises(eg.ConflictError):
        await sync.unregister()

    assert (await sync.push()).pushed_memories == 1
    assert list((await hub.get("a", with_embedding=True)).embedding) == [1, 2, 3]
    assert (await sync.pull()).pulled_memories == 1
    assert (await device.get("b")).content == "theirs"

    [listed] = await hub.devices()
    assert (listed.id, listed.name, listed.retired_millis) == (status.device, ODD, None)
    await hub.retire_device(listed.id)
    assert (await hub.devices())[0].retired_millis
    with pytest.raises(eg.PermissionDeniedError, match="DEVICE_RETIRED"):
        await sync.all()
    with pytest.raises(eg.PermissionDeniedError, match="DEVICE_RETIRED"):
        await anext(sync.keep_in_sync())
    await sync.unregister()
    with pytest.raises(eg.ConflictError, match="NOT_REGISTERED"):
        await sync.status()


async def test_conflicts_are_listed_and_resolved(device, hub, sync):
    for id in ("--theirs", "b", "c"):
        await device.remember("the device's text", id=id)
        await hub.remember("the hub's", id=id)
    assert (await sync.all()).conflicts == 3
    [conflict] = await sync.conflicts(limit=1)
    assert (conflict.ours.memory.content, conflict.fields) == ("the device's text", ["content"])
    assert (conflict.ours.device, conflict.theirs.device) == ((await sync.status()).device, None)
    for bad in ({"resolutions": {"b": "ours", "c": "longer"}}, {"prefer": "both"}, {}):
        with pytest.raises(eg.InvalidError):
            await sync.resolve(**bad)

    assert await sync.resolve({"--theirs": "ours", "b": "theirs"}, rules={"content": "longer"}) == 3
    assert (await sync.all()).conflicts == 0
    contents = [(await hub.get(id)).content for id in ("--theirs", "b", "c")]
    assert contents == ["the device's text", "the hub's", "the device's text"]


async def test_a_registration_has_a_filter_and_rules(device, hub, shared_node):
    for id, user in (("a", 'u"1'), ("b", "u2")):
        await hub.remember("theirs", id=id, properties={"user": user})
    sync, mine = device.sync(), {"user": 'u"1'}
    await sync.register(
        [shared_node.address], name="x", remote=hub.name, filter=mine, prefer="theirs"
    )
    await device.remember("ours", id="a", properties=mine)
    assert (await sync.all()).resolved == 1
    assert [(it.id, it.content) async for it in device.list()] == [("a", "theirs")]


async def test_failures_have_the_classes_of_other_calls(device, hub, shared_node):
    with pytest.raises(eg.InvalidError, match="NOT_LOCAL"):
        hub.sync()
    with pytest.raises(eg.NotFoundError, match="UNKNOWN_SPACE"):
        await device.sync().register(shared_node.address, name="x", remote="absent")
    with pytest.raises(eg.InvalidError, match="null character"):
        await device.sync().register(shared_node.address, name="a\0b")


async def test_the_daemon_follows_the_hub_until_it_is_cancelled(
    shared_db, shared_node, empty_space, tmp_path
):
    hub = shared_db.space(empty_space(dimension=3, metric="dot", partitions=2))
    async with await eg.connect_async(tmp_path, timeout=60) as db:
        device = await db.space(hub.name)
        await device.sync().register(shared_node.address, name="x")
        async with aclosing(device.sync().keep_in_sync()) as reports:
            assert (await anext(reports)).pulled_memories == 0
            hub.remember("news", id="a")
            assert (await anext(reports)).pulled_memories == 1
            waiting = asyncio.ensure_future(anext(reports))
            await asyncio.sleep(0)
            assert len(processes_of(tmp_path)) == 1
            waiting.cancel()
            await asyncio.wait([waiting])
            assert processes_of(tmp_path) == []


def test_the_daemon_ends_with_its_program(shared_node, empty_space, tmp_path):
    script = """
import os, sys, engram_graph
sync = engram_graph.connect(sys.argv[1], timeout=60).space(sys.argv[2]).sync()
sync.register(sys.argv[3], name="x")
for report in sync.keep_in_sync():
    os.kill(os.getpid(), 9)
"""
    space = empty_space(dimension=3, metric="dot", partitions=2)
    command = [sys.executable, "-c", script, tmp_path, space, shared_node.address]
    assert subprocess.run(command, check=False).returncode == -9
    wait_until(lambda: not processes_of(tmp_path), "the daemon ends")


def test_a_token_stays_off_the_command_line_and_an_outage_is_retried(tmp_path):
    tokens, directory = tmp_path / "tokens", tmp_path / "device"
    token = engram(
        "token", "create", "--role=admin", "--name=test", f"--token-file={tokens}"
    ).strip()
    certs, ca = tmp_path / "certs", tmp_path / "certs" / "ca.crt"
    engram("cert", "create-ca", "--dir", certs)
    engram("cert", "create-node", "--dir", certs, "--name", "node", "--host", "127.0.0.1")
    with Node(tmp_path / "hub", f"--tls-dir={certs / 'node'}", f"--token-file={tokens}") as node:
        with eg.connect(node.address, token=token, ca=ca, timeout=60) as cluster:
            cluster.space("notes", create=True, dimension=2)
        db = eg.connect(directory, timeout=60)
        notes = db.space("notes")
        with pytest.raises(eg.UnauthenticatedError):
            notes.sync().register(node.address, name="x", ca=ca)
        notes.sync(token=token).register(node.address, name="x", ca=ca)
        events = notes.with_options(timeout=3).sync(token=token).keep_in_sync(interval=0.1)
        next(it for it in events if isinstance(it, eg.SyncReport))
        [command_line] = processes_of(directory)
        assert token not in command_line

    retry = next(it for it in events if isinstance(it, eg.SyncRetry))
    assert isinstance(retry.error, eg.UnavailableError)
    assert retry.seconds > 0
    assert notes.sync().status().name == "x"
    closing = threading.Thread(target=db.close)
    closing.start()
    assert all(isinstance(it, eg.SyncRetry) for it in events)
    closing.join()
    assert processes_of(directory) == []


def make_clone(name, url):
    Path(name).mkdir()
    Path(name, "--file").touch()
    subprocess.check_output(["git", "init", "--quiet"], cwd=name)
    subprocess.check_output(["git", "remote", "add", "origin", url], cwd=name)
    return Path(name).resolve()


async def test_a_file_reference_resolves_in_another_clone(
    database, vector_space, tmp_path, monkeypatch
):
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "config"))
    monkeypatch.chdir(tmp_path)
    make_clone("-a", "git@git.example:app.git")
    other = make_clone("-b", "https://u:p@git.example/app")
    reference = await database.file_reference("-a/--file")
    assert reference == eg.FileReference("https://git.example/app", "--file")
    await vector_space.remember("x", id="m", properties=reference.properties)
    assert await vector_space.count(reference.properties) == 1

    memory = await vector_space.get("m")
    with pytest.raises(eg.NotFoundError, match="CLONE_NOT_FOUND"):
        await database.locate_file(memory)
    assert await database.locate_file(memory, clones="-b") == other / "--file"
    assert await database.add_clone("-b")
    assert await database.list_clones() == [eg.KnownClone(other, [reference.repository], None)]
    assert await database.locate_file(reference) == other / "--file"
    with pytest.raises(eg.InvalidError, match="BAD_FILE_REFERENCE"):
        await database.locate_file(eg.FileReference(reference.repository, "../-a/--file"))
    with pytest.raises(eg.NotFoundError, match="NO_FILE_REFERENCE"):
        await database.locate_file(eg.Memory())
    assert [await database.remove_clone("-b") for _ in range(2)] == [True, False]
