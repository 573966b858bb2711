"""The container runtime interface: what a kubelet asks of a runtime.

The calls and message shapes are those of the CRI v1 gRPC API (``runtime.v1.RuntimeService`` and ``ImageService``,
kubernetes/cri-api), as plain dataclasses, so that an adapter for containerd is a translation of names and nothing
more. Read :mod:`kubelet.cri.api`. Adapters: :mod:`kubelet.cri.native` (Linux namespaces, no engine),
:mod:`kubelet.cri.docker` (a Docker engine) and :mod:`kubelet.cri.remote` (containerd, and whatever else serves CRI).
:func:`connect` picks one by the endpoint.
"""

TYPE_CHECKING = False
if TYPE_CHECKING:
    from minik8s.kubelet.cri.api import ImageService, LogLimits, RuntimeService
    from minik8s.kubelet.network.joining import Plugins


def is_docker(endpoint: str) -> bool:
    """Whether a ``--container-runtime-endpoint`` is a Docker engine's; cri-dockerd's socket is CRI's.

    ``docker+unix://`` marks an engine whose socket has any other name than ``docker*``.
    """
    return endpoint.startswith(("tcp://", "docker+unix://")) or (
        endpoint.startswith("unix://") and endpoint.rpartition("/")[2].startswith("docker")
    )


def connect(
    endpoint: str,
    *,
    node_name: str,
    root_dir: str,
    pod_cidr: str = "",
    image_dir: str = "",
    hide: tuple[str, ...] = (),
    pod_infra_container_image: str = "",
    log_limits: "LogLimits | None" = None,
    cni: "Plugins | None" = None,
) -> "tuple[RuntimeService, ImageService]":
    """The runtime behind a ``--container-runtime-endpoint``; nothing is touched before ``await runtime.start()``.

    ``native://`` is the embedded runtime, a ``unix://...docker.sock`` or ``tcp://`` engine is Docker, any other ``unix://`` socket
    serves CRI. ``root_dir`` is the
    kubelet's (``--root-dir``): runtimes keep what must survive the kubelet below it. ``pod_cidr`` may be empty and come
    later by ``update_runtime_config``. ``image_dir`` is the machine's image store (default: ``.images`` beside
    ``root_dir``, shared by the nodes of one cluster). ``hide`` lists directories among the host's programs which containers
    of images ``mk8s.local/...`` must not see, besides the cluster's state. ``pod_infra_container_image`` is Docker's pause
    image. ``log_limits`` are those of each container's log. ``cni``: whose plugins give pods their network, not the node.
    ``ValueError`` for an endpoint that is neither.
    """
    if endpoint in ("native", "native://"):
        from minik8s.kubelet.cri.native.runtime import open_native

        return open_native(
            root_dir=root_dir, pod_cidr=pod_cidr, image_dir=image_dir, hide=hide, log_limits=log_limits, cni=cni
        )
    if is_docker(endpoint):
        from minik8s.kubelet.cri.docker import open_docker

        return open_docker(
            endpoint,
            node_name=node_name,
            root_dir=root_dir,
            pod_cidr=pod_cidr,
            pod_infra_container_image=pod_infra_container_image,
            log_limits=log_limits,
            cni=cni,
            hide=hide,
        )
    if cni is not None:
        raise ValueError("--cni-conf-dir: a CRI runtime asks the plugins itself, by its own configuration")
    if endpoint.startswith("unix:///"):
        from minik8s.kubelet.cri.remote import open_remote

        return open_remote(endpoint, root_dir=root_dir, pod_cidr=pod_cidr, log_limits=log_limits, hide=hide)
    raise ValueError(
        f"--container-runtime-endpoint {endpoint!r}: use native://, or the socket of a Docker engine or of a CRI runtime, "
        "such as unix:///var/run/docker.sock or unix:///run/containerd/containerd.sock"
    )
