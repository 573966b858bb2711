"""The probe's steps. Each returns what it saw, or raises Failed or Skipped."""

import asyncio
import contextlib
import random
from collections.abc import Awaitable, Callable, Iterable
from functools import partial
from typing import NamedTuple

from minik8s.api import hollow
from minik8s.api.classes import default_storage_class
from minik8s.api.pod import TERMINAL_PHASES
from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.cluster.operations.probe import objects, outside
from minik8s.cluster.operations.probe.objects import Server
from minik8s.cluster.operations.probe.results import Failed, Pending, Skipped
from minik8s.cluster.operations.probe.session import Output, Session
from minik8s.cluster.planning import machine
from minik8s.cluster.state import selection
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import Rootless
from minik8s.net import socketerror
from minik8s.util.linux.privileges import has_root

_VOLUME = "volume"
_PUBLISHED = "published"
_POLICY = "probe"
_NETWORKING = "networking.k8s.io/v1"
#: Below the NodePorts and the ephemeral ports. Each pod has its own, since pods may share the machine's network.
_PORTS = range(20_000, 28_000)
_OUTSIDE_NAMES = 3
_LISTED = 500
_CONNECT_TIMEOUT = 3.0
_NOT_FOUND = 127
_TIMED_OUT = 124

#: Scripts for a pod. Their arguments are a name, or an address and a port.
_RESOLVE = 'RES_OPTIONS="timeout:2 attempts:1" getent ahostsv4 "$1"'
_FETCH = """timeout 2 bash -c 'exec 3<"/dev/tcp/$0/$1" && read -r line <&3 && echo "$line"' "$1" "$2" """
_CONNECT = """timeout 1 bash -c 'echo dialing; exec 3<"/dev/tcp/$0/$1"' "$1" "$2" """


class Step(NamedTuple):
    name: str
    run: Callable[[Session], Awaitable[str]]
    #: The earlier step that must have passed.
    needs: str = ""


async def _on_each(session: Session, attempt: Callable[[Server], Awaitable[None]]) -> None:
    """Retry an attempt for all pods at once. Of several errors, raise the first pod's."""
    retries = (session.retry(partial(attempt, server)) for server in session.servers)
    for error in await asyncio.gather(*retries, return_exceptions=True):
        if error is not None:
            raise error


def _node_names(servers: Iterable[Server]) -> str:
    return ", ".join(dict.fromkeys(server.node_name for server in servers))


def _may_lack_users(session: Session) -> bool:
    """Return whether containers may have no user but root, as when a plain user has no subordinate ids."""
    return isinstance(session.spec.network, Rootless) or (session.provider.shares_host_network and not has_root())


# -- the API, and pods --


async def _skip_write(session: Session) -> str:
    raise Skipped("a worker's credentials may not create pods; run mk8s doctor on a control plane")


async def _write(session: Session) -> str:
    await session.create_namespace(needs_root=_may_lack_users(session))

    async def has_account() -> None:
        if not (await session.api("serviceaccounts").list(session.namespace))["items"]:
            raise Pending("the controller manager has not given a new namespace its ServiceAccount")

    await session.retry(has_account)
    return "a new namespace got its ServiceAccount"


async def _usable_nodes(session: Session) -> tuple[list[Object], list[str]]:
    """Return the nodes to run pods on, and a phrase for each that is left out."""
    nodes = (await session.api("nodes").list(label_selector=f"!{hollow.LABEL}"))["items"]
    usable = []
    left_out = []
    for node in nodes:
        name = meta.name(node)
        if session.nodes is not None and name not in session.nodes:
            continue
        selector = f"spec.nodeName={name},status.phase!=Succeeded,status.phase!=Failed"
        pods = await session.client.resource("v1", "pods", metadata_only=True).list(field_selector=selector)
        capacity = (node["status"].get("allocatable") or {}).get("pods", "")
        is_full = capacity.isdecimal() and len(pods["items"]) + 3 > int(capacity)  # our pods could preempt the user's
        if node["spec"].get("unschedulable"):
            left_out.append(f"{name} is cordoned")
        elif is_full:
            left_out.append(f"{name} has no room for more pods")
        else:
            usable.append(node)
    return usable, left_out


