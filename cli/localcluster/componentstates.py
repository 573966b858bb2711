"""Finds the components of a local cluster that do not run, which the API shows late or not at all."""

import re
from functools import partial

from minik8s.cli.localcluster.lookup import home_of
from minik8s.cluster import ClusterError
from minik8s.cluster.host.firewall import openings
from minik8s.cluster.host.networking import network
from minik8s.cluster.operations import faults
from minik8s.cluster.operations.health import lockouts, stalecode
from minik8s.cluster.operations.health.status import status_of
from minik8s.cluster.providers.registry import provider_of
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import HostBridge
from minik8s.diagnosis import ComponentState, Survey
from minik8s.diagnosis.model import FirewallState
from minik8s.diagnosis.walk import diagnose_components
from minik8s.kubeclient import ApiError, Client
from minik8s.kubeclient.config.kubeconfig import Config
from minik8s.util.linux.privileges import has_root

#: By the component's name.
type States = dict[str, ComponentState]


def components(config: Config) -> States:
    """Return the state of each component of a cluster, ``running``, ``paused`` or ``down``, by name.

    A ``partitioned`` node is there under its own name, and a full disk under the cluster's folder as ``disk``. Empty
    unless the cluster is on this machine, and this user's.
    """
    home = home_of(config)
    try:
        problem = provider_of(home).advice.disk_problem() if home else ""
        disk_state = {"disk": ComponentState("full", problem)} if problem else {}
        if home is None or not faults.is_running(home):
            return disk_state
        provider = provider_of(home)
        is_unfiltered = provider.shares_host_network or bool(provider.spec.iptables_limitations)
        is_unfiltered = is_unfiltered or not provider.spec.has_addon("networkPolicies")
        states = {}
        for name, state in provider.components.states().items():
            ignores_policies = is_unfiltered and name.startswith("proxy")
            if state == "down":
                line = "".join(lockouts.last_lines(provider, name, 1))
                states[name] = ComponentState(state, line, provider.start_command, ignores_policies)
            else:
                states[name] = ComponentState(state, ignores_policies=ignores_policies)
        return disk_state | states | dict.fromkeys(faults.partitioned(home), ComponentState("partitioned"))
    except ClusterError, OSError:
        return {}


def stale_code(config: Config) -> str:
    """Return the warning for a local cluster that runs other code than is installed, or ""."""
    home = home_of(config)
    return stalecode.warning(home) if home else ""


async def locked(config: Config, states: States) -> States:
    """Return what keeps a local cluster with these :func:`components` from writing, as ``locked`` states.

    A firewall that cuts its pods off is there as ``blocked``, and any other as a :class:`FirewallState`.
    """
    if not states or not has_api(states) or (home := home_of(config)) is None:
        return {}
    provider = provider_of(home)
    found = reversed(await lockouts.find(provider))
    locks = {each.source: ComponentState("locked", " ".join(each.cause.split()), each.remedy) for each in found}
    return locks | _firewall(provider.spec)


def _firewall(spec: Spec) -> States:
    try:
        problem = network.reload_problem(spec)
    except ClusterError:  # `status` reports that
        return {}
    if problem:
        return {"firewall": ComponentState("blocked", problem.cause, problem.fix or "see mk8s doctor")}
    if not isinstance(spec.network, HostBridge) or not spec.node_names or not has_root():
        return {}
    node = str(network.NETNS / spec.namespace(spec.node_names[0]))
    return {"firewall": FirewallState("running", denial=partial(openings.denial, spec, node))}


async def is_starting(client: Client, states: States) -> bool:
    """Return whether a lockout keeps the API server from becoming ready, so that it would answer no question."""
    try:
        if any(each.state == "locked" for each in states.values()):
            await client.request("GET", "/readyz")
    except ApiError as error:
        return error.code >= 500
    return False


def survey_without_api(states: States) -> Survey:
    """Return what the components' states say by themselves about those that do not work."""
    stopped = [name for name, each in states.items() if each.state != "running"]
    findings = diagnose_components(states, *stopped).findings
    return Survey("", findings, unchecked=("any object, since the API does not answer",))


def overriding(states: States) -> list[str]:
    """Return the names of the states that matter whatever was asked: a full disk, lockouts, the firewall."""
    return [name for name, each in states.items() if each.state in ("full", "locked", "blocked")]


def readiness(config: Config, name: str) -> tuple[ComponentState, list[str]]:
    """Return the state of a component that runs, ``running`` or ``not ready``, and the cluster's own problems."""
    home = home_of(config)
    assert home, "only a local cluster has components"
    report = status_of(home)
    health = next((row.health for row in report.processes if row.name == name), "ok")
    return ComponentState("running") if health == "ok" else ComponentState("not ready", health), report.problems


def has_api(states: States) -> bool:
    """Return whether an API server and a majority of the store's members run, or nothing is known about them."""
    runs = {name: each.state == "running" for name, each in states.items()}
    if not runs.pop("apiserver-lb", True) or list(runs) == ["disk"]:  # if only the full disk is known, nothing runs
        return False
    servers = [runs[name] for name in runs if re.fullmatch(r"apiserver-\d+", name)]
    members = [runs[name] for name in runs if name.startswith("etcd")]
    return (not servers or any(servers)) and (not members or 2 * sum(members) > len(members))
