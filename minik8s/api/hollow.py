"""The labels, annotations and names of hollow nodes. Upstream's kubemark has hollow nodes, but no such names."""

#: The label of every hollow node, with the value ``true``. It is also the key of their NoSchedule taint.
LABEL = "minik8s.io/hollow"
#: The prefix of the pod annotations that set how a pod behaves on a hollow node.
PREFIX = "hollow.minik8s.io/"
#: A Node annotation: while it is ``true``, the hollow node sends nothing, as if it had lost its network.
FAILED = f"{PREFIX}failed"
#: The prefix of every hollow node's IP address. Nothing listens there: the node's kubelet port is on 127.0.0.1.
NODE_ADDRESSES = "241.0."
#: The header by which the API server tells a hollow kubelet which of its nodes a request is for.
NODE_HEADER = "X-Hollow-Node"
#: The highest node number that the address plan has room for.
MAX_NODES = 65_535
#: The pod capacity of a hollow node, whose pod network is a /24.
MAX_PODS = 250


def node_name(number: int) -> str:
    """Return the name of a hollow node. Numbers start at 1."""
    return f"hollow-{number}"
