import urllib.parse

import pytest
from browser import Page, start_chromium
from samples import create_notes, create_wordnet

from nodes import Node


@pytest.fixture(scope="session")
def node(tmp_path_factory):
    with Node(tmp_path_factory.mktemp("shared") / "data") as node:
        create_notes(node)
        yield node


@pytest.fixture(scope="session")
def wordnet(node):
    create_wordnet(node)
    return node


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
    addresses = [urllib.parse.urlsplit(it) for it in requests if not it.startswith("file:")]
    assert {it.netloc for it in addresses} <= page.origins
    assert not any(it.query for it in addresses)
