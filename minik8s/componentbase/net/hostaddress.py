"""The names of the developer's machine, and its address in a rootless cluster, whose pods have no route to it."""

#: Unassigned and never routed (RFC 6890). Traffic to it leaves through the egress relay, as if for the outside.
ROOTLESS_HOST_ADDRESS = "192.0.0.254"
#: The machine's names in a cluster: ours, and those that manifests for other local clusters use.
HOST_NAMES = frozenset(f"host.{tool}.internal" for tool in ("minik8s", "minikube", "k3d", "docker"))
