"""Which release of minik8s a cluster's processes run, and whether this one may run beside them.

The supervisor writes its release into the pid file of each process that it starts. So the record also holds for a
supervisor that hangs or is gone, and halfway through an upgrade.
"""

import re
import signal
from collections.abc import Iterable
from pathlib import Path

import orjson

from minik8s.cluster.state import pidfile
from minik8s.cluster.state.home import Home
from minik8s.util.host import system

#: The oldest release from which a running cluster is upgraded.
PREVIOUS = "0.7.0"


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
    records = list(filter(None, (pidfile.running(home, name) for name in names)))
    unrecorded = "0.6.0 or older" if runs_too_old(home) else "0.7.0"  # stored by <= 0.7.0
    return in_order(record.release or unrecorded for record in records)


def runs_too_old(home: Home) -> bool:
    """Return whether any running process of a supervised cluster is of a release before :data:`PREVIOUS`."""
    records = filter(None, (pidfile.running(home, name) for name in home.processes_recorded()))
    return any(is_too_old(record.release) if record.release else _predates_0_7(home, record) for record in records)


def _predates_0_7(home: Home, record: pidfile.Record) -> bool:
    """Tell 0.7.0 from earlier releases, which all recorded nothing.

    From 0.7.0 on, a component handles SIGALRM for its watchdog, and does so before it handles SIGTERM. One that handles
    neither is still starting. Without ``/proc`` only ``cluster.json`` tells, which an ``up`` of 0.7.0 may have saved.
    """
    if not system.LINUX:
        return home.spec_file.exists() and "nftables" not in orjson.loads(home.spec_file.read_bytes())
    is_our_component = record.command[1:2] == ["-m"]
    handled = _handled_signals(record.pid) if is_our_component else set()
    return signal.SIGTERM in handled and signal.SIGALRM not in handled


def _handled_signals(pid: int) -> set[int]:
    try:
        found = re.search(rb"^SigCgt:\s*(\w+)", Path(f"/proc/{pid}/status").read_bytes(), re.MULTILINE)
    except FileNotFoundError, ProcessLookupError:
        return set()
    mask = int(found[1], 16) if found else 0
    return {number for number in signal.Signals if mask >> (number - 1) & 1}
