"""Creates the runtime and the image service. Importing this loads the docker package."""

from minik8s.kubelet import criapi
from minik8s.kubelet.cri.docker.engine import Engine
from minik8s.kubelet.cri.docker.images import DockerImages
from minik8s.kubelet.cri.docker.runtime import DockerRuntime
from minik8s.kubelet.cri.native.places import cluster_directories
from minik8s.kubelet.network.interface import Plugins


def open_docker(
    endpoint: str,
    *,
    node_name: str,
    root_dir: str,
    pod_cidr: str = "",
    pod_infra_container_image: str = "",
    log_limits: criapi.LogLimits | None = None,
    cni: Plugins | None = None,
    hide: tuple[str, ...] = (),
) -> tuple[DockerRuntime, DockerImages]:
    """Create the runtime and image services of a Docker engine. See :func:`kubelet.cri.connect` for the arguments."""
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
