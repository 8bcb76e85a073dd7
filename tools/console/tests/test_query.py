import csv
import json

from browser import call, stored
from selenium.webdriver import Keys

from nodes import wait_until

ENDLESS = "UNWIND range(1, 100000) AS a UNWIND range(1, 100000) AS b WITH a WHERE a + b < 0"


def run(page, text, button="Run"):
    page.enter("#statement", text)
    page.click_found("xpath", f"//button[. = '{button}' and not(@aria-disabled = 'true')]")


def test_a_table_has_exact_values_and_the_address_has_the_statement(page, node):
    page.open(node, "query", space="notes")
    page.enter("#parameters", '{"owner": 1300000000000000001}')
    text = "MATCH (n {owner: $owner}) RETURN n.owner, 3.0, null, date('2024-05-02'), [1, {a: 'x'}]"
    page.enter("#statement", text)
    page.find("#statement").send_keys(Keys.CONTROL, Keys.ENTER)
    for _ in range(2):
        page.shows("1 row ·")
        assert page.texts("td") == [
            "1300000000000000001",
            "3.0",
            "null",
            "2024-05-02",
            '[1, {a: "x"}]',
        ]
        page.driver.refresh()


def test_a_statement_gets_the_longest_deadline(page, node):
    page.open(node, "query", space="team")
    page.run("""
        const original = fetch;
        window.fetch = (url, options) => {
          window.deadline = options.headers.get("engram-timeout-millis");
          return original(url, options);
        };
    """)
    run(page, "RETURN 1")
    page.shows("1 row ·")
    assert page.run("return deadline") == "60000"


def test_an_error_is_marked_in_place(page, node):
    page.open(node, "query", space="team")
    for button in ("Run", "Explain"):
        run(page, f"MATCH (n) // {button}\nRETURN '🙂🙂', nobody.name", button)
        page.shows("nobody", ".editor mark")
        page.shows("Line 2, column 14: the variable `nobody`", "[role=alert]")
        assert page.texts(".editor mark") == ["nobody"]
    run(page, "MATCH (n) RETURN")
    page.shows("the end of the statement", "[role=alert]")
    assert page.texts(".editor mark") == [" "]
    page.press(" n")
    assert page.texts(".editor mark") == []


def test_relationships_are_drawn_with_their_ends_and_listed(page, node):
    page.emulate(prefers_reduced_motion="reduce")
    page.open(node, "query", space="team", q="MATCH (a)-[r:WROTE]->() RETURN a, r")
    assert sorted(page.drawn()["texts"]) == ["Ann", "WROTE", "main.py"]
    page.click("Table")
    assert page.texts("td") == ['annPerson{_id: "ann", age: 41, name: "Ann"}', "[:WROTE]"]


def test_the_plan_is_that_of_the_node(page, node):
    text = "MATCH (n:Person) WHERE EXISTS { (n)-->() } RETURN n.name"
    plan = call(node, "Cypher/Query", space="team", text=f"PROFILE {text}")["plan"]
    page.open(node, "query", space="team")
    run(page, text, "Explain")
    page.shows("Not run")
    assert [it.lstrip("↳ ") for it in page.texts(".operator")] == [it["name"] for it in plan]
    run(page, f"EXPLAIN {text}", "Profile")
    page.shows("2 rows ·")
    assert page.texts("td:nth-child(4)") == [str(it["rows"]) for it in plan]


def test_the_csv_file_has_every_row_and_no_formula(page, node, tmp_path):
    texts = ["=1+1", "+a", "-a", "@a", "\t=a", 'a;=b\n"=c', 'é, "q"']
    text = "UNWIND $texts + range(-300, -1) AS it RETURN it AS `=x`, null AS y"
    page.open(node, "query", space="team", q=text, parameters=json.dumps({"texts": texts}))
    page.shows("200 of 307 rows")
    page.click("Show more")
    assert len(page.texts("tbody tr")) == 307
    behaviour = {"behavior": "allow", "downloadPath": str(tmp_path)}
    page.driver.execute_cdp_cmd("Browser.setDownloadBehavior", behaviour)
    page.click("Download CSV")
    file = tmp_path / "result.csv"
    wait_until(lambda: file.exists() and file.read_bytes().endswith(b"\n-1,\r\n"), "it is saved")
    with file.open(encoding="utf-8-sig", newline="") as lines:
        first, second = zip(*csv.reader(lines), strict=True)
    assert first[:9] == (
        "'=x",
        "'=1+1",
        "'+a",
        "'-a",
        "'@a",
        "'\t'=a",
        "a;'=b\n'\"=c",
        'é, "q"',
        "-300",
    )
    assert second == ("y",) + ("",) * 307


def test_a_statement_that_writes_needs_consent_and_an_address_gives_none(page, node, space):
    page.open(node, "query", space=space, q="CREATE (:Note {_id: 'n'})")
    page.shows("This statement writes, and was not run")
    assert page.texts("dialog") == []
    page.click("Run")
    page.answer("Cancel")
    page.shows("was not run")
    assert stored(node, space, "n") is None
    page.click("Run")
    page.answer("Run and write")
    page.shows("nodes created: 1")
    assert stored(node, space, "n")["labels"] == ["Note"]

    run(page, "CREATE (n:Note {_id: 'm', parts: 0}) SET n.share = 1 / n.parts")
    page.answer("Run and write")
    page.shows("Nothing was changed", "[role=alert]")
    assert stored(node, space, "m") is None


def test_a_statement_writes_several_partitions(page, node):
    call(node, "Spaces/CreateSpace", name="wide", partitions=2, replicas=1)
    page.open(node, "query", space="wide")
    run(page, "UNWIND range(1, 20) AS it CREATE ({_id: toString(it)})")
    page.answer("Run and write")
    page.shows("nodes created: 20")


def test_a_statement_that_the_browser_repeats_applies_once(page, node, space):
    page.open(node, "query", space=space)
    page.repeat_requests("Cypher/Query")
    run(page, "CREATE ()")
    page.answer("Run and write")
    page.shows("The outcome is unknown", "[role=alert]")
    assert call(node, "Lookup/Count", space=space)["count"] == 1


def test_a_cancelled_read_changed_nothing_and_a_cancelled_write_is_unknown(page, node, space):
    page.open(node, "query", space=space, q=f"{ENDLESS} RETURN a")
    page.click_on("#cancel")
    page.shows("CancelledNothing was changed")
    run(page, f"{ENDLESS} CREATE ()")
    page.answer("Run and write")
    page.click_on("#cancel")
    page.shows("The outcome is unknown", "[role=alert]")
    run(page, "RETURN 1")
    page.shows("1 row ·")
