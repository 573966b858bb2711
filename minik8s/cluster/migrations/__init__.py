"""Converts what earlier releases have stored of a cluster. ``up`` and ``upgrade`` run :data:`MIGRATIONS`.

A cluster's directory has no format number, since a user may go back to an earlier release at any time. Each migration
finds out from the data whether it has work to do, and can be repeated after a crash.

A component converts its own data, in its ``migrations.py``. Code that reads an old form in place, without converting
it, has the comment ``# stored by <= 0.N.0``.
"""

import enum
from collections.abc import Callable
from dataclasses import dataclass

from minik8s.cluster.migrations import bootunit, layers, location, noderoutes
from minik8s.cluster.progress import Progress
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec


class Stage(enum.Enum):
    """The point of a start at which a migration runs. An upgrade runs all stages once the components are replaced."""

    #: First of all, outside the cluster's user namespace and without its lock. A failure does not end the start.
    BOOT = enum.auto()
    #: Before the processes start, in the user namespace. The directory has been claimed if it was copied or moved.
    FILES = enum.auto()
    #: Once the cluster is usable.
    OBJECTS = enum.auto()


@dataclass(frozen=True)
class Migration:
    """``release`` is the last one whose data needs it. ``description`` follows the word "would" in a dry run.

    Both functions get the stored spec, which is None for a new cluster. Every start calls ``is_needed``: keep it cheap.
    """

    release: str
    stage: Stage
    name: str
    description: str
    is_needed: Callable[[Home, Spec | None], bool]
    run: Callable[[Home, Spec | None, Progress], None]


#: Oldest first, which is the order in which those of one stage run.
MIGRATIONS = (
    Migration(
        "0.1.0",
        Stage.FILES,
        "location",
        "find out whether the cluster's directory was copied or moved",
        location.is_needed,
        location.run,
    ),
    Migration(
        "0.2.0",
        Stage.OBJECTS,
        "node-routes",
        "delete the binding that lets kubelets read all Nodes, if it exists",
        noderoutes.is_needed,
        noderoutes.run,
    ),
    Migration(
        "0.3.0",
        Stage.BOOT,
        "boot-unit",
        "make the boot unit try again if the start fails",
        bootunit.is_needed,
        bootunit.run,
    ),
    Migration(
        "0.5.0",
        Stage.FILES,
        "layers",
        "check the pulled layers, and move them to the data directory",
        layers.is_needed,
        layers.run,
    ),
)


def pending(stage: Stage, home: Home, stored: Spec | None) -> list[Migration]:
    """Return the migrations of a stage that have work to do."""
    return [each for each in MIGRATIONS if each.stage is stage and each.is_needed(home, stored)]