async def _schedule(session: Session) -> str:
    nodes, left_out = await _usable_nodes(session)
    if not nodes:
        raise Skipped(", ".join(left_out) or "the cluster has no node that runs containers")
    first_port = random.choice(_PORTS)
    for number, node in enumerate(nodes * 2 if len(nodes) == 1 else nodes):  # a connection takes two pods
        session.servers.append(Server(f"probe-{number}", node, first_port + 2 * number, meta.new_uid()))

    first, *others = session.servers
    session.user = None if _may_lack_users(session) else objects.NOBODY
    try:
        await session.create(objects.server_pod(first, session.user))
    except Skipped:
        if session.user:
            raise
        session.user = objects.NOBODY  # a policy may forbid root, and then the user's own pods are not root either
        await session.create(objects.server_pod(first, session.user))
    for server in others:
        await session.create(objects.server_pod(server, session.user))

    async def runs(server: Server) -> None:
        await _require_phase(session, server.name, server.node_name, "Running")

    await _on_each(session, runs)
    await _admit_own_traffic(session)
    return f"a pod runs on {_node_names(session.servers)}" + "".join(f"; not tried: {each}" for each in left_out)


async def _require_phase(session: Session, name: str, node: str, wanted: str) -> None:
    """Raise Pending, or Failed once the pod has ended, unless it is in this phase."""
    pod = await session.get("pods", name)
    status = pod["status"]
    if status["phase"] == wanted:
        return
    lines = [f"the pod for {node} is {status['phase']}" + ("" if pod["spec"].get("nodeName") else ", and has no node")]
    lines += filter(None, [status.get("message")])
    for container in status.get("containerStatuses") or ():
        state = container["state"].get("waiting") or container["state"].get("terminated") or {}
        lines += [": ".join(filter(None, [state.get("reason"), state.get("message", "").strip()]))]
    seen = "\n".join(filter(None, lines)) + await session.warnings(name)
    if status["phase"] in TERMINAL_PHASES:
        raise Failed(seen)
    ready = meta.get_condition(await session.api("nodes").get(node), "Ready")
    if ready and ready["status"] != "True":
        seen += f"\n{node} is not Ready: {ready.get('message')}"
    raise Pending(seen)


async def _volume(session: Session) -> str:
    if session.spec.runtime == "native" and session.provider.shares_host_network and not has_root():
        raise Skipped("without user namespaces, pods have no volumes")
    classes = (await session.api("storageclasses", "storage.k8s.io/v1").list())["items"]
    if not (default := default_storage_class(classes)):
        raise Skipped("the cluster has no default StorageClass")
    volumes = (await session.api("persistentvolumes").list())["items"]
    for volume in volumes:
        is_free = not volume["spec"].get("claimRef")
        if is_free and volume["spec"].get("storageClassName") == meta.name(default):
            raise Skipped(f"a claim could take your volume {meta.name(volume)}")
    if default["provisioner"] == "kubernetes.io/no-provisioner":
        raise Skipped(f"the default StorageClass, {meta.name(default)}, provisions no volumes")
    server = session.servers[0]
    await session.create(objects.claim(_VOLUME))
    await session.create(objects.volume_pod(_VOLUME, server.node, session.user, server.token))
    await session.retry(partial(_require_phase, session, _VOLUME, server.node_name, "Succeeded"))
    return f"a pod on {server.node_name} wrote to a claim of class {meta.name(default)}, and read it back"


async def _logs(session: Session) -> str:
    async def has_printed(server: Server) -> None:
        path = session.api("pods").path(session.namespace, server.name, "log")
        response = await session.client.request("GET", path, params={"container": objects.CONTAINER})
        lines = response.content.decode(errors="replace").splitlines()
        if objects.NO_SERVER in lines:
            session.can_serve = False
        elif objects.LISTENING not in lines:
            raise Pending(f"the log of the pod on {server.node_name} lacks the line that it prints, and has {lines}")

    await _on_each(session, has_printed)
    return f"read from {_node_names(session.servers)}"


async def _exec(session: Session) -> str:
    async def echoes(server: Server) -> None:
        output = await session.execute(server, 'echo "$1"', server.token)
        if output.text != server.token:
            raise Pending(f"echo in the pod on {server.node_name} gives {_seen(output)}")

    await _on_each(session, echoes)
    return f"a command ran on {_node_names(session.servers)}"


