"""Refuses a container whose ``Localhost`` AppArmor profile would not confine it."""

import contextlib
from pathlib import Path

from minik8s.kubelet.criapi import RuntimeServiceError, SecurityContext

_ENABLED = Path("/sys/module/apparmor/parameters/enabled")


def is_enabled() -> bool:
    """Return whether this machine's kernel enforces AppArmor profiles."""
    with contextlib.suppress(OSError):
        return _ENABLED.read_text().startswith("Y")
    return False


def refuse_local_profile(security: SecurityContext, cause: str) -> None:
    """Raise RuntimeServiceError if a container names a profile. ``cause`` says why this node cannot apply one."""
    kind, _, profile = security.apparmor_profile.partition("/")
    if kind == "localhost":
        raise RuntimeServiceError(
            f'Cannot enforce AppArmor profile "{profile}": {cause}. '
            "Remove the profile from the pod, or use Docker or containerd as root on a machine with AppArmor"
        )
