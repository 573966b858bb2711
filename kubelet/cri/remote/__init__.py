"""The runtime adapter for whatever serves CRI v1 on a unix socket: containerd, and untried, CRI-O.

What the kubelet says has CRI's shapes already, so most of it is a translation of names (:mod:`.messages`). What is more than that:

- several nodes may share one runtime, so what is a node's own has its label, and nobody looks at the rest;
- exec and attach go through the runtime's streaming server (:mod:`.streaming`);
- the pod network is ours, unless the node is the machine and its runtime was given networks of its own (:mod:`.network`).
"""

import os
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from minik8s.kubelet.cri.api import LogLimits
    from minik8s.kubelet.cri.remote.images import RemoteImages
    from minik8s.kubelet.cri.remote.runtime import RemoteRuntime


def open_remote(
    endpoint: str,
    *,
    root_dir: str,
    pod_cidr: str = "",
    log_limits: "LogLimits | None" = None,
    hide: tuple[str, ...] = (),
) -> "tuple[RemoteRuntime, RemoteImages]":
    from minik8s.kubelet.cri.native.places import cgroup_key, cluster_directories
    from minik8s.kubelet.cri.remote.connection import Connection
    from minik8s.kubelet.cri.remote.images import RemoteImages
    from minik8s.kubelet.cri.remote.runtime import RemoteRuntime

    connection = Connection(endpoint)
    state_dir = Path(os.path.realpath(root_dir)) / "cri"
    images = RemoteImages(connection, str(state_dir))
    runtime = RemoteRuntime(
        connection,
        images,
        state_dir,
        node=cgroup_key(root_dir),
        pod_cidr=pod_cidr,
        log_limits=log_limits,
        hide=(*cluster_directories(root_dir), *hide),
    )
    return runtime, images
