"""Creates the runtime and the image service. Importing this loads grpcio."""

import os
from pathlib import Path

from minik8s.kubelet import criapi
from minik8s.kubelet.cri.native.places import cgroup_key, cluster_directories
from minik8s.kubelet.cri.remote.connection import Connection
from minik8s.kubelet.cri.remote.images import RemoteImages
from minik8s.kubelet.cri.remote.runtime import RemoteRuntime


def open_remote(
    endpoint: str,
    *,
    root_dir: str,
    pod_cidr: str = "",
    log_limits: criapi.LogLimits | None = None,
    hide: tuple[str, ...] = (),
) -> tuple[RemoteRuntime, RemoteImages]:
    """Create the runtime and image services of a CRI server. See :func:`kubelet.cri.connect` for the arguments."""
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
