"""Statements in frames, and when they go over gRPC instead."""

import json
import socket
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

import engram_graph as eg
from engram_graph._client import blocking, framed, status, system
from engram_graph._proto import cypher_pb2 as pb
from nodes import PATIENCE, Node, engram

COUNT = "MATCH (n) RETURN count(n)"


@pytest.fixture
def space_name(empty_space):
    return empty_space(dimension=3, partitions=1)


@pytest.fixture
def over_grpc(monkeypatch):
    """The texts of the statements that gRPC has carried."""
    texts, send = [], blocking.BlockingTransport.call

    def note(transport, address, method, request, *rest):
        if method == "Cypher/Query":
            texts.append(pb.QueryRequest.FromString(request).text)
        return send(transport, address, method, request, *rest)

    monkeypatch.setattr(blocking.BlockingTransport, "call", note)
    monkeypatch.setattr(framed, "CONNECT_SECONDS", PATIENCE)
    return texts


@pytest.fixture
def space(shared_node, space_name, over_grpc):
    with eg.connect(shared_node.address, timeout=PATIENCE) as db:
        yield db.space(space_name)


def test_only_large_requests_need_grpc(space, over_grpc):
    assert space.query("CREATE ()").changes == {"nodes_created": 1}
    text = "x" * (framed.REQUEST_BYTES_MAX - 1000)
    assert space.query("RETURN $it", it=text).rows == [[text]]
    assert space.query("RETURN size($it)", it=text * 2).rows == [[2 * len(text)]]
    with space.transaction():
        assert space.query(COUNT).rows == [[1]]
    assert over_grpc == ["RETURN size($it)"]


def test_a_transaction_whose_frames_reach_another_node_uses_grpc(space, over_grpc, monkeypatch):
    misled, send = [], framed.FramedConnections.query

    def mislead(connections, message, deadline):
        request = pb.QueryRequest.FromString(message)
        request.transaction = "987654-0"
        misled.append(request.text)
        return send(connections, request.SerializeToString(), deadline)

    monkeypatch.setattr(framed.FramedConnections, "query", mislead)
    with space.transaction():
        space.query("CREATE ()")
        assert space.query(COUNT).rows == [[1]]
    assert (misled, over_grpc) == (["CREATE ()"], ["CREATE ()", COUNT])


def test_errors_are_those_of_grpc(space, over_grpc, monkeypatch):
    errors = []
    for bytes_max in (framed.REQUEST_BYTES_MAX, 0):
        monkeypatch.setattr(framed, "REQUEST_BYTES_MAX", bytes_max)
        with pytest.raises(eg.InvalidError) as raised:
            space.query("RETURN ünknown")
        errors.append((str(raised.value), vars(raised.value)))
    assert errors[0] == errors[1]
    assert len(over_grpc) == 1


def test_each_thread_gets_its_own_answers(space):
    with ThreadPoolExecutor(framed.CONNECTIONS_MAX + 4) as pool:
        answers = pool.map(lambda n: space.query("RETURN $n", n=n).rows[0][0], range(100))
        assert list(answers) == list(range(100))


def test_a_node_that_knows_no_frames_is_asked_over_grpc(space, over_grpc, monkeypatch):
    monkeypatch.setattr(framed, "PREFACE", b"\xe6" + framed.PREFACE[1:])
    space.query("CREATE ()")
    assert space.query(COUNT).rows == [[1]]
    assert over_grpc == ["CREATE ()", COUNT]


def test_a_bad_request_leaves_its_connection_usable(shared_node, space_name):
    deadline = time.monotonic() + PATIENCE
    connection = framed._Connection(system.connect(shared_node.address, PATIENCE))
    assert connection.greet(b"", deadline)
    too_large = bytes(framed.REQUEST_BYTES_MAX + 1)
    for request, code in ((b"\xff", "INVALID_ARGUMENT"), (too_large, "MESSAGE_TOO_LARGE")):
        kind, message = connection.exchange(request, deadline)
        assert (kind, status.failure_in(message, "").error.code) == (framed.FAILURE, code)
    request = pb.QueryRequest(space=space_name, text=COUNT).SerializeToString()
    assert connection.exchange(request, deadline)[0] == framed.RESPONSE


def test_each_statement_is_authorized_and_none_is_sent_to_a_dead_node(tmp_path, over_grpc):
    tokens = f"--token-file={tmp_path / 'tokens'}"
    root = engram("token", "create", tokens, "--name=root", "--role=admin").strip()
    with (
        Node(tmp_path / "data", "--insecure", tokens) as node,
        eg.connect(node.address, token=root, timeout=PATIENCE) as db,
    ):
        space = db.space("graph", create=True, dimension=1, partitions=1)
        space.query("CREATE ()")
        request = pb.QueryRequest(space="graph", text=COUNT).SerializeToString()
        with pytest.raises(status.AttemptFailed) as refused:
            framed.FramedConnections(node.address, b"").query(request, time.monotonic() + PATIENCE)
        assert isinstance(refused.value.error, eg.UnauthenticatedError)

        admin = (f"--endpoint={node.address}", f"--token={root}", "--output=json")
        key = json.loads(engram("key", "create", "app", "--role=read", "--space=graph", *admin))
        with eg.connect(node.address, token=key["secret"], timeout=PATIENCE) as other:
            reader = other.space("graph")
            assert reader.query(COUNT).rows == [[1]]
            with pytest.raises(eg.PermissionDeniedError):
                reader.query("CREATE ()")
            engram("key", "revoke", "app", *admin)
            with pytest.raises(eg.UnauthenticatedError, match="KEY_REVOKED"):
                reader.query(COUNT)
        assert over_grpc == []

        node.kill()
        transport = space._inner._client.transport
        assert transport.query(node.address, request, time.monotonic() + PATIENCE) is None


def test_a_working_node_is_waited_for_and_a_silent_one_is_not(monkeypatch):
    ours, theirs = socket.socketpair()
    connection, deadline = framed._Connection(ours), time.monotonic() + PATIENCE
    with theirs, ThreadPoolExecutor(1) as pool:
        answer = pool.submit(connection.exchange, b"", deadline)
        theirs.recv(framed.REQUEST_HEAD.size)
        head = framed.REPLY_HEAD.pack
        for byte in head(framed.WORKING, 0) * 2 + head(framed.RESPONSE, 4) + b"rows":
            theirs.send(bytes([byte]))
        assert answer.result() == (framed.RESPONSE, b"rows")
        with pytest.raises(TimeoutError):
            connection.exchange(b"", time.monotonic())
        monkeypatch.setattr(framed, "SILENCE_SECONDS", 0)
        with pytest.raises(ConnectionError, match="stopped responding"):
            connection.exchange(b"", deadline)
