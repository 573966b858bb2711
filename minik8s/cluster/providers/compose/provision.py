"""Chooses the spec of a cluster that Compose runs: its size, project name, subnet and ports."""

import base64
import os
import pwd
from ipaddress import ip_network
from pathlib import Path

import orjson

from minik8s.cluster import ClusterError
from minik8s.cluster.certs import kubeconfig
from minik8s.cluster.host import dockerhost
from minik8s.cluster.host.networking import overlaps, ports
from minik8s.cluster.planning import flagfiles, localregistry
from minik8s.cluster.planning.compose import MAX_NODES
from minik8s.cluster.planning.options import UpOptions
from minik8s.cluster.providers.compose import files, hostcopies
from minik8s.cluster.providers.compose.project import Project, compose_command, variables_of
from minik8s.cluster.state.home import Home, root, write
from minik8s.cluster.state.spec import REGISTRY, REGISTRY_PORT, Spec, others
from minik8s.cluster.state.variants import ComposeNetwork
from minik8s.util.host import system

_EDIT = "change docker-compose.yml in a clone instead"
#: Those that Compose can run.
_SETTINGS = {"kind", "flags", "replaced_flags", "registry", "open_registry"}
#: Endpoint -> its variable in the Compose file, and its preferred port.
_PORTS = {
    "apiserver-0": ("MK8S_API_PORT", 6443),
    "ingress/http": ("MK8S_HTTP_PORT", 18080),
    "ingress/https": ("MK8S_HTTPS_PORT", 18443),
    "dashboard": ("MK8S_DASHBOARD_PORT", 18001),
}


def is_possible(options: UpOptions) -> bool:
    """Return whether Compose can run such a cluster, and is installed, and its engine accepts a connection."""
    try:
        _check(options)
        _require_readable(options.parent or root())
        dockerhost.resolve(options.endpoint or "")
    except ClusterError:
        return False
    return bool(compose_command())


def desired_spec(options: UpOptions, home: Home, stored: Spec | None) -> Spec:
    """Return ``stored`` with the options' settings, or a new spec with a project name and a subnet of its own."""
    _check(options)
    if stored:
        _check_changes(options, stored)
        return stored.with_config(stored.config | options.config)
    _require_readable(home.path)
    endpoint, _ = (options.endpoint, "") if options.endpoint else dockerhost.configured()
    if not endpoint.startswith("unix://"):
        raise ClusterError(f"the Docker engine at {endpoint} publishes no ports here: use one on a unix socket")
    variables = {"COMPOSE_PROJECT_NAME": f"mk8s-{home.name}-{os.urandom(3).hex()}", "COMPOSE_FILE": files.FILES}
    project = Project(endpoint, home.path / "compose", variables)
    project.require_compose()
    variables["MK8S_SUBNET_PREFIX"] = os.environ.get("MK8S_SUBNET_PREFIX") or _free_subnet(project)
    if socket := os.environ.get("MK8S_DOCKER_SOCKET") or _rootless_socket(project):
        variables["MK8S_DOCKER_SOCKET"] = socket
    config = options.config.copy()
    config.compose = variables
    return Spec(
        home.name,
        nodes=options.nodes or 1,
        etcd=options.etcd or 1,
        apiservers=options.apiservers or 1,
        runtime="docker",
        endpoint=endpoint,
        network=ComposeNetwork(),
        config=config,
    )


def _check(options: UpOptions) -> None:
    unsupported = {
        f"--nodes {options.nodes}: use 1 to {MAX_NODES}": options.nodes not in (None, *range(1, MAX_NODES + 1)),
        "this --etcd: use 1 or 3": options.etcd not in (None, 1, 3),
        f"--apiservers {options.apiservers}: use 1 or 2": options.apiservers not in (None, 1, 2),
        f"--runtime {options.runtime}: its nodes use Docker": options.runtime not in (None, "docker"),
        "--subnet: set MK8S_SUBNET_PREFIX": options.subnet,
        "--layout or --upstream": options.layout or options.upstream,
        "--kubernetes-version: use --provider supervisor, on Linux": options.kubernetes_version is not None,
        "hollow nodes": options.hollow_nodes is not None or options.config.uses_hollow_nodes,
        f"--listen or --faults: {_EDIT}": options.config.given() - _SETTINGS,
    }
    for arguments in options.config.flags.values():
        flagfiles.pack(arguments)  # raises if a file is missing
        unsupported |= {f"{argument}: {_EDIT}": flagfiles.stays_on_machine(argument) for argument in arguments}
    for feature, is_requested in unsupported.items():
        if is_requested:
            raise ClusterError(f"--provider compose does not go with {feature}")


