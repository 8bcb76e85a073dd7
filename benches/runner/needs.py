"""The data and the peers that benchmarks need: how to find them, and how to provide them."""

import os
import platform
import shutil
import subprocess
import sys
import tempfile
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Self

from . import ROOT, cache_directory

# A file of this name marks a folder of data as a generated stand-in.
GENERATED = "GENERATED"


def data_directory() -> Path:
    return Path(os.environ.get("ENGRAM_DATA") or cache_directory() / "bench-data").resolve()


def output_of(*command: str | Path) -> str:
    return subprocess.check_output(command, text=True).strip()


@dataclass(frozen=True)
class Need:
    name: str
    # Tells a user who lacks it what to do.
    advice: str = ""
    # The parts of the benchmark that need it. Empty means all.
    parts: tuple[str, ...] = ()
    # An option of the benchmark that makes it unnecessary.
    unless: str = ""
    is_optional: bool = False

    def only_for(self, *parts: str) -> Self:
        return replace(self, parts=parts)

    def optional(self) -> Self:
        return replace(self, is_optional=True)

    def problem(self) -> str | None:
        """Says what is missing and cannot be provided. Changes nothing."""
        return None

    def provide(self) -> dict[str, str]:
        """Installs or generates it, and returns values for the placeholders of the command."""
        return {}


class Tool(Need):
    def problem(self) -> str | None:
        return None if shutil.which(self.name) else "it is not on PATH"


class FileVariable(Need):
    """A variable that names a file."""

    def problem(self) -> str | None:
        return None if Path(os.environ.get(self.name, "")).is_file() else "it names no file"

    def provide(self) -> dict[str, str]:
        path = Path(os.environ[self.name]).resolve()
        return {self.name: str(path), f"{self.name}_DIRECTORY": str(path.parent)}


@dataclass(frozen=True)
class Packages(Need):
    """A cached virtual environment with the requirements of one folder of benches/."""

    # Empty selects the environment in which the Python package is developed.
    folder: str = ""
    # Stands for its Python in the command.
    placeholder: str = "python"

    def provide(self) -> dict[str, str]:
        own = [f"{ROOT}/benches/{self.folder}/requirements.txt", f"bench-{self.folder}"]
        venv = output_of(ROOT / "scripts/python-venv.sh", *(own if self.folder else []))
        return {self.placeholder: f"{venv}/bin/python"}


class Postgres(Need):
    def problem(self) -> str | None:
        if named := os.environ.get("POSTGRES_BIN"):
            return None if Path(named, "initdb").exists() else "POSTGRES_BIN has no initdb"
        is_cached = (cache_directory() / "bench-filter-postgres/bin/initdb").exists()
        return None if is_cached or shutil.which("micromamba") else "it is not installed"

    def provide(self) -> dict[str, str]:
        return {"postgres": output_of(ROOT / "scripts/postgres-bin.sh")}


@dataclass(frozen=True)
class Conda(Need):
    """Packages of conda-forge, in a folder of the cache directory."""

    folder: str = ""
    arguments: str = ""

    def problem(self) -> str | None:
        is_cached = (cache_directory() / self.folder).exists()
        return None if is_cached or shutil.which("micromamba") else "micromamba is not on PATH"

    def provide(self) -> dict[str, str]:
        prefix = cache_directory() / self.folder
        if not prefix.exists():
            options = ["--quiet", "--yes", "--channel", "conda-forge", *self.arguments.split()]
            subprocess.check_call(["micromamba", "create", "--prefix", prefix, *options])
        return {"conda": str(prefix)}


class FalkorDB(Conda):
    """Adds the module from its makers' wheel to conda-forge's Redis, in the folder `falkordb`."""

    def provide(self) -> dict[str, str]:
        values = super().provide()
        prefix = Path(values["conda"])
        if not (prefix / "falkordb").exists():
            with tempfile.TemporaryDirectory(dir=prefix) as scratch:
                new = Path(scratch, "new")
                self.unpack(new)
                # The bundled libraries need glibc 2.38, which the module itself does not.
                for library in list(new.glob("falkordblite.libs/*")):
                    library.unlink()
                    library.symlink_to(prefix / "lib" / f"{library.name.split('-')[0]}.so")
                new.rename(prefix / "falkordb")
        return values

    def unpack(self, target: Path) -> None:
        """None of the wheel's Python code runs, so its version of Python need not be ours."""
        command = [sys.executable, "-m", "pip", "install", "--quiet", f"--target={target}"]
        command += ["--no-deps", "--no-compile", "--only-binary=:all:", "--ignore-requires-python"]
        command += ["--python-version=3.12", f"--platform=manylinux_2_38_{platform.machine()}"]
        subprocess.check_call([*command, "--disable-pip-version-check", "falkordblite==0.11.0"])


