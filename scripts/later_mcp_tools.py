"""A pytest plug-in for `make test-compat`. Released tests expect an exact list of MCP tools, which has grown."""

from typing import Any

LATER_READING_TOOLS = {"list", "read_session"}


def pytest_collection_modifyitems(items: list[Any]) -> None:
    for item in items:
        if item.path.name == "test_mcp_tools.py":
            item.module.READING |= LATER_READING_TOOLS
