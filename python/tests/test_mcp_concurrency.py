"""Parallel calls and several processes on one directory lose nothing."""

import asyncio
import signal
from itertools import chain

import pytest
from mcp import Client

from mcp_support import NO_MODEL, call, connect, entity, http_server, relation, stdio


async def observe(client, text):
    addition = {"entityName": "log", "contents": [text, "shared"]}
    answer = await call(client, "add_observations", observations=[addition])
    return answer["results"][0]["addedObservations"]


async def observations(client):
    return (await call(client, "open_nodes", names=["log"]))["entities"][0]["observations"]


async def compete(clients, calls):
    """Each fact is stored once, and exactly one call reports it as new."""
    writers = [clients[number % len(clients)] for number in range(calls)]
    cites = relation("log", "cites", "log")

    async def write(number, client):
        own = f"own {number}"
        created = await call(client, "create_entities", entities=[entity("log"), entity(own)])
        related = await call(client, "create_relations", relations=[cites])
        added = await observe(client, own)
        await call(client, "remember", text=f"note {number}", id=own, labels=["note"])
        return [item["name"] for item in created["entities"]], related["relations"], added

    results = await asyncio.gather(*(write(*item) for item in enumerate(writers)))
    names, relations, texts = (list(chain(*column)) for column in zip(*results, strict=True))
    own = [f"own {number}" for number in range(calls)]
    assert sorted(names) == sorted(["log", *own])
    assert relations == [cites]
    assert sorted(texts) == sorted(["shared", *own])
    for client in clients:
        graph = await call(client, "read_graph")
        assert sorted(item["name"] for item in graph["entities"]) == sorted(names)
        assert graph["relations"] == [cites]
        assert sorted(await observations(client)) == sorted(texts)
        notes = await call(client, "search", query="note", filter='label = "note"', limit=100)
        assert sorted(hit["id"] for hit in notes["hits"]) == sorted(own)


@pytest.mark.parametrize("transport", ["stdio", "http"])
def test_parallel_calls(tmp_path, transport):
    async def scenario():
        async with connect(transport, tmp_path, *NO_MODEL) as client:
            await compete([client], 40)

    asyncio.run(scenario())


def test_two_processes_that_start_together(tmp_path):
    async def scenario():
        started, done = asyncio.Queue(), asyncio.Event()

        async def run():
            async with stdio(tmp_path / "new", *NO_MODEL) as client:
                started.put_nowait(client)
                await done.wait()

        async with asyncio.TaskGroup() as group:
            for _ in range(2):
                group.create_task(run())
            clients = [await started.get(), await started.get()]
            await compete(clients, 40)
            await asyncio.gather(*(observe(client, "x") for client in clients * 20))
            await race_on_a_relation(*clients)
            done.set()

    asyncio.run(scenario())


async def race_on_a_relation(first, second):
    link = relation("own 0", "follows", "own 1")
    for _ in range(15):
        await asyncio.gather(
            call(first, "create_relations", relations=[link]),
            call(second, "delete_relations", relations=[link]),
        )
        relations = (await call(first, "open_nodes", names=["own 0"]))["relations"]
        associations = (await call(first, "related", id="entity:own 0"))["related"]
        assert len(associations) == len(relations)
        first, second = second, first


@pytest.mark.parametrize("ending", [signal.SIGTERM, signal.SIGKILL], ids=["stopped", "killed"])
def test_a_process_goes_on_when_the_holder_of_the_directory_ends(tmp_path, ending):
    async def scenario():
        with http_server(tmp_path, *NO_MODEL) as (url, holder):
            async with Client(url) as client:
                await call(client, "create_entities", entities=[entity("log", "first", "shared")])
            async with stdio(tmp_path, "--deadline", "40s") as client:
                texts = [f"text {number}" for number in range(40)]
                writes = [asyncio.create_task(observe(client, text)) for text in texts]
                await asyncio.wait(writes, return_when=asyncio.FIRST_COMPLETED)
                holder.send_signal(ending)
                assert await asyncio.gather(*writes) == [[text] for text in texts]
                code = await asyncio.to_thread(holder.wait)
                assert code == (0 if ending == signal.SIGTERM else -ending)
                assert await observe(client, "last") == ["last"]
                expected = ["first", "shared", *texts, "last"]
                assert sorted(await observations(client)) == sorted(expected)

    asyncio.run(scenario())
