"""Python values as parameters and results of Cypher, without a node."""

import math
import pickle
from datetime import UTC, date, datetime, time, timedelta, timezone
from zoneinfo import ZoneInfo

import numpy
import pytest

import engram_graph as eg
from engram_graph._convert import put_values
from engram_graph._cypher_values import put_parameters, value_of
from engram_graph._proto import cypher_pb2

OSLO = ZoneInfo("Europe/Oslo")
VALUES = [
    None,
    -(2**63),
    [1, 2.0, "é", True, [], {}],
    {"$date": "not a date"},
    {"$map": {"$node": 1}},
    math.inf,
    -math.inf,
    b"\x00\xff",
    date(1990, 1, 2),
    time(12, 30, 0, 5),
    time(12, 30, tzinfo=timezone(timedelta(hours=-5))),
    datetime.fromisoformat("2026-05-01T12:00"),
    datetime(2026, 5, 1, 12, tzinfo=UTC),
    datetime(2026, 10, 25, 2, 30, fold=1, tzinfo=OSLO),
    timedelta(days=3, microseconds=1),
    timedelta(microseconds=-1),
    eg.Duration(months=14, days=-1, seconds=-2, nanoseconds=1),
    eg.Temporal("date", "+10000-01-01"),
    eg.SpatialPoint(4326, 12.5, 56.0),
    eg.SpatialPoint(9157, 1.0, 2.0, 3.0),
]


def through(value, put=put_parameters):
    request = cypher_pb2.QueryRequest()
    put(request.parameters, {"x": value})
    return value_of(request.parameters["x"])


@pytest.mark.parametrize("value", VALUES, ids=repr)
def test_a_value_comes_back_as_it_was(value):
    assert repr(through(value)) == repr(value)


@pytest.mark.parametrize(
    ("tag", "text", "expected"),
    [
        ("$localtime", "12:30", time(12, 30)),
        ("$time", "12:30:01.123456789Z", time(12, 30, 1, 123456, UTC)),
        ("$datetime", "2026-05-01T12:00+02:00[No/Where]", datetime(2026, 5, 1, 10, tzinfo=UTC)),
        ("$date", "-0001-01-01", eg.Temporal("date", "-0001-01-01")),
        ("$duration", "PT-0.5S", timedelta(seconds=-0.5)),
        ("$duration", "P1Y2M3DT4H5M", eg.Duration(14, 3, 14_700)),
        ("$duration", "P9999999999D", eg.Duration(days=9_999_999_999)),
    ],
)
def test_the_texts_of_a_node_are_read(tag, text, expected):
    assert through({tag: text}, put_values) == expected


def test_numpy_values_become_plain_ones():
    assert through(numpy.eye(2, dtype="float32")) == [[1.0, 0.0], [0.0, 1.0]]
    assert math.isnan(through(numpy.float32("nan")))
    assert through(numpy.array(["2026-05-01", "NaT"], "datetime64[D]")) == [date(2026, 5, 1), None]
    noon = through(numpy.datetime64("2026-05-01T12:00", "ns"))
    assert noon == datetime.fromisoformat("2026-05-01T12:00")
    assert through(numpy.timedelta64(1500, "ns")) == eg.Duration(nanoseconds=1500)


def test_what_cypher_cannot_hold_is_refused_by_name():
    cycle = []
    cycle.append(cycle)
    node = eg.Node("a", 1, {}, [])
    for value in [
        2**63,
        {1: 2},
        object(),
        cycle,
        node,
        time(tzinfo=OSLO),
        numpy.timedelta64(1, "M"),
    ]:
        with pytest.raises(eg.InvalidError, match="the parameter 'x'"):
            through(value)


def test_a_record_is_a_tuple_with_names():
    result = eg.QueryResult(["name", "count"], [["a", 1], ["b", 2]])
    assert list(result) == [("a", 1), ("b", 2)]
    assert dict(pickle.loads(pickle.dumps(result[-1]))) == {"name": "b", "count": 2}
    assert (result[0]["count"], result[0][0], result.column("count")) == (1, "a", [1, 2])
    with pytest.raises(eg.InvalidError, match="2 rows"):
        result.single()
