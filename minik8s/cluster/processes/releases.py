"""Which release of minik8s a cluster's processes run, and whether this one may run beside them.

The supervisor writes its release into the pid file of each process that it starts. So the record also holds for a
supervisor that hangs or is gone, and halfway through an upgrade.
"""

import re
from collections.abc import Iterable

from minik8s.cluster.state import pidfile
from minik8s.cluster.state.home import Home

#: The oldest release from which a running cluster is upgraded.
PREVIOUS = "0.8.0"
#: Stands for the releases whose supervisor recorded none.
_UNRECORDED = "0.7.0 or older"


def is_too_old(release: str) -> bool:
    return _numbers(release) < _numbers(PREVIOUS)


def _numbers(release: str) -> list[int]:
    return [int(number) for number in re.findall(r"\d+", release)[:3]]


def in_order(releases: Iterable[str]) -> list[str]:
    """Return each of the releases once, the oldest first."""
    return sorted(set(releases), key=_numbers)


def running(home: Home) -> list[str]:
    """Return the releases of a supervised cluster's running components."""
    names = set(home.processes_recorded()) - {"supervisor", "guard"}
    records = filter(None, (pidfile.running(home, name) for name in names))
    return in_order(record.release or _UNRECORDED for record in records)
