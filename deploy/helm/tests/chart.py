"""Renders the chart with Helm."""

import json
import subprocess
from pathlib import Path
from typing import Any

import yaml

CHART = Path(__file__).parent.parent / "engram"
SECURE = {"tls": {"secretName": "engram-tls"}, "tokens": {"secretName": "engram-tokens"}}
NAMESPACE = "memory"

Manifest = dict[str, Any]


def helm(values: Manifest, *arguments: str) -> subprocess.CompletedProcess[str]:
    command = ["helm", *arguments, str(CHART), "--namespace", NAMESPACE, "--values", "-"]
    return subprocess.run(
        command, input=json.dumps(values), capture_output=True, text=True, check=False
    )


def render(values: Manifest, release: str = "engram") -> list[Manifest]:
    result = helm(values, "template", release)
    assert result.returncode == 0, result.stderr
    return [manifest for manifest in yaml.safe_load_all(result.stdout) if manifest]


def find(manifests: list[Manifest], kind: str, name: str = "engram") -> Manifest:
    (found,) = (m for m in manifests if (m["kind"], m["metadata"]["name"]) == (kind, name))
    return found
