"""Finds the rotated files of a container's log."""

from pathlib import Path

from minik8s.util.host.matching import matching


def rotated(log: Path) -> list[Path]:
    """Return a log's rotated files, oldest first. Their names end in the time of rotation."""
    return sorted(matching(log.parent, f"{log.name}.*"))
