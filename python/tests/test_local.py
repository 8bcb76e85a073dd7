"""Local mode: the server as a child process."""

import contextlib
import os
import shutil
import signal
import subprocess
import sys
import time

import pytest

import engram_graph as eg
from nodes import wait_until

OTHER_PROCESS = """
import sys, engram_graph
db = engram_graph.connect(sys.argv[1], timeout=60)
space = db.space("s", create=True, dimension=1)
space.remember(id="theirs")
print(db._inner._client.local._child.process.pid, flush=True)
for line in sys.stdin:
    space.strengthen("theirs", "ours", "r")
    print("done", flush=True)
"""


def other_process(directory):
    command = [sys.executable, "-c", OTHER_PROCESS, directory]
    return subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)


def is_running(pid):
    state = subprocess.run(
        ["ps", "-o", "stat=", "-p", pid], capture_output=True, check=False
    ).stdout
    return state.strip()[:1] not in (b"", b"Z")


async def test_data_outlives_the_connection(either, tmp_path):
    directory = tmp_path / "a long name with ?, #, % and é " / ("x" * 100)
    db = await either.connect(directory)
    await (await db.space("s", create=True, dimension=1)).remember("kept", id="m")
    await db.close()
    assert not (directory / "engram.sock").exists()
    db = await either.connect(str(directory), create=False)
    assert (await (await db.space("s")).get("m")).content == "kept"


@pytest.mark.parametrize("end", ["exit", "kill"])
def test_the_server_ends_with_its_parent(tmp_path, end):
    with other_process(tmp_path) as parent:
        server = parent.stdout.readline().strip()
        assert (tmp_path / "engram.sock").exists()
        if end == "kill":
            parent.kill()
    wait_until(lambda: not (tmp_path / "engram.sock").exists(), "the server stops")
    wait_until(lambda: not is_running(server), "the server ends")


def test_two_processes_share_a_directory_and_take_over(tmp_path):
    with other_process(tmp_path) as other, eg.connect(tmp_path, timeout=60) as db:
        other.stdout.readline()
        space = db.space("s")
        space.remember(id="ours")
        print(file=other.stdin, flush=True)
        assert other.stdout.readline() == "done\n"
        db.close()
        print(file=other.stdin, flush=True)
        assert other.stdout.readline() == "done\n"

        with eg.connect(tmp_path, timeout=60) as guest:
            space = guest.space("s")
            other.kill()
            written = 2
            while guest._inner._client.local._child.process.poll() is not None or written < 10:
                space.strengthen("theirs", "ours", "r")
                written += 1
            assert space.neighbors("theirs").edges[0].evidence == written


def test_a_killed_server_is_started_again(tmp_path):
    with eg.connect(tmp_path, timeout=60) as db:
        space = db.space("s", create=True, dimension=1)
        space.remember(id="before")
        db._inner._client.local._child.process.kill()
        space.remember(id="after")
        assert space.count() == 2


def test_a_directory_that_cannot_be_opened_says_why(tmp_path):
    with pytest.raises(eg.NotFoundError, match="NO_DATABASE"):
        eg.connect(tmp_path / "absent", create=False)
    (tmp_path / "notes.txt").write_text("not a database")
    with pytest.raises(eg.InvalidError, match="NOT_A_DATABASE"):
        eg.connect(tmp_path)
    for binary in (tmp_path / "no-such-binary", "false"):
        with pytest.raises(eg.EngramError, match=r"NO_BINARY.*engram-graph-server"):
            eg.connect(tmp_path / "new", binary=binary)
    assert [path.name for path in tmp_path.iterdir()] == ["notes.txt"]


def test_a_forked_process_cannot_reuse_request_ids(tmp_path):
    script = """
import os, sys, engram_graph
space = engram_graph.connect(sys.argv[1], timeout=60).space("s", create=True, dimension=1)
if os.fork() == 0:
    try:
        space.remember(id="child")
    except engram_graph.InvalidError as error:
        print(error.code, flush=True)
    os._exit(0)
os.wait()
space.remember(id="parent")
print(space.count())
"""
    command = [sys.executable, "-c", script, tmp_path]
    assert subprocess.check_output(command, text=True, timeout=120).split() == ["FORKED", "1"]


