"""Scopes, documents and sessions, through both clients and through MCP."""

import asyncio
import json
from datetime import UTC, datetime, timedelta

import pytest

from engram_graph import InvalidError, ScopeSummary, SessionSummary
from mcp_support import NO_MODEL, call, refusal, stdio

MAY = datetime(2023, 5, 8, tzinfo=UTC)
CHAT = [
    {"speaker": "Bob", "time": "2023-05-08", "text": "Did you adopt a pet?"},
    {"role": "assistant", "time": "2023-05-09", "text": "A tortoise named Bruno."},
]


async def test_both_clients_list_what_is_stored_and_say_who_said_it(database, empty_space):
    space = await database.space(empty_space(embedder=None, keywords=True))
    ann = space.scope("ann")
    await ann.add_messages(CHAT, session="pets")
    for id in "cab":
        await ann.add(f"Text {id}", id=id)
    await space.scope("bob").remember("tea")

    scopes = [ScopeSummary("ann", 5, 3, 2), ScopeSummary("bob", 1, 0, 0)]
    assert [it async for it in space.scopes()] == scopes
    assert (await space.scopes_page("b")).items == scopes[1:]
    first = await ann.documents_page(limit=2)
    rest = await ann.documents_page(page_token=first.next_page_token)
    assert [it.preview for it in first.items + rest.items] == ["Text a", "Text b", "Text c"]
    assert (first.total, rest.next_page_token) == (3, "")
    assert [it.id async for it in space.documents("{ann}b")] == ["{ann}b"]
    last, preview = MAY + timedelta(days=1), "Bob: Did you adopt a pet?"
    assert [it async for it in space.sessions()] == [
        SessionSummary("pets", "ann", 2, MAY, last, preview)
    ]
    messages = await ann.messages("pets")
    assert [it async for it in ann.read_session("pets")] == messages
    assert (await ann.read_session_page("pets", start=1)).items == messages[1:]
    with pytest.raises(InvalidError, match="page_token"):
        await ann.sessions_page(page_token=first.next_page_token)

    said = {it.id: (it.speaker, it.time, it.session) for it in await ann.search("pet tortoise")}
    assert [said[it.id] for it in messages] == [("Bob", MAY, "pets"), ("assistant", last, "pets")]
    (note,) = await space.scope("bob").search("tea")
    assert note.speaker is None and abs(datetime.now(UTC) - note.time) < timedelta(minutes=5)


def test_an_agent_finds_a_turn_and_reads_its_session_in_small_pages(tmp_path):
    turns = [
        {"speaker": "Ann", "text": f"{n} " + "word " * (2000 if n == 3 else 60)} for n in range(30)
    ]

    async def scenario():
        async with stdio(tmp_path, *NO_MODEL, "--page-bytes", "4096") as whole:
            async with stdio(tmp_path, *NO_MODEL, "--scope", "ann") as ann:
                await call(ann, "remember", messages=CHAT, session="pets")
                await call(whole, "remember", messages=turns, session="long")
                await call(whole, "remember", text="Tortoises eat dandelions.", id="care")
                own = (await call(ann, "list", kind="sessions"))["sessions"]
                assert [(it["session"], it["first"]) for it in own] == [("pets", "2023-05-08")]
                assert "fixed scope" in await refusal(ann, "list", kind="sessions", scope="bob")
                assert "no such session" in await refusal(ann, "read_session", session="long")

            hit = (await call(whole, "search", query="adopt"))["hits"][0]
            assert (hit["speaker"], hit["time"], hit["position"]) == ("Bob", "2023-05-08", 0)
            read = await call(whole, "read_session", session=hit["session"], scope=hit["scope"])
            assert [it["text"] for it in read["messages"]] == [it["text"] for it in CHAT]
            assert (await call(whole, "list", kind="scopes"))["scopes"][0]["messages"] == 2
            documents = await call(whole, "list", kind="documents")
            assert ([it["id"] for it in documents["documents"]], documents["total"]) == (
                ["care"],
                1,
            )

            found, page = [], {"nextCursor": ""}
            while "nextCursor" in page:
                page = await call(whole, "read_session", session="long", cursor=page["nextCursor"])
                assert len(json.dumps(page, separators=(",", ":"), ensure_ascii=False)) <= 4096
                found += page["messages"]
            assert [it["position"] for it in found] == list(range(30))
            assert [it["position"] for it in found if it.get("truncated")] == [3]

    asyncio.run(scenario())
