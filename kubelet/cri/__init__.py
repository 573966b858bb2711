"""The container runtimes behind the kubelet's Container Runtime Interface (CRI).

The calls and messages are those of the CRI v1 gRPC API (``runtime.v1.RuntimeService`` and ``ImageService``), as
plain dataclasses; read :mod:`kubelet.criapi` first. :func:`connect` picks an implementation by its endpoint.

:mod:`.native` and :mod:`.shim` are the native runtime, with its image store: upstream leaves that work to containerd
and runc. :mod:`.docker` and :mod:`.remote` only translate, for a Docker engine and for any CRI server.
"""

TYPE_CHECKING = False
if TYPE_CHECKING:
    from minik8s.kubelet.criapi import ImageService, LogLimits, RuntimeService
    from minik8s.kubelet.network.interface import Plugins


def is_docker(endpoint: str) -> bool:
    """Return whether a ``--container-runtime-endpoint`` names a Docker engine; cri-dockerd's socket counts as CRI.

    ``docker+unix://`` marks an engine whose socket is not named ``docker*``.
    """
    if endpoint.startswith(("tcp://", "docker+unix://")):
        return True
    socket_name = endpoint.rpartition("/")[2]
    return endpoint.startswith("unix://") and socket_name.startswith("docker")


def connect(
    endpoint: str,
    *,
    node_name: str,
    root_dir: str,
    pod_cidr: str = "",
    image_dir: str = "",
    hide: tuple[str, ...] = (),
    pod_infra_container_image: str = "",
    log_limits: LogLimits | None = None,
    cni: Plugins | None = None,
) -> tuple[RuntimeService, ImageService]:
    """Create the runtime and image services for a ``--container-runtime-endpoint``.

    No I/O happens before ``runtime.start()``.

    ``native://`` is the embedded runtime; ``unix://...docker.sock`` and ``tcp://`` are Docker; any other ``unix://``
    socket serves CRI. Anything else raises ``ValueError``.

    Runtimes keep persistent state below the kubelet's ``root_dir``. ``pod_cidr`` may be empty and set later by
    ``update_runtime_config``. ``image_dir`` is the image store (default: ``.images`` beside ``root_dir``, shared by
    a cluster's nodes). ``hide`` lists host directories to hide from containers of ``mk8s.local/...`` images, besides
    the cluster's state. ``pod_infra_container_image`` is Docker's pause image. ``log_limits`` apply to each
    container's log. ``cni`` selects CNI plugins instead of the built-in pod network.
    """
    if endpoint in ("native", "native://"):
        from minik8s.kubelet.cri.native.runtime import open_native  # noqa: PLC0415

        return open_native(
            root_dir=root_dir, pod_cidr=pod_cidr, image_dir=image_dir, hide=hide, log_limits=log_limits, cni=cni
        )
    if is_docker(endpoint):
        from minik8s.kubelet.cri.docker.factory import open_docker  # noqa: PLC0415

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
        raise ValueError("--cni-conf-dir: a CRI runtime calls the CNI plugins itself, with its own configuration")
    if endpoint.startswith("unix:///"):
        from minik8s.kubelet.cri.remote.factory import open_remote  # noqa: PLC0415

        return open_remote(endpoint, root_dir=root_dir, pod_cidr=pod_cidr, log_limits=log_limits, hide=hide)
    raise ValueError(
        f"--container-runtime-endpoint {endpoint!r}: use native://, or the socket of a Docker engine or of a CRI "
        "runtime, such as unix:///var/run/docker.sock or unix:///run/containerd/containerd.sock"
    )
