"""The runtime adapter for a CRI v1 server on a unix socket: containerd or CRI-O.

Most of it converts dataclasses to protobuf messages (:mod:`.messages`). In addition:

- several nodes may share one runtime, so each labels its objects and ignores the rest;
- exec and attach go through the runtime's streaming server (:mod:`.streaming`);
- the kubelet provides the pod network, unless the node is the host and its runtime has its own CNI networks
  (:mod:`.network`).

Upstream: ``k8s.io/cri-client``.
"""

import os
from pathlib import Path
from typing import TYPE_CHECKING

from minik8s.kubelet.cri.native.places import cgroup_key, cluster_directories

if TYPE_CHECKING:
    from minik8s.kubelet.cri.remote.images import RemoteImages
    from minik8s.kubelet.cri.remote.runtime import RemoteRuntime
    from minik8s.kubelet.criapi import LogLimits


def open_remote(
    endpoint: str,
    *,
    root_dir: str,
    pod_cidr: str = "",
    log_limits: "LogLimits | None" = None,
    hide: tuple[str, ...] = (),
) -> "tuple[RemoteRuntime, RemoteImages]":
    """Create the runtime and image services of a CRI server. See :func:`kubelet.cri.connect` for the arguments."""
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
