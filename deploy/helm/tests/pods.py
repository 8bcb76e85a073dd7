"""Runs a rendered StatefulSet as processes, in place of the kubelet and the cluster's DNS.

Each pod has a network namespace on one bridge, and a root that holds only system libraries, the
binary and the pod's volumes. Names resolve through a hosts file in that root.
"""

import http.client
import json
import os
import re
import shutil
import signal
import subprocess
from dataclasses import dataclass
from pathlib import Path

from chart import NAMESPACE, Manifest, find, render

DOMAIN = f"{NAMESPACE}.svc.cluster.local"
# Of a range that is reserved for documentation. The test's namespace has no other network.
SUBNET = "192.0.2"
UNITS = {"Mi": 1 << 20, "Gi": 1 << 30}


def ip(command: str) -> None:
    subprocess.run(["ip", *command.split()], check=True)


@dataclass
class Pod:
    address: str
    # Runs a command in the container.
    enter: list[str]
    env: dict[str, str]
    sandbox: subprocess.Popen[bytes]
    pid: int


class Pods:
    def __init__(self, directory: Path, secrets: dict[str, dict[str, bytes]]) -> None:
        self.directory = directory
        self.secrets = secrets
        self.running: dict[int, Pod] = {}
        # Pods whose names only they themselves can resolve.
        self.unpublished: set[int] = set()
        self.addresses_used = 0
        ip("link add pods type bridge")
        ip(f"address add {SUBNET}.254/24 dev pods")
        ip("link set pods up")

    def close(self) -> None:
        for ordinal in list(self.running):
            self.stop(ordinal, signal.SIGKILL)
        ip("link delete pods")

    def apply(self, values: Manifest) -> None:
        """Like `helm upgrade --install`, but the test starts and stops the pods."""
        self.manifests = render(values)
        self.set = find(self.manifests, "StatefulSet")["spec"]
        self.spec = self.set["template"]["spec"]
        (self.container,) = self.spec["containers"]
        # The tests start pods and publish their names without waiting for readiness.
        assert self.set["podManagementPolicy"] == "Parallel"
        headless = find(self.manifests, "Service", self.set["serviceName"])["spec"]
        assert headless["clusterIP"] == "None" and headless["publishNotReadyAddresses"]

    def host(self, ordinal: int) -> str:
        return f"engram-{ordinal}.{self.set['serviceName']}.{DOMAIN}"

    def start(self, ordinal: int, address: str | None = None) -> None:
        """Starts a pod, by default at an address that no pod has had."""
        assert ordinal < self.set["replicas"] and ordinal not in self.running
        self.addresses_used += 1
        address = address or f"{SUBNET}.{self.addresses_used}"
        name = f"pod{ordinal}"
        ip(f"netns add {name}")
        ip(f"link add {name} type veth peer name eth0 netns {name}")
        ip(f"link set {name} master pods up")
        # A reused address keeps its hardware address, so that no neighbour cache is stale.
        ip(f"-n {name} link set eth0 address 02:00:00:00:00:{int(address.split('.')[3]):02x} up")
        ip(f"-n {name} address add {address}/24 dev eth0")
        ip(f"-n {name} link set lo up")

        env = self._environment(ordinal)
        sandbox = ["nsenter", f"--net=/run/netns/{name}", "bwrap", *self._mounts(ordinal)]
        user = self.spec["securityContext"]
        as_user = ["setpriv", f"--reuid={user['runAsUser']}", f"--regid={user['runAsGroup']}"]
        as_user += [f"--groups={user['fsGroup']}", "--no-new-privs"]
        command = [expand(word, env) for word in self.container["command"] + self.container["args"]]
        self._write_hosts(ordinal, {ordinal: address})
        reader, writer = os.pipe()
        with self.log_file(ordinal).open("ab") as log:
            process = subprocess.Popen(
                [*sandbox, "--info-fd", str(writer), *as_user, *command],
                env=env,
                stdout=log,
                stderr=log,
                pass_fds=[writer],
            )
        os.close(writer)
        with os.fdopen(reader) as info:
            pid = json.load(info)["child-pid"]
        self.running[ordinal] = Pod(address, sandbox + as_user, env, process, pid)
        self.publish()

    def stop(self, ordinal: int, how: signal.Signals = signal.SIGTERM) -> None:
        pod = self.running[ordinal]
        if pod.sandbox.poll() is None:
            os.kill(pod.pid, how)
        status = pod.sandbox.wait(self.spec["terminationGracePeriodSeconds"])
        del self.running[ordinal]
        ip(f"link delete pod{ordinal}")
        ip(f"netns delete pod{ordinal}")
        self.publish()
        assert status == 0 or how == signal.SIGKILL

    def delete_volume(self, ordinal: int) -> None:
        assert ordinal not in self.running
        shutil.rmtree(self.directory / f"data-engram-{ordinal}")

    def publish(self) -> None:
        addresses = {ordinal: pod.address for ordinal, pod in self.running.items()}
        for ordinal in addresses:
            hidden = self.unpublished - {ordinal}
            self._write_hosts(ordinal, {n: a for n, a in addresses.items() if n not in hidden})

    def probe(self, ordinal: int, kind: str) -> tuple[int, str]:
        """The status and text of a probe's answer; status 0 if there is none."""
        pod, probe = self.running[ordinal], self.container[f"{kind}Probe"]
        assert pod.sandbox.poll() is None, f"pod {ordinal} has exited"
        ports = {port["name"]: port["containerPort"] for port in self.container["ports"]}
        port = ports[probe["httpGet"]["port"]]
        connection = http.client.HTTPConnection(pod.address, port, timeout=probe["timeoutSeconds"])
        try:
            connection.request("GET", probe["httpGet"]["path"])
            response = connection.getresponse()
            return response.status, response.read().decode()
        except (OSError, http.client.HTTPException) as error:
            return 0, str(error)
        finally:
            connection.close()

    def execute(self, ordinal: int, command: str, stdin: str) -> subprocess.CompletedProcess[str]:
        """Like `kubectl exec -i`."""
        pod = self.running[ordinal]
        reader, writer = os.pipe()
        # A container runtime gives the pipe to the container's user, who can then open /dev/stdin.
        os.fchown(reader, self.spec["securityContext"]["runAsUser"], -1)
        with os.fdopen(writer, "w") as pipe:
            pipe.write(stdin)
        with os.fdopen(reader) as pipe:
            words = pod.enter + command.split()
            return subprocess.run(
                words, env=pod.env, stdin=pipe, capture_output=True, text=True, check=False
            )

    def log_file(self, ordinal: int) -> Path:
        return self.directory / f"engram-{ordinal}.log"

    def _write_hosts(self, ordinal: int, addresses: dict[int, str]) -> None:
        etc = self.directory / f"etc-engram-{ordinal}"
        lines = [f"{address} {self.host(other)}\n" for other, address in addresses.items()]
        # The client service leads to any pod.
        lines.append(f"{max(addresses.values())} engram.{DOMAIN}\n")
        (etc / "nsswitch.conf").write_text("hosts: files\n")
        (etc / "hosts.new").write_text("".join(lines))
        (etc / "hosts.new").replace(etc / "hosts")

    def _environment(self, ordinal: int) -> dict[str, str]:
        fields = {
            "metadata.name": f"engram-{ordinal}",
            "metadata.labels['topology.kubernetes.io/zone']": f"zone-{ordinal % 3}",
        }
        env = {"PATH": "/opt:" + os.environ["PATH"]}
        for variable in self.container["env"]:
            match variable.get("valueFrom"):
                case None:
                    value = expand(variable["value"], env)
                case {"fieldRef": {"fieldPath": path}}:
                    value = fields.get(path, "")
                case {"configMapKeyRef": {"name": name, "key": key}}:
                    value = find(self.manifests, "ConfigMap", name)["data"][key]
                case {"resourceFieldRef": {"resource": "limits.memory", "divisor": "1"}}:
                    limit = self.container["resources"]["limits"]["memory"]
                    value = str(int(limit[:-2]) * UNITS[limit[-2:]])
                case other:
                    raise NotImplementedError(other)
            env[variable["name"]] = value
        return env

    def _mounts(self, ordinal: int) -> list[str]:
        etc = self.directory / f"etc-engram-{ordinal}"
        etc.mkdir(exist_ok=True)
        words = ["--dev", "/dev", "--proc", "/proc", "--bind", str(etc), "/etc"]
        for system in ["/usr", "/bin", "/lib", "/lib64"]:
            words += ["--ro-bind-try", system, system]
        words += ["--dir", "/opt", "--ro-bind", os.environ["ENGRAM_BINARY"], "/opt/engram"]
        # A development build loads RocksDB from the user's cache.
        loaded = subprocess.check_output(["ldd", os.environ["ENGRAM_BINARY"]], text=True)
        for library in re.findall(r"\s(/(?!usr/|lib/|lib64/)\S+) \(0x", loaded):
            words += ["--dir", os.path.dirname(library), "--ro-bind", library, library]
        for mount in self.container["volumeMounts"]:
            source = self.directory / f"{mount['name']}-engram-{ordinal}"
            self._prepare_volume(mount["name"], source)
            bind = "--ro-bind" if mount.get("readOnly") else "--bind"
            words += ["--dir", mount["mountPath"], bind, str(source), mount["mountPath"]]
        assert self.container["securityContext"]["readOnlyRootFilesystem"]
        return [*words, "--remount-ro", "/", "--chdir", "/"]

    def _prepare_volume(self, name: str, directory: Path) -> None:
        claims = {claim["metadata"]["name"] for claim in self.set["volumeClaimTemplates"]}
        group = self.spec["securityContext"]["fsGroup"]
        if name not in claims:
            shutil.rmtree(directory, ignore_errors=True)
        directory.mkdir(exist_ok=True)
        os.chown(directory, 0, group)
        directory.chmod(0o2770)
        if name in claims:
            return
        (volume,) = (volume for volume in self.spec["volumes"] if volume["name"] == name)
        match volume:
            case {"emptyDir": _}:
                mode, sources = 0, []
            case {"configMap": {"name": source, "items": items}}:
                data = find(self.manifests, "ConfigMap", source)["data"]
                mode, sources = 0o644, [({k: v.encode() for k, v in data.items()}, items)]
            case {"secret": {"secretName": source, "items": items, "defaultMode": mode}}:
                sources = [(self.secrets[source], items)]
            case {"projected": {"sources": parts, "defaultMode": mode}}:
                sources = [(self.secrets[p["secret"]["name"]], p["secret"]["items"]) for p in parts]
            case other:
                raise NotImplementedError(other)
        for data, items in sources:
            for item in items:
                file = directory / item["path"]
                file.write_bytes(data[item["key"]])
                os.chown(file, 0, group)
                file.chmod(mode)


def expand(text: str, env: dict[str, str]) -> str:
    return re.sub(r"\$\((\w+)\)", lambda match: env[match[1]], text)
