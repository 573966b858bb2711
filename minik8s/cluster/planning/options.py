"""The options of ``mk8s up``."""

from dataclasses import dataclass, field
from pathlib import Path

from minik8s.cluster.state.config import ClusterConfig


@dataclass(frozen=True)
class UpOptions:
    """The options of ``mk8s up``. None keeps an existing cluster's value, or takes the default.

    - ``config`` overrides the stored settings one by one.
    - ``parent`` is the home of a temporary cluster (:mod:`lifecycle.temporary`), which avoids the standard ports.
    - ``adopt_running`` adopts running processes of another version, even if their flags differ.
    - ``upstream`` changes the setting of that name entry by entry; an empty path selects our component again.
    - ``kubernetes_version`` adds the control plane of that upstream release to ``upstream``.
    - ``layout`` is ``kubeadm`` for nodes with their own files and a control plane in static pods.
    - ``system_pods`` says which of kind's system pods a new cluster gets if it can: ``all``, ``addons`` or ``none``.
    - ``service_cidr`` is the Services' range, or one of each IP family, comma-separated.
    - ``provider`` is ``supervisor`` or ``compose``.
    - ``timeout`` is in seconds; None waits as long as there is progress.
    - ``dry_run`` only runs the checks, and lists the phases.
    """

    name: str = "default"
    nodes: int | None = None
    etcd: int | None = None
    apiservers: int | None = None
    runtime: str | None = None
    api_port: int | None = None
    timeout: float | None = None
    config: ClusterConfig = field(default_factory=ClusterConfig)
    parent: Path | None = None
    endpoint: str | None = None
    adopt_running: bool = False
    hollow_nodes: int | None = None
    upstream: dict[str, str] = field(default_factory=dict)
    layout: str | None = None
    subnet: str | None = None
    provider: str | None = None
    kubernetes_version: str | None = None
    system_pods: str = "none"
    service_cidr: str | None = None
    dry_run: bool = False
    registry_port: int | None = None
