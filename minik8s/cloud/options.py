"""The flags of the cloud-controller-manager, with upstream's names where it has them."""

from collections.abc import Sequence
from dataclasses import dataclass

from minik8s.componentbase.flags import flag, parse, several
from minik8s.componentbase.options import SECURE_PORT, Connecting, LeaderElection, Logging, Serving


@dataclass(frozen=True, kw_only=True)
class Options(Connecting, LeaderElection, Serving, Logging):
    cloud_provider: str = flag(
        "local", "the cloud provider: local, or docker in a container of Compose", choices=("local", "docker")
    )
    leader_elect_resource_name: str = flag("cloud-controller-manager", "name of the leader election Lease")
    secure_port: int = flag(10258, SECURE_PORT)
    load_balancers: bool = flag(True, "serve LoadBalancer Services; false deletes the load balancers made earlier")
    manage_nodes: bool = flag(True, "initialize Nodes, and delete those whose instance is gone")
    load_balancer_pool: str = flag(
        "", "network of the load balancers' addresses; local: one for each IP family", required=True
    )
    proxies_read_annotation: bool = flag(
        True, "local: the nodes' proxies enforce the annotation of source ranges; if not, such Services stay pending"
    )
    needs_node_ports: bool = flag(
        False, "local: a relay leads to the node ports, so Services without them stay pending"
    )
    publish_services: bool = flag(False, "also give LoadBalancer Services the addresses of their nodes' machines")
    reserved_ports: tuple[str, ...] = several("", "ports that --publish-services leaves to the machines")
    cluster_networks: tuple[str, ...] = several("", "CIDRs in which --publish-services accepts no machine's address")
    node_network: str = flag("", "CIDR of the node network; local: empty if nodes share the host's network")
    node_ip: str = flag("", "local: this process's addresses in the node networks; defaults to --bind-address")
    instances: str = flag("", "local: path prefix of the nodes' network namespaces")


def read(argv: Sequence[str] | None = None) -> Options:
    return parse(Options, argv, "cloud", "Provisions load balancers and initializes Nodes through a cloud provider.")
