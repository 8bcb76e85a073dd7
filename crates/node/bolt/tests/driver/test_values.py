import datetime
import math

import pytest
import pytz
from neo4j.exceptions import ClientError
from neo4j.spatial import CartesianPoint, WGS84Point
from neo4j.time import Date, DateTime, Duration, Time

pytestmark = pytest.mark.short

PARIS = pytz.timezone("Europe/Paris")
VALUES = [
    True,
    *(0, -17, 128, 2**31, -(2**63), 2**63 - 1),
    *(1.5, -math.inf),
    *("", "größe 🙂", "x" * 70_000),
    b"\x00\xff",
    [0.25] * 300,
    Date(1, 1, 1),
    Time(23, 59, 59, 999_999_999),
    Time(1, 2, 3, tzinfo=pytz.FixedOffset(-510)),
    DateTime(1969, 12, 31, 23, 59, 59, 1),
    DateTime(1950, 6, 1, 12, 0, 0, 5, tzinfo=pytz.FixedOffset(345)),
    PARIS.localize(DateTime(2024, 10, 27, 2, 30), is_dst=True),
    PARIS.localize(DateTime(2024, 10, 27, 2, 30), is_dst=False),
    Duration(months=-14, days=3, seconds=7, nanoseconds=9),
    CartesianPoint((1.0, 2.0)),
    WGS84Point((2.35, 48.85, 35.0)),
]


def test_every_type_comes_back_as_a_parameter_and_as_a_property(session):
    stored = {f"p{number}": value for number, value in enumerate(VALUES)}
    assert session.run("RETURN $all", all=stored).single().value() == stored
    with session.begin_transaction() as tx:
        tx.run("CREATE (n:Typed) SET n = $all", all=stored)
    read = dict(session.run("MATCH (n:Typed) RETURN n").single().value())
    assert read == stored
    assert [type(read[key]) for key in stored] == [type(it) for it in VALUES]


def test_the_node_reads_times_as_the_driver_means_them(session):
    given = [PARIS.localize(DateTime(2024, 7, 1, 12, 0)), datetime.datetime(1969, 1, 2, 3, 4)]
    texts = session.run("UNWIND $all AS it RETURN toString(it)", all=given).value()
    assert texts == ["2024-07-01T12:00:00+02:00[Europe/Paris]", "1969-01-02T03:04:00"]


def test_a_map_stays_a_map_whatever_its_keys(session):
    given = {"a": [None, {"$date": "2024-02-29"}], "": {}}
    assert session.run("RETURN $it", it=given).single().value() == given
    assert math.isnan(session.run("RETURN $it", it=math.nan).single().value())


def test_nodes_relationships_and_paths(session):
    session.run("CREATE (a:A:B {n: 1})-[:R {w: 2}]->(b {n: 2})<-[:S]-(c {n: 3}), (c)-[:T]->(a)")
    record = session.run(
        "MATCH p = (a:A)-[r:R]->(b)<-[:S]-()-[:T]->(a)"
        " RETURN a, r, p, {all: [b]} AS nested, elementId(a) AS id"
    ).single()
    a, r, path = record["a"], record["r"], record["p"]
    assert (a.labels, dict(a), a.element_id) == ({"A", "B"}, {"n": 1}, record["id"])
    assert (r.type, dict(r), r.start_node, r.end_node) == ("R", {"w": 2}, a, *record[3]["all"])
    assert [it["n"] for it in path.nodes] == [1, 2, 3, 1]
    steps = [(it.start_node["n"], it.type, it.end_node["n"]) for it in path]
    assert steps == [(1, "R", 2), (3, "S", 2), (3, "T", 1)]


def test_a_memory_shows_its_text(session):
    session.run("CREATE ({_id: 'note', _content: 'tea at five'})")
    node = session.run("MATCH (n) RETURN n").single().value()
    assert dict(node) == {"_id": "note", "_content": "tea at five"}


def test_a_message_over_a_limit_is_refused_and_the_session_goes_on(session):
    deep = []
    for _ in range(70):
        deep = [deep]
    for value, why in [("x" * (65 << 20), "more than 67108864 bytes"), (deep, "nested deeper")]:
        with pytest.raises(ClientError, match=why):
            session.run("RETURN $it", it=value).consume()
        assert session.run("RETURN 1").single().value() == 1
