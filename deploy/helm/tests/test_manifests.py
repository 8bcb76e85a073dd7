"""The rendered manifests are valid, and unsafe values are refused."""

import kubernetes_validate
import pytest
from chart import SECURE, Manifest, find, helm, render

PROMETHEUS = [{"namespaceSelector": {"matchLabels": {"team": "monitoring"}}}]
VALUES: dict[str, Manifest] = {
    "secure": SECURE,
    "trial": {"insecure": True, "replicas": 1, "disruptionBudget": {"enabled": False}},
    "bolt": {**SECURE, "bolt": {"enabled": True}, "networkPolicy": {"enabled": True}},
    "everything": {
        "replicas": 5,
        "image": {"repository": "example.org/engram", "tag": "1", "pullSecrets": [{"name": "a"}]},
        "tls": {
            "secretName": "issued",
            "certificate": "tls.crt",
            "key": "tls.key",
            "clientCa": "ca.crt",
            "clusterKeySecretName": "gossip",
        },
        "tokens": {"secretName": "tokens"},
        "storage": {"size": "1Ti", "className": "ssd"},
        "zones": {"acrossZones": "DoNotSchedule"},
        "service": {"type": "LoadBalancer", "annotations": {"a": "b"}},
        "networkPolicy": {"enabled": True, "clientsFrom": PROMETHEUS, "metricsFrom": PROMETHEUS},
        "serviceMonitor": {"enabled": True, "labels": {"release": "prometheus"}},
        "listenHost": "[::]",
        "config": 'log_level = "debug"\n[limits]\nrequest_timeout_millis = 9000\n',
        "extraEnv": [{"name": "A", "value": "b"}],
        "extraVolumes": [{"name": "model", "persistentVolumeClaim": {"claimName": "model"}}],
        "extraVolumeMounts": [{"name": "model", "mountPath": "/model"}],
        "podAnnotations": {"a": "b"},
        "podLabels": {"a": "b"},
        "priorityClassName": "high",
        "nodeSelector": {"disk": "ssd"},
        "tolerations": [{"key": "storage", "operator": "Exists"}],
        "affinity": {"nodeAffinity": {}},
    },
}


@pytest.mark.parametrize("name", VALUES)
def test_the_chart_passes_lint_and_the_schemas(name: str) -> None:
    linted = helm(VALUES[name], "lint", "--strict")
    assert linted.returncode == 0, linted.stdout
    for manifest in render(VALUES[name]):
        # Kubernetes has no schema for a custom resource.
        if manifest["kind"] != "ServiceMonitor":
            for version in ["1.27", "1.37"]:
                kubernetes_validate.validate(manifest, version, strict=True)


@pytest.mark.parametrize(
    ("values", "reason"),
    [
        ({}, "set tls.secretName and tokens.secretName"),
        ({"tls": SECURE["tls"]}, "set tls.secretName and tokens.secretName"),
        ({**SECURE, "insecure": True}, "turns off TLS and tokens"),
        ({"insecure": True, "service": {"type": "LoadBalancer"}}, "needs service.type=ClusterIP"),
        ({"insecure": "false"}, "insecure"),
        ({**SECURE, "replicas": 0}, "replicas"),
        ({**SECURE, "replicaCount": 3}, "replicaCount"),
        ({**SECURE, "resources": {"limits": None}}, "limits"),
        (
            {**SECURE, "serviceMonitor": {"enabled": True}, "networkPolicy": {"enabled": True}},
            "would block Prometheus",
        ),
    ],
)
def test_unsafe_and_mistyped_values_are_refused(values: Manifest, reason: str) -> None:
    result = helm(values, "template", "engram")
    assert result.returncode != 0
    assert reason in result.stderr


