from datetime import UTC, date, datetime, timedelta

import pytest
from langchain_core.messages import AIMessage, HumanMessage, SystemMessage, ToolMessage

from engram_graph import InvalidError
from engram_graph.langchain import EngramChatMessageHistory


@pytest.fixture
def chat(shared_db, empty_space):
    return shared_db.space(empty_space(embedder=None, keywords=True))


def test_a_longer_transcript_adds_only_its_new_turns_also_across_requests(chat, monkeypatch):
    monkeypatch.setattr("engram_graph._operations.conversations.BATCH_MESSAGES_MAX", 128)
    turns = [{"role": "user", "content": "yes" if n % 2 else f"turn {n}"} for n in range(260)]
    first = chat.add_messages(turns[:250], session="s")
    again = chat.add_messages(turns, session="s")
    assert [it.id for it in again[:250]] == [it.id for it in first]
    assert [it.outcome for it in again] == ["unchanged"] * 250 + ["added"] * 10
    chat.add_messages(turns[1:2], session="s", append=True)
    stored = chat.messages("s")
    assert [it.text for it in stored] == [it["content"] for it in [*turns, turns[1]]]
    assert chat.messages("s", last=2) == stored[-2:]


def test_a_chat_with_a_clock_in_its_prompt_is_stored_once_and_can_forget(chat):
    turns = [{"role": ("user", "assistant")[n % 2], "content": f"turn {n}"} for n in range(8)]
    for end in (2, 4, 6, 8):
        prompt = {"role": "system", "content": f"It is 10:0{end}."}
        added = chat.add_messages([prompt, *turns[:end]], session="s")
    chat.forget(added[-1].id)
    assert chat.add_messages(turns[4:], session="s")[-1].outcome == "skipped"
    assert [it.text for it in chat.messages("s")] == [it["content"] for it in [prompt, *turns[:7]]]


def test_replies_with_the_placeholder_id_of_the_agents_sdk_all_stay(chat):
    for text in ("one", "two"):
        content = [{"type": "output_text", "text": text, "annotations": []}]
        reply = {"id": "__fake_id__", "type": "message", "role": "assistant", "content": content}
        chat.add_messages([{"role": "user", "content": "next"}, reply], append=True)
    assert [it.text for it in chat.messages()] == ["next", "one", "next", "two"]


def test_hosted_tools_and_documents_of_text_are_kept(chat):
    memo = {"type": "document", "source": {"type": "text", "data": "High tide is at noon"}}
    scan = {"type": "document", "source": {"type": "base64", "data": "AAAA"}}
    search = {"type": "web_search_call", "id": "ws_1", "action": {"query": "tides"}}
    chat.add_messages([{"role": "user", "content": [memo, scan]}, search])
    assert [it.text for it in chat.messages()] == [
        "High tide is at noon\n[document]",
        'web_search({"query":"tides"})',
    ]


def test_a_bad_message_is_named_and_stores_nothing(chat):
    with pytest.raises(InvalidError, match="message 2 of the request"):
        chat.add_messages([{"text": "a"}, {"text": "b", "time": "noon"}])
    assert chat.count() == 0


def test_a_search_answers_for_the_time_that_is_asked(chat):
    chat.add("I live in Lisbon", id="old", valid_from=date(2020, 1, 1))
    chat.add("I live in Oslo", id="new")
    version = chat.supersede("new", "old", valid_from="2024-03")
    assert (version.valid_from, version.previous) == (datetime(2024, 3, 1, tzinfo=UTC), "old")

    def found(question="Where do I live?", **options):
        return [hit.id for hit in chat.search(question, **options)]

    assert found() == ["new"]
    assert found(valid_at=date(2022, 1, 1)) == ["old"]
    assert found("Where did I live in May 2023?") == ["old", "new"]
    assert found(valid_at="any", half_life=timedelta(days=30)) == ["new", "old"]
    assert found("Where do lunar rovers live?", min_relevance=0.25) == []
    assert "superseded on 2024-03-01" in chat.context("Lisbon", valid_at="any").text


def test_a_chat_history_returns_what_was_added(chat):
    history, other = (EngramChatMessageHistory(chat, name) for name in ("a", 'b"'))
    call = {"name": "weather", "args": {"city": "Oslo"}, "id": "1"}
    messages = [
        SystemMessage("Be brief."),
        HumanMessage([{"type": "text", "text": "Is it raining?"}], name="Ann"),
        AIMessage("", tool_calls=[call]),
        ToolMessage("drizzle\r\n", tool_call_id="1"),
        HumanMessage(""),
        HumanMessage("ok", id="7"),
        HumanMessage("ok"),
    ]
    history.add_messages(messages[:-1])
    history.add_message(messages[-1])
    other.add_user_message("hello")
    assert history.messages == messages
    assert "drizzle" in chat.search("drizzle", mode="keyword")[0].memory.content
    scoped = EngramChatMessageHistory(chat.scope("ann"), other.session)
    scoped.add_user_message("mine")
    other.clear()
    assert len(scoped.messages) == 1
    assert (other.messages, len(history.messages)) == ([], len(messages))
