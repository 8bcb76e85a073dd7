#!/usr/bin/env python3
"""Usage: test_wheels.py DIST_DIRECTORY

Installs this machine's wheels as a user would, outside the checkout and with nothing else on the
path, and runs the README's examples. Called by `make test-wheels` and by the release workflow.
"""

import os
import platform
import re
import shutil
import subprocess
import sys
import tempfile
import time
import venv
from pathlib import Path

README = Path(__file__).resolve().parent.parent / "README.md"
ANSWER = "tea with Grace"


def example(language: str) -> str:
    section = README.read_text(encoding="utf-8").split("## Try it")[1]
    return section.split(f"```{language}\n")[1].split("```")[0]


def wheels(directory: Path) -> list[Path]:
    system = {"darwin": "macosx", "win32": "win"}.get(sys.platform, "manylinux")
    tags = ["any", f"{system}*_{platform.machine().lower()}"]
    found = [wheel for tag in tags for wheel in directory.glob(f"*-{tag}.whl")]
    if len(found) != len(tags):
        sys.exit(f"{directory} must have one wheel each for {tags}: empty it, and run `make dist`")
    return found


def try_wheels(files: list[Path], work: Path) -> None:
    programs = work / "venv" / ("Scripts" if os.name == "nt" else "bin")
    # The user's settings could lead to a real cluster, another binary or the checkout's package.
    foreign = re.compile("ENGRAM_(?!MODEL_)|PYTHON|OTEL_")
    environment = {name: value for name, value in os.environ.items() if not foreign.match(name)}
    environment["PATH"] = str(programs)

    def run(*command: str | Path, expect: str = "") -> None:
        output = subprocess.check_output(command, cwd=work, env=environment, encoding="utf-8")
        if expect not in output:
            sys.exit(f"{command} did not print {expect!r}:\n{output}")

    began = time.monotonic()
    venv.create(work / "venv", with_pip=True, symlinks=os.name != "nt")
    run(programs / "pip", "install", "--disable-pip-version-check", "--only-binary=:all:", *files)
    run(shutil.which("bash") or "bash", "-ec", example("sh"), expect=ANSWER)
    print(f"From the wheels to the first answer: {time.monotonic() - began:.1f} s")
    run(programs / "python", "-c", example("python"), expect=ANSWER)
    print("The README's examples answer, in the shell and in Python")


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as scratch:
        try_wheels(wheels(Path(sys.argv[1]).resolve()), Path(scratch))
