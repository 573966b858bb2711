"""Whole clusters for the commands that run upstream's binaries. They need root."""

import os
import subprocess
import sys
from pathlib import Path

from minik8s.kubelet.cri.shim import syscalls
from minik8s.util.linux.rtnetlink import Rtnetlink


def leave_the_network() -> None:
    """Move this thread, and all that it starts, to a new network namespace with no route out."""
    syscalls.unshare(syscalls.CLONE_NEWNET)
    with Rtnetlink() as netlink:
        netlink.set_up(netlink.link("lo").index)


class LocalCluster:
    """``mk8s up --name NAME FLAG...`` in ``home``, for the length of a ``with`` block."""

    def __init__(self, home: Path, name: str, *flags: str) -> None:
        self.name = name
        self.kubeconfig = home / name / "kubeconfig"
        self._flags = flags
        self._environment = os.environ | {"MK8S_HOME": str(home), "KUBECONFIG": str(self.kubeconfig)}

    def mk8s(self, *words: str, stdin: str = "") -> str:
        command = [sys.executable, "-m", "minik8s", *words]
        try:
            return subprocess.run(
                command, input=stdin, env=self._environment, capture_output=True, text=True, check=True
            ).stdout
        except subprocess.CalledProcessError as error:
            error.add_note(error.stdout + error.stderr)
            raise

    def __enter__(self) -> LocalCluster:
        self.mk8s("up", "--name", self.name, *self._flags)
        return self

    def __exit__(self, *error: object) -> None:
        self.mk8s("down", "--name", self.name, "--purge")
