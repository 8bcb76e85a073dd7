"""Runs a client's own tests, unmodified, from its source package."""

import os
import subprocess
import sys
import tarfile
from importlib.metadata import version
from pathlib import Path
from xml.etree import ElementTree

ARCHIVES = Path(sys.prefix) / "sources"


def unpacked(suite, package, directory):
    """Unpacks the package that `sources.txt` of the directory `suite` pins."""
    name = f"{package}-{version(package)}"
    if not (ARCHIVES / f"{name}.tar.gz").exists():
        options = ["--quiet", "--no-deps", "--no-binary=:all:", "--no-build-isolation"]
        options += [f"--dest={ARCHIVES}", f"--requirement={suite / 'sources.txt'}"]
        # With -E, pip does not import the guard, which would keep it from the registry.
        subprocess.run([sys.executable, "-E", "-m", "pip", "download", *options], check=True)
    with tarfile.open(ARCHIVES / f"{name}.tar.gz") as archive:
        archive.extractall(directory, filter="data")
    return directory / name


def environment_of_client(home, *import_paths):
    """Has none of the user's settings, and keeps the guard."""
    return {
        "HOME": str(home),
        "PATH": str(Path(sys.executable).parent),
        "PYTHONDONTWRITEBYTECODE": "1",
        "PYTHONPATH": os.pathsep.join(map(str, [Path(__file__).with_name("guard"), *import_paths])),
    }


def run_tests(suite, package, arguments, settings, directory, capsys):
    """Returns the number of cases, and the name and message of each that did not pass."""
    report = directory / "report.xml"
    # A package's own options may ask for a report of coverage.
    options = ["-q", "--tb=short", "--override-ini=addopts=", f"--junitxml={report}"]
    run = subprocess.run(
        [sys.executable, "-m", "pytest", *options, *arguments],
        cwd=unpacked(suite, package, directory),
        env=environment_of_client(directory, suite) | settings,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=False,
    )
    print(run.stdout)
    with capsys.disabled():
        print(f"\n{package}: {run.stdout.splitlines()[-1]}")
    cases = ElementTree.parse(report).findall(".//testcase")
    return len(cases), [
        (case.get("name").partition("[")[0], part.get("message"))
        for case in cases
        for part in case
        if part.tag in {"failure", "error", "skipped"}
    ]


def assert_only_known_failures(suite, failures):
    """Compares messages too, so that a listed test cannot fail for a new reason unnoticed."""
    lines = (suite / "known-failures.txt").read_text().splitlines()
    known = dict(it.split(maxsplit=1) for it in lines if it and not it.startswith("#"))
    unknown = [
        (name, text) for name, text in failures if name not in known or known[name] not in text
    ]
    assert not unknown, unknown
    passing = set(known) - {name for name, _ in failures}
    assert not passing, f"these are listed, but pass: {passing}"
