"""The adapters under the runners of OpenAI's Agents SDK and Google's ADK, with scripted models.

The frameworks take seconds to import, so only the worker that runs these tests imports them.
"""

import asyncio

import pytest


@pytest.fixture
def space(shared_db, empty_space):
    return shared_db.space(empty_space(embedder=None, partitions=2))


async def test_an_agent_gets_its_history_back(space):
    from agents import Agent, RunConfig, Runner, function_tool
    from agents.testing import ScriptedModel, assistant_message, function_call

    from engram_graph.openai_agents import EngramSession

    @function_tool
    def tide(port: str) -> str:
        return "High water at noon"

    # A Chat Completions model gives every item this id.
    fake = {"item_id": "__fake_id__"}
    call = function_call("tide", {"port": "Bergen"}, call_id="c1", **fake)
    replies = [[assistant_message(text, **fake)] for text in ("Sail at noon.", "Yes.", "Yes.")]
    model = ScriptedModel([[call], *replies])
    agent, config = Agent("pilot", model=model, tools=[tide]), RunConfig(tracing_disabled=True)
    for asked in ("When do we sail?", "Sure?", "Sure?"):
        result = await Runner.run(
            agent, asked, session=EngramSession(space, "s"), run_config=config
        )

    items = await EngramSession(space, "s").get_items()
    assert len(items) == 8
    assert items == result.to_input_list()
    assert model.last_call.input == items[:-1]
    for word, text in [("Bergen", 'tide({"port":"Bergen"})'), ("water", "High water at noon")]:
        assert space.search(word, mode="keyword")[0].memory.content == text


async def test_items_come_back_exactly(space):
    from agents import SessionSettings

    from engram_graph.openai_agents import EngramSession

    image = {"type": "input_image", "image_url": "data:image/png;base64," + "A" * 500_000}
    items = [
        {"role": "system", "content": "Be brief."},
        {"role": "system", "content": "Be brief."},
        {"role": "user", "content": "\u200b"},
        {"role": "user", "content": " a\r\nb \ud83d", "id": "1", "n": 2**70, "none": None},
        {"type": "reasoning", "id": "1", "summary": [], "encrypted_content": "secret"},
        {"type": "web_search_call", "id": "1", "action": {"type": "search", "query": "ferry"}},
        {"type": "function_call_output", "call_id": "c", "output": "é " * 400_000},
        *({"role": "user", "content": "ok"} for _ in range(210)),
        {"role": "user", "content": [{"type": "input_text", "text": "my boat"}, image]},
    ]
    session, other = EngramSession(space, "s"), EngramSession(space.scope("bob"), "s")
    await other.add_items(items[-1:])
    await session.add_items(items)
    assert await session.get_items() == items
    assert await other.get_items() == items[-1:]
    assert await session.get_items(0) == []
    limited = EngramSession(space, "s", session_settings=SessionSettings(limit=2))
    assert await limited.get_items() == items[-2:]
    assert "web_search_call" in space.search("ferry", mode="keyword")[0].memory.content
    with pytest.raises(ValueError, match="not JSON"):
        await session.add_items([items[0], {"role": "user", "content": {1}}])

    assert await session.pop_item() == items[-1]
    await session.add_items(items[-1:])
    assert await session.get_items() == items
    await other.clear_session()
    assert space.scope("bob").count() == 0
    assert await other.pop_item() is None
    await other.add_items(items[2:5])
    popped = await asyncio.gather(*(other.pop_item() for _ in range(4)))
    assert sorted(map(repr, popped)) == sorted(map(repr, [*items[2:5], None]))
    assert await session.get_items() == items


async def test_the_parts_of_a_large_item_go_with_it(space):
    from engram_graph.openai_agents import EngramSession

    ann = space.scope("ann")
    item = {"type": "reasoning", "summary": [], "encrypted_content": "A" * 500_000}
    for remove in (
        lambda id: ann.forget(id, purge=True),
        lambda id: ann.forget_where('property.engram.session = "s"', purge=True),
        lambda id: ann.query("MATCH (n {_id: $id}) DETACH DELETE n", {"id": id}),
    ):
        await EngramSession(ann, "s").add_items([item])
        assert ann.count() == 4
        remove(ann.messages("s")[0].id)
        assert ann.count() == 0


