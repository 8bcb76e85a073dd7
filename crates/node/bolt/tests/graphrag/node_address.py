"""A plug-in of pytest for neo4j-graphrag's tests, whose `driver` fixture has a fixed address."""

import os
from types import SimpleNamespace
from unittest.mock import patch

import neo4j
import pytest


def driver(_uri, auth):
    return neo4j.GraphDatabase.driver(os.environ["NEO4J_URI"], auth=auth, telemetry_disabled=True)


@pytest.fixture(scope="session", autouse=True)
def lead_to_node():
    with patch("tests.e2e.conftest.GraphDatabase", SimpleNamespace(driver=driver)):
        yield
