"""Block devices for tests that need one."""

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path


@contextmanager
def loop_device(folder: Path, size: int = 1 << 20) -> Iterator[str]:
    """Yield the path of a loop device backed by a file in ``folder``. Needs root."""
    with (folder / "disk").open("wb") as file:
        file.truncate(size)
    made = subprocess.run(["losetup", "--find", "--show", file.name], capture_output=True, text=True, check=True)
    device = made.stdout.strip()
    try:
        yield device
    finally:
        subprocess.run(["losetup", "--detach", device], check=True)
