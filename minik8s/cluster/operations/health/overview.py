"""``mk8s clusters``: each of the user's clusters on this machine, with its state, release and size."""

from dataclasses import dataclass, field

from minik8s.cluster import ClusterError
from minik8s.cluster.operations.podowners import with_pod_owners
from minik8s.cluster.providers import placement
from minik8s.cluster.providers.registry import provider_of
from minik8s.cluster.state import inventory
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.variants import Rootless


@dataclass
class Summary:
    """One cluster. What could not be found out keeps its default, and ``problem`` says why."""

    name: str
    state: str = "unknown"
    #: Those that run, which are several halfway through an upgrade; or else the one that last started the cluster.
    releases: list[str] = field(default_factory=list)
    #: Bytes on disk.
    size: int | None = None
    problem: str = ""


def summaries() -> list[Summary]:
    return [_summary(home) for home in placement.all_homes()]


def _summary(home: Home) -> Summary:
    summary = Summary(home.name)
    try:
        provider = provider_of(home)
        is_running = provider.is_running()
        summary.state = "running" if is_running else "stopped"
        summary.releases = provider.running_releases() if is_running else inventory.last_releases(home)
        is_rootless = isinstance(provider.spec.network, Rootless)
        summary.size = with_pod_owners(home, provider.size_on_disk, is_rootless=is_rootless)
    except (ClusterError, OSError) as error:
        summary.problem = str(error)
    return summary
