"""The texts that adapters take from a framework, made fit to store and to ask."""

TEXT_BYTES_MAX = (1 << 20) - 1024
"""A memory's content, less the room for a speaker."""
QUESTION_BYTES_MAX = 16 << 10


def searchable(text: str, bytes_max: int = TEXT_BYTES_MAX) -> str:
    """Returns the beginning that fits, with `?` for each lone surrogate."""
    return text.encode(errors="replace")[:bytes_max].decode(errors="ignore")


def question(text: str) -> str:
    """Frameworks ask with a user's whole message, which may be longer than a search accepts."""
    return searchable(text.strip(), QUESTION_BYTES_MAX)


def has_text(text: str) -> bool:
    """Whether a reader would see anything. A node skips a message that has nothing."""
    return any(character.isprintable() and character != " " for character in text)
