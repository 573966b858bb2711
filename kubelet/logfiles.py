"""Finds the rotated files of a container's log."""

from pathlib import Path


def rotated(log: Path) -> list[Path]:
    """Return a log's rotated files, oldest first. Their names end in the time of rotation."""
    return sorted(log.parent.glob(f"{log.name}.*"))
