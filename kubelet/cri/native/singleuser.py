"""Refuses a container whose added capabilities would not apply to its pod, on a node without subordinate ids.

There any user or group but 0 takes a nested user namespace, which has no rights over the pod's. On every cluster,
another user than root has capabilities only through a program with file capabilities or the setuid bit. So without such
a program it loses nothing.
"""

import asyncio
import os
import stat
from pathlib import Path

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.cri.native.imagestore.seals import walk
from minik8s.kubelet.cri.native.imagestore.store import ImageFiles
from minik8s.kubelet.criapi import SecurityContext

#: These act on the pod's namespaces, and not on the container's own.
_POD_CAPABILITIES = frozenset({"ALL", "NET_ADMIN", "NET_RAW", "SYS_ADMIN", "SYS_PTRACE"})
_GET_SUBORDINATE_IDS = "that takes subordinate ids (see: mk8s doctor)"


async def require_capabilities(security: SecurityContext, image: ImageFiles) -> None:
    """Raise RuntimeServiceError if a program of the container would lack a capability that it has elsewhere."""
    wanted = {"ALL"} if security.privileged else {name.upper() for name in security.add_capabilities}
    added = ", ".join(sorted(wanted & _POD_CAPABILITIES))
    if not added:
        return
    user = str(security.run_as_user or security.run_as_username or "root")
    if user == "root":
        if security.run_as_group:
            raise RuntimeServiceError(
                f"this node cannot give root both runAsGroup: {security.run_as_group} and {added}: "
                f"set runAsGroup: 0; for another group, {_GET_SUBORDINATE_IDS}"
            )
    elif program := await asyncio.to_thread(_privileged_program, image, with_setuid=not security.no_new_privs):
        raise RuntimeServiceError(
            f"this node cannot give {added} to {program} as user {user}: "
            f"set runAsUser and runAsGroup to 0; for another user, {_GET_SUBORDINATE_IDS}"
        )


def _privileged_program(image: ImageFiles, *, with_setuid: bool) -> str:
    """Return the path of a program in the image that gains capabilities when it runs, or an empty string."""
    for layer in (Path(image.layers, name) for name in image.lower):
        for path, info in walk(layer):
            if not stat.S_ISREG(info.st_mode) or not info.st_mode & 0o111:
                continue
            if (with_setuid and info.st_mode & stat.S_ISUID) or "security.capability" in os.listxattr(f"{layer}{path}"):
                return path
    return ""
