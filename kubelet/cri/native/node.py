"""The per-node state shared by the native runtime's parts: directory, records, cgroups, network and events."""

import asyncio
import logging
from dataclasses import dataclass, field

from minik8s.kubelet.cri.events import EventHub
from minik8s.kubelet.cri.native.cgroups import Cgroups
from minik8s.kubelet.cri.native.images import RuntimeMode
from minik8s.kubelet.cri.native.places import cgroup_key, cluster_directories, state_directory
from minik8s.kubelet.cri.native.records import Records
from minik8s.kubelet.cri.native.spawning import Spawner
from minik8s.kubelet.criapi import LogLimits
from minik8s.kubelet.network.interface import Network
from minik8s.util.linux.cgroups import Hierarchies

logger = logging.getLogger(__name__)


@dataclass
class NodeState:
    """What the sandbox and container managers of one node share."""

    state_dir: str
    records: Records
    spawner: Spawner
    cgroups: Cgroups
    mode: RuntimeMode
    hide: list[str]  # directories hidden from containers that run the host's programs
    log_limits: LogLimits
    events: EventHub = field(default_factory=EventHub)
    network: Network | None = None  # None if pods share the host's network
    boot_id: str = ""

    @classmethod
    def at(cls, root_dir: str, mode: RuntimeMode, hide: list[str], log_limits: LogLimits) -> NodeState:
        """Return the state of the node whose kubelet has ``root_dir``. No I/O happens until the runtime starts."""
        directory = state_directory(root_dir)
        cgroups = Cgroups(Hierarchies(), cgroup_key(root_dir))
        hidden = [*cluster_directories(root_dir), *hide]
        return cls(directory, Records(directory), Spawner(directory), cgroups, mode, hidden, log_limits)

    def remove_cgroup(self, path: str, attempts: int = 5) -> None:
        """Remove a cgroup, retrying in the background while it is busy."""
        try:
            self.cgroups.remove(path)
        except OSError as error:  # busy: the last process is still exiting
            if attempts:
                asyncio.get_running_loop().call_later(0.05, self.remove_cgroup, path, attempts - 1)
            else:
                logger.warning("cannot remove cgroup %s: %s", path, error.strerror)
