"""The frameworks' own tests, unmodified, from their source packages."""

import subprocess
import sys
import tarfile
from importlib.metadata import version
from pathlib import Path
from xml.etree import ElementTree

import pytest

HERE = Path(__file__).parent
ARCHIVES = Path(sys.prefix) / "sources"

GRAPHITI_FILES = ("graphiti_mock", "add_triplet", "node_int", "edge_int")
# The package, its tests that need no model, and their number. One of Graphiti's has two cases.
SUITES = [
    ("langchain_neo4j", ["tests/integration_tests", "-m", "not compile"], 106),
    ("graphiti_core", [*(f"tests/test_{it}.py" for it in GRAPHITI_FILES), "-pcomplete_mock"], 48),
]


def unpacked(package, directory):
    name = f"{package}-{version(package)}"
    if not (ARCHIVES / f"{name}.tar.gz").exists():
        options = ["--quiet", "--no-deps", "--no-binary=:all:", "--no-build-isolation"]
        options += [f"--dest={ARCHIVES}", f"--requirement={HERE / 'sources.txt'}"]
        subprocess.run([sys.executable, "-m", "pip", "download", *options], check=True)
    with tarfile.open(ARCHIVES / f"{name}.tar.gz") as archive:
        archive.extractall(directory, filter="data")
    return directory / name


def known_failures(package):
    lines = (HERE / "known-failures.txt").read_text().splitlines()
    return {line.split()[1] for line in lines if line.startswith(f"{package} ")}


@pytest.mark.parametrize(("package", "tests", "count"), SUITES, ids=[it[0] for it in SUITES])
def test_the_frameworks_own_tests_pass(package, tests, count, settings, tmp_path, capsys):
    report = tmp_path / "report.xml"
    # Its own options would ask for a report of coverage.
    options = ["-q", "--tb=short", "--override-ini=addopts=", "--allow-hosts=127.0.0.1"]
    run = subprocess.run(
        [sys.executable, "-B", "-m", "pytest", *options, f"--junitxml={report}", *tests],
        cwd=unpacked(package, tmp_path),
        env=settings | {"DISABLE_FALKORDB": "1", "HOME": str(tmp_path), "PYTHONPATH": str(HERE)},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=False,
    )
    print(run.stdout)
    with capsys.disabled():
        print(f"\n{package}: {run.stdout.splitlines()[-1]}")
    cases = ElementTree.parse(report).findall(".//testcase")
    assert len(cases) == count
    ends = {"failure", "error", "skipped"}
    others = [it.get("name") for it in cases if any(part.tag in ends for part in it)]
    assert {it.partition("[")[0] for it in others} == known_failures(package)
