"""The program that runs the kubelet's init script among a node's files. Its argument is the node's namespace."""

import os
import sys

from minik8s.cluster.host import filesystem
from minik8s.cluster.providers._kubeadm import initscript
from minik8s.cluster.state.spec import MACHINE_VARIABLES
from minik8s.componentbase.host import imagecache, programs


def _enter(namespace: str) -> dict[str, str]:
    """Enter a node's files. Return the variables that give its kubelet the image cache, if the node has it mounted."""
    cache = imagecache.usable()
    on_machine = cache and cache.stat()
    if cache and (cache / imagecache.OVER_LIMIT).exists():
        programs.run_attached(
            [sys.executable, "-P", "-m", "minik8s.kubelet.cri.native.imagestore.cachecommand", "trim"]
        )
    filesystem.enter(namespace)
    is_mounted = cache and on_machine and cache.is_dir() and os.path.samestat(on_machine, cache.stat())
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