async def _run(session: Session, server: Server, script: str, *arguments: str) -> Output:
    output = await session.execute(server, script, *arguments)
    if output.code == _NOT_FOUND:
        raise Skipped(f"mk8s.local/host lacks a program on {server.node_name}: {output.errors}")
    return output


def _seen(output: Output) -> str:
    if output.code == _TIMED_OUT:
        return "no answer"
    return output.errors.rpartition("\n")[2] or repr(output.text)


# -- names --


def _require_dns(session: Session) -> None:
    if session.provider.shares_host_network or not session.spec.has_addon("dns"):
        raise Skipped("this cluster has no DNS of its own")


async def _addresses(session: Session, server: Server, name: str) -> set[str]:
    output = await _run(session, server, _RESOLVE, name)
    return {line.split()[0] for line in output.text.splitlines()}


def _listed(addresses: Iterable[str]) -> str:
    return ", ".join(sorted(addresses)) or "no address"


async def _cluster_names(session: Session) -> str:
    _require_dns(session)
    service = await session.create(objects.service("name", session.servers[0]))
    address = service["spec"]["clusterIP"]

    async def resolves(server: Server) -> None:
        found = await _addresses(session, server, meta.name(service))
        if found != {address}:
            raise Pending(f"a pod on {server.node_name} gets {_listed(found)} for the name of the Service {address}")

    await _on_each(session, resolves)
    return f"a Service's name resolves on {_node_names(session.servers)}"


async def _outside_names(session: Session) -> str:
    if not session.outside_names:
        raise Skipped("it was not asked for")
    pods = (await session.api("pods").list(limit=_LISTED))["items"]
    services = (await session.api("services").list(limit=_LISTED))["items"]
    names = outside.names(pods, services)[:_OUTSIDE_NAMES]
    if not names:
        raise Skipped("no image or ExternalName Service names a host outside, and the probe looks up no other")
    answers = await asyncio.gather(*(asyncio.to_thread(outside.resolve, name) for name in names))
    known = {name: addresses for name, addresses in zip(names, answers, strict=True) if addresses}
    if not known:
        raise Skipped(f"this machine does not resolve {', '.join(names)} either")

    async def agrees(server: Server) -> None:
        for name, expected in known.items():
            found = await _addresses(session, server, name)  # through the search domains, as an application does
            if outside.agree(expected, found):
                continue
            seen = f"a pod on {server.node_name} gets {_listed(found)} for {name}, and this machine {_listed(expected)}"
            if found and outside.agree(expected, await _addresses(session, server, f"{name}.")):
                raise Failed(f"{seen}; with a final dot it is right, so a search domain of this machine has a wildcard")
            raise Pending(seen)

    await _on_each(session, agrees)
    return f"pods resolve {', '.join(known)}, as this machine does"


# -- connections --


def _require_servers(session: Session) -> None:
    if not session.can_serve:
        raise Skipped("mk8s.local/host has neither perl nor python3 to run a server with")


async def _fetch(session: Session, client: Server, target: Server, address: str, what: str) -> None:
    output = await _run(session, client, _FETCH, address, str(target.port))
    if output.text != target.token:
        raise Pending(
            f"a pod on {client.node_name} calls {what} at {address}:{target.port}, "
            f"which leads to {target.node_name}, and gets: {_seen(output)}"
        )


async def _pod_address(session: Session, server: Server) -> str:
    return str((await session.get("pods", server.name))["status"]["podIP"])


async def _service(session: Session) -> str:
    _require_servers(session)
    if session.provider.shares_host_network and not has_root():
        raise Skipped("ClusterIPs do not answer in this cluster")
    first, second, *_ = session.servers
    services = {each.name: await session.create(objects.service(each.name, each)) for each in (first, second)}

    async def connects(client: Server) -> None:
        target = second if client is first else first
        await _fetch(session, client, target, await _pod_address(session, target), "a pod")
        await _fetch(session, client, target, services[target.name]["spec"]["clusterIP"], "a Service")

    await _on_each(session, connects)
    if first.node_name == second.node_name:
        return f"it answers on {first.node_name}, the only node tried"
    return f"it answers across {_node_names(session.servers)}"


