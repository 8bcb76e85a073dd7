"""Markdown, titles and matched words."""

from browser import call

MARKDOWN = """## Plan

**Bold**, *slanted* and `a < b && c`, AT&T &amp; co. [Map](https://example.org/?a=1&b=2)

1. dig
2. fill

| lock | metres |
| --- | ---: |
| one | 3 |

```
<b>code</b>
```
"""
HOSTILE = """[a](javascript:alert(1)) [b](JaVaScRiPt&#58;alert(1)) [c](data:text/html,x) [d](#/query?q=x)
[e](//example.org) <javascript:alert(1)> ![pixel](https://example.org/pixel.png) [f][ref]

<script class=planted>alert(1)</script>

<img class=planted src=https://example.org/x onerror=alert(1)> <!-- hidden -->

[ref]: vbscript:x.y
"""


def show(page, node, space, content):
    call(node, "Memories/Remember", space=space, memory={"id": "m", "content": content})
    page.open(node, "memories", space=space, id="m")
    page.find("article .prose")


def links(page):
    return page.run("return [...document.querySelectorAll('.prose a')].map(it => it.href)")


def test_markdown_is_formatted_and_its_source_can_be_seen(page, node, space):
    show(page, node, space, MARKDOWN)
    expected = {
        "h4": ["Plan"],
        "strong": ["Bold"],
        "em": ["slanted"],
        "code": ["a < b && c", "<b>code</b>"],
        "ol > li": ["dig", "fill"],
        "td": ["one", "3"],
    }
    assert {it: page.texts(f".prose {it}") for it in expected} == expected
    page.shows("AT&T & co.", ".prose")
    assert links(page) == ["https://example.org/?a=1&b=2"]
    page.click("Source")
    assert page.texts(".prose") == [MARKDOWN]


def test_markdown_runs_nothing_and_loads_nothing(page, node, space):
    show(page, node, space, HOSTILE)
    assert links(page) == ["https://example.org/pixel.png"]
    assert page.texts(".planted, .prose img") == []
    for text in (
        "<script class=planted>",
        "onerror=alert(1)>",
        "<!-- hidden -->",
        "[Image: pixel]",
    ):
        page.shows(text, ".prose")


def test_a_text_that_would_stall_the_parser_or_vanish_is_shown_as_written(page, node, space):
    for content in ("**x** " + "*a " * 6000, "> " * 5000 + "x", "**x** " * 5000, "[note]: milk"):
        show(page, node, space, content)
        assert page.texts(".prose") == [content]


def test_a_title_is_shown_once_and_source_code_is_not_formatted(page, node, space):
    text = "# The canal\n\nIt has two locks.\n\n## Weirs\n\n" + "Weirs need care. " * 60
    documents = [
        {"id": "canal.md", "title": "The canal", "text": text, "format": "markdown"},
        {"id": "lock.py", "text": "# a comment\ndef __init__(): pass"},
    ]
    call(node, "Text/Add", space=space, documents=documents)
    page.open(node, "search", space=space, q="canal", mode="keyword")
    page.shows("two locks", ".hit")
    assert {it.count("The canal") for it in page.texts(".hit")} == {1}
    page.click("canal.md")
    page.shows("two locks", "article .prose")
    assert page.texts("article > .stack")[0].count("The canal") == 1
    page.open(node, "memories", space=space, id="lock.py")
    page.shows(documents[1]["text"], "article .prose")


def test_matched_words_are_marked_also_deep_in_a_long_text(page, node, space):
    filler = "Nothing of note. " * 600
    memories = [
        {"id": "a", "content": "The **Budgets** were approved at the Café, not budgerigars"},
        {"id": "b", "content": f"{filler}One more budget. {filler}"},
        {"id": "c", "content": "港口的预算很大"},
    ]
    call(node, "Memories/Import", space=space, memories=memories)
    page.open(node, "search", space=space, q="who is approving the budget (café)? 预算")
    page.shows("3 hits")
    assert sorted(page.texts("mark")) == ["Budgets", "Café", "approved", "budget", "预算"]
    (excerpt,) = [it for it in page.texts(".prose") if "One more" in it]
    assert len(excerpt) < 500 and excerpt[0] == excerpt[-1] == "…"
