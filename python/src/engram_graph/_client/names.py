"""The parts of a name: SPACE@BRANCH:POINT{SCOPE}."""


def split_scope(name: str) -> tuple[str, str]:
    """Returns the revision, and the scope in its braces or an empty text."""
    revision, brace, rest = name.partition("{")
    return revision, brace + rest


def line_of(name: str) -> str:
    """Returns the space or branch, without point and scope."""
    return split_scope(name)[0].partition(":")[0]
