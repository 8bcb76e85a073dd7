"""A model of the StatefulSet controller's updates, and the kubectl commands of roll-out.sh.

It follows Kubernetes' stateful_set_control.go for the policy Parallel, without the gate
MaxUnavailableStatefulSet and without minReadySeconds.
"""

import contextlib
import json
import os
import signal
import socket
import subprocess
import sys
from functools import reduce
from typing import Any

from chart import CHART, Manifest
from pods import Pods

KUBECTL = f"""#!{sys.executable} -S
import json, socket, sys
with socket.socket(socket.AF_UNIX) as server, server.makefile("rw") as pipe:
    server.connect(sys.argv[0] + ".sock")
    print(json.dumps([sys.argv[1:], sys.stdin.read() if "-i" in sys.argv else ""]), file=pipe, flush=True)
    status, output = json.load(pipe)
print(output, end="")
sys.exit(status)
"""


class Controller:
    def __init__(self, pods: Pods) -> None:
        self.pods = pods
        self.current = self.update = "old"
        self.revisions = dict.fromkeys(range(pods.set["replicas"]), "old")
        self.restarted: list[int] = []

    def upgrade(self, values: Manifest) -> None:
        self.pods.apply(values)
        self.update = "new"
        self.reconcile()

    @property
    def partition(self) -> int:
        strategy = self.pods.set.get("updateStrategy", {})
        return int(strategy.get("rollingUpdate", {}).get("partition", 0))

    def is_ready(self, ordinal: int) -> bool:
        return ordinal in self.pods.running and self.pods.probe(ordinal, "readiness")[0] == 200

    def reconcile(self) -> None:
        """Like the real one, it does not look at the pods below the one that it restarts."""
        for ordinal in reversed(range(self.partition, len(self.revisions))):
            if self.revisions[ordinal] != self.update:
                self._replace(ordinal)
                return
            if not self.is_ready(ordinal):
                return
        if all(it == self.update and self.is_ready(n) for n, it in self.revisions.items()):
            self.current = self.update

    def _replace(self, ordinal: int, how: signal.Signals = signal.SIGTERM) -> None:
        if ordinal in self.pods.running:
            self.pods.stop(ordinal, how)
        self.pods.start(ordinal)
        self.revisions[ordinal] = self.update if ordinal >= self.partition else self.current
        self.restarted.append(ordinal)

    def roll_out(self, *arguments: str) -> tuple[int, str]:
        """Runs the script, and returns its status and its errors."""
        kubectl = self.pods.directory / "kubectl"
        kubectl.write_text(KUBECTL)
        kubectl.chmod(0o755)
        address = kubectl.with_suffix(".sock")
        address.unlink(missing_ok=True)
        env = {"PATH": f"{kubectl.parent}:{os.environ['PATH']}"}
        command = [str(CHART.parent / "roll-out.sh"), *arguments]
        with socket.socket(socket.AF_UNIX) as server:
            server.bind(str(address))
            server.listen()
            server.settimeout(0.1)
            script = subprocess.Popen(command, env=env, stderr=subprocess.PIPE, text=True)
            while script.poll() is None:
                with (
                    contextlib.suppress(TimeoutError),
                    server.accept()[0] as client,
                    client.makefile("rw") as pipe,
                ):
                    json.dump(self._kubectl(*json.loads(pipe.readline())), pipe)
                self.reconcile()
        return script.returncode, script.communicate()[1]

    def _kubectl(self, words: list[str], stdin: str) -> tuple[int, str]:
        match words:
            case ["get", name, "--output", template]:
                path = template.removeprefix("jsonpath={.").removesuffix("}").split(".")
                return 0, str(reduce(lambda it, key: it[key], path, self._object(name)))
            case ["patch", "statefulset/engram", "--type", "merge", "--patch", patch]:
                self.pods.set["updateStrategy"] |= json.loads(patch)["spec"]["updateStrategy"]
                return 0, ""
            case ["delete", pod, "--ignore-not-found", "--wait=false"]:
                # The pod may be too young to have a handler for SIGTERM.
                self._replace(int(pod.removeprefix("pod/engram-")), signal.SIGKILL)
                return 0, ""
            case ["exec", "-i", pod, "--container", "engram", "--", *command]:
                ordinal = int(pod.removeprefix("engram-"))
                result = self.pods.execute(ordinal, " ".join(command), stdin)
                return result.returncode, result.stdout + result.stderr
        raise NotImplementedError(words)

    def _object(self, name: str) -> Any:
        if name != "statefulset/engram":
            revision = self.revisions[int(name.removeprefix("pod/engram-"))]
            return {"metadata": {"labels": {"controller-revision-hash": revision}}}
        status = {
            "observedGeneration": 1,
            "availableReplicas": sum(map(self.is_ready, self.revisions)),
            "currentRevision": self.current,
            "updateRevision": self.update,
        }
        return {"metadata": {"generation": 1}, "spec": self.pods.set, "status": status}
