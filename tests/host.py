"""Reads the machine's processes and cgroups, which other workers create and remove meanwhile.

``Path.glob`` and ``Path.exists`` do not bear that: they raise when a directory vanishes during the walk, and /proc
answers ESRCH for a process that is exiting.
"""

import contextlib
import os


def pids():
    return [int(name) for name in os.listdir("/proc") if name.isdigit()]


def commands():
    """Return the command line of every process, by pid."""
    found = {}
    for pid in pids():
        with contextlib.suppress(OSError), open(f"/proc/{pid}/cmdline", "rb") as file:
            found[pid] = file.read().replace(b"\0", b" ").decode(errors="replace").strip()
    return found


def open_files(pid):
    """Return what a process's descriptors refer to; nothing if it has exited."""
    found = []
    with contextlib.suppress(OSError):
        for number in os.listdir(f"/proc/{pid}/fd"):
            with contextlib.suppress(OSError):
                found.append(os.readlink(f"/proc/{pid}/fd/{number}"))
    return found


def cgroups(*names):
    """Return the directories of the cgroups that have one of these names, in all hierarchies."""
    return {base for base, _, _ in os.walk("/sys/fs/cgroup") if os.path.basename(base) in names}
