"""Adds the federation add-on to the processes of a cluster that is a hub.

The first ``mk8s federation join`` creates the file ``Home.path / MARKER``. A cluster without it has no process,
certificate or watch for federation. On a cluster of several machines, the other control planes' host agents create
that file too.
"""

from minik8s.cluster.planning.parts import REST, Identity, Plan, Process, Request
from minik8s.cluster.planning.plan import flags_of
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import Joined

MARKER = "federation"
USER = "minik8s:federation"
_HEALTH_PORT = 10261


def add_to_plan(plan: Plan, spec: Spec, home: Home) -> None:
    """Add the add-on and its credentials to ``plan`` if the cluster is a hub.

    It runs in the machine's network, also without root, because that is where the members' addresses are valid.
    A joined control plane runs it only while it holds the gateway.
    """
    if not (home.path / MARKER).exists():
        return
    # The API server's port is unique on the machine, so this loopback address is too, and no port need be reserved.
    high_byte, low_byte = divmod(spec.port(spec.api_names[0]), 256)
    address = f"127.99.{high_byte}.{low_byte}"
    port = _HEALTH_PORT
    if "federation" in spec.ports:  # the system has only one loopback address
        address = "127.0.0.1"
        port = spec.port("federation")
    plan.certificates.append(Request("federation", USER, client=True))
    plan.identities.append(Identity("federation", USER, "federation", spec.api_url()))
    flags = flags_of(
        kubeconfig=home.kubeconfigs / "federation",
        local_clusters_dir=home.path.parent,
        leader_elect_sole_candidate="true",
        bind_address=address,
        secure_port=port,
    )
    readyz = f"http://{address}:{port}/readyz"
    processes = plan.on_demand if isinstance(spec.role, Joined) else plan.processes
    processes.append(Process("federation", "minik8s.addons.federation", flags, REST, readyz))
