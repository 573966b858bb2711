"""Operations that a cluster needs from its host, each performed once in a throw-away place."""

import os
import subprocess
import tempfile
from pathlib import Path

from minik8s.componentbase.host import programs
from minik8s.componentbase.linux import inotify

_IN_DELETE_SELF = 0x400


def map_ids(users: tuple[int, int], groups: tuple[int, int]) -> str:
    """Map these subordinate ranges into a new user namespace. Return the helper's error, or an empty string.

    It is empty too if no user namespace can be created, which another check reports.
    """
    pipe = subprocess.PIPE
    holding = ["unshare", "--user", "sh", "-c", "echo; read end"]
    with subprocess.Popen(holding, stdin=pipe, stdout=pipe, stderr=subprocess.DEVNULL) as holder:
        assert holder.stdout is not None
        if not holder.stdout.readline():
            return ""
        for helper, own, others in (("newuidmap", os.geteuid(), users), ("newgidmap", os.getegid(), groups)):
            result = programs.run([helper, *map(str, (holder.pid, 0, own, 1, 1, *others))])
            if result.code:
                return result.last_error
    return ""


def take_inotify() -> None:
    """Take an inotify instance and a watch, and give them back. Raises OSError."""
    os.close(inotify.watch(Path("/"), _IN_DELETE_SELF))


def execute_in(directory: Path) -> str:
    """Write a script into a directory and run it. Return why it did not run. Raises OSError if it cannot be written."""
    descriptor, script = tempfile.mkstemp(prefix=".mk8s-check-", dir=directory)
    try:
        with open(descriptor, "w") as file:
            os.fchmod(descriptor, 0o700)
            file.write("#!/bin/sh\n")
        try:
            result = programs.run([script])
        except OSError as error:
            return str(error.strerror)
        return result.last_error if result.code else ""
    finally:
        os.unlink(script)
