"""The whole cluster in one process, in virtual time. It has no upstream counterpart; FoundationDB is tested this way.

Store, API server, scheduler, controllers and hollow kubelets run unmodified on one event loop. Only their clock,
network, randomness and disk are supplied from here, so a seed decides a whole run. No component imports this package.

``docs/user/simulation.md`` is the user guide. The public names are :class:`SimulatedCluster` and :class:`Violation`.
Read the code in this order:

- :mod:`.loop`, :mod:`.network`, :mod:`.process`, :mod:`.disk`: the machine
- :mod:`.supervisor`, :mod:`.components`: how each component is started on it
- :mod:`.history`, :mod:`.traffic`, :mod:`.invariants`: what is observed and checked
- :mod:`.faults`: what the seed does to the cluster
- :mod:`.simulation`: all of that, put together
- :mod:`.scenarios`, :mod:`.cluster`, :mod:`.plugin`: scenario files, and tests

:mod:`.raft` stands apart: it simulates only Raft's state machine, which takes milliseconds for a seed.
"""

import importlib
from typing import TYPE_CHECKING, Any

from minik8s import require_python_3_14

if TYPE_CHECKING:
    from minik8s.simulation.cluster import SimulatedCluster
    from minik8s.simulation.errors import Violation

_MODULES = {"SimulatedCluster": "cluster", "Violation": "errors"}


def __getattr__(name: str) -> Any:
    """Import the public names lazily, because pytest imports this package in every run."""
    if name not in _MODULES:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    if name == "SimulatedCluster":
        require_python_3_14("the simulation")
    return getattr(importlib.import_module(f"{__name__}.{_MODULES[name]}"), name)


__all__ = ["SimulatedCluster", "Violation"]
