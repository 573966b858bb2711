"""What each cluster of a life should hold. Operations change it, and the checks compare the real one with it."""

import copy
from dataclasses import dataclass, field

from minik8s.cluster.state import pidfile
from minik8s.cluster.state.home import Home
from tests.lives.client import client_of

#: The volumes that no backup holds: a hostPath, and the claim on the joined machine.
OUTSIDE = ("host", "remote")


@dataclass
class Objects:
    """What a snapshot holds."""

    #: ``configmaps/NAME`` or ``secrets/NAME`` -> its text.
    texts: dict = field(default_factory=dict)
    #: The bounds of a counter that grows while commands run: its last acknowledged and its last attempted value.
    counter: tuple = (0, 0)


@dataclass
class State:
    """What a backup holds."""

    nodes: list
    #: The cluster file of the last ``up``.
    settings: dict
    objects: Objects = field(default_factory=Objects)
    #: Deployment -> the volumes that it mounts.
    applications: dict = field(default_factory=dict)
    #: Volume -> file -> its description by the pod.
    volumes: dict = field(default_factory=dict)
    snapshots: dict = field(default_factory=dict)
    images: set = field(default_factory=set)
    has_webhook: bool = False
    has_registry: bool = False
    blobs: set = field(default_factory=set)
    #: The API server's range of NodePorts ends here.
    last_node_port: int = 32767

    def copy(self):
        return copy.deepcopy(self)


@dataclass
class Cluster:
    name: str
    machine: object
    state: State
    is_running: bool = False
    #: The second machine is one of its nodes.
    is_joined: bool = False

    @property
    def home(self):
        return Home(self.name, self.machine.clusters)

    @property
    def api(self):
        return client_of(self.home.kubeconfig)

    def processes(self):
        """Return the record of each of its processes that runs."""
        records = {name: pidfile.running(self.home, name) for name in self.home.processes_recorded()}
        return {name: record for name, record in records.items() if record}
