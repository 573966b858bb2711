"""Selects a cluster's provider, and imports no other."""

from typing import TYPE_CHECKING

from minik8s.cluster import ClusterError
from minik8s.cluster.providers._supervised import SupervisedProvider
from minik8s.cluster.providers.interface import Member, Provider
from minik8s.cluster.state import selection
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec

if TYPE_CHECKING:
    from minik8s.cluster.providers.compose._provider import ComposeProvider


def provider_of(home: Home) -> Provider:
    """Return the provider of a cluster, running or not. Raises ClusterError if there is no such cluster."""
    if provider := compose_provider(home):
        return provider
    if not home.exists():
        raise ClusterError(
            f"there is no cluster {home.name} in {home.path.parent}; make it with: mk8s up --name {home.name}"
        )
    return host_provider(home, Spec.load(home))


def store_members(home: Home) -> dict[str, Member]:
    return provider_of(home).members()


def compose_provider(home: Home) -> "ComposeProvider | None":
    """Return the provider of a cluster that Compose runs, for ``mk8s up`` or in a clone; None for any other."""
    if home.exists():
        directory = str(home.path / "compose") if "compose" in Spec.load(home).settings else ""
    else:
        directory = selection.clone() if home.name == selection.COMPOSE else ""
    if not directory:
        return None
    from minik8s.cluster.providers.compose._provider import ComposeProvider

    return ComposeProvider(home, directory)


def host_provider(home: Home, spec: Spec) -> SupervisedProvider:
    """Return the provider that runs ``spec`` on this host. The spec need not be stored yet."""
    if "layout" not in spec.settings:
        return SupervisedProvider(home, spec)
    from minik8s.cluster.providers._kubeadm.provider import KubeadmProvider

    return KubeadmProvider(home, spec)
