"""The flags of a process of hollow nodes."""

from collections.abc import Sequence
from dataclasses import dataclass

from minik8s.api import hollow
from minik8s.api.hollowbehavior import Behavior, Usage, parse_crash_rate, parse_start_time, parse_usage
from minik8s.apimachinery import quantity
from minik8s.componentbase.flags import flag, parse
from minik8s.componentbase.options import Connecting, Logging


@dataclass(frozen=True, kw_only=True)
class Options(Connecting, Logging):
    """Which hollow nodes to run, what they report, and how their containers behave by default."""

    nodes: int = flag(1, "number of nodes to run")
    first_node: int = flag(1, "number of the first node; nodes are named hollow-NUMBER")
    zones: int = flag(3, "number of zones, zone-1 and up, over which the nodes are spread")
    taint: bool = flag(True, f"keep pods off the nodes unless they tolerate {hollow.LABEL}")
    dual_stack: bool = flag(False, "give nodes and pods IPv6 addresses too")
    cpu: int = flag(32, "CPUs that each node reports")
    memory: int = flag("128Gi", "memory that each node reports", read=quantity.value)
    max_pods: int = flag(110, "maximum number of pods on each node")
    start_time: float = flag("0s", "how long a container takes to start", read=parse_start_time)
    crash_rate: float = flag("0", "crashes per container and hour", read=parse_crash_rate)
    probe_delays: bool = flag(True, "let a probe succeed only after its initialDelaySeconds and successThreshold")
    cpu_usage: Usage = flag("10m", "CPU that a container uses: 250m, or 80% of its request", read=parse_usage)
    memory_usage: Usage = flag("32Mi", "memory that a container uses: 64Mi, or 80% of its request", read=parse_usage)
    node_lease_duration_seconds: int = flag(40, "duration of each node's Lease, which is renewed four times in it")
    event_qps: float = flag(5.0, "events per second for all nodes together, after a burst; 0 means no limit")
    port: int = flag(0, "loopback port for health checks, logs and metrics; 0 serves nothing")
    tls_cert_file: str = flag("", "certificate of the server")
    tls_private_key_file: str = flag("", "private key of the server")
    client_ca_file: str = flag("", "CA bundle that verifies client certificates")

    def __post_init__(self) -> None:
        if self.nodes < 1 or self.first_node < 1 or self.numbers[-1] > hollow.MAX_NODES:
            raise ValueError(f"--nodes and --first-node must give node numbers from 1 to {hollow.MAX_NODES}")
        if min(self.zones, self.cpu, self.memory, self.node_lease_duration_seconds) < 1 or not self.event_qps >= 0:
            raise ValueError("--event-qps must be at least 0, and the other numbers at least 1")
        if not 1 <= self.max_pods <= hollow.MAX_PODS:
            raise ValueError(f"--max-pods must be from 1 to {hollow.MAX_PODS}")

    @property
    def numbers(self) -> range:
        """The numbers of this process's nodes."""
        return range(self.first_node, self.first_node + self.nodes)

    @property
    def behavior(self) -> Behavior:
        """The behavior of containers whose pod sets none."""
        return Behavior(
            start_time=self.start_time,
            crash_rate=self.crash_rate,
            cpu_usage=self.cpu_usage,
            memory_usage=self.memory_usage,
        )


def read(argv: Sequence[str] | None = None) -> Options:
    """Parse the command line. Exits with status 2 on bad input."""
    return parse(Options, argv, "hollow-kubelet", "Runs many nodes whose containers only pretend to run.")
