"""The program that runs the kubelet's init script among a node's files. Its argument is the node's namespace."""

import os
import sys

from minik8s.cluster.host import filesystem
from minik8s.cluster.providers._kubeadm import initscript
from minik8s.cluster.state.spec import MACHINE_VARIABLES


def main(namespace: str) -> None:
    environment = {name: value for name, value in os.environ.items() if name not in MACHINE_VARIABLES}
    try:
        filesystem.enter(namespace)
        os.execve(initscript.PATH, [initscript.PATH, "run"], environment | {"HOME": "/root"})
    except OSError as error:
        sys.exit(f"cannot run {initscript.PATH} on the node: {error}")


if __name__ == "__main__":
    main(sys.argv[1])
