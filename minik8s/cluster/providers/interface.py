"""What an operation may ask of the provider that runs a cluster: its life cycle, and the parts that it has.

Components have the plan's names everywhere: ``etcd-0``, ``apiserver-0``, ``kubelet-node-1``. The caller passes only
names that the cluster has. A provider records nothing, but asks the kernel or the engine at each call. Methods block
until they have had their effect, and raise ClusterError with what the user can do.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, ExitStack
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple, Protocol

from minik8s.cluster import ClusterError
from minik8s.cluster.planning.options import UpOptions
from minik8s.cluster.planning.parts import Plan
from minik8s.cluster.progress import Progress
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec

if TYPE_CHECKING:
    from minik8s.cluster.deadline import Deadline
    from minik8s.cluster.host.findings import Finding
    from minik8s.cluster.host.incluster import InCluster
    from minik8s.cluster.providers.orchestration import Edits
    from minik8s.cluster.providers.usage import Usage
    from minik8s.kubeclient import Client


RUNNING = "running"
PAUSED = "paused"
DOWN = "down"
#: As a limit in seconds, this leaves each pod its own terminationGracePeriodSeconds. JSON has no infinity.
WHOLE_GRACE_PERIOD = float(1 << 31)


class StopInterrupted(KeyboardInterrupt):
    """Ctrl-C ended the wait for the pods. The cluster has stopped even so."""


@dataclass
class Row:
    """One process in the output of ``mk8s status``.

    - ``health`` is ``ok``, or a description of the failure.
    - ``memory`` is the proportional set size (PSS), in bytes.
    - ``age`` is the time since it started, in seconds.
    - ``upstream`` is the upstream binary that it runs, if any.
    """

    name: str
    pid: int
    address: str
    health: str
    memory: int
    restarts: int
    age: float
    last_exit: str = ""
    upstream: str = ""


class Member(NamedTuple):
    """A store member: the name that its peers know, its URLs, and its data directory."""

    name: str
    client_url: str
    peer_url: str
    directory: Path


@dataclass
class Startup:
    """The state that the steps of one ``up`` share."""

    options: UpOptions
    home: Home
    progress: Progress
    #: The desired spec.
    spec: Spec
    #: The spec so far; None for a new cluster.
    stored: Spec | None
    #: Why nodes cannot have network namespaces; empty if they can.
    netns_error: str
    #: For a provider that waits for the components itself to call meanwhile. Raises ClusterError to end the wait.
    check_progress: Callable[[], None] = field(default=lambda: None, kw_only=True)

    # Filled in by the provider:
    running_components: set[str] = field(default_factory=set)
    #: The processes that are still to be waited for.
    plan: Plan = field(default_factory=Plan)
    #: Whether components were started, so that their logs may explain a failure.
    launched: bool = False
    changed: bool = True
    #: The host checks that failed, by name.
    findings: dict[str, Finding] = field(default_factory=dict)


class Action(NamedTuple):
    """A step of a start, which ``up`` runs as a phase. ``description`` follows the word "would" in a dry run.

    ``abort`` frees what the action holds for later ones. It is called if this action or anything after it fails.
    """

    name: str
    description: str
    run: Callable[[], object]
    abort: Callable[[], object] | None = None


class Launch(NamedTuple):
    """The actions of one start, in order. Each does only what is missing, so that they can be repeated."""

    #: These give the cluster its addresses, and store its spec.
    prepare: Sequence[Action]
    #: These start the components. Until then, a stopped store's data may still be changed.
    start: Sequence[Action]


class Foreground(Protocol):
    """A component on our standard streams, which starts at the first :meth:`restart`, with ``command``."""

    command: list[str]

    def restart(self) -> None:
        """End the component if it runs, and start it from the present source."""

    def poll(self) -> str:
        """Describe the component's exit, once, or return "". Raises ClusterError if the cluster has taken it back."""


class Handle(ABC):
    """Names a cluster, and says how to reach it."""

    home: Home

    @property
    @abstractmethod
    def spec(self) -> Spec: ...

    @property
    def kubeconfig(self) -> Path:
        """The administrator's kubeconfig that works in this process."""
        return self.home.own_kubeconfig

    @property
    def user_kubeconfig(self) -> Path:
        """The kubeconfig that is meant for the user's tools."""
        return self.home.kubeconfig

    @property
    def cluster_flag(self) -> str:
        """The end of an advised kubectl command, which keeps that from going wherever KUBECONFIG points."""
        return f" --cluster-name {self.home.name}"

    @property
    def start_command(self) -> str:
        return f"mk8s up --name {self.home.name}"

    @property
    def stop_command(self) -> str:
        return f"mk8s down --name {self.home.name}"

    @property
    def restart_command(self) -> str:
        """What stops the cluster, and starts it with this version."""
        return f"{self.stop_command}, then {self.start_command}"

    @property
    def shares_host_network(self) -> bool:
        """Whether the nodes and their pods lack networks of their own."""
        return False

    @abstractmethod
    def is_running(self) -> bool:
        """Return whether any process of the cluster is alive."""

    @abstractmethod
    def running_releases(self) -> list[str]:
        """Return the releases of minik8s that the running components are of, the oldest first."""

    @abstractmethod
    def size_on_disk(self) -> int:
        """Return the bytes that a purge would free. The cluster need not run."""

    def require_running(self) -> None:
        if not self.is_running():
            raise ClusterError(f"cluster {self.home.name} is not running; start it with: {self.start_command}")

    def in_network[T](self, work: Callable[[], T]) -> T:
        """Run ``work`` where the components' addresses can be reached. That may be in a fork."""
        return work()


