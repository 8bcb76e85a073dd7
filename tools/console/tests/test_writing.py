"""Adding, editing and forgetting."""

import subprocess

from browser import call, stored

from nodes import BINARY, wait_until

LONG = "# Canal\n\n" + "\n\n".join(
    f"## {it}\n\n" + f"{it} need care. " * 40 for it in ("Locks", "Weirs")
)
READABLE = {
    "bom.md": '\ufeff---\r\ntitle: "Quay: a plan"\r\ntags: [a]\r\n---\r\n# Other\r\n\r\nCafé\r\n'.encode(),
    "marked.txt": "Grüße\r\nvom Kai 🙂\r\n".encode("utf-16"),
    "dos.txt": b"old line\rends here\x1a",
    "setext.md": b"```\n# code\n```\nQuay\n====\ntext",
    "long.md": LONG.encode(),
    "template.vue": b"<html>{{ x }}</html>",
}
UNREADABLE = {
    "it's.pdf": (b"%PDF-1.7", "engram add SPACE 'it'\\''s.pdf'"),
    "disguised.txt": (b"%PDF-1.7", "It is a PDF file"),
    "-letter.docx": (b"PK\x03\x04", "engram add SPACE ./-letter.docx"),
    "rows.json": (b'{"text": "a"}\n{"text": "b"}', "It is a file of records"),
    "<b class=planted>.png": (bytes(range(32)) * 8, "It is not a text file"),
    "russian.txt": ("Привет, это русский текст".encode("cp1251"), "Line 1 is not valid utf-8"),
    "unmarked.txt": ("old line".encode("utf-16-be"), "UTF-16 without a byte order mark"),
    "empty.txt": (b" \r\n", "It is empty"),
    "huge.txt": (b"a" * (8 << 20) + b"b", "larger than 8 MiB"),
}
DROP = """
const dataTransfer = new DataTransfer();
dataTransfer.items.add(new File([arguments[1]], arguments[0]));
document.querySelector(".drop").dispatchEvent(new DragEvent("drop", {dataTransfer, bubbles: true, cancelable: true}));
"""


def choose_files(page, directory, files):
    for name, content in files.items():
        (directory / name).write_bytes(content)
    page.find("#files").send_keys("\n".join(str(directory / it) for it in files))
    states = ".files .end"
    is_busy = {"Waiting", "Adding…"}.intersection
    wait_until(lambda: page.texts(states) and not is_busy(page.texts(states)), "all are done")


def chunks(node, space):
    def summary(memory):
        marks = memory["properties"]["engram"]
        places = [marks.get(it) for it in ("title", "heading", "line", "format")]
        return memory["content"], memory["properties"].get("front_matter"), places

    return {it["id"]: summary(it) for it in call(node, "Lookup/List", space=space)["memories"]}


def test_files_are_stored_as_the_command_stores_them(page, node, space, tmp_path):
    page.open(node, "add", space=space)
    choose_files(page, tmp_path, READABLE)
    command = [
        BINARY,
        "add",
        "by-command",
        *READABLE,
        "--embedder=none",
        f"--endpoint={node.address}",
    ]
    subprocess.run([*command, "--deadline=60s"], cwd=tmp_path, check=True)
    expected = chunks(node, "by-command")
    assert set(READABLE) < set(expected)
    assert chunks(node, space) == expected


def test_a_file_that_the_console_cannot_read_is_named_and_not_stored(page, node, space, tmp_path):
    page.open(node, "add", space=space)
    choose_files(page, tmp_path, {name: content for name, (content, _) in UNREADABLE.items()})
    for line, (name, (_, reason)) in zip(
        page.texts(".files > li"), UNREADABLE.items(), strict=True
    ):
        assert line.startswith(f"{name}Not added") and reason.replace("SPACE", space) in line
    assert chunks(node, space) == {} and page.texts(".planted") == []


def test_a_file_is_read_in_the_chosen_encoding(page, node, space, tmp_path):
    page.open(node, "add", space=space)
    page.find("#encoding option[value=windows-1250]").click()
    choose_files(page, tmp_path, {"city.txt": "Łódź".encode("cp1250")})
    assert chunks(node, space)["city.txt"][0] == "Łódź"


def test_a_dropped_file_replaces_a_memory_only_with_consent(page, node, space):
    call(node, "Memories/Remember", space=space, memory={"id": "a.txt", "content": "old"})
    page.open(node, "add", space=space)
    page.find(".drop")
    for answer, state, content in [("Cancel", "Skipped", "old"), ("Replace", "Added", "new")]:
        page.run(DROP, "a.txt", "new")
        page.answer(answer)
        page.shows(state, ".files")
        assert stored(node, space, "a.txt")["content"] == content


def test_a_text_is_added_to_a_branch_and_to_a_space_without_an_index(page, node, space):
    call(node, "History/CreateBranch", revision=space, name="b")
    call(node, "Spaces/CreateSpace", name="bare", partitions=2, replicas=1)
    for target in (f"{space}@b", "bare"):
        page.open(node, "add", space=target)
        page.enter("#text", "# Tea\n\nat four")
        page.enter("#labels", "drink, daily")
        page.click("Add text")
        page.shows("Stored as")
        memory = stored(node, target, page.texts(".notice a")[0])
        assert (memory["content"], memory["labels"]) == ("# Tea\n\nat four", ["daily", "drink"])
    page.shows("engram space alter bare --keywords")
    assert chunks(node, space) == {}


