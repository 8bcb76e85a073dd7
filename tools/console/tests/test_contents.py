"""The lists of scopes, documents and sessions, and a session in order."""

from browser import call

NAME = "<b class=planted>chat</b>"
SPEAKER = "<i class=planted>Ann</i>"


def test_a_scope_leads_to_its_sessions_and_a_hit_to_its_conversation(page, node, space):
    turns = [{"speaker": SPEAKER, "time": "2023-05-08", "text": f"turn{n}"} for n in range(103)]
    call(node, "Conversations/AddMessages", space=space, scope="ann", session=NAME, messages=turns)
    document = {"id": "care", "title": NAME, "text": "Dandelions"}
    call(node, "Text/Add", space=space, documents=[document])

    page.open(node, "contents", space=space, kind="documents")
    page.shows(NAME, "td")
    page.shows("1 of 1 document")
    page.open(node, "contents", space=space, kind="scopes")
    page.click("103")
    page.click(NAME)
    page.shows("100 messages")
    page.click("Show more")
    page.shows("103 messages")
    assert page.texts(".turns .content") == [it["text"] for it in turns]
    assert page.texts(".planted") == []

    page.open(node, "search", space=space, q="turn50", mode="keyword")
    for text in (SPEAKER, "2023"):
        page.shows(text, ".hit .source")
    page.click("Read the conversation")
    page.shows("55 messages")
    assert page.texts(".turns .content")[0] == "turn48"
    page.open(node, "contents", space=space, prefix="x")
    page.shows("No session begins like this")
