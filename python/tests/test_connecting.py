"""Endpoints, TLS and tokens."""

import asyncio

import pytest

import engram_graph as eg
from nodes import Node, engram


@pytest.fixture(scope="module")
def secured(tmp_path_factory):
    directory = tmp_path_factory.mktemp("secured")
    certs, tokens = directory / "certs", directory / "tokens"
    engram("cert", "create-ca", "--dir", certs)
    engram("cert", "create-node", "--dir", certs, "--name", "node", "--host", "127.0.0.1")
    create = ("token", "create", "--token-file", tokens)
    issued = {role: engram(*create, "--name", role, "--role", role) for role in ("admin", "read")}
    with Node(directory / "data", f"--tls-dir={certs / 'node'}", f"--token-file={tokens}") as node:
        yield node, certs / "ca.crt", issued


def test_files_are_added_with_the_connections_tls_and_token(secured, space_name, tmp_path):
    node, ca, tokens = secured
    (tmp_path / "a.txt").write_text("The ferry leaves at seven.")
    with eg.connect(node.address, ca=ca, token=tokens["admin"], timeout=60) as db:
        assert db.space(space_name, create=True, keywords=True).add_files(tmp_path).added == 1
    (tmp_path / "b.txt").write_text("The lock opens at six.")
    with (
        eg.connect(node.address, ca=ca, token=tokens["read"]) as db,
        pytest.raises(eg.PermissionDeniedError),
    ):
        db.space(space_name).add_files(tmp_path)


async def test_tls_and_tokens(either, secured, space_name):
    node, ca, tokens = secured
    url = f"https://{node.address}"
    admin = await either.connect(url, ca=ca, token=tokens["admin"])
    await (await admin.space(space_name, create=True, dimension=1)).remember_many([eg.Memory("a")])
    reader = await either.connect(url, ca=ca, token=tokens["read"])
    space = await reader.space(space_name, create=True)
    assert [memory.id async for memory in space.export()] == ["a"]
    for write in (space.remember, lambda: space.remember_many([eg.Memory("b")])):
        with pytest.raises(eg.PermissionDeniedError) as raised:
            await write()
        assert raised.value.outcome is eg.Outcome.NOT_APPLIED
    with pytest.raises(eg.UnauthenticatedError, match="TOKEN_REQUIRED"):
        await either.connect(url, ca=ca)
    with pytest.raises(eg.UnavailableError, match="(?i)certificate|handshake"):
        await either.connect(url, token=tokens["read"], timeout=1)


def test_the_directory_of_a_running_node_still_needs_its_token(secured):
    node, _, tokens = secured
    with pytest.raises(eg.UnauthenticatedError):
        eg.connect(node.directory)
    with eg.connect(node.directory, token=tokens["read"]) as db:
        assert "absent" not in [space.name for space in db.list_spaces()]
    assert node.process.poll() is None


@pytest.mark.parametrize(
    ("target", "options", "code"),
    [
        ("http://127.0.0.1", {}, "BAD_ENDPOINT"),
        ("grpc://127.0.0.1:1", {}, "BAD_ENDPOINT"),
        ("http://127.0.0.1:70000", {}, "BAD_ENDPOINT"),
        ("http://user:dummy@127.0.0.1:1", {}, "BAD_ENDPOINT"),
        (["http://127.0.0.1:1", "https://127.0.0.1:1"], {}, "BAD_ENDPOINT"),
        ([], {}, "NO_ENDPOINT"),
        ("", {}, "INVALID_ARGUMENT"),
        (":memory:", {}, "INVALID_ARGUMENT"),
        ("127.0.0.1:1", {"token": "dummy\nx: y"}, "BAD_TOKEN"),
        ("node.invalid:7400", {"token": "dummy"}, "PLAINTEXT_TOKEN"),
    ],
)
def test_a_bad_target_is_refused_before_any_connection(target, options, code, monkeypatch):
    monkeypatch.setattr("engram_graph.sync.BlockingTransport", None)
    with pytest.raises(eg.InvalidError) as raised:
        eg.connect(target, **options)
    assert raised.value.code == code
    assert "dummy" not in str(raised.value)


async def test_a_closed_database_says_so(database):
    await database.close()
    with pytest.raises(eg.InvalidError, match="CLOSED"):
        await database.list_spaces()


def test_the_asyncio_client_survives_its_event_loop(shared_node):
    db = asyncio.run(eg.connect_async(shared_node.address))
    assert asyncio.run(db.list_spaces()) == asyncio.run(db.list_spaces())
    asyncio.run(db.close())


async def test_a_wrong_tls_setting_is_named_without_retries(either, secured, shared_node):
    node, ca, _ = secured
    for target, options, code in [
        (node.address, {}, "TLS_NOT_CONFIGURED"),
        (f"https://{node.address}", {}, "TLS_FAILED"),
        (shared_node.address, {"ca": ca}, "TLS_FAILED"),
    ]:
        with pytest.raises(eg.EngramError) as raised:
            await either.connect(target, **options)
        assert (raised.value.code, raised.value.retryable) == (code, False)
        assert "ca=" in raised.value.hint
