import itertools

import pytest

from bolt_nodes import PARTITIONS, connect, node_of_layout

_names = (f"graph{number}" for number in itertools.count())


@pytest.fixture(scope="session")
def node(tmp_path_factory):
    with node_of_layout(tmp_path_factory.mktemp("shared")) as node:
        yield node


@pytest.fixture(scope="session")
def driver(node):
    with connect(node.uri) as driver:
        yield driver


@pytest.fixture
def new_name():
    return next(_names)


@pytest.fixture
def database(node, driver, new_name):
    """The name of a new, empty database."""
    if PARTITIONS > 1:
        node.create(new_name)
    else:
        driver.execute_query("CREATE DATABASE $name", name=new_name, database_="system")
    return new_name


@pytest.fixture
def session(driver, database):
    with driver.session(database=database) as session:
        yield session
