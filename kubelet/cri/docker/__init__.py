"""The runtime adapter for a Docker engine.

A sandbox is a pause container without a network (``--network none --ipc shareable``), which the node's pod network is then
given to exactly as to a native one; the pod's containers share its network and IPC. All objects carry the labels that
cri-dockerd gives them, and the node's own: several nodes may share one engine, each sees only what is its own.

Calls go through the ``docker`` package in threads (:mod:`.engine`); what streams for long, logs, events, execs and attaches,
is read by the event loop itself (:mod:`.streams`), because a thread for each would not do. Read :mod:`.runtime` first.

What Docker cannot do: put a pod into the node's network namespace. A pod with ``hostNetwork`` uses the network of the
machine that the engine runs on. Cgroup parents are left to the engine.
"""

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from minik8s.kubelet.cri.api import LogLimits
    from minik8s.kubelet.cri.docker.images import DockerImages
    from minik8s.kubelet.cri.docker.runtime import DockerRuntime
    from minik8s.kubelet.network.joining import Plugins


def open_docker(
    endpoint: str,
    *,
    node_name: str,
    root_dir: str,
    pod_cidr: str = "",
    pod_infra_container_image: str = "",
    log_limits: "LogLimits | None" = None,
    cni: "Plugins | None" = None,
    hide: tuple[str, ...] = (),
) -> "tuple[DockerRuntime, DockerImages]":
    from minik8s.kubelet.cri.docker.engine import Engine
    from minik8s.kubelet.cri.docker.images import DockerImages
    from minik8s.kubelet.cri.docker.runtime import DockerRuntime
    from minik8s.kubelet.cri.native.places import cluster_directories

    engine = Engine(endpoint)
    images = DockerImages(engine)
    runtime = DockerRuntime(
        engine,
        images,
        node_name=node_name,
        root_dir=root_dir,
        pod_cidr=pod_cidr,
        pause_image=pod_infra_container_image,
        log_limits=log_limits,
        cni=cni,
        hide=(*cluster_directories(root_dir), *hide),
    )
    return runtime, images
