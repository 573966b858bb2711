"""A cluster for somebody's tests: a pytest plugin, and :class:`Cluster` for whoever has another runner.

    def test_my_operator(cluster, namespace):
        cluster.apply("deploy/")
        cluster.wait_for("deployment/web", "Available")

``docs/testing.md`` tells users of it. Read in this order:

- :mod:`testing.plugin`: the fixtures, the marker and the option; loaded by every pytest that finds this package, so it imports nothing
- :mod:`testing.cluster`: what the fixture ``cluster`` is
- :mod:`testing.objects`: applying, reading and waiting, over our own client
- :mod:`testing.report`: what a failed test shows of its cluster
- :mod:`testing.clients`: the clients of others, ready to use
"""

from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from minik8s.testing.cluster import Cluster


def __getattr__(name: str) -> Any:
    """Loaded when it is asked for: pytest imports this package in every run, also where nobody wants a cluster."""
    if name != "Cluster":
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    from minik8s.testing.cluster import Cluster

    return Cluster


__all__ = ["Cluster"]