class Lifecycle(Handle):
    """Starts, upgrades and stops the cluster. The caller holds its lock."""

    def complete_spec(self) -> None:
        """Fill in the parts of a desired spec that depend on this machine. Call before :meth:`preflight`."""

    @abstractmethod
    def preflight(self, startup: Startup) -> None:
        """Raise ClusterError if this machine cannot run the cluster. Change nothing."""

    @abstractmethod
    def launch(self, startup: Startup, *, is_running: bool) -> Launch:
        """Return the actions that start the missing components, and run none."""

    async def install_addons(self, client: Client, progress: Progress) -> None:
        """Create the objects of the components that run in pods, if any. Called once the API server answers."""

    async def await_addons(
        self, client: Client, began: float, alive: set[str], deadline: Deadline, progress: Progress
    ) -> None:
        """Wait for those pods. Each must have started since ``began``, unless its kubelet is in ``alive``."""

    def outliving(self, command: str) -> str:
        """Return how to run a command of ``mk8s`` for this cluster so that it outlives the cluster's stop."""
        return f"{command} --name {self.home.name}"

    def require_restartable(self, command: str) -> None:
        """Raise ClusterError unless this process, which runs ``command``, can stop the cluster and start it again."""

    def start_containers(self) -> None:
        """Start the stopped containers as they are, and wait for them. Only for a provider whose data is elsewhere."""

    def distribute_credentials(self) -> None:
        """Copy renewed certificates to the components that cannot read them in ``home``."""

    def edits(self, facts: dict[str, Any], progress: Progress) -> Edits | None:
        """Return the edits of an orchestrator's files; None without one. ``facts`` outlive an interrupted attempt."""
        return None

    def write_flags(self) -> ExitStack:
        """Write the spec's flags into those files. Closing the result takes that back."""
        return ExitStack()

    def install(self, progress: Progress) -> None:
        """Give an orchestrator this version's image and files. Running containers keep theirs."""

    @abstractmethod
    def upgrade(self, progress: Progress, timeout: float) -> None:
        """Replace each component with this version's, one at a time. Each has ``timeout`` seconds to become healthy."""

    @abstractmethod
    def shut_down(self, progress: Progress, grace_period: float | None, *, purge: bool) -> bool:
        """Stop the pods and components, and return whether any was running. Keep the files in ``home``.

        Without a ``grace_period``, the kubelets need not be told. ``purge`` also frees what the cluster has elsewhere.
        Raises StopInterrupted.
        """


class Components(ABC):
    """Observes the components, and takes some out of service for a while."""

    @abstractmethod
    def states(self) -> dict[str, str]:
        """Return each component's state: ``RUNNING``, ``PAUSED`` or ``DOWN``. It is quick, and probes nothing."""

    def start_counts(self) -> dict[str, int]:
        """Return a count that grows with each restart, for each component that no supervisor runs, in start order."""
        return {}

    @abstractmethod
    async def health(self, silent: dict[str, str], problems: list[str]) -> list[Row]:
        """Probe the components, and append the provider's faults to ``problems``. Call in the cluster's network.

        ``silent`` has the health of those that cannot answer, which are not probed.
        """

    @abstractmethod
    def stopped(self, components: list[str]) -> AbstractContextManager[bool]:
        """Keep components stopped during a block, which gets whether the cluster runs. If so, start them after it."""

    @abstractmethod
    def foreground(self, component: str, debug_port: int) -> AbstractContextManager[Foreground]:
        """Lend us a component during a block. No pause may kill it. debugpy listens on ``debug_port``, unless 0."""


