"""Escapes control characters in untrusted text, such as event messages, before it is printed to a terminal."""


def escaped(text: str) -> str:
    """Replace escape and carriage return characters with visible forms, as kubectl does."""
    return text.replace("\x1b", "^[").replace("\r", "\\r")
