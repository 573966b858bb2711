"""Measures the disk usage of directories with ``du``, which copes with the deep and changing trees of pods."""

import os
from collections.abc import Collection
from pathlib import Path

from minik8s.util.host import programs

_SECONDS = 120.0


async def used(folders: Collection[Path], *, inodes: bool = False) -> dict[Path, int]:
    """Return the bytes or inodes used by each directory, omitting missing ones. Raises TimeoutError."""
    if not folders:
        return {}
    command = ["nice", "du", "-s", "-x", "--inodes" if inodes else "-B1", "--", *map(str, folders)]
    result = await programs.run_async(command, env={**os.environ, "LC_ALL": "C"}, timeout=_SECONDS)
    if result.timed_out:  # other failures are about files deleted meanwhile
        raise TimeoutError(f"du: {result.errors}")
    lines = (line.split("\t", 1) for line in os.fsdecode(result.stdout).splitlines())
    return {Path(path): int(amount) for amount, path in lines}
