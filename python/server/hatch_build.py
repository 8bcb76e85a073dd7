"""Puts the binary that ENGRAM_BINARY names into a wheel for ENGRAM_WHEEL_PLATFORM."""

import os
import platform
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface


def platform_tag() -> str:
    """Unless it is portable, the binary needs a system as new as the one that built it."""
    if named := os.environ.get("ENGRAM_WHEEL_PLATFORM"):
        return named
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
        binary = os.environ["ENGRAM_BINARY"]
        name = "engram.exe" if binary.endswith(".exe") else "engram"
        build_data["shared_scripts"] = {binary: name}
