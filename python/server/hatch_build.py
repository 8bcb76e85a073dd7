"""Puts the binary that ENGRAM_BINARY names into a wheel for this machine's platform."""

import os
import platform
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface


def platform_tag() -> str:
    """The binary needs a system that is as new as the one that built it."""
    machine = platform.machine()
    if macos := platform.mac_ver()[0]:
        return f"macosx_{macos.split('.')[0]}_0_{machine}"
    library, version = platform.libc_ver()
    if library == "glibc":
        return f"manylinux_{version.replace('.', '_')}_{machine}"
    return f"linux_{machine}"


class BinaryHook(BuildHookInterface[Any]):
    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        if "ENGRAM_BINARY" not in os.environ:
            raise SystemExit("this wheel holds a binary that is already built: run `make dist`")
        build_data["pure_python"] = False
        build_data["tag"] = f"py3-none-{platform_tag()}"
        build_data["shared_scripts"] = {os.environ["ENGRAM_BINARY"]: "engram"}
