"""Selects a cluster's provider, and imports no other."""

from typing import TYPE_CHECKING

from minik8s.cluster import ClusterError
from minik8s.cluster.providers.interface import Member, Provider, Startup
from minik8s.cluster.providers.supervisor.provider import SupervisedProvider
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import Compose, Kubeadm, SharedNetwork

if TYPE_CHECKING:
    from minik8s.cluster.providers.compose.provider import ComposeProvider


def provider_of(home: Home) -> Provider:
    """Return the provider of a cluster, running or not. Raises ClusterError if there is no such cluster."""
    if home.exists():
        return provider_for(home, Spec.load(home))
    if not home.clone:
        raise ClusterError(
            f"there is no cluster {home.name} in {home.path.parent}; make it with: mk8s up --name {home.name}"
        )
    return compose_provider(home, None)


def provider_of_remains(home: Home) -> Provider:
    """Like :func:`provider_of`, also for processes that have lost their ``cluster.json`` but have pid files."""
    if home.exists() or home.clone:
        return provider_of(home)
    return SupervisedProvider(home, Spec(home.name, network=SharedNetwork()))


def spec_of(home: Home) -> Spec | None:
    """Return a cluster's present spec; None if it has lost that, or if there is no such cluster."""
    return require_spec(home) if home.exists() or home.clone else None


def require_spec(home: Home) -> Spec:
    """Return a cluster's present spec. Raises ClusterError if there is no such cluster."""
    return Spec.load(home) if home.exists() else provider_of(home).spec


def provider_to_start(startup: Startup) -> Provider:
    """Return the provider that runs the desired spec of a start. A new cluster is never a clone's."""
    if not (startup.stored and startup.home.clone):
        return provider_for(startup.home, startup.spec)
    provider = compose_provider(startup.home, None)
    provider.spec = startup.spec
    return provider


def provider_for(home: Home, spec: Spec) -> Provider:
    """Return the provider that runs ``spec``, which need not be stored yet."""
    match spec.layout:
        case Compose():
            return compose_provider(home, spec)
        case Kubeadm():
            from minik8s.cluster.providers.kubeadm.provider import KubeadmProvider  # noqa: PLC0415

            return KubeadmProvider(home, spec)
        case _ if spec.config.addon_pods:
            from minik8s.cluster.providers.kubeadm.addonprovider import AddonPodsProvider  # noqa: PLC0415

            return AddonPodsProvider(home, spec)
    return SupervisedProvider(home, spec)


def compose_provider(home: Home, spec: Spec | None) -> ComposeProvider:
    """Return the provider of a Compose cluster; without a ``spec``, of the clone's."""
    from minik8s.cluster.providers.compose.provider import ComposeProvider  # noqa: PLC0415

    return ComposeProvider(home, spec)


def store_members(home: Home) -> dict[str, Member]:
    return provider_of(home).data.members()
