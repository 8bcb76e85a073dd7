import itertools
import urllib.parse

import pytest
from browser import Page, call, start_chromium
from samples import create_notes, create_team, create_wordnet

from nodes import Node

NUMBERS = itertools.count()


@pytest.fixture(scope="session")
def node(tmp_path_factory):
    with Node(tmp_path_factory.mktemp("shared") / "data") as node:
        create_notes(node)
        create_team(node)
        yield node


@pytest.fixture(scope="session")
def wordnet(node):
    create_wordnet(node)
    return node


@pytest.fixture
def space(node):
    """A new space of one partition, with a keyword index."""
    name = f"test{next(NUMBERS)}"
    call(node, "Spaces/CreateSpace", name=name, keywords=True, replicas=1)
    return name


@pytest.fixture(scope="session")
def chromium():
    with start_chromium() as driver:
        yield driver


@pytest.fixture
def page(chromium):
    """A new tab. The test fails on a script error, a policy violation or an outside request."""
    first = chromium.current_window_handle
    chromium.switch_to.new_window("tab")
    page = Page(chromium)
    page.requests()
    yield page
    complaints, requests = page.complaints(), page.requests()
    chromium.close()
    chromium.switch_to.window(first)
    assert complaints == []
    addresses = [
        urllib.parse.urlsplit(it) for it in requests if not it.startswith(("file:", "blob:"))
    ]
    assert {it.netloc for it in addresses} <= page.origins
    assert not any(it.query for it in addresses)
