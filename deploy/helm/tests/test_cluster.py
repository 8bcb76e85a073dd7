"""The rendered commands form one cluster of real processes, and keep it."""

import json
import os
import signal
import subprocess
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
from chart import SECURE
from controller import Controller
from pods import DOMAIN, Pods, ip

# Far above what any step takes.
PATIENCE_SECONDS = 120


def until(what: str, condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + PATIENCE_SECONDS
    while not condition():
        assert time.monotonic() < deadline, f"timed out: {what}"
        time.sleep(0.2)


class Cluster(Pods):
    def __init__(self, directory: Path) -> None:
        def engram(command: str) -> str:
            words = [os.environ["ENGRAM_BINARY"], *command.split()]
            return subprocess.check_output(words, cwd=directory, text=True)

        # As in docs/guides/operations/kubernetes.md.
        engram("cert create-ca --dir certs")
        hosts = f"--host engram.{DOMAIN} --host *.engram-peers.{DOMAIN}"
        engram(f"cert create-node --dir certs --name node {hosts}")
        self.token = engram("token create --token-file tokens --name admin --role admin")
        secrets = {
            "engram-tls": {f.name: f.read_bytes() for f in (directory / "certs/node").iterdir()},
            "engram-tokens": {"tokens": (directory / "tokens").read_bytes()},
        }
        super().__init__(directory, secrets)
        self.apply(SECURE)

    def attempt(self, ordinal: int, command: str) -> subprocess.CompletedProcess[str]:
        command = f"engram {command} --output json --token-file /dev/stdin"
        return self.execute(ordinal, command, self.token)

    def run(self, ordinal: int, command: str) -> Any:
        result = self.attempt(ordinal, command)
        assert result.returncode == 0, result.stdout + result.stderr
        return json.loads(result.stdout)

    def until_ready(self) -> None:
        until("ready", lambda: all(self.probe(n, "readiness")[0] == 200 for n in self.running))

    def until_healthy(self) -> None:
        self.until_ready()
        for ordinal in self.running:
            self.run(ordinal, "cluster health --wait")
        until("three voters", lambda: sum(node["votes"] for node in self.nodes()) == 3)

    def until_waiting(self, ordinal: int, *reasons: str) -> None:
        """The pod is alive but not ready, for these reasons."""

        def waits() -> bool:
            status, text = self.probe(ordinal, "readiness")
            assert status != 200
            return status == 503 and all(reason in text for reason in reasons)

        until(f"pod {ordinal} waits: {reasons}", waits)
        assert [self.probe(ordinal, kind)[0] for kind in ["startup", "liveness"]] == [200, 200]

    def nodes(self) -> Any:
        return self.run(min(self.running), "cluster nodes")["nodes"]

    def node_ids(self, ordinal: int) -> list[int]:
        address = f"{self.host(ordinal)}:7401"
        return sorted(node["id"] for node in self.nodes() if node["peer_address"] == address)

    def cluster_id(self) -> str:
        (only,) = {self.run(n, "cluster status")["cluster_id"] for n in self.running}
        return str(only)

    def foundings(self) -> int:
        logs = self.directory.glob("*.log")
        return sum(log.read_text().count("founding a cluster") for log in logs)

    def form(self) -> None:
        for ordinal in range(3):
            self.start(ordinal)
        self.until_healthy()
        self.run(0, "space create notes --dimension 2 --partitions 3 --replicas 3")
        self.remember(0, "first")

    def remember(self, ordinal: int, name: str) -> None:
        self.run(ordinal, f"remember notes text-of-{name} --id {name}")

    def check_data(self, *names: str) -> None:
        for ordinal in self.running:
            for name in names:
                assert f"text-of-{name}" in json.dumps(self.run(ordinal, f"get notes {name}"))
        until("equal replicas", lambda: self.attempt(0, "verify notes").returncode == 0)


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[Cluster]:
    cluster = Cluster(tmp_path)
    yield cluster
    cluster.close()
    # Shown if the test has failed.
    for log in sorted(tmp_path.glob("*.log")):
        print(log.name, *log.read_text().splitlines()[-25:], sep="\n")


@pytest.mark.parametrize("order", [(0, 1, 2), (2, 1, 0)])
def test_pods_wait_for_the_last_and_form_one_cluster(cluster: Cluster, order: list[int]) -> None:
    for ordinal in order[:2]:
        cluster.start(ordinal)
    for ordinal in order[:2]:
        cluster.until_waiting(ordinal, cluster.host(order[2]))
    assert cluster.foundings() == 0
    cluster.start(order[2])
    cluster.until_healthy()
    assert cluster.cluster_id() and cluster.foundings() == 1
    assert sorted(node["zone"] for node in cluster.nodes()) == ["zone-0", "zone-1", "zone-2"]
    assert all(cluster.probe(ordinal, "liveness")[0] == 200 for ordinal in order)

    assert cluster.run(0, f"cluster status --endpoint engram.{DOMAIN}:7400")["nodes"] == 3
    refused = cluster.execute(0, "engram cluster status", "")
    assert refused.returncode != 0 and "token" in refused.stderr


def test_one_pod_and_then_all_change_their_addresses(cluster: Cluster) -> None:
    cluster.form()
    founded = cluster.cluster_id()
    cluster.stop(0)
    cluster.remember(1, "second")
    cluster.start(0)
    cluster.until_healthy()
    cluster.check_data("first", "second")

    # Two pods take the former addresses of others, and one gets a new one.
    former = [cluster.running[ordinal].address for ordinal in range(3)]
    for ordinal in range(3):
        cluster.stop(ordinal, signal.SIGKILL)
    for ordinal, address in enumerate([former[1], former[2], None]):
        cluster.start(ordinal, address)
    cluster.until_healthy()
    cluster.remember(2, "third")
    cluster.check_data("first", "second", "third")
    assert (cluster.cluster_id(), len(cluster.nodes()), cluster.foundings()) == (founded, 3, 1)


@pytest.mark.parametrize("others", ["up", "down", "paused", "cut off"])
def test_the_first_pod_loses_its_volume(cluster: Cluster, others: str) -> None:
    cluster.form()
    founded = cluster.cluster_id()
    faults: dict[str, tuple[Callable[[int], None], Callable[[int], None]]] = {
        "down": (cluster.stop, cluster.start),
        "paused": (
            lambda n: os.kill(cluster.running[n].pid, signal.SIGSTOP),
            lambda n: os.kill(cluster.running[n].pid, signal.SIGCONT),
        ),
        "cut off": (
            lambda n: ip(f"link set pod{n} nomaster"),
            lambda n: ip(f"link set pod{n} master pods"),
        ),
    }
    cluster.stop(0, signal.SIGKILL)
    cluster.delete_volume(0)
    if others == "up":
        cluster.start(0)
    else:
        begin, end = faults[others]
        begin(1)
        begin(2)
        cluster.start(0)
        cluster.until_waiting(0, *(f"{cluster.host(n)}:7401: no answer" for n in [1, 2]))
        end(1)
        cluster.until_waiting(0, "it belongs to a cluster")
        end(2)
    cluster.until_ready()

    old, _new = cluster.node_ids(0)
    # A ready node may not yet be known as alive to nodes that were cut off.
    until(
        "three nodes are alive",
        lambda: [it["liveness"] for it in cluster.run(1, "cluster nodes")["nodes"]].count("alive")
        == 3,
    )
    cluster.run(1, f"cluster decommission {old} --no-wait")
    until("the new node has the replicas", lambda: cluster.nodes()[-1]["replicas"] == 3)
    cluster.check_data("first")
    assert (cluster.cluster_id(), cluster.foundings()) == (founded, 1)

    # The new node has taken the old one's place, so the cluster survives another loss.
    until("the new node votes", lambda: cluster.nodes()[-1]["votes"])
    cluster.stop(1, signal.SIGKILL)
    cluster.remember(0, "second")
    cluster.run(0, "space create more --dimension 2 --replicas 1")


def test_a_founder_that_loses_its_volume_before_any_join_founds_nothing(cluster: Cluster) -> None:
    cluster.unpublished = {0}
    for ordinal in range(3):
        cluster.start(ordinal)
    until("founded", lambda: cluster.probe(0, "readiness")[0] == 200)
    cluster.run(0, "space create notes --dimension 2")
    cluster.remember(0, "first")
    assert len(cluster.nodes()) == 1

    for ordinal in range(3):
        cluster.stop(ordinal, signal.SIGKILL)
    cluster.delete_volume(0)
    cluster.unpublished = set()
    for ordinal in range(3):
        cluster.start(ordinal)
    cluster.until_waiting(0, *(f"{cluster.host(n)}:7401: it agreed to a cluster" for n in [1, 2]))
    assert cluster.foundings() == 1

    # The documented way out.
    for ordinal in range(3):
        cluster.stop(ordinal)
        cluster.delete_volume(ordinal)
    cluster.form()


def test_scaling_up_and_down(cluster: Cluster) -> None:
    cluster.form()
    cluster.apply({**SECURE, "replicas": 4})
    cluster.start(3)
    cluster.until_healthy()
    cluster.run(0, "cluster rebalance")
    assert cluster.nodes()[-1]["replicas"] > 0
    cluster.remember(3, "second")

    (last,) = cluster.node_ids(3)
    cluster.run(0, f"cluster decommission {last}")
    cluster.apply(SECURE)
    cluster.stop(3)
    cluster.delete_volume(3)
    cluster.until_healthy()
    cluster.check_data("first", "second")
    assert (len(cluster.nodes()), cluster.foundings()) == (3, 1)


def test_an_update_restarts_a_pod_only_while_the_cluster_is_healthy(cluster: Cluster) -> None:
    cluster.form()
    token = cluster.directory / "admin.token"
    token.write_text(cluster.token)
    controller = Controller(cluster)
    cluster.stop(0, signal.SIGKILL)
    controller.upgrade({**SECURE, "config": "index_tail_max = 2048"})
    assert controller.restarted == []
    held = controller.partition

    def refusal(*arguments: str) -> str:
        status, errors = controller.roll_out("--wait", "2", "engram", *arguments)
        assert (status, controller.restarted, controller.partition) == (1, [], held)
        return errors

    assert "not all pods are available" in refusal("--token-file", str(token))
    cluster.remember(1, "second")
    cluster.start(0)
    cluster.until_healthy()
    # Ready pods are not enough: `cluster health` has to pass.
    assert "token" in refusal()

    arguments = ["--wait", str(PATIENCE_SECONDS), "--token-file", str(token), "engram"]
    # The second run finds nothing to do.
    for _ in range(2):
        assert controller.roll_out(*arguments) == (0, "")
        assert (controller.restarted, controller.partition) == ([2, 1, 0], held)
    cluster.check_data("first", "second")


def test_a_forced_update_reaches_pods_that_never_started(cluster: Cluster) -> None:
    controller = Controller(cluster)
    controller.upgrade({"insecure": True})
    assert controller.roll_out("--force", "--wait", str(PATIENCE_SECONDS), "engram") == (0, "")
    assert (controller.current, controller.partition) == ("new", 1024)


def test_a_single_insecure_pod_without_a_zone(cluster: Cluster) -> None:
    cluster.apply({"insecure": True, "replicas": 1, "zones": {"podLabel": "missing"}})
    cluster.start(0)
    cluster.until_ready()
    result = cluster.execute(0, "engram cluster nodes --output json", "")
    assert [node["zone"] for node in json.loads(result.stdout)["nodes"]] == [""]
