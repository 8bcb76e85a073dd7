"""The view of running work."""

import json

from browser import call, post

from nodes import Node, engram, wait_until

MARKUP = "<img src=x onerror=alert(1)>"
TRANSACTIONS = "[aria-label=Transactions]"


def answer_with(page, replies):
    """From now on the page gets these replies of the service Activity, by method."""
    script = """
        const [original, replies] = [fetch, arguments[0]];
        window.fetch = async (url, options) => {
          const reply = replies[url.split(".Activity/")[1]];
          return reply ? new Response(reply) : original(url, options);
        };
    """
    page.run(script, {method: json.dumps(reply) for method, reply in replies.items()})


def test_a_transaction_is_terminated_after_a_question(page, node, space):
    transaction = call(node, "Cypher/Begin", space=space)["transaction"]
    within = {"space": space, "transaction": transaction}
    call(node, "Cypher/Query", text="CREATE (:Draft)", **within)
    (listed,) = call(node, "Activity/ListTransactions", space=space)["transactions"]
    button = f"#terminate-{listed['id']}"
    page.open(node, "work")
    page.shows(space, TRANSACTIONS)
    page.shows("idle", TRANSACTIONS)

    page.tab_to(button)
    before = page.texts(TRANSACTIONS)
    wait_until(lambda: page.texts(TRANSACTIONS) != before, "the age is read again")
    assert page.run("return document.activeElement.matches(arguments[0])", button)

    page.click_on(button)
    page.shows(f"Terminate {listed['id']}?", "dialog")
    page.answer("Cancel")
    call(node, "Cypher/Query", text="RETURN 1", **within)

    page.click_on(button)
    page.answer("Terminate")
    page.shows(f"Terminated {listed['id']}", ".messages")
    assert post(node.address, "Cypher/Commit", within)[0] != 200
    assert not call(node, "Cypher/Query", space=space, text="MATCH (n) RETURN n")["rows"]
    wait_until(lambda: not page.texts(button), "its row is gone")


def test_statements_are_counted_by_shape_and_shown_as_text(page, tmp_path):
    with Node(tmp_path / "data") as node:
        engram("space", "create", "notes", f"--endpoint={node.address}", "--deadline=60s")
        for value in ("private", "secret"):
            call(node, "Cypher/Query", space="notes", text=f"RETURN '{value}' AS `{MARKUP}`")
        page.open(node, "work")
        page.shows("No transaction is open")
        cells = page.texts("[aria-label='Costliest statements'] td")
        assert cells[:5] == [f"RETURN ? AS `{MARKUP}`", "anonymous", "notes", "2", "0"]
        assert not page.texts("main img")


def test_progress_and_silent_nodes_are_shown(page, node):
    page.open(node, "search", space="notes")
    page.shows("Ask a question")
    texts = dict.fromkeys(["space", "caller", "address", "statement"], MARKUP)
    running = {"id": "transaction-2-1", "status": "queued", "elapsed_millis": 90_000}
    jobs = [("move", 1024, 4096, "bytes"), ("reembed", 1, 3, "partitions"), ("merge", 0, 0, "")]
    fields = ("kind", "done", "total", "unit")
    replies = {
        "ListTransactions": {
            "transactions": [{**texts, **running, "memory_bytes": 1 << 20}],
            "silent_nodes": [3],
            "omitted": 4,
        },
        "ListJobs": {
            "jobs": [
                dict(zip(fields, it, strict=True), space="notes", detail=MARKUP) for it in jobs
            ]
        },
        "TerminateTransactions": {"terminations": [{"outcome": "TERMINATION_OUTCOME_UNSPECIFIED"}]},
    }
    answer_with(page, replies)
    page.click("Work")
    for text in ("Node 3 did not answer", "oldest 1 of 5", "1.5 min"):
        page.shows(text)
    progress = page.texts("[aria-label='Background jobs'] td:nth-child(3)")
    assert progress[:2] == ["1 KiB of about 4 KiB", "1 of 3 partitions"]
    assert len(page.texts("main .bar")) == 2

    page.click("Terminate")
    page.shows(MARKUP, "dialog pre")
    assert not page.texts("main img, dialog img")
    page.answer("Terminate")
    page.shows("may still run", ".messages [role=alert]")
