"""make bench NAME=… [ARGS=…] [BINARY=prebuilt] [PROFILE=release|tuning]

ARGS=--help shows a benchmark's options. NAME=publish ARGS=BENCHMARK puts its last result into the
manual, and NAME=check compares the two. See docs/reference/benchmarks/running.md.
"""

import argparse
import os
import shutil
import subprocess
import sys
from pathlib import Path

from . import ROOT, Refusal, pages
from .build import PROFILES
from .catalog import BENCHMARKS
from .needs import Need
from .run import run


def status(need: Need) -> str:
    return need.name + (
        " (optional)" if need.is_optional else " (missing)" if need.problem() else ""
    )


def print_list() -> None:
    print(__doc__)
    for name, benchmark in BENCHMARKS.items():
        print(f"{name:16}{benchmark.summary}")
        if benchmark.needs:
            print(f"{'':18}needs: {', '.join(map(status, benchmark.needs))}")
        for word, subcommand in benchmark.subcommands.items():
            print(f"{'':18}ARGS={word}: {subcommand.summary}")
        if benchmark.variables:
            print(f"{'':18}variables: {', '.join(benchmark.variables)}")


def executable(text: str) -> Path:
    if not (found := shutil.which(os.path.abspath(os.path.expanduser(text))) or shutil.which(text)):
        raise argparse.ArgumentTypeError(f"{text} is not an executable file")
    return Path(found).resolve()


def main() -> int:
    parser = argparse.ArgumentParser(prog="bench", usage=__doc__)
    parser.add_argument("--profile", choices=PROFILES, default="release")
    parser.add_argument("--binary", type=executable)
    parser.add_argument("name")
    parser.add_argument("arguments", nargs=argparse.REMAINDER)
    options = parser.parse_args()
    os.chdir(ROOT)
    match options.name:
        case "list":
            print_list()
        case "check":
            pages.check()
        case "publish":
            pages.publish(options.arguments)
        case name if name in BENCHMARKS:
            result = run(name, BENCHMARKS[name], options.arguments, options.profile, options.binary)
            return result.exit_code or 0
        case name:
            raise Refusal(f"no benchmark is named {name}; `make bench NAME=list` lists them")
    return 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except (Refusal, OSError, subprocess.CalledProcessError) as error:
        sys.exit(f"bench: {error}")
    except KeyboardInterrupt:
        sys.exit(130)
