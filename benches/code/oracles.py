"""Asks independent tools where each called name of a repository is defined.

Each oracle finds the calls by itself. It may leave out those that cannot reach the repository.
"""

import ast
import functools
import json
import os
import re
import subprocess
import tomllib
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any
from urllib.parse import unquote, urlparse

import jedi
from graph import SKIPPED_DIRECTORIES, Place, Site

DEFINITIONS = (ast.FunctionDef, ast.AsyncFunctionDef, ast.ClassDef)
# jedi limits its work for each script, and answers less once that is used up.
QUESTIONS_PER_SCRIPT = 40


@dataclass
class Answers:
    # A call, the definitions of its name, and those of its value: they differ for an alias.
    calls: list[tuple[Site, list[Place], list[Place]]] = field(default_factory=list)
    # A method, and one that it overrides.
    overrides: list[tuple[Place, Place]] = field(default_factory=list)


def sources(root: Path, *suffixes: str) -> list[str]:
    paths = (path.relative_to(root) for path in root.rglob("*") if path.suffix in suffixes)
    return sorted(str(path) for path in paths if not set(path.parts) & set(SKIPPED_DIRECTORIES))


def ask_typescript(root: Path, tools: Path) -> Answers:
    compiler = tools / "lib/node_modules/typescript"
    output = subprocess.run(
        ["node", str(Path(__file__).with_name("typescript.js")), str(compiler), str(root)],
        input=json.dumps(sources(root, ".ts", ".tsx", ".mts")).encode(),
        check=True,
        stdout=subprocess.PIPE,
    )
    return Answers(**json.loads(output.stdout))


