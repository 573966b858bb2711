"""The interface between container runtimes and pod network implementations (see :mod:`.factory`)."""

from dataclasses import dataclass, field
from typing import Protocol

from minik8s.kubelet.criapi import PodSandboxConfig


@dataclass(frozen=True, slots=True)
class Plugins:
    """The directories of CNI configuration files and plugin binaries.

    ``node_files`` and ``node_mounts`` are the files that the plugins see (:func:`kubelet.network.cnifiles.enter`), if
    the node shares its machine.
    """

    configurations: str
    programs: tuple[str, ...]
    node_files: str = ""
    node_mounts: dict[str, str] = field(default_factory=dict)


class Network(Protocol):
    """Attaches sandboxes to a pod network and detaches them. Failures raise ``RuntimeServiceError``."""

    @property
    def ready(self) -> tuple[bool, str]: ...

    async def set_up(self, pod_cidr: str) -> None:
        """Set up the network for the node's podCIDR, or for one CIDR of each family separated by a comma."""
        ...

    async def join(self, sandbox: str, namespace: str, config: PodSandboxConfig) -> list[str]:
        """Attach a sandbox and return its IPs, one per family. ``namespace`` is a path such as ``/proc/PID/ns/net``."""
        ...

    def addresses_of(self, sandbox: str) -> list[str]: ...

    async def detach(self, sandbox: str) -> None: ...

    async def reconcile(self, living: set[str]) -> None: ...

    def close(self) -> None: ...