class Nodes(ABC):
    """Enters and removes nodes. :meth:`Lifecycle.launch` adds them."""

    @abstractmethod
    def require_resizable(self) -> None:
        """Raise ClusterError unless the cluster runs, and its nodes are managed from here."""

    def require_joinable(self) -> None:
        """Raise ClusterError unless other machines can join the cluster now."""
        self.require_resizable()

    @abstractmethod
    def require_removable(self, node: str) -> None:
        """Raise ClusterError if the cluster cannot do without a node."""

    @abstractmethod
    def remove_node(self, node: str) -> None:
        """Remove a drained node's components, pods, network, files and credentials."""

    @abstractmethod
    def copy_to_node(self, source: str, node: str, destination: str) -> int:
        """Copy a path of this machine to the absolute path where a node's hostPath volumes find it, as ``docker cp``.

        Return an exit code, or become the program that copies.
        """

    @abstractmethod
    def network(self, node: str) -> InCluster:
        """Return the configuration of a program on a node, as yet without credentials. This does not call the API."""

    @abstractmethod
    def namespaces(self, node: str) -> dict[str, str]:
        """Return the namespaces, by kind, in which a program has a node's network and this machine's files. There are
        none if the node is a container.
        """

    @abstractmethod
    def enter(self, node: str, command: list[str], config: InCluster) -> int:
        """Run a command, by default a shell, on a node with our streams. Return its exit code, or become it."""


class Faults(ABC):
    """Injects faults into components and nodes."""

    @abstractmethod
    def signal(self, component: str, number: int) -> int:
        """Signal a component, and return its pid. If it exits, its :meth:`restarter` starts it."""

    @abstractmethod
    def restarter(self, component: str) -> str:
        """Name what restarts a component, such as ``the supervisor``."""

    @abstractmethod
    def reboot(self, node: str) -> None:
        """Kill a node's components and containers, and have the former restarted."""

    @abstractmethod
    def set_connected(self, node: str, *, connected: bool) -> bool:
        """Connect a node and its pods to the cluster's network, or cut them off. Return whether that changed it."""

    @abstractmethod
    def partitioned(self) -> list[str]:
        """List the nodes that are cut off."""


class Logs(ABC):
    """Reads the components' logs."""

    @abstractmethod
    def logged(self) -> list[str]:
        """List the components that have a log, running or not."""

    @abstractmethod
    def log(self, component: str, *, tail: int = -1, follow: bool = False) -> Iterator[bytes]:
        """Yield a log, or its last ``tail`` lines unless that is -1. With ``follow``, go on as it grows."""


class Data(ABC):
    """Reaches the store and the keys, which may be in a container's volumes."""

    @property
    def is_beside_data(self) -> bool:
        """Whether the cluster's data are files in ``home`` for this process."""
        return True

    def run_beside_data(self, arguments: list[str], *, output: Path | None = None) -> int | None:
        """Run ``mk8s ARGUMENTS`` beside the data, and return its exit code.

        Return None, and run nothing, if this process is there. ``output`` is a file for the command to create.
        """
        return None

    def take_file(self, path: Path, target: Path) -> bool:
        """Move a file of ``home`` from beside the data to ``target``. Return whether there was one to fetch."""
        return False

    @abstractmethod
    def make_room(self) -> None:
        """Delete the members' ballast if their disk is too full for :meth:`run_beside_data`."""

    def usage_elsewhere(self) -> Usage | None:
        """Measure the cluster's data if they are not in ``home``. This needs no free byte."""
        return None

    @abstractmethod
    def members(self) -> dict[str, Member]:
        """Return the store's members by component; none for an external etcd. They are valid only beside the data."""


class Advice(ABC):
    """Explains what the cluster lacks, and where the user repairs it."""

    @property
    def limitations(self) -> str:
        """What this cluster lacks on this host; empty if nothing."""
        return ""

    @property
    @abstractmethod
    def data_place(self) -> str:
        """Where a stopped cluster's data and logs are, as the end of a sentence."""

    def repair_advice(self) -> str:
        """Return the lines that end the error of a failed resume, if the cluster must run on to be repaired."""
        return ""

    @abstractmethod
    def editable_flags(self, component: str) -> list[str]:
        """Return the arguments that the user may have given a component, in the place of :meth:`flag_advice`."""

    @abstractmethod
    def flag_advice(self, component: str) -> str:
        """Say where the user corrects a component's flags."""

    @abstractmethod
    def network_overlaps(self) -> list[str]:
        """Describe the cluster's ranges that hide a network of this machine. Call in the machine's network."""

    @abstractmethod
    def disk_problem(self) -> str:
        """Return a sentence that names the disk and the remedy if the cluster's data have no room, else ""."""


class Diagnosis(Handle):
    """A cluster with the parts that it takes to find out why it does not work."""

    components: Components
    logs: Logs
    data: Data
    advice: Advice


class Provider(Lifecycle, Diagnosis):
    """Runs one cluster, and has all of the parts above."""

    nodes: Nodes
    faults: Faults

    def has_image(self, name: str) -> bool:
        """Return whether the provider's own Docker engine, if it has one, has an image."""
        return False
