"""Keys, and `engram console`."""

import contextlib
import json
import os
import socket
import stat
import subprocess
import urllib.parse
from pathlib import Path

from browser import post
from selenium.webdriver import Keys

from nodes import BINARY, PATIENCE, Node, engram, wait_until


@contextlib.contextmanager
def protected_node(directory):
    """A node with a token file, and the options with which its administrator calls it."""
    tokens = f"--token-file={directory / 'tokens'}"
    (directory / "admin").write_text(engram("token", "create", tokens, "--name=a", "--role=admin"))
    with Node(directory / "data", tokens, "--insecure") as node:
        admin = [f"--endpoint={node.address}", f"--token-file={directory / 'admin'}"]
        for space in ("team-a/notes", "team-b/notes"):
            engram("space", "create", space, *admin, "--deadline=60s")
            engram("remember", space, f"plans of {space}", *admin)
        yield node, admin


@contextlib.contextmanager
def local_console(directory, *options, **environment):
    command = [BINARY, "console", f"--local={directory}", *options]
    env = {**os.environ, **environment}
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env=env) as process:
        try:
            yield process.stdout.readline().strip()
        finally:
            process.terminate()
        assert process.wait(PATIENCE) == 0


def exit_code(*options):
    command = [BINARY, "console", "--no-open", *options]
    return subprocess.run(command, check=False, timeout=PATIENCE).returncode


def recording_browser(directory):
    """A program that writes its argument to the returned file."""
    program, record = directory / "browser", directory / "opened"
    program.write_text(f'#!/bin/sh\nprintf %s "$1" >"{record}.new"\nmv "{record}.new" "{record}"\n')
    program.chmod(0o700)
    return str(program), record


def test_a_key_signs_in_sees_only_its_spaces_and_is_revoked(page, tmp_path):
    with protected_node(tmp_path) as (node, admin):
        key = engram("key", "create", "k", "--role=read", "--space=team-a/*", *admin).strip()
        page.open(node, "memories")
        page.find("#key")
        page.press("dummy-wrong", Keys.ENTER)
        page.shows("The key was refused", "[role=alert]")
        page.press(key, Keys.ENTER)
        page.shows("plans of team-a")
        assert page.texts("#space option") == ["team-a/notes"]
        page.click("Cluster")
        page.shows("team-a/notes", "[aria-label=Partitions]")
        page.shows("Healthy")
        assert "team-b" not in page.texts("body")[0]
        page.open(node, "memories", space="team-b/notes")
        page.shows("This key may not do that", "[role=alert]")
        assert not any(key in it for it in [page.driver.current_url, *page.requests()])
        assert page.run("return localStorage.length + document.cookie.length") == 0

        page.click("Sign out")
        page.find("#key").send_keys(key, Keys.ENTER)
        page.click("Cluster")
        page.shows("Nodes alive")
        engram("key", "revoke", "k", *admin)
        page.shows("The key was refused", "[role=alert]")
        assert "team-a" not in page.texts("body")[0]


def test_a_key_that_reads_sees_and_terminates_only_its_own_work(page, tmp_path):
    with protected_node(tmp_path) as (node, admin):
        keys = [
            engram("key", "create", name, "--role=read", "--space=team-a/*", *admin).strip()
            for name in ("ann", "bob")
        ]
        for key in keys:
            bearer = {"authorization": f"Bearer {key}"}
            assert post(node.address, "Cypher/Begin", {"space": "team-a/notes"}, bearer)[0] == 200
        page.open(node, "work")
        page.find("#key").send_keys(keys[0], Keys.ENTER)
        page.shows("key:ann", "[aria-label=Transactions]")
        assert "key:bob" not in page.texts("main")[0]
        page.click("Terminate")
        page.answer("Terminate")
        page.shows("No transaction is open")


