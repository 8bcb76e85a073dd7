"""TLS, keys, roles, rates and the audit log."""

import json
import urllib.request
from types import SimpleNamespace

import neo4j
import pytest
from neo4j.exceptions import AuthError, ClientError, DriverError, Forbidden, TransientError

from bolt_nodes import BoltNode, connect
from nodes import engram, wait_until

pytestmark = pytest.mark.short


@pytest.fixture(scope="module")
def secured(tmp_path_factory):
    directory = tmp_path_factory.mktemp("secured")
    certs, tokens = directory / "certs", f"--token-file={directory / 'tokens'}"
    engram("cert", "create-ca", "--dir", certs)
    engram("cert", "create-node", "--dir", certs, "--name=node", "--host=127.0.0.1")
    root = engram("token", "create", tokens, "--name=root", "--role=admin").strip()
    options = (f"--tls-dir={certs / 'node'}", tokens, "--audit-log=writes")
    with BoltNode(directory / "data", *options) as node, pytest.MonkeyPatch.context() as patch:
        patch.setenv("SSL_CERT_FILE", str(certs / "ca.crt"))

        def admin(*words):
            access = (f"--token={root}", f"--ca={certs / 'ca.crt'}", "--output=json")
            return json.loads(node.engram(*words, *access))

        def log_on(secret, scheme="bolt+s", **settings):
            auth = secret and ("anyone", secret)
            return connect(f"{scheme}://{node.bolt}", auth, **settings)

        def key(name, *options):
            return admin("key", "create", name, *options)["secret"]

        admin("space", "create", "a/notes")
        admin("space", "create", "b/notes")
        yield SimpleNamespace(node=node, root=root, admin=admin, log_on=log_on, key=key)


def run(driver, text, database="a/notes"):
    with driver.session(database=database) as session:
        return session.run(text).value()


@pytest.mark.parametrize("scheme", ["bolt+s", "neo4j+s", "bolt+ssc"])
def test_only_a_token_over_tls_opens_the_port(secured, scheme):
    with secured.log_on(secured.root, scheme) as driver:
        assert run(driver, "RETURN 1") == [1]
    for wrong in ["wrong", "line\nbreak", None]:
        with secured.log_on(wrong, scheme) as driver, pytest.raises(AuthError):
            run(driver, "RETURN 1")
    with secured.log_on("not-a-secret", "bolt") as driver, pytest.raises(DriverError):
        run(driver, "RETURN 1")


def test_roles_spaces_and_scopes(secured):
    reader = secured.key("reader", "--role=read", "--space=a/*")
    with secured.log_on(reader, "neo4j+s") as driver:
        driver.verify_connectivity()
        assert driver.execute_query("RETURN 1", database_="a/notes").records[0].value() == 1
        assert run(driver, "SHOW DATABASES YIELD name", "system") == ["a/notes", "system"]
        for text, database in [
            ("CREATE ()", "a/notes"),
            ("RETURN 1", "b/notes"),
            ("RETURN 1", "b/missing"),
            ("RETURN 1", None),
            ("CREATE DATABASE `a/more`", "system"),
            ("DROP DATABASE `a/notes`", "a/notes"),
        ]:
            with pytest.raises(Forbidden):
                driver.execute_query(text, database_=database)
        with pytest.raises(Forbidden, match="impersonation"):
            driver.execute_query("RETURN 1", database_="a/notes", impersonated_user_="root")
    assert "neo4j" not in json.dumps(secured.admin("space", "list"))

    with secured.log_on(secured.key("ann", "--role=write", "--space=a/notes{ann}")) as driver:
        assert run(driver, "CREATE (n {x: 1}) RETURN n.x", "a/notes{ann}") == [1]
        for database in ["a/notes", "a/notes{bob}"]:
            with pytest.raises(Forbidden):
                run(driver, "MATCH (n) RETURN n", database)

    with secured.log_on(secured.key("owner", "--role=admin", "--space=c/*")) as driver:
        run(driver, "CREATE DATABASE `c/notes`", "system")
        with pytest.raises(Forbidden):
            run(driver, "CREATE DATABASE `b/notes` IF NOT EXISTS", "system")


