"""build-image.sh, with a stand-in for Docker that keeps images as files and runs them here."""

import os
import shutil
import subprocess
from pathlib import Path

from chart import CHART

DOCKER = """#!/usr/bin/env bash
set -eu
cd "$(dirname "$0")"
case "$1" in
  build)
    cp "${!#}/engram" sha256:built
    while [[ $# -gt 0 ]]; do [[ $1 != -t ]] || cp sha256:built "$2"; shift; done
    echo sha256:built ;;
  run) "./${*: -2:1}" "${!#}" ;;
  tag) cp "$2" "$3" ;;
  rmi) rm "$2" ;;
  version | image) ;;
  *) exit 125 ;;
esac
"""


def test_an_image_that_cannot_start_fails_and_replaces_nothing(tmp_path: Path) -> None:
    def build(binary: Path) -> subprocess.CompletedProcess[str]:
        command = [str(CHART.parents[1] / "build-image.sh"), "--binary", str(binary)]
        env = {"PATH": f"{tmp_path}:{os.environ['PATH']}"}
        return subprocess.run(command, env=env, capture_output=True, text=True, check=False)

    good, too_new = Path(str(shutil.which("true"))), tmp_path / "too-new"
    too_new.write_bytes(good.read_bytes().replace(b"GLIBC_2.", b"GLIBC_9."))
    for file in (too_new, tmp_path / "docker"):
        file.touch()
        file.chmod(0o755)
    (tmp_path / "docker").write_text(DOCKER)

    assert build(good).returncode == 0
    image = (tmp_path / "engram:latest").read_bytes()
    result = build(too_new)
    assert result.returncode == 1
    assert "GLIBC_9." in result.stderr and "BASE=" in result.stderr
    assert (tmp_path / "engram:latest").read_bytes() == image
