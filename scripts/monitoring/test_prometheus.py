"""Metrics, alerts and the dashboard, as Prometheus sees them."""

import json
import re
import subprocess
import time
from collections.abc import Iterator

import pytest
from monitored import DEPLOY, Node, Prometheus, prometheus_of, wait

RULES = DEPLOY / "prometheus"
VARIABLES = {"$job": "engram", "$instance": ".*", "$__rate_interval": "1m"}


def send_traffic(nodes: list[Node]) -> None:
    for node in nodes:
        memory = {"id": "traffic", "embedding": [1, 2]}
        node.call("Memories/Remember", {"space": "graph", "memory": memory})
        node.call("Memories/Recall", {"space": "graph", "like": "traffic"})
        node.call("Memories/Spread", {"space": "graph", "seeds": [{"id": "private-0"}]})
        node.call("Text/Search", {"space": "texts", "query": "private"})


@pytest.fixture(scope="module")
def prometheus(tmp_path_factory: pytest.TempPathFactory, nodes: list[Node]) -> Iterator[Prometheus]:
    send_traffic(nodes)
    with prometheus_of(tmp_path_factory.mktemp("prometheus"), nodes) as server:
        yield server


def test_promtool_tests_every_alert() -> None:
    alerts = re.findall(r"- alert: (\w+)", (RULES / "alerts.yml").read_text())
    tested = re.findall(r'alertname="(\w+)"', (RULES / "alerts.test.yml").read_text())
    assert alerts
    assert alerts == tested
    subprocess.run(["promtool", "check", "config", RULES / "prometheus.yml"], check=True)
    subprocess.run(["promtool", "test", "rules", RULES / "alerts.test.yml"], check=True)


def test_promtool_accepts_the_exposition(nodes: list[Node]) -> None:
    send_traffic(nodes)
    for node in nodes:
        subprocess.run(["promtool", "check", "metrics"], input=node.metrics().encode(), check=True)


def test_every_dashboard_query_returns_data(nodes: list[Node], prometheus: Prometheus) -> None:
    dashboard = json.loads((DEPLOY / "grafana/engram.json").read_text())
    queries = [it["expr"] for panel in dashboard["panels"] for it in panel.get("targets", [])]
    assert queries
    for query in queries:
        for name, value in VARIABLES.items():
            query = query.replace(name, value)

        def look(query: str = query) -> bool:
            if prometheus.query(query):
                return True
            send_traffic(nodes)
            return False

        wait(query, look)


def test_alerts_use_existing_series_and_are_silent(
    nodes: list[Node], prometheus: Prometheus
) -> None:
    nodes[0].call("Following/ReportBackup", {"current_millis": int(time.time() * 1000)})
    wait("the report appears", lambda: prometheus.query("engram_backup_followed_timestamp_seconds"))

    def evaluated() -> list[dict[str, str]] | None:
        rules = [it for group in prometheus.api("rules")["groups"] for it in group["rules"]]
        return rules if all(it["health"] == "ok" for it in rules) else None

    for rule in wait("all rules are evaluated", evaluated):
        for name in re.findall(r"engram_\w+", rule["query"]):
            assert prometheus.query(name), name
        assert not prometheus.query(rule["query"]), rule["name"]


def test_summaries_and_histograms_agree(prometheus: Prometheus) -> None:
    assert prometheus.query('engram_request_seconds{method="recall", quantile="0.99"}')
    assert prometheus.query("engram_request_seconds_count == engram_request_duration_seconds_count")


def test_series_follow_a_replica_and_end_with_their_space(
    nodes: list[Node], prometheus: Prometheus
) -> None:
    first = nodes[0]
    space = {"name": "brief", "dimension": 2, "partitions": 1, "replicas": 1}
    first.call("Spaces/CreateSpace", space)
    partition = first.call("Cluster/ListPartitions", {"space": "brief"})["partitions"][0]
    selector = f'{{partition="{partition["id"]}"}}'

    def only_on(node: int) -> bool:
        instances = {it["metric"]["instance"] for it in prometheus.query(selector)}
        return instances == {nodes[node - 1].addresses["http"]}

    source = partition["replicas"][0]["node"]
    target = source % 3 + 1
    wait("the series appear", lambda: only_on(source))
    first.call("Cluster/MoveReplica", {"partition": partition["id"], "from": source, "to": target})
    wait("the series move", lambda: only_on(target))
    assert prometheus.query('{space="brief"}')
    first.call("Spaces/DropSpace", {"name": "brief"})
    wait("the series end", lambda: not prometheus.query(selector))
    wait("those of the space end", lambda: not prometheus.query('{space="brief"}'))
