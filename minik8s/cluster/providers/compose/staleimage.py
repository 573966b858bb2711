"""Tells the user when the clone has other code than the image, as after ``git pull`` without ``--build``."""

import asyncio
from pathlib import Path

import minik8s

_POLL_SECONDS = 2.0
_NOTICE = "Warning: the cluster runs other code than this clone has. To update it: docker compose up --build --wait\n"


async def watch(clone: Path, notice: Path) -> None:
    """Compare now, and whenever git has changed the work tree. Each ``mk8s`` command prints the file ``notice``."""
    while True:
        compared = _index_time(clone)
        if not await asyncio.to_thread(_differs, Path(minik8s.__file__).parent, clone):
            notice.unlink(missing_ok=True)
        elif not notice.exists():
            notice.write_text(_NOTICE)
            print(_NOTICE, end="", flush=True)
        while _index_time(clone) == compared:
            await asyncio.sleep(_POLL_SECONDS)


def _index_time(clone: Path) -> int:
    try:
        return (clone / ".git/index").stat().st_mtime_ns
    except OSError:
        return 0


def _differs(package: Path, clone: Path) -> bool:
    for installed in package.rglob("*.py"):
        name = installed.relative_to(package)
        source = clone / name if name.parts[0] in minik8s.TOP_LEVEL else clone / "minik8s" / name
        try:
            if source.read_bytes() != installed.read_bytes():
                return True
        except OSError:  # the build made this file, or the project's directory is no clone
            continue
    return False