def empty(directory):
    """Tries again if the server adds a file meanwhile."""

    def is_empty():
        for path in directory.iterdir():
            shutil.rmtree(path, ignore_errors=True) if path.is_dir() else path.unlink(True)
        return not any(directory.iterdir())

    wait_until(is_empty, "the directory is empty")


def delete(directory):
    empty(directory)
    # The server may already have saved its marks again.
    with contextlib.suppress(OSError):
        directory.rmdir()


REMOVALS = {
    "deleted": delete,
    "emptied": empty,
    "moved": lambda directory: directory.rename(directory.with_name("moved")),
}


@pytest.mark.parametrize("removal", REMOVALS)
async def test_a_connection_refuses_calls_once_its_directory_is_gone(either, tmp_path, removal):
    directory = tmp_path / "db"
    db = await either.connect(directory)
    space = await db.space("s", create=True, embedder=None)
    REMOVALS[removal](directory)
    for call in (space.add("lost"), space.remember_many([{"id": "lost"}]), space.get("lost")):
        with pytest.raises(eg.InvalidError, match="DIRECTORY_GONE") as raised:
            await call
        assert raised.value.outcome is eg.Outcome.NOT_APPLIED
    await db.close()
    assert list(directory.glob("*")) == []


def test_a_bulk_write_fails_if_its_directory_goes_meanwhile(tmp_path):
    def memories():
        yield {"id": "first"}
        delete(tmp_path / "db")
        yield {"id": "second"}

    with eg.connect(tmp_path / "db", timeout=60) as db:
        space = db.space("s", create=True, dimension=1)
        with pytest.raises(eg.InvalidError, match="DIRECTORY_GONE"):
            space.remember_many(memories())


@pytest.mark.parametrize("end", ["close", "drop"])
def test_a_new_database_at_the_same_path_is_left_alone(tmp_path, end):
    directory = tmp_path / "db"
    old, guest = eg.connect(directory, timeout=60), eg.connect(directory, timeout=60)
    old.space("old", create=True, dimension=1)
    server = str(old._inner._client.local._child.process.pid)
    delete(directory)
    with eg.connect(directory, timeout=60) as new, guest:
        old.close() if end == "close" else (old := None)
        wait_until(lambda: not is_running(server), "the old server ends")
        assert (directory / "engram.sock").exists()
        new.space("new", create=True, dimension=1)
        with pytest.raises(eg.InvalidError, match="DIRECTORY_GONE"):
            guest.drop_space("new")
        with eg.connect(directory, timeout=60) as third:
            assert [it.name for it in third.list_spaces()] == ["new"]


@pytest.mark.parametrize("others", [[], ["notes.txt"]])
def test_only_the_marks_of_a_deleted_database_are_cleared_away(tmp_path, others):
    with eg.connect(tmp_path, timeout=60):
        empty(tmp_path)
        for name in ["log-marks", *others]:
            (tmp_path / name).touch()
        if others:
            with pytest.raises(eg.InvalidError, match="NOT_A_DATABASE"):
                eg.connect(tmp_path, timeout=60)
            assert (tmp_path / "notes.txt").exists()
        else:
            with eg.connect(tmp_path, timeout=60) as new:
                assert new.list_spaces() == []


def test_a_process_that_exits_leaves_a_new_database_alone(tmp_path):
    directory = tmp_path / "db"
    with other_process(directory) as other:
        server = other.stdout.readline().strip()
        # Until the new database exists, so that it saves no marks in the empty directory.
        os.kill(int(server), signal.SIGSTOP)
        try:
            delete(directory)
            new = eg.connect(directory, timeout=60)
        finally:
            os.kill(int(server), signal.SIGCONT)
        with new:
            other.stdin.close()
            wait_until(lambda: not is_running(server), "the old server ends")
            assert (directory / "engram.sock").exists()


async def test_the_timeout_holds_while_a_directory_is_busy(either, tmp_path):
    holder = await either.connect(tmp_path)
    (tmp_path / "engram.sock").unlink()
    began = time.monotonic()
    with pytest.raises(eg.DeadlineExceededError, match="did not open"):
        await either.connect(tmp_path, timeout=1)
    assert time.monotonic() - began < 10
    assert await holder.list_spaces() == []
