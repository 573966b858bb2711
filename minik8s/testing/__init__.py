"""A cluster for your tests: a pytest plugin, and :class:`Cluster` for other test runners.

    def test_my_operator(cluster, namespace):
        cluster.apply("deploy/")
        cluster.wait_for("deployment/web", "Available")

``docs/user/testing.md`` is the user guide. Read the code in this order:

- :mod:`testing.plugin`: the fixtures, marker and option. Every pytest run loads it, so it imports little.
- :mod:`testing.environment`: keeps the run away from the developer's own clusters
- :mod:`testing.cluster`: the class behind the ``cluster`` fixture
- :mod:`testing.backend`: has ``mk8s`` start and operate the cluster, through :mod:`minik8s.testserver`
- :mod:`testing.objects`: applies, reads and waits for objects
- :mod:`testing.program`: a program under test, which runs as in ``mk8s node shell``
- :mod:`testing.report`: the cluster diagnostics attached to a failed test
- :mod:`testing.faults`: ``cluster.faults``, which explores crashes with :mod:`testserver.crashpoints`
- :mod:`testing.faultrun`: what ``--mk8s-faults`` does around each test
- :mod:`testing.clients`: preconfigured third-party clients
"""

import importlib
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from minik8s.testing.clock import Clock
    from minik8s.testing.cluster import Cluster, ExternalClusterError, KubectlError
    from minik8s.testing.faults import FaultRule, Faults
    from minik8s.testing.objects import NotInTime
    from minik8s.testing.program import Program

__all__ = ["Clock", "Cluster", "ExternalClusterError", "FaultRule", "Faults", "KubectlError", "NotInTime", "Program"]
#: The modules of the names that are not in :mod:`.cluster`.
_MODULES = {"Clock": "clock", "FaultRule": "faults", "Faults": "faults", "NotInTime": "objects", "Program": "program"}


def __getattr__(name: str) -> Any:
    """Import a name on first use, because pytest imports this package even in runs that use no cluster."""
    if name not in __all__:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    return getattr(importlib.import_module(f"{__name__}.{_MODULES.get(name, 'cluster')}"), name)
