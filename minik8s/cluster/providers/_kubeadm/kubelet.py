"""The program that runs the kubelet's init script in a node's mount namespace. Its argument names that namespace."""

import os
import sys

from minik8s.cluster.host import filesystem
from minik8s.cluster.providers._kubeadm import initscript
from minik8s.cluster.state.spec import MACHINE_VARIABLES
from minik8s.componentbase.host import imagecache, programs


def _enter(namespace: str) -> dict[str, str]:
    """Trim the image cache if it is over its limit, then enter the node's mount namespace.

    Return the variables that give the kubelet that cache, if its path leads to the same directory in there.
    """
    cache = imagecache.usable()
    stat_outside = cache and cache.stat()
    if cache and (cache / imagecache.OVER_LIMIT).exists():
        programs.run_attached(
            [sys.executable, "-P", "-m", "minik8s.kubelet.cri.native.imagestore.cachecommand", "trim"]
        )
    filesystem.enter(namespace)
    is_mounted = cache and stat_outside and cache.is_dir() and os.path.samestat(stat_outside, cache.stat())
    return {imagecache.VARIABLE: str(cache) if is_mounted else imagecache.OFF, imagecache.ON_NODE_VARIABLE: "1"}


def main(namespace: str) -> None:
    environment = {name: value for name, value in os.environ.items() if name not in MACHINE_VARIABLES}
    try:
        environment |= _enter(namespace)
        os.execve(initscript.PATH, [initscript.PATH, "run"], environment | {"HOME": "/root"})
    except OSError as error:
        sys.exit(f"cannot run {initscript.PATH} on the node: {error}")


if __name__ == "__main__":
    main(sys.argv[1])