async def _foreign_policies(session: Session) -> list[str]:
    """Name the NetworkPolicies that a controller of the user's has put into the new namespace."""
    policies = (await session.api("networkpolicies", _NETWORKING).list(session.namespace))["items"]
    return [meta.name(policy) for policy in policies if meta.name(policy) != _POLICY]


async def _admit_own_traffic(session: Session) -> None:
    if await _foreign_policies(session):
        ports = [port for server in session.servers for port in (server.port, server.denied_port)]
        await session.create(objects.policy(_POLICY, ports))


def _published_address(spec: Spec) -> str:
    if selection.is_in_cluster_container():
        raise Skipped("ports are published on your machine, and this is a container; run mk8s doctor there")
    if not spec.node_names:
        raise Skipped("this machine runs no node")
    return machine.view(spec).reached_at(spec.node_names[0])


async def _published_port(session: Session) -> str:
    _require_servers(session)
    address = _published_address(session.spec)
    server = session.servers[-1]
    service = await session.create(objects.service(_PUBLISHED, server, "NodePort"))
    port = service["spec"]["ports"][0]["nodePort"]

    async def answers() -> None:
        try:
            async with asyncio.timeout(_CONNECT_TIMEOUT):
                reader, writer = await asyncio.open_connection(address, port)
                with contextlib.closing(writer):
                    answer = (await reader.read(100)).decode(errors="replace").strip()
        except OSError as error:
            seen = "no answer" if isinstance(error, TimeoutError) else socketerror.reason(error)
        else:
            if answer == server.token:
                return
            seen = f"{answer!r}, which is not the pod's answer"
        events = await session.warnings(_PUBLISHED)
        raise Pending(f"this machine calls the NodePort {address}:{port}, and gets: {seen}{events}")

    await session.retry(answers)
    return f"a NodePort answers this machine at {address}"


async def _policy(session: Session) -> str:
    if session.provider.shares_host_network or session.spec.iptables_limitations:
        raise Skipped("this cluster does not enforce NetworkPolicies")
    if not session.spec.has_addon("networkPolicies"):
        raise Skipped("NetworkPolicies are switched off")
    if session.spec.has_own_cni:
        raise Skipped("your network plugin decides whether NetworkPolicies are enforced")
    target, client, *_ = session.servers
    address = await _pod_address(session, target)
    route = f"a pod on {client.node_name} to one on {target.node_name}"

    async def connects(*, expected: bool) -> None:
        output = await _run(session, client, _CONNECT, address, str(target.denied_port))
        has_dialed = bool(output.text)
        if not has_dialed or (output.code == 0) != expected:
            seen = "is accepted, although a policy denies it" if output.code == 0 else f"gets: {_seen(output)}"
            raise Pending(f"a connection from {route} {seen}")
        # A denial counts only while the port that the policy allows still answers.
        await _fetch(session, client, target, address, "a pod")

    await session.retry(partial(connects, expected=True))
    policy = objects.policy(_POLICY, [server.port for server in session.servers])
    policies = session.api("networkpolicies", _NETWORKING)
    await policies.delete_collection(session.namespace, field_selector=f"metadata.name={_POLICY}")
    await session.create(policy)
    try:
        await session.retry(partial(connects, expected=False))
    except Failed:
        if foreign := await _foreign_policies(session):
            raise Skipped(f"your policy {foreign[0]} in the probe's namespace may allow the connection") from None
        raise
    return f"it denies a connection from {route}, and allows another"


STEPS = (
    Step("write", _write),
    Step("scheduling", _schedule, needs="write"),
    Step("volume", _volume, needs="scheduling"),
    Step("logs", _logs, needs="scheduling"),
    Step("exec", _exec, needs="logs"),
    Step("cluster names", _cluster_names, needs="exec"),
    Step("outside names", _outside_names, needs="cluster names"),
    Step("Service", _service, needs="exec"),
    Step("published port", _published_port, needs="logs"),
    Step("NetworkPolicy", _policy, needs="Service"),
)
WORKER_STEPS = (Step("write", _skip_write), *STEPS[1:])
