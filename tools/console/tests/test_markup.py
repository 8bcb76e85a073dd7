"""Stored text stays text."""

import json

import pytest
from browser import call, stored
from selenium.webdriver import Keys


def markup(name):
    return f"""{name}"'><img class=planted src=x><b class=planted>`#?=%\u202e"""


ID, OTHER, CONTENT, LABEL, KEY, VALUE, RELATION = map(
    markup, ["id", "other", "harbour", "label", "key", "value", "relation"]
)


@pytest.fixture(scope="module")
def markup_space(node):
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
        ("overview", {}, [LABEL, RELATION, KEY]),
        ("activity", {}, [ID, OTHER, LABEL, RELATION]),
        ("query", {"q": "MATCH p = ()-->() RETURN p"}, [LABEL]),
        ("query", {"q": "MATCH ()-[r]->() RETURN type(r)"}, [RELATION]),
        ("query", {"q": "MATCH (a) RETURN a"}, [ID, CONTENT, LABEL, "__proto__"]),
        ("query", {"q": "EXPLAIN MATCH (a:`<b class=planted>`) RETURN a"}, ["<b class=planted>"]),
        ("query", {"q": "RETURN 1 AS `#<b class=planted>`"}, ["#<b class=planted>1"]),
        ("query", {"q": markup("RETURN ")}, ["SYNTAX_ERROR"]),
        ("conflicts", {"source": markup("source"), "target": "markup"}, [markup("source")]),
    ],
)
def test_a_view_shows_markup_literally(page, node, markup_space, view, params, texts):
    page.open(node, view, space=markup_space, **params)
    for text in texts:
        page.shows(text)
    assert page.texts(".planted") == []


def test_the_graph_shows_markup_literally_and_links_keep_the_id(page, node, markup_space):
    page.open(node, "graph", space=markup_space, seed=OTHER)
    page.find("#list").send_keys(Keys.END)
    for text in (ID, OTHER, CONTENT, LABEL, RELATION, *PROPERTY):
        page.shows(text, ".selection")
    assert page.texts(".planted") == []
    page.find(".selection a").click()
    page.shows(CONTENT, "article")


@pytest.mark.parametrize("kind", ["Labels", "Relations", "Properties"])
def test_a_name_in_the_overview_stays_a_name_in_its_query(page, node, markup_space, kind):
    page.open(node, "overview", space=markup_space)
    page.click_on(f"[aria-label={kind}] li:last-child a")
    page.shows("1 row ·")


def test_every_field_that_writes_keeps_markup(page, node, space):
    scope = markup("scope")
    page.open(node, "add", space=space)
    page.enter("#scope", scope)
    scoped = f"{space}{{{scope}}}"
    page.shows(scoped, "title")
    for name, text in [("text", CONTENT), ("id", ID.replace("#", "")), ("labels", LABEL)]:
        page.enter(f"#{name}", text)
    page.click("Add text")
    page.click_on(".notice a")
    page.click("Edit")
    page.enter("#content", markup("edited"))
    page.enter("#labels", markup("new"))
    page.click("Add a property")
    page.enter("[aria-label=Key]", KEY)
    page.enter("[aria-label=Value]", json.dumps(VALUE))
    page.click("Save")
    page.shows(markup("edited"), "article .prose")
    memory = stored(node, scoped, ID.replace("#", ""))
    assert (memory["content"], memory["labels"]) == (markup("edited"), [markup("new")])
    assert memory["properties"][KEY] == VALUE
    page.click("Forget")
    page.shows(memory["id"], "dialog")
    assert page.texts(".planted") == []


def test_a_conflict_shows_markup_literally(page, node, space):
    def write(space, name):
        memory = {"id": ID, "content": markup(name), "properties": {KEY: markup(name)}}
        call(node, "Memories/Remember", space=space, memory=memory)

    write(space, "base")
    call(node, "History/CreateBranch", revision=space, name="b")
    write(space, "ours")
    write(f"{space}@b", "theirs")
    page.open(node, "conflicts", space=space, source=f"{space}@b", target=space)
    for side in ("base", "ours", "theirs"):
        page.shows(markup(side), f".side.{side}")
    page.shows(f"{ID}contentproperties.{KEY}", ".conflict > p")
    assert page.texts(".planted") == []


def test_the_policy_is_in_force_and_the_tests_would_notice_a_violation(page, node):
    page.open(node, "search", space="notes")
    page.shows("Ask a question")
    refusal = page.run("try { document.body.innerHTML = '<b>' } catch (it) { return it.message }")
    assert "TrustedHTML" in refusal
    page.run("document.body.setAttribute('style', 'color: red')")
    assert any("Content Security Policy" in it for it in page.complaints())
    assert any(it.endswith("/console/main.js") for it in page.requests())
