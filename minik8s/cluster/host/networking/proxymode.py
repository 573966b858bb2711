"""Checks that this machine has what a proxy mode needs."""

import shutil
from pathlib import Path

from minik8s.api.proxymodes import NFTABLES, Mode
from minik8s.util.host import programs
from minik8s.util.linux import nfttrial
from minik8s.util.linux.privileges import has_root

_MODULES = Path("/sys/module")


def why_unusable(mode: Mode, *, dry_run: bool = False) -> str:
    """Return what the mode lacks here, as the end of a sentence that begins with its name. Empty if nothing.

    Its kernel module is loaded, except in a ``dry_run``, because a proxy in a pod cannot do that.
    """
    if mode is NFTABLES and (error := nfttrial.error()):
        return f"cannot work here, because {error}: choose iptables, or see mk8s doctor"
    if mode.kernel_module:
        if not has_root():
            return "needs root: use sudo, or choose nftables"
        if not _load(mode.kernel_module, dry_run=dry_run):
            return f"needs the kernel module {mode.kernel_module}, which this kernel lacks: choose nftables or iptables"
    for command, package in mode.programs.items():
        if shutil.which(command) is None:
            return f"needs the command {command} on PATH (Debian package {package})"
    return ""


def _load(name: str, *, dry_run: bool) -> bool:
    """Load a kernel module unless it is there, and return whether that worked."""
    if (_MODULES / name).exists():
        return True
    try:
        return programs.run(["modprobe", *(["--dry-run"] if dry_run else []), name]).code == 0
    except OSError:
        return False
