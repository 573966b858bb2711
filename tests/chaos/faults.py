"""The faults. Each is a context manager that breaks one host and repairs it on exit; a seed chooses from ``ALL``."""

import contextlib
import os
import random
import signal
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager

from minik8s.componentbase import clock
from tests.chaos.machines import NAMES, ChaosHost
from tests.cluster.machines.lan import Lan
from tests.host import commands
from tests.security.wires import run

#: Yields a description of the fault.
Fault = Callable[[Lan, ChaosHost, random.Random], AbstractContextManager[str]]


@contextlib.contextmanager
def killed(_lan: Lan, machine: ChaosHost, chance: random.Random) -> Iterator[str]:
    """Kill one random process with SIGKILL; its supervisor must restart it."""
    name = chance.choice(machine.home.processes_recorded())
    machine.record(name).kill(signal.SIGKILL)
    yield f"kill -9 of {name}"


@contextlib.contextmanager
def orphaned(_lan: Lan, machine: ChaosHost, chance: random.Random) -> Iterator[str]:
    """Kill one container's shim, or the spawner that starts all of them."""
    home = f"{machine.home.path}/nodes/"
    pid = chance.choice(
        [pid for pid, command in sorted(commands().items()) if "spawner" in command and home in command]
    )
    os.kill(pid, signal.SIGKILL)
    yield f"kill -9 of a container's shim or their spawner, pid {pid}"


@contextlib.contextmanager
def cut_off(lan: Lan, machine: ChaosHost, _chance: random.Random) -> Iterator[str]:
    cable = ("ip", "-n", lan.namespace("switch"), "link", "set", f"port{NAMES.index(machine.name)}")
    run(*cable, "down")
    try:
        yield "the cable is cut"
    finally:
        run(*cable, "up")


@contextlib.contextmanager
def paused(_lan: Lan, machine: ChaosHost, _chance: random.Random) -> Iterator[str]:
    """Freeze all of a host's cluster processes, as in a virtual machine migration."""
    stopped = [machine.record(name) for name in ("guard", "supervisor", *machine.home.processes_recorded())]
    for record in stopped:
        record.kill(signal.SIGSTOP)
    try:
        yield "every process is paused"
    finally:
        for record in stopped:
            record.kill(signal.SIGCONT)


@contextlib.contextmanager
def full(_lan: Lan, machine: ChaosHost, _chance: random.Random) -> Iterator[str]:
    """Fill a host's disk. Only the last host has its own."""
    filler = machine.parent / "filler"
    room = os.statvfs(machine.parent)
    with open(filler, "wb") as file:
        os.posix_fallocate(file.fileno(), 0, room.f_bavail * room.f_frsize)
    try:
        yield "the disk is full"
    finally:
        filler.unlink()


@contextlib.contextmanager
def set_wrong(_lan: Lan, machine: ChaosHost, chance: random.Random) -> Iterator[str]:
    """Jump a host's wall clock forwards or backwards; monotonic timers are unaffected."""
    seconds = chance.uniform(-600, 600)
    _set(machine, seconds)
    try:
        yield f"the clock jumps by {seconds:.0f} s"
    finally:
        _set(machine, 0)


def _set(machine: ChaosHost, seconds: float) -> None:
    clock.move(machine.clock, seconds)
    for name in machine.home.processes_recorded():
        machine.record(name).kill(clock.MOVED)


ALL: tuple[Fault, ...] = (killed, orphaned, cut_off, paused, full, set_wrong)
