"""The scenarios of ``test_operations`` that create a cluster, or change its nodes and machines.

Each prepares the cluster, and yields the machine on which the command runs with its arguments. Then it checks what
only its operation can get wrong, and takes the node away again.
"""

import contextlib

from tests.e2e.machines import OnLan, join_command, pod_on
from tests.e2e.running import deployment, eventually


def nodes(cluster):
    return {node["metadata"]["name"]: node["spec"] for node in cluster.get("nodes")["items"]}


def remove_second_node(cluster):
    """Assert that it is whole or gone, and remove it."""
    registered = nodes(cluster)
    assert list(registered) == cluster.spec.node_names
    assert not any(spec.get("unschedulable") for spec in registered.values())
    if "node-2" in registered:
        cluster.mk8s("node", "remove", "node-2", "--name", cluster.name)
    assert cluster.spec.node_names == ["node-1"]
    assert not cluster.home.node("node-2").exists()


@contextlib.contextmanager
def serving(cluster, web):
    cluster.apply(web)
    cluster.kubectl("rollout", "status", "deployment/web", timeout=300)
    yield
    assert eventually(lambda: cluster.kubectl("exec", "deployment/web", "--", "echo", "up"), "web runs") == "up\n"
    cluster.kubectl("delete", "deployment/web", "--cascade=foreground")


@contextlib.contextmanager
def add_node(cluster, lan):
    yield cluster, ["node", "add"]
    remove_second_node(cluster)


@contextlib.contextmanager
def remove_node(cluster, lan):
    cluster.mk8s("node", "add", "--name", cluster.name)
    cluster.kubectl("cordon", "node-1")
    with serving(cluster, deployment("web", replicas=1)):
        cluster.kubectl("uncordon", "node-1")
        yield cluster, ["node", "remove", "node-2"]
    remove_second_node(cluster)


@contextlib.contextmanager
def join(cluster, lan, *token_flags):
    cluster.up("--listen", cluster.address)
    second = OnLan(lan, "second", cluster.parent.with_name("second"))
    try:
        yield second, [*join_command(cluster, *token_flags), "--node-name=second"]
        assert "second" in nodes(cluster)
        eventually(second.healthy, "the machine that joined is healthy", 120, interval=1)
    finally:
        second.down("--purge")
    eventually(lambda: "second" not in nodes(cluster), "it has left")


def join_control_plane(cluster, lan):
    return join(cluster, lan, "--control-plane")


@contextlib.contextmanager
def join_again(cluster, lan):
    with join(cluster, lan) as (second, arguments):
        second.mk8s(*arguments, "--name", second.name)
        with serving(cluster, pod_on("second", "web")):
            yield second, arguments


@contextlib.contextmanager
def create(cluster, lan):
    new = OnLan(lan, "second", cluster.parent.with_name("new"))
    try:
        yield new, ["up"]
        new.up()
        new.assert_healthy()
    finally:
        new.down("--purge")


#: Name -> the scenario and its phases. The joins come last, since a token gives the other operations more phases.
SCENARIOS = {
    "node-add": (add_node, "add"),
    "node-remove": (remove_node, "drain,verify-workloads,remove,unregister"),
    "join": (join, "directory,register,start"),
    "join-again": (join_again, "directory,renew,stop,start,verify-workloads"),
    "join-control-plane": (join_control_plane, "directory,register,start"),
    "create": (create, "directory,supervisor,addresses,network,certificates,nodes,processes,wait"),
}
