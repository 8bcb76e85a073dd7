"""Compiles the programs of a benchmark."""

import os
import shlex
import subprocess
from dataclasses import dataclass
from pathlib import Path

PROFILES = ("release", "tuning")
WORKSPACE = "--workspace"


def target_directory() -> Path:
    return Path(os.environ.get("CARGO_TARGET_DIR") or "target").resolve()


@dataclass(frozen=True)
class Program:
    # Its path below the profile's directory: NAME or examples/NAME.
    path: str
    # Cargo's options that select the package. Only a build of the whole workspace needs RocksDB.
    selection: str = WORKSPACE

    def cargo(self, profile: str) -> list[str]:
        kind = "--example" if self.path.startswith("examples/") else "--bin"
        cargo = [*shlex.split(os.environ.get("CARGO") or "cargo"), "build", "--locked"]
        return [*cargo, *self.selection.split(), "--profile", profile, kind, Path(self.path).name]

    def build(self, profile: str) -> Path:
        wrapper = ["scripts/with-source-rocksdb.sh"] if self.selection == WORKSPACE else []
        subprocess.check_call([*wrapper, *self.cargo(profile)])
        return target_directory() / profile / self.path


class Peer(Program):
    """A crate outside the workspace, which has only the release profile."""

    def build(self, profile: str) -> Path:
        directory = target_directory() / self.path
        subprocess.check_call([*self.cargo("release"), "--target-dir", directory])
        return directory / "release" / self.path


class Wasm(Program):
    def build(self, profile: str) -> Path:
        subprocess.check_call(["wasm/build.sh", target_directory()])
        return target_directory() / self.path


class Extra(Program):
    """A program that a run with a prebuilt server does without, so that it compiles nothing."""


ENGRAM = Program("engram")


def gather(programs: tuple[Program, ...], profile: str, prebuilt: Path | None, into: Path) -> None:
    """Builds the programs, and links them all into one directory."""
    (into / "examples").mkdir(parents=True)
    if prebuilt:
        (into / ENGRAM.path).symlink_to(prebuilt)
        programs = tuple(it for it in programs if it != ENGRAM and not isinstance(it, Extra))
    if programs:
        subprocess.check_call(["scripts/bootstrap.sh"])
    for program in programs:
        (into / program.path).symlink_to(program.build(profile))
