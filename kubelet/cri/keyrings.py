"""The seccomp profile of a container that names none. It denies the kernel's keyrings, and nothing else.

No namespace separates keys. A process that has a user's uid can read that user's, such as Kerberos tickets and the
keys of an encrypted home. A rootless container has that uid, and any other can choose it.
"""

import errno
import os
from dataclasses import replace
from pathlib import Path
from typing import Any

import orjson

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.criapi import ContainerConfig
from minik8s.util.host import statefile

#: Its name in ``SecurityContext.seccomp_profile``.
NAME = "keyrings/denied"
#: A filter kills the programs of an architecture that it does not list.
_ARCHITECTURES = {
    "x86_64": ["SCMP_ARCH_X86_64", "SCMP_ARCH_X86", "SCMP_ARCH_X32"],
    "aarch64": ["SCMP_ARCH_AARCH64", "SCMP_ARCH_ARM"],
}


def profile() -> dict[str, Any]:
    """Return the profile in OCI's format. The calls fail as on a kernel without keyrings, which programs expect."""
    denied = {"names": ["add_key", "keyctl", "request_key"], "action": "SCMP_ACT_ERRNO", "errnoRet": errno.ENOSYS}
    architectures = _ARCHITECTURES.get(os.uname().machine, [])
    return {"defaultAction": "SCMP_ACT_ALLOW", "architectures": architectures, "syscalls": [denied]}


def as_localhost(config: ContainerConfig, directory: Path) -> ContainerConfig:
    """If a container has this profile, write it into ``directory`` and name that file instead, for an engine."""
    if config.security.seccomp_profile != NAME:
        return config
    file = directory / "seccomp-keyrings.json"
    data = orjson.dumps(profile())
    try:
        if not file.exists() or file.read_bytes() != data:
            statefile.write(file, data, durable=False)
    except OSError as error:
        raise RuntimeServiceError(f"cannot write the seccomp profile {file}: {error.strerror}") from error
    return replace(config, security=replace(config.security, seccomp_profile=f"localhost/{file}"))