@dataclass(frozen=True)
class Data(Need):
    """A folder of the data directory."""

    # Glob patterns within the folder.
    files: tuple[str, ...] = ()

    @property
    def path(self) -> Path:
        return data_directory() / self.name

    def problem(self) -> str | None:
        missing = [it for it in self.files if not any(self.path.glob(it))]
        return f"{self.path} lacks {', '.join(missing)}" if missing else None

    def origin(self) -> str:
        return "generated" if (self.path / GENERATED).exists() else "supplied"


class WordNet(Data):
    """Generates a stand-in, but never in a directory that the user has named."""

    def is_to_generate(self) -> bool:
        return not (os.environ.get("ENGRAM_DATA") or self.is_optional or self.path.exists())

    def problem(self) -> str | None:
        if self.is_optional and self.origin() == "generated":
            return "there is only a generated stand-in"
        return None if self.is_to_generate() else super().problem()

    def provide(self) -> dict[str, str]:
        if self.is_to_generate():
            python = Packages("numpy", folder="data").provide()["python"]
            program, sample = ROOT / "benches/data/stand_in.py", ROOT / "tools/demo/assets/wordnet"
            self.path.parent.mkdir(parents=True, exist_ok=True)
            with tempfile.TemporaryDirectory(dir=self.path.parent) as scratch:
                new = Path(scratch, "new")
                new.mkdir()
                subprocess.check_call([python, program, sample, new])
                (new / GENERATED).touch()
                new.rename(self.path)
        return {}


def data_advice(source: str) -> str:
    return (
        f"It is made from {source}. Set ENGRAM_DATA to the directory that holds it; "
        "docs/reference/benchmarks/data.md has the sources and the layout."
    )


def jsonl(folders: str, files: str) -> tuple[str, ...]:
    return tuple(f"{folder}/{file}.jsonl" for folder in folders.split() for file in files.split())


WORDNET_GRAPH = WordNet(
    "wordnet/",
    data_advice("WordNet 3.0"),
    unless="--data",
    files=("memories.jsonl", "edges.jsonl"),
)
WORDNET = replace(
    WORDNET_GRAPH,
    files=(*WORDNET_GRAPH.files, "embeddings.f16.npy", "queries.jsonl", "queries.f16.npy"),
)
RETRIEVAL = Data(
    "retrieval/",
    data_advice("MuSiQue, 2WikiMultihopQA, HotpotQA and SciFact"),
    files=jsonl("musique 2wiki hotpotqa scifact", "corpus queries") + jsonl("musique", "triples"),
)
PASSAGES = replace(RETRIEVAL, files=jsonl("*", "corpus"))
CONVERSATIONS = Data(
    "conversations/", data_advice("BEAM and RealMem"), files=jsonl("beam realmem", "turns queries")
)
CYPHER = Data(
    "cypher/",
    data_advice("ldbc/ldbc_snb_interactive_v1_impls and ldbc/lsqb on GitHub"),
    files=(
        *("snb/load.json", "snb/expected.jsonl", "snb/queries/*.cypher"),
        *("lsqb/expected.json", "lsqb/queries/*.cypher", "lsqb/sf0.003/*.csv"),
    ),
)
SNB = Data(
    "graphs/ldbc-snb/",
    data_advice("ldbc/ldbc_snb_interactive_v1_impls on GitHub"),
    files=("static/*.csv", "dynamic/*.csv"),
)
SNB_SF01 = Data(
    "graphs/ldbc-sf01/", data_advice("LadybugDB/dataset on GitHub"), files=("Comment.csv",)
)
BI = Data("cypher/bi/", data_advice("ldbc/ldbc_snb_bi on GitHub"), files=("queries/bi-1.cypher",))
ETCD = Tool("etcd", "Install Debian's etcd-server, or pass --etcd PROGRAM.", unless="--etcd")
FALKORDB = FalkorDB(
    "FalkorDB",
    "Install micromamba.",
    folder="bench-falkordb",
    arguments="redis-server=8.8 libgomp openssl=3",
)
NODE = Tool("node", "Install Node.js.")
POSTGRES = Postgres(
    "PostgreSQL with pgvector",
    "Set POSTGRES_BIN to the directory with its initdb, or install micromamba.",
    unless="--no-peers",
)
