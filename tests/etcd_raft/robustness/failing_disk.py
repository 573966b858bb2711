"""Make a real process's disk syncs fail, through a preloaded library that a file switches on."""

import subprocess
from pathlib import Path

from tests.etcd_raft.processes import MemberProcess

_SOURCE = Path(__file__).with_name("failing_sync.c")


class FailingDisk:
    """Makes a member's fsync, fdatasync and msync return EIO between ``fail`` and ``recover``. Attach it before the
    start.
    """

    def __init__(self, folder: Path, member: MemberProcess) -> None:
        folder.mkdir(parents=True, exist_ok=True)
        library = folder / "failing_sync.so"
        if not library.exists():
            subprocess.run(["gcc", "-shared", "-fPIC", "-o", str(library), str(_SOURCE), "-ldl"], check=True)
        self._flag = folder / f"{member.name}.sick"
        member.environment |= {"LD_PRELOAD": str(library), "FAIL_SYNC": str(self._flag)}

    def fail(self) -> None:
        self._flag.touch()

    def recover(self) -> None:
        self._flag.unlink()
