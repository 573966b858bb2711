"""The runtime adapter for a Docker engine, in the manner of cri-dockerd.

A sandbox is a pause container (``--network none --ipc shareable``) that is attached to the node's pod network like a
native one; the pod's containers share its network and IPC namespaces. All objects carry cri-dockerd's labels and the
node's own, so several nodes can share one engine.

Calls use the ``docker`` package in threads (:mod:`.engine`). Long-lived streams (logs, events, exec, attach) and
inspections of containers run on the event loop (:mod:`.streams`), so that they need no thread. Read
:mod:`.runtime` first, then its parts: :mod:`.sandboxes`, :mod:`.containers` and :mod:`.watcher`.

Podman serves the same API, except for what :mod:`.podman` does through its own.

``hostNetwork`` pods are in the node's network namespace (:mod:`.hostnetwork`). Cgroup parents are left to the
engine, except for pods with pod-level or process limits (:mod:`.podcgroups`).
"""

from typing import TYPE_CHECKING

from minik8s.kubelet.cri.native.places import cluster_directories

if TYPE_CHECKING:
    from minik8s.kubelet.cri.docker.images import DockerImages
    from minik8s.kubelet.cri.docker.runtime import DockerRuntime
    from minik8s.kubelet.criapi import LogLimits
    from minik8s.kubelet.network.interface import Plugins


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
    """Create the runtime and image services of a Docker engine. See :func:`kubelet.cri.connect` for the arguments."""
    from minik8s.kubelet.cri.docker.engine import Engine
    from minik8s.kubelet.cri.docker.images import DockerImages
    from minik8s.kubelet.cri.docker.runtime import DockerRuntime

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
