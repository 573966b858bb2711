"""Denies root's containers what containerd's default AppArmor profile would, since this runtime applies none.

Upstream's masks, the read-only ``/sys`` and the default capabilities do most of that. Two gaps are left. A driver's
file in ``/proc`` may ask only for the uid 0. And in a user namespace that it creates, a process may mount, also its own
cgroups, whose limits belong to that uid.
"""

import errno
import os
import stat
from contextlib import suppress
from typing import Any

from minik8s.kubelet.cri import apparmor, keyrings
from minik8s.kubelet.cri.native.records import Sandbox
from minik8s.kubelet.criapi import SecurityContext

_MOUNT_CALLS = ["fsmount", "fsopen", "fspick", "mount", "mount_setattr", "move_mount", "pivot_root"]
_WRITABLE = stat.S_IWUSR | stat.S_IWGRP | stat.S_IWOTH


def applies(security: SecurityContext, sandbox: Sandbox) -> bool:
    """Return whether root in a container is the machine's, and containerd would give it the default profile."""
    is_machines_root = sandbox.mode == "root" and not sandbox.users
    return is_machines_root and not security.privileged and not security.apparmor_profile and apparmor.is_enabled()


def seccomp_profile() -> dict[str, Any]:
    """Return the profile of a container that names none and lacks ``SYS_ADMIN``."""
    profile = keyrings.profile()
    denied = {"names": _MOUNT_CALLS, "action": "SCMP_ACT_ERRNO", "errnoRet": errno.EPERM}
    return profile | {"syscalls": [*profile["syscalls"], denied]}


def readonly_paths(security: SecurityContext) -> list[str]:
    """Return the further paths to make read-only: all in ``/proc`` that may be writable and is no process's."""
    if not security.readonly_paths:  # procMount: Unmasked
        return []
    found = []
    for path in (f"/proc/{name}" for name in os.listdir("/proc") if not name.isdigit()):
        with suppress(FileNotFoundError):  # its module has just been removed
            mode = os.lstat(path).st_mode
            if stat.S_ISDIR(mode) or (stat.S_ISREG(mode) and mode & _WRITABLE):
                found.append(path)
    return sorted(set(found) - {*security.readonly_paths, *security.masked_paths})
