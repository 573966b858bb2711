"""Plans the load balancer through which everything on one of several machines reaches the API.

The host agent lists the cluster's other API servers in a file, so the balancer knows them after a reboot too.
"""

from dataclasses import replace
from pathlib import Path
from urllib.parse import urlsplit

from minik8s.cluster.planning.addons import router_address
from minik8s.cluster.planning.parts import API, Plan, Process
from minik8s.cluster.planning.plan import flags_of
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import API_BALANCER


def servers_file(home: Home) -> Path:
    return home.kubeconfigs / "api-servers"


def add_to_plan(host_plan: Plan, spec: Spec, home: Home) -> None:
    """Add the balancer if this machine has one, and point every kubeconfig at it."""
    if API_BALANCER not in spec.ports:
        return
    port = spec.port(API_BALANCER)
    is_worker = "apiserver-0" not in spec.ports
    if is_worker:  # the join's server may be a name, or the only address that leads through a NAT
        flags = flags_of(servers=urlsplit(spec.joined.server).netloc, bind_address="127.0.0.1")
    else:
        own_server = f"127.0.0.1:{spec.port('apiserver-0')}"
        flags = flags_of(servers=own_server, bind_address=f"127.0.0.1,{router_address(spec)}")
    flags += flags_of(port=port, servers_file=servers_file(home), ca_file=home.pki / "ca.crt")
    readyz = f"{spec.client_url}/readyz"
    host_plan.processes.append(Process(API_BALANCER, "minik8s.componentbase.loadbalancer", flags, API, readyz))

    # Clients in other network namespaces call the balancer at these addresses, and may reach any server.
    inner_addresses = (f"{spec.prefix}.0.1", f"{spec.prefix}.0.2")
    for index, identity in enumerate(host_plan.identities):
        host = urlsplit(identity.server).hostname
        server = f"https://{host}:{port}" if host in inner_addresses else spec.client_url
        host_plan.identities[index] = replace(identity, server=server)
    for index, request in enumerate(host_plan.certificates):
        if request.common_name == "kube-apiserver":
            sans = tuple(dict.fromkeys((*request.sans, *inner_addresses)))
            host_plan.certificates[index] = replace(request, sans=sans)
