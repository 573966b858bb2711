"""What others wrote (an event's message, a node's address) is shown on a terminal, which must not obey it."""


def escaped(text: str) -> str:
    """Without escape sequences, and with nothing that overwrites the line; kubectl replaces the same."""
    return text.replace("\x1b", "^[").replace("\r", "\\r")
