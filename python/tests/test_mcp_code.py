"""The code tools, through the official client, which checks each result against its schema."""

import asyncio
import json
import os
import subprocess

import pytest

from mcp_support import NO_MODEL, call, engram, engram_json, refusal, stdio

CODE_TOOLS = {
    f"code_{name}"
    for name in ["find", "context", "callers", "callees", "impact", "cycles", "conflicts"]
} | {"code_unused", "code_duplicates"}
USERS = 60


def git(tree, *arguments):
    identity = ["-c", "user.name=test", "-c", "user.email=test@example.com"]
    env = os.environ | {"GIT_CONFIG_GLOBAL": os.devnull, "GIT_CONFIG_NOSYSTEM": "1"}
    subprocess.run(["git", *identity, *arguments], cwd=tree, env=env, check=True)


def commit(tree, memory, files):
    for name, text in files.items():
        (tree / name).write_text(text)
    git(tree, "add", "-A")
    git(tree, "commit", "-qm", "Change")
    ended = engram("code", "index", tree, "--space", "repo", *NO_MODEL, "--local", memory)
    assert ended.returncode == 0, ended.stderr


@pytest.fixture(scope="module")
def project(tmp_path_factory):
    """On the branch `strict`, `check` has a new signature. On `main`, it has a new caller."""
    tree, memory = tmp_path_factory.mktemp("tree"), tmp_path_factory.mktemp("memory")
    git(tree, "init", "-qb", "main")
    users = "".join(f"def user_{number}():\n    check(1)\n" for number in range(USERS))
    files = {
        "auth.py": "def check(token):\n    pass\n",
        "api.py": f"from auth import check\n{users}",
    }
    commit(tree, memory, files)
    git(tree, "branch", "strict")
    commit(tree, memory, {"refunds.py": "import auth\ndef refund():\n    auth.check(2)\n"})
    git(tree, "switch", "-q", "strict")
    commit(tree, memory, {"auth.py": "def check(token, scope):\n    pass\n"})
    return tree, memory


def test_the_code_tools_answer_as_the_commands_do(project):
    tree, memory = project
    expected = engram_json("code", "callers", "repo", "check", "--path", tree, "--local", memory)

    async def scenario():
        async with stdio(memory, *NO_MODEL, "--code", "repo", "--code-path", tree) as client:
            assert await call(client, "code_callers", symbol="check", limit=100) == expected
            main = await call(client, "code_callers", symbol="check", branch="main", limit=100)
            assert (len(expected["callers"]), len(main["callers"])) == (USERS, USERS + 1)
            callees = await call(client, "code_callees", symbol="refund", branch="main")
            assert [it["id"] for it in callees["callees"]] == ["auth.py:check"]
            found = await call(client, "code_find", query="refund", branch="main")
            assert found["hits"][0]["id"] == "refunds.py:refund"
            context = await call(client, "code_context", query="refund", tokens=100, branch="main")
            assert context["text"].startswith("[refunds.py:2-3] refund\n")
            assert (await call(client, "code_cycles"))["total"] == 0
            unused = await call(client, "code_unused", under="api.py", limit=1)
            assert (unused["total"], unused["symbols"][0]["id"]) == (USERS, "api.py:user_0")
            assert (await call(client, "code_duplicates"))["groups"] == []

            impact = await call(client, "code_impact", diff="main")
            assert impact["index"]["space"] == "repo@strict"
            assert [it["change"] for it in impact["diff"]["changes"]] == ["signature"]
            compared = await call(client, "code_conflicts", branch_a="main", branch_b="strict")
            same, broken, _ = (tier["conflicts"] for tier in compared["tiers"])
            assert (same, [it["a"]["id"] for it in broken]) == ([], ["refunds.py:refund"])

            assert "auth.py:check" in await refusal(client, "code_callers", symbol="chek")
            assert "either" in await refusal(client, "code_impact")
            assert "main, strict" in await refusal(client, "code_find", query="a", branch="memory")

    asyncio.run(scenario())


def test_they_are_listed_only_on_request_and_fit_a_page(project):
    _, memory = project

    async def names(client):
        return {tool.name for tool in (await client.list_tools()).tools}

    async def scenario():
        flags = ["--space", "repo", "--read-only"]
        async with stdio(memory, *flags) as client:
            others = await names(client)
        async with stdio(memory, *flags, "--code", "repo", "--page-bytes", 4096) as client:
            assert await names(client) - others == CODE_TOOLS
            asked = {"symbol": "check"}
            questions = {"code_callers": asked, "code_impact": asked, "code_unused": {}}
            for tool, given in questions.items():
                answer = await call(client, tool, limit=100, **given)
                assert answer["truncated"]
                assert 2048 < len(json.dumps(answer, separators=(",", ":"))) <= 4096

    asyncio.run(scenario())
