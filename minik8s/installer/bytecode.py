"""Compiles a new environment in the background, because many images forbid Python to write bytecode later.

    python -I bytecode.py PARENT FOLDER...

``PARENT`` holds the package ``minik8s``. The first ``up`` begins while this still runs, and needs less than half of the
modules. So the work has three stages:

1. While the packages are being downloaded, compile those parts of minik8s that a start uses most.
2. When standard input ends, the packages are there. Import the components, which compiles exactly what they need.
3. Compile the rest of the folders.
"""

import compileall
import contextlib
import importlib
import re
import select
import sys
from pathlib import Path

EARLY = (
    "apiserver", "apimachinery", "api", "componentbase", "util", "net", "kubeclient", "cluster", "etcd_raft", "kubelet",
    "controllers", "scheduler", "proxy",
)  # fmt: skip
#: ``up`` compiles its own modules and the supervisor's meanwhile, so this begins with what it needs after them.
START = (
    "minik8s.apiserver.component",
    "minik8s.etcd_raft.server.endpoints",
    "minik8s.etcd_raft.server.member",
    "minik8s.kubelet.app",
    "minik8s.kubelet.component",
    "minik8s.kubelet.cri.native.runtime",
    "minik8s.controllers.component",
    "minik8s.controllers.ahead",
    "minik8s.scheduler.component",
    "minik8s.proxy.component",
    "minik8s.cluster.supervisor",
    "minik8s.cli.local.up",
    "minik8s.cli.cmd.apply",
    "minik8s.cli.local.workloads",
)


def main(parent: str, *folders: str) -> None:
    # A checkout has some of our packages beside minik8s/.
    own = (path for name in EARLY for top in (parent, f"{parent}/minik8s") for path in Path(top, name).rglob("*.py"))
    for path in own:
        if select.select([sys.stdin], [], [], 0)[0]:
            break
        compileall.compile_file(path, quiet=2)
    sys.stdin.read()
    sys.path.append(parent)
    importlib.invalidate_caches()
    for module in START:
        with contextlib.suppress(ImportError):  # a package has no wheel here; the cluster says so if it needs that
            importlib.import_module(module)
    for folder in folders:
        compileall.compile_dir(folder, rx=re.compile("/site-packages/pip/"), quiet=2)


if __name__ == "__main__":
    main(*sys.argv[1:])