class Jedi:
    def __init__(self, root: Path) -> None:
        self.root = root
        # The repository hides a copy of itself that is installed.
        environment = jedi.InterpreterEnvironment()
        search_path = [str(root), str(root / "src"), *environment.get_sys_path()]
        project = jedi.Project(root, sys_path=search_path)
        self.trees = {path: ast.parse((root / path).read_bytes()) for path in sources(root, ".py")}
        self.open = functools.lru_cache(1)(
            lambda path, _: jedi.Script(path=root / path, project=project, environment=environment)
        )
        self.questions = 0

    def places(self, names: list[Any]) -> list[Place]:
        return [
            (os.path.relpath(it.module_path or "/", self.root), it.line or 0, it.name)
            for it in names
        ]

    def find(self, path: str, node: ast.expr) -> tuple[Site, list[Place], list[Place]]:
        line, end = node.end_lineno or 0, node.end_col_offset or 0
        site = (path, line, end - len(last_name(node).encode()))
        text = (self.root / path).read_bytes().splitlines()[line - 1]
        column = len(text[:end].decode()) - 1
        self.questions += 1
        script = self.open(path, self.questions // QUESTIONS_PER_SCRIPT)
        try:
            named = script.goto(line, column, follow_imports=True)
            is_variable = any(it.type in ("statement", "param") for it in named)
            values = script.infer(line, column) if is_variable else []
        except Exception as error:  # noqa: BLE001 (jedi has failures of its own)
            print(f"  jedi failed: {path}:{line}: {error!r}")
            return site, [], []
        return site, self.places(named), self.places(values)

    def ask(self) -> Answers:
        answers = Answers()
        nodes = [node for tree in self.trees.values() for node in ast.walk(tree)]
        defined = {it.name for it in nodes if isinstance(it, DEFINITIONS)}
        defined |= {it.asname for it in nodes if isinstance(it, ast.alias) and it.asname}
        methods: dict[Place, dict[str, Place]] = {}
        bases: dict[Place, list[Place]] = {}
        for path, tree in self.trees.items():
            for node in ast.walk(tree):
                for callee in callees(node):
                    if last_name(callee) in defined:
                        answers.calls.append(self.find(path, callee))
                if isinstance(node, ast.ClassDef):
                    place = (path, node.lineno, node.name)
                    members = (it for it in node.body if isinstance(it, DEFINITIONS))
                    methods[place] = {it.name: (path, it.lineno, it.name) for it in members}
                    plain = (it.value if isinstance(it, ast.Subscript) else it for it in node.bases)
                    found = (self.find(path, it) for it in plain if last_name(it))
                    bases[place] = [it for _, named, values in found for it in named + values]
        for place, own in methods.items():
            ancestors = list(bases[place])
            for base in ancestors:
                ancestors += [it for it in bases.get(base, []) if it not in ancestors]
                inherited = methods.get(base, {})
                answers.overrides += [(own[it], inherited[it]) for it in own if it in inherited]
        return answers


def last_name(node: ast.expr) -> str:
    if isinstance(node, ast.Attribute):
        return node.attr
    return node.id if isinstance(node, ast.Name) else ""


def callees(node: ast.AST) -> list[ast.expr]:
    if isinstance(node, ast.Call):
        return [node.func]
    return node.decorator_list if isinstance(node, DEFINITIONS) else []


def ask_python(root: Path, _: Path) -> Answers:
    return Jedi(root).ask()


RUST_CALL = re.compile(rb"(?<![\w$])(fn )?(\w+)(?:\(|::<[^;{]*?>\(|! ?[(\[{])")
RUST_DEFINITION = re.compile(rb"(?:\bfn|\bas|macro_rules!) (\w+)")


def rust_crates(root: Path) -> list[dict[str, Any]]:
    """The library with all features but without its dependencies, and its tests and examples."""
    manifest = tomllib.loads((root / "Cargo.toml").read_text())
    common = {
        "edition": manifest["package"].get("edition", "2015"),
        "cfg": ["test", "unix", "debug_assertions", 'target_os="linux"']
        + [f'feature="{feature}"' for feature in manifest.get("features", [])],
    }
    library = [{"crate": 0, "name": manifest["package"]["name"].replace("-", "_")}]
    users = [it for name in ("tests", "examples", "benches") for it in root.glob(f"{name}/*.rs")]
    return [{"root_module": str(root / "src/lib.rs"), "deps": [], **common}] + [
        {"root_module": str(it), "deps": library, **common} for it in sorted(users)
    ]


def standard_crates(library: Path) -> list[dict[str, Any]]:
    """Without this list, rust-analyzer finds `core` only by downloading what `std` depends on."""
    names = ["core", "alloc", "std"]
    return [
        {
            "display_name": name,
            "root_module": str(library / name / "src/lib.rs"),
            "edition": "2024",
            "deps": [{"crate": index, "name": it} for index, it in enumerate(names[:position])],
        }
        for position, name in enumerate(names)
    ]


class RustAnalyzer:
    """A client of the language server."""

    def __init__(self, root: Path, tools: Path) -> None:
        self.root = root
        self.requests = 0
        self.server = subprocess.Popen(
            [tools / "bin/rust-analyzer"],
            cwd=root,
            env={**os.environ, "CARGO_NET_OFFLINE": "true"},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
        )
        library = tools / "lib/rustlib/src/rust/library"
        self.project = {
            "sysroot": str(tools),
            "sysroot_src": str(library),
            "sysroot_project": {"crates": standard_crates(library)},
            "crates": rust_crates(root),
        }

    def start(self) -> None:
        capabilities = {
            "general": {"positionEncodings": ["utf-8"]},
            "experimental": {"serverStatusNotification": True},
        }
        settings = {
            "linkedProjects": [self.project],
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

    def find(self, method: str, site: Site) -> Iterator[Place]:
        position = {
            "textDocument": {"uri": (self.root / site[0]).as_uri()},
            "position": {"line": site[1] - 1, "character": site[2]},
        }
        for location in self.request(f"textDocument/{method}", position) or []:
            path = Path(unquote(urlparse(location["uri"]).path))
            start, end = location["range"]["start"], location["range"]["end"]
            text = path.read_bytes().split(b"\n")[start["line"]]
            name = text[start["character"] : end["character"]].decode(errors="replace")
            yield os.path.relpath(path, self.root), start["line"] + 1, name

    def ask(self) -> Answers:
        answers = Answers()
        texts = {path: (self.root / path).read_bytes() for path in sources(self.root, ".rs")}
        defined = {name for text in texts.values() for name in RUST_DEFINITION.findall(text)}
        for path, text in texts.items():
            for number, line in enumerate(text.split(b"\n"), 1):
                code = b"" if line.lstrip().startswith(b"//") else line
                for match in RUST_CALL.finditer(code):
                    site = (path, number, match.start(2))
                    if not match[1] and match[2] in defined:
                        answers.calls.append((site, list(self.find("definition", site)), []))
                for match in re.finditer(rb"^\s+(?:async |unsafe )*fn (\w+)", code):
                    own = (path, number, match[1].decode())
                    declared = self.find("declaration", (path, number, match.start(1)))
                    answers.overrides += [(own, it) for it in declared if it != own]
        return answers


def ask_rust(root: Path, tools: Path) -> Answers:
    analyzer = RustAnalyzer(root, tools)
    try:
        analyzer.start()
        return analyzer.ask()
    finally:
        analyzer.server.kill()
        analyzer.server.wait()
