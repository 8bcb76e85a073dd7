"""build-image.sh, with a stand-in for Docker that keeps images as files and runs them here."""

import os
import shutil
import subprocess
import tomllib
from pathlib import Path

from chart import CHART

GOOD = Path(str(shutil.which("true")))
DOCKER = """#!/usr/bin/env bash
set -eu
cd "$(dirname "$0")"
case "$1" in
  build)
    cp "${!#}/engram" sha256:built
    sed -n 's/^COPY //p' "${*: -2:1}" | while read -ra paths; do
      mkdir -p "root/$(dirname "${paths[-1]}x")"
      for path in "${paths[@]::${#paths[@]}-1}"; do cp -r "${!#}/$path" "root/${paths[-1]}"; done
    done
    while [[ $# -gt 0 ]]; do [[ $1 != -t ]] || cp sha256:built "$2"; shift; done
    echo sha256:built ;;
  run) "./${*: -2:1}" "${!#}" ;;
  tag) cp "$2" "$3" ;;
  rmi) rm "$2" ;;
  version | image) ;;
  *) exit 125 ;;
esac
"""


def build(directory: Path, binary: Path) -> subprocess.CompletedProcess[str]:
    (directory / "docker").write_text(DOCKER)
    (directory / "docker").chmod(0o755)
    command = [str(CHART.parents[1] / "build-image.sh"), "--binary", str(binary)]
    env = {"PATH": f"{directory}:{os.environ['PATH']}"}
    return subprocess.run(command, env=env, capture_output=True, text=True, check=False)


def test_the_image_has_the_licences_of_the_wheel(tmp_path: Path) -> None:
    wheel = CHART.parents[2] / "python" / "server"
    names = tomllib.loads((wheel / "pyproject.toml").read_text())["project"]["license-files"]
    assert build(tmp_path, GOOD).returncode == 0
    shipped = (tmp_path / "root/usr/share/licenses/engram").iterdir()
    assert {it.name: it.read_bytes() for it in shipped} == {
        name: (wheel / name).read_bytes() for name in names
    }


def test_an_image_that_cannot_start_fails_and_replaces_nothing(tmp_path: Path) -> None:
    too_new = tmp_path / "too-new"
    too_new.write_bytes(GOOD.read_bytes().replace(b"GLIBC_2.", b"GLIBC_9."))
    too_new.chmod(0o755)

    assert build(tmp_path, GOOD).returncode == 0
    image = (tmp_path / "engram:latest").read_bytes()
    result = build(tmp_path, too_new)
    assert result.returncode == 1
    assert "GLIBC_9." in result.stderr and "BASE=" in result.stderr
    assert (tmp_path / "engram:latest").read_bytes() == image
