"""The package as a whole: generated code, versions and the guide."""

import importlib.util
import re
import subprocess
import sys
import tomllib
from pathlib import Path

import engram_graph as eg

PYTHON = Path(__file__).parents[1]


def test_the_generated_modules_are_current():
    spec = importlib.util.spec_from_file_location("generate_stubs", PYTHON / "generate_stubs.py")
    spec.loader.exec_module(script := importlib.util.module_from_spec(spec))
    committed = {path.name: path.read_text() for path in script.TARGET.glob("*.py*")}
    is_current = committed == script.generate()
    assert is_current, "run: make python-stubs"


def test_all_versions_are_that_of_the_workspace():
    def read(path):
        return tomllib.loads((PYTHON / path).read_text())

    version = read("../Cargo.toml")["workspace"]["package"]["version"]
    client, server = read("pyproject.toml")["project"], read("server/pyproject.toml")["project"]
    assert {client["version"], server["version"], eg.__version__} == {version}
    assert client["optional-dependencies"]["local"] == [f"{server['name']}=={version}"]


def test_the_two_clients_have_the_same_documented_methods():
    def methods(kind):
        return {name: getattr(kind, name).__doc__ for name in dir(kind) if name[0] != "_"}

    for blocking in (eg.Space, eg.Database, eg.DeviceSync, eg.Transaction):
        asynchronous = getattr(eg, f"Async{blocking.__name__}")
        assert methods(blocking) == methods(asynchronous)
        assert all(methods(blocking).values())


def test_numpy_is_optional(shared_node, space_name):
    script = """
import sys
sys.modules["numpy"] = None
import engram_graph
space = engram_graph.connect(sys.argv[1], timeout=60).space(sys.argv[2], create=True, dimension=2)
space.remember_many([{"id": "a"}], embeddings=[[1, 2]])
print(space.recall([1, 2])[0].id)
"""
    command = [sys.executable, "-c", script, shared_node.address, space_name]
    assert subprocess.check_output(command, text=True) == "a\n"


def test_the_examples_of_the_guide_run(tmp_path):
    guides = PYTHON.parent / "docs" / "guides"
    names = ("python.md", "langchain.md", "agent-frameworks.md")
    guide = "".join((guides / name).read_text() for name in names)
    blocks = re.findall(r"(?<!-->\n)^```python\n(.*?)^```", guide, re.DOTALL | re.MULTILINE)
    command = [sys.executable, "-c", "\n".join([*blocks, "db.close()"])]
    output = subprocess.check_output(command, cwd=tmp_path, text=True)
    assert output.splitlines()[0] == "The harbour budget was approved in May."
    assert "drink" in output.splitlines()