def test_a_session_can_have_a_key_of_its_own(secured):
    own = neo4j.bearer_auth(secured.key("session", "--role=read", "--space=a/*"))
    with secured.log_on(secured.root, max_connection_pool_size=1) as driver:
        assert run(driver, "RETURN 1", "b/notes") == [1]
        with driver.session(database="b/notes", auth=own) as session, pytest.raises(Forbidden):
            session.run("RETURN 1")
        assert run(driver, "RETURN 1", "b/notes") == [1]


def test_a_revoked_key_neither_commits_nor_reads_on(secured):
    with secured.log_on(secured.key("leaver", "--role=write", "--space=b/*")) as driver:
        writing, reading = (driver.session(database="b/notes", fetch_size=1) for _ in range(2))
        tx = writing.begin_transaction()
        tx.run("CREATE (:Late)").consume()
        result = reading.run("UNWIND range(1, 9) AS n RETURN n")
        assert next(result).value() == 1
        secured.admin("key", "revoke", "leaver")
        for use in [tx.commit, result.value]:
            with pytest.raises(AuthError, match="revoked"):
                use()
        writing.close()
        reading.close()
    with secured.log_on(secured.root) as driver:
        assert run(driver, "MATCH (n:Late) RETURN n", "b/notes") == []


def test_a_key_expires_and_has_a_rate(secured):
    brief = secured.key("brief", "--role=read", "--space=a/*", "--expires=2s")
    with secured.log_on(secured.key("slow", "--role=read", "--space=a/*", "--rate=2")) as driver:
        with pytest.raises(TransientError) as raised:
            for _ in range(10_000):
                run(driver, "RETURN 1")
        assert raised.value.code == "Neo.TransientError.Engram.RateLimited"
    with secured.log_on(brief) as driver, pytest.raises(ClientError) as raised:
        wait_until(lambda: not run(driver, "RETURN 1"), "the key expires")
    assert raised.value.code == "Neo.ClientError.Security.TokenExpired"


def test_a_transaction_waits_for_the_rate_of_its_key(secured):
    secret = secured.key("paced", "--role=write", "--space=b/*", "--rate=8")
    with secured.log_on(secret) as driver, driver.session(database="b/notes") as session:
        tx = session.begin_transaction()
        for _ in range(24):
            tx.run("CREATE (:Paced)").consume()
        tx.commit()
    with secured.log_on(secured.root) as driver:
        assert run(driver, "MATCH (n:Paced) RETURN count(n)", "b/notes") == [24]


def test_calls_are_audited_and_counted(secured):
    secret = secured.key("audited", "--role=admin", "--space=d/*")
    with secured.log_on(secret) as driver:
        run(driver, "CREATE DATABASE `d/notes`", "system")
        run(driver, "CREATE ()", "d/notes")
        with pytest.raises(Forbidden):
            run(driver, "RETURN 1")
    directory = secured.node.directory

    def audited():
        text = "".join(it.read_text() for it in (directory / "audit").iterdir())
        assert secret not in text
        lines = [json.loads(it) for it in text.splitlines() if '"key:audited"' in it]
        assert all(it["address"].startswith("127.0.0.1:") for it in lines)
        return len(lines) >= 3 and {(it["operation"], it["space"], it["result"]) for it in lines}

    assert wait_until(audited, "the audit log is written") == {
        ("create_space", "d/notes", "ok"),
        ("commit", "d/notes", "ok"),
        ("query", "a/notes", "SPACE_FORBIDDEN"),
    }
    http = json.loads((directory / "addresses.json").read_text())["http"]
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    metrics = direct.open(f"http://{http}/metrics").read().decode()
    assert 'engram_connections_max{port="bolt"}' in metrics
    assert 'engram_requests_total{method="query",code="OK"}' in metrics
