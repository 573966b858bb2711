"""The program that runs the kubelet's init script in a node's mount namespace. Its first argument names that."""

import contextlib
import os
import sys
from pathlib import Path

from minik8s.cluster.host import filesystem
from minik8s.cluster.planning.kubeadm import UNMOUNT_LOGINS, USER_LOGINS
from minik8s.cluster.providers.kubeadm import initscript, sharedlayers
from minik8s.cluster.state.spec import MACHINE_VARIABLES
from minik8s.images import imagecache, layerholds, machinelogins
from minik8s.util.linux import syscalls


def _enter(namespace: str) -> dict[str, str]:
    """Enter the node's mount namespace, and return the variables that give its kubelet the user's shared layers."""
    directories = sharedlayers.directories()
    variables = {imagecache.VARIABLE: imagecache.OFF, imagecache.ON_NODE_VARIABLE: "1"}
    if shared := imagecache.usable():
        variables = {imagecache.VARIABLE: str(imagecache.location()), imagecache.ON_NODE_VARIABLE: str(shared)}
    for directory in directories:
        layerholds.needed(directory)  # the node goes by the records that this leaves
    sharedlayers.mount(namespace, directories)
    filesystem.enter(namespace)
    return variables


def main(namespace: str, *flags: str) -> None:
    environment = {name: value for name, value in os.environ.items() if name not in MACHINE_VARIABLES}
    try:
        if USER_LOGINS in flags:
            environment |= machinelogins.offer(
                Path(os.environ.get("DOCKER_CONFIG") or Path.home() / ".docker", "config.json")
            )
        environment |= _enter(namespace)
        if UNMOUNT_LOGINS in flags and not os.path.islink("/root/.docker"):
            with contextlib.suppress(OSError):  # it is not mounted
                syscalls.unmount_lazily("/root/.docker")
        os.execve(initscript.PATH, [initscript.PATH, "run"], environment | {"HOME": "/root"})
    except OSError as error:
        sys.exit(f"cannot run {initscript.PATH} on the node: {error}")


if __name__ == "__main__":
    main(*sys.argv[1:])
