"""The error that a cluster's operations and their clients share, and the text of an exception for a message."""


class ClusterError(Exception):
    """An error to show to the user: the message says what failed and how to fix it."""


def error_text(error: BaseException) -> str:
    """Return an exception's message, or its type's name if it has none, as timeouts do."""
    return str(error) or type(error).__name__