def add_text(page, text, outcome):
    page.enter("#text", text)
    page.click("Add text")
    page.find("#submit:enabled")
    page.shows(outcome)


def contents(node, space):
    return sorted(it["content"] for it in call(node, "Lookup/List", space=space)["memories"])


def test_a_text_that_is_added_again_spares_its_edited_copy(page, node, space):
    page.open(node, "add", space=space)
    add_text(page, "buy jam", "Stored as")
    call(node, "Edits/Update", space=space, id=page.texts(".notice a")[0], content="buy plum jam")
    add_text(page, "buy jam", "Stored as")
    assert contents(node, space) == ["buy jam", "buy plum jam"]


def test_after_a_lost_answer_only_the_same_text_has_the_same_id(page, node):
    call(node, "Spaces/CreateSpace", name="unanswered", replicas=1)
    page.open(node, "add", space="unanswered")
    page.lose_replies("Memories/Remember")
    for text in ("tea", "tea", "cake"):
        add_text(page, text, "The outcome is unknown")
    assert contents(node, "unanswered") == ["cake", "tea"]


def edit(page, node, space, **memory):
    call(node, "Memories/Remember", space=space, memory={"id": "m", **memory})
    page.open(node, "memories", space=space, id="m")
    page.click("Edit")


def test_an_edit_changes_only_what_was_edited(page, node, space):
    properties = {"a": 1, "b": {"big": 1300000000000000001, "float": 3.0}, "c": "gone"}
    edit(page, node, space, content="one\r\ntwo", labels=["x", "y"], properties=properties)
    value = page.find(".property:nth-child(2) [aria-label=Value]")
    page.enter(value, "not JSON")
    assert not page.run("return arguments[0].form.checkValidity()", value)
    page.enter(value, value.get_dom_attribute("value").replace("{", '{"new": true, '))
    page.click_on(".property:nth-child(3) button")
    page.enter("#labels", "y\nz, with comma")
    page.enter("#confidence", "0.5")
    page.click("Save")
    page.shows("z, with comma", "[role=option]")
    memory = stored(node, space, "m")
    assert (memory["content"], memory["confidence"]) == ("one\r\ntwo", 0.5)
    assert memory["labels"] == ["y", "z, with comma"]
    assert memory["properties"] == {"a": 1, "b": {**properties["b"], "new": True}}
    assert isinstance(memory["properties"]["b"]["float"], float)


def test_an_edit_does_not_overwrite_a_concurrent_change(page, node, space):
    edit(page, node, space, content="tea at four")
    page.enter("#content", "tea at five")
    call(node, "Edits/Update", space=space, id="m", content="tea at six", add_labels=["late"])
    page.click("Save")
    page.shows("six", "[role=alert] ins")
    assert stored(node, space, "m")["content"] == "tea at six"
    page.click("Save over it")
    page.shows("tea at five", "article .prose")
    assert stored(node, space, "m")["labels"] == ["late"]


def test_a_lost_answer_is_an_unknown_outcome(page, node, space):
    edit(page, node, space, content="old")
    page.lose_replies("Edits/Update")
    page.enter("#content", "new")
    page.click("Save")
    page.shows("The outcome is unknown", "[role=alert]")
    assert stored(node, space, "m")["content"] == "new"
    assert page.find("#content").get_property("value") == "new"


def test_an_edit_that_the_browser_repeats_is_not_taken_for_a_conflict(page, node, space):
    edit(page, node, space, content="old")
    page.repeat_requests("Edits/Update")
    page.enter("#content", "new")
    page.click("Save")
    page.shows("The outcome is unknown", "[role=alert]")
    assert stored(node, space, "m")["content"] == "new"


def test_forgetting_asks_first_and_spares_a_version_that_was_not_shown(page, node, space):
    call(node, "Memories/Remember", space=space, memory={"id": "m", "content": "old"})
    page.open(node, "memories", space=space, id="m")
    page.click("Forget")
    page.answer("Cancel")
    call(node, "Edits/Update", space=space, id="m", content="new")
    page.click("Forget")
    page.answer("Forget")
    page.shows("Nothing was changed", "[role=alert]")
    page.driver.refresh()
    page.click("Forget")
    page.answer("Forget")
    page.shows("This space is empty")
    versions = call(node, "History/ListVersions", space=space, id="m")["changes"]
    assert versions[1]["memory"]["content"] == "new"


def test_a_chunk_is_not_edited_and_is_purged_with_its_document(page, node, space):
    call(node, "Text/Add", space=space, documents=[{"id": "d", "text": LONG, "format": "markdown"}])
    page.open(node, "memories", space=space, id=max(chunks(node, space)))
    page.shows("Edit", "button:disabled")
    page.click("Forget")
    page.shows("Forget this document?", "dialog")
    page.click_on("#purge")
    page.answer("Forget")
    page.shows("This space is empty")
    versions = call(node, "History/ListVersions", space=space, id="d")["changes"]
    assert not any("memory" in it for it in versions)