def _require_readable(directory: Path) -> None:
    """Raise ClusterError if ``docker`` could not read a Compose project below ``directory``.

    The commands of Docker's snap read only the visible part of the home directory.
    """
    if not dockerhost.is_snap():
        return
    home = Path(pwd.getpwuid(os.getuid()).pw_dir).resolve()
    path = directory.resolve()
    if not path.is_relative_to(home) or str(path.relative_to(home) / "project").startswith("."):
        raise ClusterError(
            f"Docker's snap cannot read {directory}: run export MK8S_HOME={home}/mk8s-clusters and try again, "
            "or install Docker from a package"
        )


def _check_changes(options: UpOptions, spec: Spec) -> None:
    if options.etcd not in (None, spec.etcd) or options.apiservers not in (None, spec.apiservers):
        raise ClusterError(
            f"cluster {spec.name} was made with --etcd {spec.etcd} --apiservers {spec.apiservers}; to change that "
            f"take it down with its data: mk8s down --name {spec.name} --purge"
        )
    if options.nodes and options.nodes < len(spec.node_names):
        raise ClusterError(f"up cannot remove nodes, use: mk8s node remove {spec.node_names[-1]} --name {spec.name}")


def _rootless_socket(project: Project) -> str:
    """Return the socket of a rootless engine, whose containers must not mount the machine's; empty for another."""
    if not system.LINUX or project.endpoint == dockerhost.DEFAULT:  # on a Mac, the engine has its own file system
        return ""
    with project.engine() as api:
        is_rootless = "name=rootless" in (api.info().get("SecurityOptions") or ())
    return project.endpoint.removeprefix("unix://") if is_rootless else ""


def _free_subnet(project: Project) -> str:
    with project.engine() as api:
        ranges = [entry for network in api.networks() for entry in network["IPAM"]["Config"] or ()]
    taken = [ip_network(entry["Subnet"], strict=False) for entry in ranges if entry.get("Subnet")]
    taken += [route.network for route, _ in overlaps.machine_routes(4) if route.network.prefixlen > 16]
    prefixes = (f"10.98.{number}" for number in range(1, 256))  # a clone has 10.98.0
    free = [prefix for prefix in prefixes if not any(map(ip_network(f"{prefix}.0/24").overlaps, taken))]
    if not free:
        raise ClusterError(
            "this machine's networks use all of 10.98.0.0/16: set MK8S_SUBNET_PREFIX, such as to 10.99.0"
        )
    return free[os.getpid() % len(free)]  # so that clusters that are created together differ


def choose_ports(options: UpOptions, home: Home, spec: Spec) -> None:
    """Give a stopped cluster its previous ports, or others if those are in use."""
    taken = {port for other in others(home) for port in other.ports.values()} - set(spec.ports.values())
    if home.temporary:
        taken |= {port for _, port in _PORTS.values()}
    if options.api_port:
        if not ports.claim(options.api_port):
            cause, remedy = ports.why_unclaimed(options.api_port)
            raise ClusterError(f"--api-port {options.api_port} {cause}: {remedy}, or choose another")
        spec.ports["apiserver-0"] = options.api_port
        taken.discard(options.api_port)
    for endpoint, (variable, preferred) in _PORTS.items():
        spec.ports[endpoint] = ports.choose(spec.ports.get(endpoint, preferred), taken)
        variables_of(spec)[variable] = str(spec.ports[endpoint])
        taken.add(spec.ports[endpoint])
    _set_up_registry(options, spec, taken)


def require_open_registry(spec: Spec) -> None:
    """Raise ClusterError if the cluster has a registry, and the user has not chosen that it is open."""
    if spec.config.registry and not spec.config.open_registry:
        raise localregistry.open_only_by_choice(spec, "Docker publishes its port to all of them")


def _set_up_registry(options: UpOptions, spec: Spec, taken: set[int]) -> None:
    """Switch the registry on or off. It keeps its port, which is a part of each image's name."""
    variables = variables_of(spec)
    if not spec.config.registry:
        variables.pop("COMPOSE_PROFILES", None)
        variables.pop("MK8S_REGISTRY_PORT", None)
        return
    port = options.registry_port or spec.ports.get(REGISTRY) or ports.choose(REGISTRY_PORT, taken)
    if not ports.claim(port):
        cause, remedy = ports.why_unclaimed(port)
        raise ClusterError(f"the registry's port {port} {cause}: {remedy}, or use --registry-port")
    spec.ports[REGISTRY] = port
    variables |= {"COMPOSE_PROFILES": REGISTRY, "MK8S_REGISTRY_PORT": str(port)}
    if image := os.environ.get("MK8S_REGISTRY_IMAGE"):
        variables["MK8S_REGISTRY_IMAGE"] = image


def write_kubeconfig(project: Project, home: Home) -> None:
    text = project.execute(project.containers()["admin"], "cat", "/pki/kubeconfig")
    content = orjson.loads(text.replace(b"mk8s-compose", f"mk8s-{home.name}".encode()))
    kubeconfig.renew(home, content)
    write(home.pki / "ca.crt", base64.b64decode(content["clusters"][0]["cluster"]["certificate-authority-data"]))
    hostcopies.record(project.directory, home)
