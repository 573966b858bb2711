"""Refuses a container whose added capabilities would not apply to its pod, on a node without subordinate ids.

There any user or group but 0 takes a nested user namespace, which has no rights over the pod's. On every cluster,
another user than root has a capability only through a program that has it as a file capability, or is setuid root. So
without such a program it loses nothing.

For example, user 1000 with ``NET_RAW`` is refused if the image has an ``arping`` with ``cap_net_raw``, or ``sudo``. It
starts if the image has only ``su`` and ``passwd``, which are setuid for other ends.
"""

import asyncio
import os
import stat
import struct
from collections.abc import Iterator
from pathlib import Path, PurePath

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.cri.native.imagestore import deletions
from minik8s.kubelet.cri.native.imagestore.owners import noted_user
from minik8s.kubelet.cri.native.imagestore.seals import walk
from minik8s.kubelet.cri.native.imagestore.store import ImageFiles
from minik8s.kubelet.cri.shim.identity import CAPABILITIES, capability_mask
from minik8s.kubelet.criapi import SecurityContext

#: These act on the pod's namespaces, and not on the container's own.
_POD_CAPABILITIES = frozenset({"NET_ADMIN", "NET_RAW", "SYS_ADMIN", "SYS_PTRACE"})
#: What an unknown setuid program may be meant to use. ``debug`` adds SYS_PTRACE unasked, and no tracer is setuid.
_USED_WITH_SETUID = _POD_CAPABILITIES - {"SYS_PTRACE"}
#: The setuid programs that distributions install unasked, with those of the pod's capabilities that each is for.
_STOCK_PROGRAMS: dict[str, frozenset[str]] = {
    **dict.fromkeys(("su", "passwd", "chage", "chfn", "chsh", "expiry", "gpasswd", "newgrp"), frozenset()),
    **dict.fromkeys(("unix_chkpwd", "pam_timestamp_check", "userhelper", "mount", "umount", "crontab"), frozenset()),
    **dict.fromkeys(("ssh-keysign", "dbus-daemon-launch-helper", "polkit-agent-helper-1"), frozenset()),
    **dict.fromkeys(("ping", "ping6"), frozenset({"NET_RAW"})),
}
_FILE_CAPABILITIES = "security.capability"
#: The start of ``vfs_cap_data``: its version and flags, and the permitted capabilities below number 32.
_PERMITTED = struct.Struct("<4xI")
_GET_SUBORDINATE_IDS = "that takes subordinate ids (see: mk8s doctor)"


async def require_capabilities(security: SecurityContext, image: ImageFiles) -> None:
    """Raise RuntimeServiceError if a program of the container would lack a capability that it has elsewhere."""
    added = _added(security)
    if not added:
        return
    user = str(security.run_as_user or security.run_as_username or "root")
    if user == "root":
        if security.run_as_group:
            raise RuntimeServiceError(
                f"this node cannot give root both runAsGroup: {security.run_as_group} and {_listed(added)}: "
                f"set runAsGroup: 0; for another group, {_GET_SUBORDINATE_IDS}"
            )
    elif refusal := await asyncio.to_thread(next, _refusals(security, image, user), ""):
        raise RuntimeServiceError(refusal)


def _added(security: SecurityContext) -> frozenset[str]:
    """Return the pod's capabilities that a container asks for, and does not drop again."""
    named = {name.upper() for name in security.add_capabilities}
    if security.privileged:
        return _POD_CAPABILITIES
    kept = _pod_capabilities(capability_mask(security.add_capabilities, security.drop_capabilities))
    return kept if "ALL" in named else kept & named


def _refusals(security: SecurityContext, image: ImageFiles, user: str) -> Iterator[str]:
    """Yield a message for each program of the image that would miss one of the added capabilities."""
    added = _added(security)
    layers = [Path(image.layers, name) for name in image.lower]
    for depth, layer in enumerate(layers):
        for path, info in walk(layer):
            if not stat.S_ISREG(info.st_mode) or not info.st_mode & 0o111:
                continue
            file = f"{layer}{path}"
            cure = "set runAsUser and runAsGroup to 0"
            missed = added & _file_capabilities(file)
            if not missed and not security.no_new_privs and info.st_mode & stat.S_ISUID and not noted_user(file):
                missed = added & _STOCK_PROGRAMS.get(PurePath(path).name, _USED_WITH_SETUID)
                if not security.privileged:  # which allows escalation in any case
                    cure = f"set allowPrivilegeEscalation: false if that setuid program is not needed, or else {cure}"
            if missed and not any(_hides(upper, path) for upper in layers[:depth]):
                yield (
                    f"this node cannot give {_listed(missed)} to {path} as user {user}: {cure}; "
                    f"for another user, {_GET_SUBORDINATE_IDS}"
                )


def _file_capabilities(file: str) -> frozenset[str]:
    if _FILE_CAPABILITIES not in os.listxattr(file):
        return frozenset()
    return _pod_capabilities(*_PERMITTED.unpack_from(os.getxattr(file, _FILE_CAPABILITIES)))


def _hides(layer: Path, path: str) -> bool:
    """Return whether a layer replaces or deletes the file ``path`` of a lower one."""
    deleted = deletions.recorded(str(layer))
    if path in deleted or deletions.is_below(path, deleted):
        return True
    own = Path(f"{layer}{path}")
    return os.path.lexists(own) or any(each.is_char_device() for each in own.parents)  # a directory's whiteout


def _pod_capabilities(mask: int) -> frozenset[str]:
    return frozenset(name for name in _POD_CAPABILITIES if mask >> CAPABILITIES.index(name) & 1)


def _listed(capabilities: frozenset[str]) -> str:
    return ", ".join(sorted(capabilities))
