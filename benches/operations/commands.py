"""Runs Engram's command line."""

import json
import subprocess
from pathlib import Path
from typing import Any

from runner.nodes import Node, environment


def call(binary: Path, node: Node, *words: str) -> Any:
    command = [str(binary), *words, f"--endpoint={node.client}", "--output=json"]
    return json.loads(subprocess.check_output(command, env=environment()))
