"""Asks independent tools where a called name is defined."""

import json
import os
import shutil
import subprocess
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Self
from urllib.parse import unquote, urlparse

import jedi


@dataclass
class Call:
    """A line of the example resolved_calls. The column counts bytes."""

    path: str
    line: int
    column: int
    how: str
    to_path: str
    to_name: str
    to_kind: str
    to_lines: list[int]


@dataclass
class Place:
    path: Path | None
    line: int
    name: str


def source_line(path: Path, line: int) -> bytes:
    return path.read_bytes().split(b"\n")[line - 1]


class Jedi:
    def __init__(self, root: Path) -> None:
        self.root = root
        self.project = jedi.Project(root, sys_path=[str(root)], smart_sys_path=False)

    def find(self, call: Call) -> list[Place]:
        """The definitions of the name, and those of its value: they differ for an alias."""
        path = self.root / call.path
        column = len(source_line(path, call.line)[: call.column].decode()) + 1
        script = jedi.Script(
            path=path, project=self.project, environment=jedi.InterpreterEnvironment()
        )
        try:
            names = script.goto(call.line, column, follow_imports=True)
            names += script.infer(call.line, column)
        except Exception as error:  # noqa: BLE001 (jedi has failures of its own)
            print(f"  jedi failed: {call.path}:{call.line}: {error!r}")
            return []
        return [Place(name.module_path, name.line or 0, name.name) for name in names]


def copy_crates(root: Path, names: list[str]) -> list[dict[str, Any]]:
    """Copies crates from cargo's registry, and describes them without their dependencies."""
    command = ["cargo", "metadata", "--locked", "--format-version", "1"]
    metadata = json.loads(subprocess.run(command, check=True, stdout=subprocess.PIPE).stdout)
    packages = {package["name"]: package for package in metadata["packages"]}
    features = {node["id"]: node["features"] for node in metadata["resolve"]["nodes"]}
    crates = []
    for package in (packages[name] for name in names):
        source = Path(package["manifest_path"]).parent
        shutil.copytree(source, root / source.name)
        crates.append(
            {
                "root_module": str(root / source.name / "src/lib.rs"),
                "edition": package["edition"],
                "deps": [],
                "cfg": ["test", "unix", "debug_assertions"]
                + [f'feature="{feature}"' for feature in features[package["id"]]],
            }
        )
    return crates


class RustAnalyzer:
    """A client of the language server. RUST_SRC_PATH may name the standard library's source."""

    def __init__(self, program: Path, root: Path, crates: list[str]) -> None:
        self.root = root
        sysroot = subprocess.check_output(["rustc", "--print", "sysroot"], text=True).strip()
        library = os.environ.get("RUST_SRC_PATH", f"{sysroot}/lib/rustlib/src/rust/library")
        project = {"sysroot": sysroot, "sysroot_src": library, "crates": copy_crates(root, crates)}
        (root / "rust-project.json").write_text(json.dumps(project))
        self.server = subprocess.Popen(
            [program],
            cwd=root,
            env={**os.environ, "CARGO_NET_OFFLINE": "true"},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
        )
        self.requests = 0

    def __enter__(self) -> Self:
        capabilities = {
            "general": {"positionEncodings": ["utf-8"]},
            "experimental": {"serverStatusNotification": True},
        }
        settings = {
            "linkedProjects": [str(self.root / "rust-project.json")],
            "checkOnSave": False,
            "cachePriming": {"enable": False},
            "procMacro": {"enable": False},
        }
        self.request(
            "initialize",
            {
                "rootUri": self.root.as_uri(),
                "capabilities": capabilities,
                "initializationOptions": settings,
            },
        )
        self.send({"method": "initialized", "params": {}})
        while not self.receive().get("params", {}).get("quiescent"):
            pass
        return self

    def __exit__(self, *_: object) -> None:
        self.server.kill()
        self.server.wait()

    def send(self, message: dict[str, Any]) -> None:
        assert self.server.stdin
        body = json.dumps({"jsonrpc": "2.0", **message}).encode()
        self.server.stdin.write(b"Content-Length: %d\r\n\r\n%s" % (len(body), body))
        self.server.stdin.flush()

    def receive(self) -> Any:
        assert self.server.stdout
        header = self.server.stdout.readline()
        if not header:
            raise RuntimeError("rust-analyzer has stopped")
        self.server.stdout.readline()
        return json.loads(self.server.stdout.read(int(header.split(b":")[1])))

    def request(self, method: str, params: dict[str, Any]) -> Any:
        self.requests += 1
        self.send({"id": self.requests, "method": method, "params": params})
        while True:
            message = self.receive()
            if message.get("id") == self.requests and "method" not in message:
                return message.get("result")

    def find(self, call: Call) -> list[Place]:
        position = {
            "textDocument": {"uri": (self.root / call.path).as_uri()},
            "position": {"line": call.line - 1, "character": call.column},
        }
        places = []
        for location in self.request("textDocument/definition", position) or []:
            path = Path(unquote(urlparse(location["uri"]).path))
            start, end = location["range"]["start"], location["range"]["end"]
            name = source_line(path, start["line"] + 1)[start["character"] : end["character"]]
            places.append(Place(path, start["line"] + 1, name.decode(errors="replace")))
        return places
