"""The JSON record of a run: what ran, on which code and machine, and its tables."""

import hashlib
import json
import os
import platform
import re
import subprocess
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any, Self

from . import Refusal
from .needs import output_of
from .tables import Table

# Both are relative to the checkout's root.
RUNS = Path("target/benchmarks/results")
PAGES = Path("docs/reference/benchmarks")


@dataclass(kw_only=True)
class Result:
    """A field is None where its value is not known."""

    command: str
    commit: str | None = None
    dirty: bool | None = None
    profile: str | None = None
    # Identifies a server that the runner did not build. `commit` then covers only the benchmark.
    prebuilt: dict[str, str] | None = None
    machine: dict[str, Any]
    started: str | None = None
    # Each folder of data is "supplied" or "generated".
    data: dict[str, str] = field(default_factory=dict)
    packages: dict[str, str] = field(default_factory=dict)
    exit_code: int | None = None
    wall_seconds: float | None = None
    processor_seconds: float | None = None
    tables: list[Table] = field(default_factory=list)

    @classmethod
    def read(cls, path: Path) -> Self:
        try:
            return cls(**json.loads(path.read_bytes()))
        except (OSError, TypeError, ValueError) as error:
            raise Refusal(f"cannot read the result {path}: {error}") from None

    def write(self, path: Path) -> None:
        text = json.dumps(asdict(self), indent=2, ensure_ascii=False)
        # One line for each row keeps diffs readable.
        row = r'\[\n(?: *".*\n)+ *\]'
        text = re.sub(row, lambda it: json.dumps(json.loads(it[0]), ensure_ascii=False), text)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text + "\n", encoding="utf-8")


def checkout() -> tuple[str | None, bool | None]:
    """Returns the commit, and whether anything but the published figures differs from it."""
    try:
        changes = output_of("git", "--no-optional-locks", "status", "--porcelain", f":!{PAGES}")
        return output_of("git", "rev-parse", "HEAD"), bool(changes)
    except (OSError, subprocess.CalledProcessError):
        return None, None


def identify(binary: Path) -> dict[str, str]:
    with binary.open("rb") as file:
        digest = hashlib.file_digest(file, "sha256").hexdigest()
    return {"version": output_of(binary, "--version").partition("\n")[0], "sha256": digest}


def machine() -> dict[str, Any]:
    is_linux = platform.system() == "Linux"
    info = Path("/proc/cpuinfo").read_text() if is_linux else ""
    model = re.search(r"model name\s*: (.*)", info)
    return {
        "processor": model[1] if model else platform.machine(),
        "cores": len(os.sched_getaffinity(0)) if is_linux else os.cpu_count(),
        "memory_gib": round(os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / 2**30, 1),
        "system": f"{platform.system()} {platform.machine()}",
        "load_at_start": round(os.getloadavg()[0], 2),
    }


def packages(python: Path) -> dict[str, str]:
    """Returns the versions of what is installed in the virtual environment of `python`."""
    found = sorted(python.parents[1].glob("lib/*/site-packages/*.dist-info"))
    return dict(it.stem.split("-", 1) for it in found)