async def test_an_adk_agent_remembers_an_earlier_session(space):
    from google.adk import Agent, Runner
    from google.adk.models import BaseLlm, LlmResponse
    from google.adk.sessions import InMemorySessionService
    from google.adk.tools import preload_memory
    from google.genai.types import ModelContent, UserContent

    from engram_graph.adk import EngramMemoryService

    prompts = []

    class Model(BaseLlm):
        async def generate_content_async(self, llm_request, stream=False):
            prompts.append(str(llm_request.contents))
            yield LlmResponse(content=ModelContent("Noted."))

    memory, sessions = EngramMemoryService(space), InMemorySessionService()
    agent = Agent(name="guide", model=Model(model="mock"), tools=[preload_memory])
    runner = Runner(app_name="app", agent=agent, session_service=sessions, memory_service=memory)

    async def say(user, text):
        names = {"app_name": "app", "user_id": user}
        id = (await sessions.create_session(**names)).id
        async for _ in runner.run_async(user_id=user, session_id=id, new_message=UserContent(text)):
            pass
        for _ in range(2):
            await memory.add_session_to_memory(await sessions.get_session(**names, session_id=id))

    await say("ann@example.org", "My tortoise is called Bruno.")
    await say("ann@example.org", "What is my tortoise called?")
    await say("{bob}" * 40, "What is my tortoise called?")
    assert ["user: My tortoise is called Bruno." in it for it in prompts] == [False, True, False]
    assert space.scope("app/ann@example.org").count() == 4


async def test_adk_deltas_rewinds_facts_and_deletions(space):
    from google.adk.events import Event, EventActions
    from google.adk.memory.memory_entry import MemoryEntry
    from google.adk.sessions import Session
    from google.genai.types import ModelContent, Part, UserContent

    from engram_graph.adk import EngramMemoryService

    memory, ann = EngramMemoryService(space), {"app_name": "app", "user_id": "ann"}

    async def found(query):
        entries = (await memory.search_memory(**ann, query=query)).memories
        return {entry.content.parts[0].text: entry for entry in entries}

    def said(text):
        return Event(author="user", invocation_id=text, content=UserContent(text))

    def rewind(text):
        return Event(author="user", actions=EventActions(rewind_before_invocation_id=text))

    parts = [Part(text="hidden plan", thought=True), Part(text="guide: tea at five")]
    reply = Event(author="guide", content=ModelContent(parts), timestamp=1_700_000_000)
    events = [said("tea one"), reply, said("tea two"), said("tea three")]
    for delta in (events[:2], events[2:], events[2:], [rewind("tea three")]):
        await memory.add_events_to_memory(**ann, events=delta, session_id="s")
    entries = await found("tea")
    assert entries.keys() == {"tea one", "guide: tea at five", "tea two"}
    entry = entries["guide: tea at five"]
    assert (entry.author, entry.content.role) == ("guide", "model")
    assert entry.timestamp == "2023-11-14T22:13:20+00:00"
    assert await found("hidden") == await found(" ") == {}

    await memory.delete_memory(**ann, memory_id=entry.id)
    events += [rewind("tea two"), said("tea four")]
    await memory.add_session_to_memory(Session(id="s", **ann, events=events))
    assert (await found("tea " * 10_000)).keys() == {"tea one", "tea four"}

    alone = Session(id="alone", **ann, events=[said("my pin")])
    await memory.add_session_to_memory(alone)
    await memory.delete_memory(**ann, memory_id=(await found("pin"))["my pin"].id)
    await memory.add_session_to_memory(alone)
    assert "my pin" not in await found("pin")

    fact = MemoryEntry(content=UserContent("owns a kayak"), id="f", custom_metadata={"n": 1})
    await memory.add_memory(**ann, memories=[fact])
    assert (await found("kayak"))["owns a kayak"].model_dump() == fact.model_dump()
    with pytest.raises(ValueError, match="no text"):
        await memory.add_memory(**ann, memories=[MemoryEntry(content=UserContent(" "))])
