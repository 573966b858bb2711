"""Three machines, each a control plane of one cluster and a node. The last one's home is a small disk."""

import contextlib
from collections.abc import Iterator
from pathlib import Path

from minik8s.componentbase import clock
from tests.cluster.machines.lan import Lan
from tests.e2e.machines import OnLan, join_command
from tests.security.wires import run

NAMES = ("first", "second", "third")
#: Room for the store, the images and the logs of one machine.
DISK = "600m"


class ChaosHost(OnLan):
    """A simulated host with its own wall-clock offset, stored in the file ``clock``."""

    def __init__(self, lan: Lan, name: str, parent: Path) -> None:
        super().__init__(lan, name, parent)
        parent.mkdir(exist_ok=True)
        self.clock = parent / "clock"
        clock.make(self.clock)

    @property
    def environment(self) -> dict[str, str]:
        return {**super().environment, clock.VARIABLE: str(self.clock)}


@contextlib.contextmanager
def small_disk(folder: Path) -> Iterator[None]:
    folder.mkdir()
    run("mount", "-t", "tmpfs", "-o", f"size={DISK}", "chaos", str(folder))
    try:
        yield
    finally:
        run("umount", "--lazy", str(folder))


@contextlib.contextmanager
def three(folder: Path) -> Iterator[tuple[Lan, list[ChaosHost]]]:
    """Yield the LAN and three hosts. It does not stop their clusters, because ``down`` is part of the test."""
    with small_disk(folder / NAMES[-1]), Lan(*NAMES) as lan:
        machines = [ChaosHost(lan, name, folder / name) for name in NAMES]
        yield lan, machines


def join(machines: list[ChaosHost]) -> None:
    first, *others = machines
    first.up("--listen", first.address)
    for machine in others:
        command = join_command(first, "--control-plane")
        machine.mk8s(*command, "--name", machine.name, "--node-name", machine.name)
