"""Stored text stays text."""

import pytest
from browser import call
from selenium.webdriver import Keys


def markup(name):
    return f"""{name}"'><img class=planted src=x><b class=planted>&amp;#?=%"""


ID, OTHER, CONTENT, LABEL, KEY, VALUE, RELATION = map(
    markup, ["id", "other", "harbour", "label", "key", "value", "relation"]
)


@pytest.fixture(scope="module")
def space(node):
    call(node, "Spaces/CreateSpace", name="markup", keywords=True, replicas=1)
    call(node, "History/CreateTag", revision="markup", name="empty")
    properties = {KEY: VALUE, "__proto__": "kept"}
    memory = {"id": ID, "content": CONTENT, "labels": [LABEL], "properties": properties}
    memories = [memory, {"id": OTHER}]
    edges = [{"from": ID, "to": OTHER, "relation": RELATION}]
    call(node, "Memories/Import", space="markup", memories=memories, edges=edges)
    return "markup"


PROPERTY = [KEY, VALUE.replace('"', '\\"'), '__proto__"kept"']


@pytest.mark.parametrize(
    ("view", "params", "texts"),
    [
        ("search", {"q": CONTENT}, [ID, OTHER, CONTENT, LABEL, RELATION]),
        ("search", {"q": "a", "filter": markup("filter")}, ["INVALID_FILTER"]),
        ("memories", {"id": ID}, [ID, OTHER, CONTENT, LABEL, RELATION, *PROPERTY]),
        ("history", {"base": "markup:empty", "target": "markup"}, [ID, RELATION, *PROPERTY]),
    ],
)
def test_a_view_shows_markup_literally(page, node, space, view, params, texts):
    page.open(node, view, space=space, **params)
    for text in texts:
        page.shows(text)
    assert page.texts(".planted") == []


def test_the_graph_shows_markup_literally_and_links_keep_the_id(page, node, space):
    page.open(node, "graph", space=space, seed=OTHER)
    page.find("#list").send_keys(Keys.END)
    for text in (ID, OTHER, CONTENT, LABEL, RELATION, *PROPERTY):
        page.shows(text, ".selection")
    assert page.texts(".planted") == []
    page.find(".selection a").click()
    page.shows(CONTENT, "article")


def test_the_policy_is_in_force_and_the_tests_would_notice_a_violation(page, node):
    page.open(node, "search", space="notes")
    page.shows("Ask a question")
    refusal = page.run("try { document.body.innerHTML = '<b>' } catch (it) { return it.message }")
    assert "TrustedHTML" in refusal
    page.run("document.body.setAttribute('style', 'color: red')")
    assert any("Content Security Policy" in it for it in page.complaints())
    assert any(it.endswith("/console/main.js") for it in page.requests())
