"""The data types of a Plan: a cluster's processes, certificates and kubeconfigs."""

import sys
from dataclasses import dataclass, field

#: Start-up tiers. Processes stop in reverse order, so each can still reach its dependencies while shutting down.
STORE = 0
API = 1
REST = 2
#: The components that run on a node, as the process ``COMPONENT-NODE``. The last three only complete upstream's.
NODE_COMPONENTS = ("kubelet", "proxy", "cni", "dns", "containerd")


@dataclass(frozen=True)
class Process:
    """One process to supervise.

    - ``tier`` is its place in the start-up order: ``STORE``, ``API`` or ``REST``.
    - ``readyz`` is its health URL.
    - ``namespace`` is its network namespace, or empty for the host's.
    - ``listens`` is an optional ``host:port`` that is bound before the process enters that namespace, and passed to
      it as a socket.
    - ``program`` is an upstream binary that takes the flags. ``module`` is then empty, or prepares for it and runs it.
    """

    name: str
    module: str
    flags: tuple[str, ...]
    tier: int
    readyz: str
    namespace: str = ""
    listens: str = ""
    program: str = ""

    @property
    def arguments(self) -> list[str]:
        return [self.program, *self.flags] if self.program else list(self.flags)

    @property
    def command(self) -> list[str]:
        return [sys.executable, "-m", self.module, *self.arguments] if self.module else self.arguments


@dataclass(frozen=True)
class Request:
    """A certificate to issue.

    ``name`` is its path in the pki directory, without suffix. ``sans`` are DNS names and IP addresses.
    """

    name: str
    common_name: str
    organizations: tuple[str, ...] = ()
    sans: tuple[str, ...] = ()
    server: bool = False
    client: bool = False
    authority: str = "ca"


@dataclass(frozen=True)
class Identity:
    """A kubeconfig to write.

    - ``file`` is its name in the cluster's ``kubeconfigs`` directory.
    - ``user`` and ``certificate`` name the user and the client certificate.
    - ``server`` is the API server's URL.
    - ``embedded`` says that it holds the client certificate and its key, and not only their paths.
    """

    file: str
    user: str
    certificate: str
    server: str
    embedded: bool = True


@dataclass
class Plan:
    """Everything to run and to write for one cluster. The ``on_demand`` processes start when first needed."""

    processes: list[Process] = field(default_factory=list)
    certificates: list[Request] = field(default_factory=list)
    identities: list[Identity] = field(default_factory=list)
    on_demand: list[Process] = field(default_factory=list)


#: The health URL of each component that has a network of its own, and so the standard port.
STANDARD_READYZ = {
    "etcd": "http://127.0.0.1:2381/readyz",
    "apiserver": "https://127.0.0.1:6443/readyz",
    "scheduler": "https://127.0.0.1:10259/readyz",
    "controllers": "https://127.0.0.1:10257/readyz",
    "kubelet": "https://127.0.0.1:10250/readyz",
    "proxy": "http://127.0.0.1:10256/readyz",
    "ingress": "http://127.0.0.1:10254/readyz",
    "cloud": "http://127.0.0.1:10258/readyz",
    "registry": "http://127.0.0.1:5000/v2/",
}
