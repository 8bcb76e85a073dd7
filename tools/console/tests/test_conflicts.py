"""Merges, and the sync of a device."""

import json
import subprocess

import pytest
from browser import call, stored
from test_access import local_console

from nodes import BINARY, engram, wait_until


def write(node, space, **contents):
    for id, content in contents.items():
        call(node, "Memories/Remember", space=space, memory={"id": id, "content": content})


def sides(page, id):
    """The values that are shown for base, ours and theirs."""
    page.find(f"[aria-label={id}]")
    return [page.texts(f"[aria-label={id}] .{it} dd") for it in ("base", "ours", "theirs")]


def choose(page, id, side):
    page.click_on(f"[aria-label={id}] input[value={side}]")


@pytest.fixture
def forked(node, space):
    name = f"{space}-wide"
    call(node, "Spaces/CreateSpace", name=name, partitions=3, replicas=1)
    write(node, name, tea="tea at four", cake="plain cake", milk="milk")
    call(node, "History/CreateBranch", revision=name, name="b")
    write(node, name, tea="tea at five", cake="lemon cake", milk="oat milk")
    write(node, f"{name}@b", tea="tea at six", cake="plum cake", jam="jam")
    call(node, "Memories/Forget", space=f"{name}@b", id="milk")
    return name


def contents(node, space):
    return {it["id"]: it["content"] for it in call(node, "Lookup/List", space=space)["memories"]}


def test_a_merge_is_decided_side_by_side(page, node, forked):
    page.open(node, "history", space=forked)
    page.click("Merge…")
    assert sides(page, "tea") == [["tea at four"], ["tea at five"], ["tea at six"]]
    assert page.texts("[aria-label=tea] ins") == ["five", "six"]
    page.shows("Forgotten", "[aria-label=milk] .theirs")
    choose(page, "tea", "theirs")
    assert not page.find("#merge").is_enabled()
    page.click("All theirs")
    choose(page, "cake", "ours")
    before = contents(node, forked)
    page.click_on("#merge")
    page.answer("Cancel")
    assert contents(node, forked) == before
    write(node, f"{forked}@b", unseen="written after the preview")
    page.click_on("#merge")
    page.answer("Merge")
    page.shows("Merged")
    assert contents(node, forked) == {"tea": "tea at six", "cake": "lemon cake", "jam": "jam"}


def test_a_choice_does_not_win_against_a_write_that_was_not_shown(page, node, forked):
    page.open(node, "conflicts", space=f"{forked}@b")
    page.click("Into the parent")
    page.click("All theirs")
    write(node, forked, tea="no tea at all")
    page.click_on("#merge")
    page.answer("Merge")
    page.shows("the conflicts have changed")
    assert sides(page, "tea")[1] == ["no tea at all"]
    assert stored(node, forked, "jam") is None


def test_the_conflicts_of_a_device_are_decided_side_by_side(page, node, tmp_path):
    local = f"--local={tmp_path / 'device'}"
    call(
        node, "Spaces/CreateSpace", name="hub", keywords=True, dimension=2, partitions=2, replicas=1
    )

    def document(word):
        text = "\n\n".join(
            f"## {it}\n\n" + f"{word} {it} need care. " * 30 for it in ("locks", "weirs")
        )
        return {"id": "doc", "text": text, "format": "markdown"}

    def sync():
        """Returns what is left open."""
        command = [BINARY, "sync", "all", "hub", local, "--deadline=60s"]
        assert subprocess.run(command, check=False).returncode in (0, 1)
        return json.loads(engram("sync", "status", "hub", local, "-ojson"))["conflicts"]

    write(node, "hub", tea="tea at four", milk="milk")
    call(node, "Text/Add", space="hub", documents=[document("old")])
    engram(
        "sync",
        "register",
        "hub",
        local,
        "--name=laptop",
        f"--endpoint={node.address}",
        "--deadline=60s",
    )
    with local_console(tmp_path / "device", "--no-open") as url:
        assert sync() == 0
        for content in ("tea at half past four", "tea at five"):
            engram("update", "hub", "tea", f"--content={content}", local)
        engram("forget", "hub", "milk", local)
        engram("remember", "hub", "plum jam", "--id=jam", local)
        (tmp_path / "doc.md").write_text(document("our")["text"])
        engram("add", "hub", tmp_path / "doc.md", "--id=doc", local)
        # Every kind of value, so that each part of the record is read.
        values = {
            "a": "<b class=planted>",
            "b": 1.5,
            "c": True,
            "d": ["x"],
            "e": [None, -(2**62), {"f": 0.5}],
        }
        memory = {"id": "tea", "content": "tea at six", "labels": ["é"], "properties": values}
        memory |= {"confidence": 0.3, "embedding": [1, 0], "expires_at_millis": 2**42}
        call(node, "Memories/Remember", space="hub", memory=memory)
        write(node, "hub", milk="oat milk", jam="fig jam")
        call(node, "Text/Add", space="hub", documents=[document("their")])
        assert sync() >= 4

        page.visit(url)
        page.click("Conflicts")
        base, ours, theirs = sides(page, "tea")
        assert (base[0], ours[0]) == ("tea at four", "tea at five")
        assert theirs[:3] == ["tea at six", '["é"]', "0.3"]
        assert theirs[4:] == [json.dumps(it) for it in values.values()]
        assert sides(page, "milk") == [["milk"], [], ["oat milk"]]
        page.shows("No common version", "[aria-label=jam] .base")
        assert page.texts(".planted") == []

        choose(page, "jam", "theirs")
        write(node, "hub", jam="quince jam")
        sync()
        page.click_on("#resolve")
        page.answer("Resolve")
        page.shows("the conflicts have changed")
        page.shows("quince jam", "[aria-label=jam] .theirs")

        choose(page, "tea", "ours")
        page.click_on("#resolve")
        page.answer("Resolve")
        wait_until(lambda: not page.texts("[aria-label=tea]"), "one conflict is resolved")
        page.shows("0 of ")
        page.click("All theirs")
        page.click_on("#resolve")
        page.answer("Resolve")
        page.shows("No conflict is open")
        on_device = json.loads(engram("list", "hub", local, "-ojson"))["memories"]
        assert sync() == 0
    on_hub = contents(node, "hub")
    assert {it["id"]: it["content"] for it in on_device} == on_hub
    assert [on_hub.pop(it) for it in ("tea", "milk", "jam")] == [
        "tea at five",
        "oat milk",
        "quince jam",
    ]
    assert all("their" in it for it in on_hub.values())
