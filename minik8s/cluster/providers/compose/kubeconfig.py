"""Writes the kubeconfigs of ``admin`` and beside the Compose file, which the user may have changed."""

import contextlib
import errno
import os
from pathlib import Path
from typing import Any

import orjson

from minik8s.cluster.certs.kubeconfig import update
from minik8s.kubeclient.config import kubeconfigfile
from minik8s.util.host import userfile


def write_kubeconfig(content: bytes, target: Path) -> None:
    """Write our entries into the kubeconfig. A new one belongs to the owner of its directory. Raises OSError, also
    if an unrelated file has that name.
    """
    kubeconfig = orjson.loads(content)
    names = [cluster["name"] for cluster in _read_kubeconfig(target).get("clusters") or []]
    is_new = not os.path.lexists(target)
    if not is_new and kubeconfig["current-context"] not in names:
        raise FileExistsError(errno.EEXIST, "another file has that name")
    update(target, kubeconfig)
    if is_new:
        owner = target.parent.stat()
        os.chown(target, owner.st_uid, owner.st_gid, follow_symlinks=False)


def write_own_kubeconfig(content: bytes, server: str) -> None:
    """Write the default kubeconfig for the commands that users run in this container."""
    kubeconfig = orjson.loads(content)
    kubeconfig["clusters"][0]["cluster"]["server"] = server
    directory = Path.home() / ".kube"
    directory.mkdir(mode=0o700, exist_ok=True)
    update(directory / "config", kubeconfig)


def _read_kubeconfig(path: Path) -> dict[str, Any]:
    """Return the kubeconfig in a regular file; empty for anything else."""
    if path.is_symlink() or not path.is_file():
        return {}
    try:
        return kubeconfigfile.read(str(path))
    except kubeconfigfile.ConfigError:
        return {}


def remove_kubeconfig(content: bytes, target: Path) -> None:
    """Remove the kubeconfig, unless the user has changed it."""
    with contextlib.suppress(userfile.EditError), userfile.locked(target):  # whoever holds the lock is changing it
        if _read_kubeconfig(target) == orjson.loads(content):
            target.unlink()
