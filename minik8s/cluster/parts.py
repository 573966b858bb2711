"""The data types of a cluster's plan: processes, certificate requests and kubeconfig identities."""

import sys
from dataclasses import dataclass, field

#: Start-up tiers. Processes stop in reverse order, so each can still reach its dependencies while shutting down.
STORE, API, REST = 0, 1, 2


@dataclass(frozen=True)
class Process:
    """One process to supervise.

    ``namespace`` is its network namespace (empty for the host's) and ``readyz`` its health URL. ``listens`` is a
    host address on which it gets a listening socket although it runs in another namespace.
    """

    name: str
    module: str
    flags: tuple[str, ...]
    tier: int
    readyz: str
    namespace: str = ""
    listens: str = ""

    @property
    def command(self) -> list[str]:
        return [sys.executable, "-m", self.module, *self.flags]


@dataclass(frozen=True)
class Request:
    """A certificate to issue. ``name`` is its path in the pki directory without suffix; ``sans`` are DNS names and IP
    addresses.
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
    """A kubeconfig to write: file name, the certificate it holds and the server it names."""

    file: str
    user: str
    certificate: str
    server: str


@dataclass
class Plan:
    processes: list[Process] = field(default_factory=list)
    certificates: list[Request] = field(default_factory=list)
    identities: list[Identity] = field(default_factory=list)
    on_demand: list[Process] = field(default_factory=list)
