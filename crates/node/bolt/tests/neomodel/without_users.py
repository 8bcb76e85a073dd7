"""A plug-in of pytest for neomodel's tests, none of which could start without it.

Their session fixture creates a user, and Engram has no user management in Cypher. Only the tests
of Neo4j's enterprise edition need that user, so the fixture's one statement is left out.
"""

from unittest.mock import patch

import pytest


def skipping_users(database):
    send = database.cypher_query

    def cypher_query(text, *arguments, **options):
        is_about_user = text.startswith("CREATE OR REPLACE USER ")
        return send("RETURN 1" if is_about_user else text, *arguments, **options)

    return patch.object(database, "cypher_query", cypher_query)


@pytest.hookimpl(wrapper=True)
def pytest_fixture_setup(fixturedef):
    if fixturedef.argname != "setup_neo4j_session":
        return (yield)
    from neomodel import adb, db

    with skipping_users(db), skipping_users(adb):
        return (yield)
