"""The flags of the cloud-controller-manager, with upstream's names where it has them."""

from collections.abc import Sequence
from dataclasses import dataclass

from minik8s.componentbase.flags import flag, parse
from minik8s.componentbase.options import SECURE_PORT, Connecting, LeaderElection, Logging, Serving


@dataclass(frozen=True, kw_only=True)
class Options(Connecting, LeaderElection, Serving, Logging):
    cloud_provider: str = flag("local", "which cloud it is", choices=("local",))
    leader_elect_resource_name: str = flag("cloud-controller-manager", "name of the Lease")
    secure_port: int = flag(10258, SECURE_PORT)
    load_balancer_pool: str = flag(
        "", "local: network of the addresses of LoadBalancer Services, one for each IP family", required=True
    )
    node_network: str = flag(
        "", "local: network of the nodes, to which we route; empty where they share this machine's"
    )
    node_ip: str = flag("", "local: our own addresses among the nodes; else --bind-address")
    instances: str = flag("", "local: path of the nodes' network namespaces, up to their names")


def read(argv: Sequence[str] | None = None) -> Options:
    return parse(Options, argv, "cloud", "Asks the place where a cluster runs for what the cluster needs of it.")
