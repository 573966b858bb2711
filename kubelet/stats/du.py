"""Measures the disk usage of directories with ``du``, which copes with the deep and changing trees of pods."""

import asyncio
import os
from collections.abc import Collection
from pathlib import Path

_SECONDS = 120.0


async def used(folders: Collection[Path], *, inodes: bool = False) -> dict[Path, int]:
    """Return the bytes or inodes used by each directory, omitting missing ones. Raises TimeoutError."""
    if not folders:
        return {}
    process = await asyncio.create_subprocess_exec(
        "nice", "du", "-s", "-x", "--inodes" if inodes else "-B1", "--", *folders,
        stdin=asyncio.subprocess.DEVNULL,
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.DEVNULL,  # complaints about files deleted meanwhile
        env={**os.environ, "LC_ALL": "C"},
    )  # fmt: skip
    try:
        async with asyncio.timeout(_SECONDS):
            output, _ = await process.communicate()
    finally:
        if process.returncode is None:
            process.kill()
            await process.wait()
    lines = (line.split("\t", 1) for line in os.fsdecode(output).splitlines())
    return {Path(path): int(amount) for amount, path in lines}
