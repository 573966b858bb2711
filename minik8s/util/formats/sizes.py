"""Formats a number of bytes for people."""


def megabytes(size: float, decimals: int = 1) -> str:
    """Return ``12.3 MB``: one unit, so that the sizes in a table can be compared."""
    return f"{size / 1e6:.{decimals}f} MB"
