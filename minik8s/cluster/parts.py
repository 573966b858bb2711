"""What the plan of a cluster consists of: processes, certificates, and kubeconfigs for who has them."""

import sys
from dataclasses import dataclass, field

#: Order of starting; stopping goes the other way round, so that a component can still say goodbye to what it talks to.
STORE, API, REST = 0, 1, 2


@dataclass(frozen=True)
class Process:
    """``namespace`` is the network namespace it runs in (empty: the host's), ``readyz`` where its health is asked. ``listens``: an address
    of the host on which it is to answer, too, though it runs elsewhere."""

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
    """One certificate: ``name`` is its path in the folder without suffix, ``sans`` are DNS names and addresses."""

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