def test_selectors_and_ports_lead_to_the_pods() -> None:
    manifests = render(VALUES["everything"])
    pod = find(manifests, "StatefulSet")["spec"]["template"]
    peers, clients = (find(manifests, "Service", name) for name in ["engram-peers", "engram"])
    for selector in [
        peers["spec"]["selector"],
        clients["spec"]["selector"],
        find(manifests, "PodDisruptionBudget")["spec"]["selector"]["matchLabels"],
        find(manifests, "NetworkPolicy")["spec"]["podSelector"]["matchLabels"],
    ]:
        assert selector and selector.items() <= pod["metadata"]["labels"].items()
    ports = {port["name"]: port["containerPort"] for port in pod["spec"]["containers"][0]["ports"]}
    assert all(ports[port["targetPort"]] == port["port"] for port in peers["spec"]["ports"])
    assert [port["targetPort"] for port in clients["spec"]["ports"]] == ["client"]

    monitor = find(manifests, "ServiceMonitor")["spec"]
    wanted = monitor["selector"]["matchLabels"].items()
    assert [wanted <= s["metadata"]["labels"].items() for s in [peers, clients]] == [True, False]
    assert ports[monitor["endpoints"][0]["port"]] == 7402


def test_the_bolt_port_is_opened_only_on_request() -> None:
    # `--reuse-values` from 0.2 leaves the value out, as None does.
    for off in [None, {"enabled": False}]:
        assert "7687" not in str(render({**VALUES["bolt"], "bolt": off}))
    manifests = render(VALUES["bolt"])
    container = find(manifests, "StatefulSet")["spec"]["template"]["spec"]["containers"][0]
    assert "--bolt-listen=0.0.0.0:7687" in container["args"]
    assert {"name": "bolt", "containerPort": 7687} in container["ports"]
    for name in ["engram", "engram-peers"]:
        ports = find(manifests, "Service", name)["spec"]["ports"]
        assert {"name": "bolt", "port": 7687, "targetPort": "bolt"} in ports
    assert {"port": 7687} in find(manifests, "NetworkPolicy")["spec"]["ingress"][1]["ports"]


def test_scaling_restarts_no_pod_but_a_new_configuration_does() -> None:
    def template(**values: object) -> object:
        return find(render({**SECURE, **values}), "StatefulSet")["spec"]["template"]

    assert template(replicas=5) == template(replicas=3)
    assert template(config="index_tail_max = 2048") != template()


def test_an_installation_of_0_2_can_be_upgraded() -> None:
    """Kubernetes refuses a change of these fields, and another type of update strategy."""
    spec = find(render(SECURE), "StatefulSet")["spec"]
    for mutable in ["replicas", "template", "minReadySeconds"]:
        del spec[mutable]
    assert spec.pop("updateStrategy")["type"] == "RollingUpdate"
    labels = {"app.kubernetes.io/name": "engram", "app.kubernetes.io/instance": "engram"}
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "20Gi"}}}
    assert spec == {
        "serviceName": "engram-peers",
        "podManagementPolicy": "Parallel",
        "selector": {"matchLabels": labels},
        "volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": claim}],
    }


# `--reuse-values` from 0.2 leaves the value out, as None does.
@pytest.mark.parametrize(("auto", "partition"), [(None, 1024), (False, 1024), (True, 0)])
def test_kubernetes_restarts_pods_only_on_request(auto: bool | None, partition: int) -> None:
    spec = find(render({**SECURE, "autoRollout": auto}), "StatefulSet")["spec"]
    assert spec["updateStrategy"]["rollingUpdate"] == {"partition": partition}


def test_pods_avoid_each_other_on_machines_without_a_zone() -> None:
    def spec(affinity: Manifest) -> Manifest:
        rendered: Manifest = find(render({**SECURE, "affinity": affinity}), "StatefulSet")["spec"]
        return rendered

    preferred = "preferredDuringSchedulingIgnoredDuringExecution"
    term = {"topologyKey": "kubernetes.io/hostname", "labelSelector": spec({})["selector"]}
    ours = {"weight": 100, "podAffinityTerm": term}
    assert spec({})["template"]["spec"]["affinity"] == {"podAntiAffinity": {preferred: [ours]}}

    theirs = {"weight": 1, "podAffinityTerm": {"topologyKey": "rack"}}
    given = {"nodeAffinity": {}, "podAntiAffinity": {preferred: [theirs]}}
    merged = {**given, "podAntiAffinity": {preferred: [theirs, ours]}}
    assert spec(given)["template"]["spec"]["affinity"] == merged


def test_names_fit_their_limits() -> None:
    for manifest in render(SECURE, release="a" * 53):
        assert len(manifest["metadata"]["name"]) <= (63 if manifest["kind"] == "Service" else 52)
