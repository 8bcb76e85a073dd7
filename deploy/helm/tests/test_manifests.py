"""The rendered manifests are valid, and unsafe values are refused."""

import kubernetes_validate
import pytest
from chart import SECURE, Manifest, find, helm, render

PROMETHEUS = [{"namespaceSelector": {"matchLabels": {"team": "monitoring"}}}]
BACKUP = {"enabled": True, "bucket": "s3://backups/engram", "token": {"secretName": "follower"}}
VALUES: dict[str, Manifest] = {
    "secure": SECURE,
    "trial": {"insecure": True, "replicas": 1, "disruptionBudget": {"enabled": False}},
    "bolt": {**SECURE, "bolt": {"enabled": True}, "networkPolicy": {"enabled": True}},
    "backup": {**SECURE, "backup": BACKUP},
    "backup-trial": {"insecure": True, "backup": {"enabled": True, "claimName": "backups"}},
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
        "backup": {
            **BACKUP,
            "retention": "30d",
            "recipients": ["age1first", "age1second"],
            "clientCertificateSecretName": "client",
            "credentialsSecretName": "s3",
            "serviceAccountName": "backup",
            "extraArgs": ["--space=notes"],
            "extraEnv": [{"name": "AWS_CA_BUNDLE", "value": "/s3/ca.crt"}],
            "extraVolumes": [{"name": "s3", "configMap": {"name": "s3"}}],
            "extraVolumeMounts": [{"name": "s3", "mountPath": "/s3"}],
            "podAnnotations": {"a": "b"},
        },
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
        ({**SECURE, "backup": {**BACKUP, "bucket": ""}}, "either backup.bucket or"),
        ({**SECURE, "backup": {**BACKUP, "claimName": "a"}}, "either backup.bucket or"),
        ({**SECURE, "backup": {**BACKUP, "bucket": "/tmp/backups"}}, "bucket"),
        ({**SECURE, "backup": {**BACKUP, "token": None}}, "set backup.token.secretName"),
        ({**SECURE, "backup": {**BACKUP, "recipients": ["AGE-SECRET-KEY-1"]}}, "recipients"),
        ({**VALUES["everything"], "backup": BACKUP}, "set backup.clientCertificateSecretName"),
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


def follower(values: Manifest) -> Manifest:
    spec: Manifest = find(render(values), "Deployment", "engram-backup")["spec"]
    return spec


def test_a_backup_follows_only_on_request_and_restarts_no_node() -> None:
    # `--reuse-values` from a chart without the value leaves it out, as None does.
    for off in [None, {"enabled": False}]:
        assert "backup" not in str(render({**VALUES["everything"], "backup": off}))
    assert find(render(VALUES["backup"]), "StatefulSet") == find(render(SECURE), "StatefulSet")
    assert follower({**VALUES["backup"], "replicas": 5}) == follower(VALUES["backup"])


def test_one_follower_gets_its_secrets_but_no_key_of_the_nodes() -> None:
    spec = follower(VALUES["everything"])
    assert (spec["replicas"], spec["strategy"]) == (1, {"type": "Recreate"})
    pod = spec["template"]["spec"]
    (container,) = pod["containers"]
    assert " ".join(container["args"]) == (
        "backup create s3://backups/engram --follow --retention=30d"
        " --recipient=age1first --recipient=age1second --space=notes"
    )
    assert container["envFrom"] == [{"secretRef": {"name": "s3"}}]
    (client,) = (it["projected"] for it in pod["volumes"] if it["name"] == "client")
    (mount,) = (it["mountPath"] for it in container["volumeMounts"] if it["name"] == "client")
    files = {
        f"{mount}/{item['path']}": (source["secret"]["name"], item["key"])
        for source in client["sources"]
        for item in source["secret"]["items"]
    }
    env = {it["name"]: it.get("value") for it in container["env"]}
    assert {name: files.pop(path) for name, path in env.items() if path in files} == {
        "ENGRAM_CA": ("issued", "ca.crt"),
        "ENGRAM_CLIENT_TOKEN_FILE": ("follower", "token"),
        "ENGRAM_CERT": ("client", "tls.crt"),
        "ENGRAM_KEY": ("client", "tls.key"),
    }
    assert not files


def test_a_follower_writes_to_its_claim_and_dials_every_pod() -> None:
    values = {**VALUES["backup-trial"], "replicas": 2}
    pod = follower(values)["template"]["spec"]
    (container,) = pod["containers"]
    assert container["args"][2] == "/backup/repository"
    assert container["volumeMounts"][-1] == {"name": "repository", "mountPath": "/backup"}
    assert pod["volumes"][-1]["persistentVolumeClaim"] == {"claimName": "backups"}
    (endpoint,) = container["env"]
    key = endpoint["valueFrom"]["configMapKeyRef"]["key"]
    assert find(render(values), "ConfigMap")["data"][key].split(",") == [
        f"engram-{n}.engram-peers.memory.svc.cluster.local:7400" for n in range(2)
    ]


def test_the_follower_is_no_node_and_reaches_only_the_client_port() -> None:
    manifests = render(VALUES["everything"])
    labels = follower(VALUES["everything"])["template"]["metadata"]["labels"].items()

    def selects(selector: Manifest) -> bool:
        return bool(selector["matchLabels"].items() <= labels)

    assert not selects(find(manifests, "StatefulSet")["spec"]["selector"])
    admitted = [
        rule.get("ports")
        for rule in find(manifests, "NetworkPolicy")["spec"]["ingress"]
        if any(selects(it["podSelector"]) for it in rule["from"] if "podSelector" in it)
    ]
    assert admitted == [[{"port": 7400}]]
    own = find(manifests, "NetworkPolicy", "engram-backup")["spec"]
    assert selects(own["podSelector"])
    assert "ingress" not in own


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
