"""The names of the developer's machine, and its addresses in a rootless cluster, whose pods have no route to it."""

#: Unassigned and never routed (RFC 6890). Traffic to it leaves through the egress relay, as if for the outside.
ROOTLESS_HOST_ADDRESS = "192.0.0.254"
#: The machine's names in a cluster: ours, and those that manifests for other local clusters use.
HOST_NAMES = frozenset(f"host.{tool}.internal" for tool in ("minik8s", "minikube", "k3d", "docker"))
#: The second octets of the networks on the machine's loopback in which clusters have their load balancers.
LOOPBACK_POOL_OCTETS = range(100, 200)


def is_loopback_balancer(host: str) -> bool:
    """Return whether a host is an address in one of those networks."""
    octets = host.split(".")
    is_loopback = len(octets) == 4 and octets[0] == "127" and all(octet.isdecimal() for octet in octets)
    return is_loopback and int(octets[1]) in LOOPBACK_POOL_OCTETS
