"""Turns an exception into text for a message."""


def error_text(error: BaseException) -> str:
    """Return an exception's message, or its type's name if it has none, as timeouts do."""
    return str(error) or type(error).__name__