def test_only_a_key_that_may_write_gets_controls_that_write(page, tmp_path):
    with protected_node(tmp_path) as (node, admin):
        space = "team-a/notes"
        engram("remember", space, "tea at four", "--id=tea", *admin)
        engram("tag", "create", space, "v1", *admin)
        engram("branch", "create", space, "idea", *admin)

        def sign_in(role, name=None, reach=space):
            key = engram(
                "key", "create", name or role, f"--role={role}", f"--space={reach}", *admin
            )
            page.find("#key").send_keys(key.strip(), Keys.ENTER)
            page.shows("Memories", "nav")

        def writing_controls(space):
            found = set()
            for view, text in [("memories", "Version"), ("history", "Since the fork")]:
                page.open(node, view, space=space, id="tea")
                page.shows(text)
                found.update(page.texts("a, button"))
            return found & {"Add", "Conflicts", "Edit", "Forget", "Merge…"}

        page.open(node, "memories")
        sign_in("read")
        assert writing_controls(space) == set()
        page.shows("Read only", ".sidebar")
        page.open(node, "add", space=space)
        page.shows("This key may only read")
        page.open(node, "query", space=space, q="MATCH (n) DETACH DELETE n")
        page.shows("Here you can only read")
        refusals = node.directory / "audit" / "refusals.jsonl"
        wait_until(
            lambda: refusals.exists() and '"key:read"' in refusals.read_text(), "it is logged"
        )
        assert refusals.read_text().count('"key:read"') == 1

        page.click("Sign out")
        sign_in("write")
        assert len(writing_controls(space)) == 5
        assert writing_controls(f"{space}:v1") == set()
        page.open(node, "add", space=f"{space}:v1")
        page.shows("The past cannot be changed")
        page.open(node, "conflicts", space=space)
        page.shows("a key of the role admin")

        page.click("Sign out")
        sign_in("write", "ann", space + "{ann}")
        page.shows("This key may not do that")
        page.find("#scope").send_keys("ann", Keys.ENTER)
        page.click("Add a text or files")
        page.enter("#text", "for Ann alone")
        page.click("Add text")
        page.shows("Stored as")


def test_a_node_with_tls_serves_it_over_http2(page, tmp_path):
    certificates = tmp_path / "certs"
    engram("cert", "create-ca", f"--dir={certificates}")
    engram("cert", "create-node", f"--dir={certificates}", "--name=one", "--host=127.0.0.1")
    with Node(tmp_path / "data", f"--tls-dir={certificates / 'one'}") as node:
        options = [f"--endpoint={node.address}", f"--ca={certificates / 'ca.crt'}"]
        engram("space", "create", "notes", *options, "--deadline=60s")
        engram("remember", "notes", "tea at four", *options)
        # For this tab, in place of installing the test's CA.
        page.driver.execute_cdp_cmd("Security.setIgnoreCertificateErrors", {"ignore": True})
        page.visit(engram("console", "--no-open", *options).strip())
        page.click("Graph")
        page.settled_canvas()
        page.shows("tea at four", "[role=option]")
        assert page.run("return performance.getEntries()[0].nextHopProtocol") == "h2"


def test_the_command_opens_the_first_node_that_answers_without_the_key(tmp_path, monkeypatch):
    program, record = recording_browser(tmp_path)
    monkeypatch.setenv("BROWSER", program)
    with protected_node(tmp_path) as (node, admin), socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        nowhere = f"--endpoint=127.0.0.1:{closed.getsockname()[1]}"
        printed = engram("console", nowhere, *admin, "--deadline=2s").strip()
        wait_until(record.exists, "the browser starts")
        assert printed == record.read_text() == f"http://{node.address}/console/"
        assert json.loads(engram("console", admin[0], "--no-open", "-ojson")) == {"url": printed}
        assert exit_code(nowhere, "--deadline=1s") == 3


def test_a_directory_opens_by_a_private_page_and_needs_the_secret(page, tmp_path):
    local = f"--local={tmp_path / 'data'}"
    assert exit_code(local) == 2
    engram("space", "create", "notes", local)
    program, record = recording_browser(tmp_path)
    with local_console(tmp_path / "data", BROWSER=program) as url:
        address, secret = urllib.parse.urlsplit(url).netloc, url.split("#secret=")[1]
        assert address.startswith("127.0.0.1:")
        page.visit(f"http://{address}/")
        page.shows("Open the console by its link")

        wait_until(record.exists, "the browser starts")
        forwarder = Path(record.read_text())
        assert secret not in str(forwarder) and stat.S_IMODE(forwarder.stat().st_mode) == 0o600
        engram("remember", "notes", "written by another process", local)
        page.visit(forwarder.as_uri())
        page.click("Graph")
        page.shows("written by another process", "[role=option]")
        assert secret not in page.driver.current_url

        bearer = {"authorization": f"Bearer {secret}"}
        for headers, status in [
            (bearer, 200),
            ({}, 401),
            ({"authorization": "Bearer dummy"}, 401),
            ({**bearer, "origin": "http://page.example"}, 403),
            ({**bearer, "host": "page.example"}, 403),
        ]:
            assert post(address, "Spaces/ListSpaces", {}, headers)[0] == status, headers
    assert not forwarder.exists()


def test_a_directory_of_a_running_node_needs_that_nodes_token(page, tmp_path):
    with protected_node(tmp_path) as (node, admin):
        assert exit_code(f"--local={node.directory}") == 4
        with local_console(node.directory, "--no-open", admin[1]) as url:
            page.visit(url)
            page.click("Memories")
            page.shows("plans of team-a")
