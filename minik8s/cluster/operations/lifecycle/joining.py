"""``mk8s join``: adds this host as a node to a cluster on another host; ``mk8s down --leave`` undoes that. Upstream:
``kubeadm join``.
"""

import asyncio
import contextlib
import re
import socket
import time
from dataclasses import dataclass, field
from functools import cache, partial
from pathlib import Path
from urllib.parse import urlsplit

from cryptography import x509

from minik8s.apimachinery import names as naming
from minik8s.cluster import ClusterError
from minik8s.cluster.certs import keyfiles
from minik8s.cluster.host.networking import network, ports
from minik8s.cluster.machines import bootstrap, discovery, routing, store, storepeers
from minik8s.cluster.machines.agent import LEAVES
from minik8s.cluster.operations.health.readiness import all_healthy, describe_unhealthy, is_ready
from minik8s.cluster.operations.lifecycle import down, relocation
from minik8s.cluster.operations.lifecycle.joinedlaunch import Actions
from minik8s.cluster.operations.nodes import settingssync
from minik8s.cluster.operations.phases import verify
from minik8s.cluster.operations.store import datadirs, rejoin
from minik8s.cluster.operations.workflow import runner
from minik8s.cluster.operations.workflow.journal import JOIN, Journal
from minik8s.cluster.operations.workflow.runner import Phase, Undo
from minik8s.cluster.planning import apibalancer, joined, machine
from minik8s.cluster.processes.heartbeats import Heartbeats
from minik8s.cluster.progress import Progress
from minik8s.cluster.state import inventory
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import Joined, JoinedControlPlane, Worker
from minik8s.kubeclient import ApiError, Client, Config, TransportError
from minik8s.util import wait
from minik8s.util.errors import error_text
from minik8s.util.host import statefile, system

_RESERVED_NAMES = re.compile(r"node-\d+")
#: The journal's fact that a control plane has yet to get the new keys, even if it trusts the new CA by now.
_LACKS_KEYS = "lacks-keys"
_AWAITS_NOT_READY = "a token gets no certificate for a Ready node: this may wait until 40 s after its last heartbeat"
_UNVERIFIED = (
    "the workloads are not verified, since the old certificates could not list them; on a control plane: mk8s why -A"
)


@dataclass
class JoinOptions:
    """The options of ``mk8s join``.

    ``pins`` are the ``--discovery-token-ca-cert-hash`` values, one of which the cluster's CA must match. With a
    ``certificate_key``, the host joins as a control plane. ``labels`` and ``taints`` are those of its node.
    """

    name: str
    server: str
    token: str
    pins: list[str]
    node: str
    timeout: float = 120.0
    certificate_key: str = ""
    labels: list[str] = field(default_factory=list)
    taints: list[str] = field(default_factory=list)


def join(options: JoinOptions, progress: Progress) -> Spec:
    """Join a cluster and wait until the node is Ready.

    A failure before any process starts leaves nothing behind. After that the node may have pods, so it stays.
    """
    _run(options, progress, dry_run=False)
    return Spec.load(Home(options.name))


def dry_run(options: JoinOptions, progress: Progress) -> None:
    """Check this machine, the token and the cluster's CA, and list the phases of :func:`join`."""
    _run(options, progress, dry_run=True)


def _run(options: JoinOptions, progress: Progress, *, dry_run: bool) -> None:
    _preflight(options)
    home = Home(options.name)
    with runner.locked(home, progress, dry_run=dry_run):
        command = f"mk8s join {options.server} --name {home.name}, with its token and other flags"
        journal = Journal(home, JOIN, command)
        choose = _phases_of_return if home.exists() else _phases_of_first_join
        phases = choose(journal, options, progress)
        journal.facts["begun"] = True
        runner.run(phases, journal, progress, dry_run=dry_run)


def _preflight(options: JoinOptions) -> None:
    if not system.LINUX:
        raise ClusterError(system.NO_CONTAINERS)
    if obstacle := network.netns_error() or network.missing_program():
        raise ClusterError(f"a node of a cluster on several machines needs a network of its own, and here {obstacle}")
    if errors := naming.dns1123_subdomain(options.node) or naming.label_value(options.node):
        raise ClusterError(f"{options.node!r} cannot be a node's name: {errors[0]}")
    if _RESERVED_NAMES.fullmatch(options.node):
        raise ClusterError(
            f"names like {options.node} are reserved for the first machine's nodes: choose another --node-name"
        )


def _phases_of_first_join(journal: Journal, options: JoinOptions, progress: Progress) -> list[Phase]:
    # Slow, and a resume does not need it.
    from minik8s.cluster.planning.config.settings import registration_flags  # noqa: PLC0415

    home = journal.home
    kubelet_flags = registration_flags(options.labels, options.taints)
    if routing.is_node():
        raise ClusterError("this machine is a node of some cluster already: it has the bridge cbr0")
    target = bootstrap.JoinTarget(*_resolve_server(options.server), options.node, kubelet_flags)
    authority = discovery.find(target.server, options.token, options.pins)
    progress.done(f"found the cluster at {target.server}: its CA and the token are verified")
    has_data = any(home.path.glob("nodes/*"))  # of a cluster that has lost its cluster.json

    def create() -> None:
        inventory.record(home)
        inventory.record_location(home)  # or the cluster's CA and API port could make it look like a copy
        statefile.write(home.pki / "ca.crt", authority, mode=0o644)

    def delete() -> None:
        inventory.Inventory(home).remove()

    def register() -> None:
        asyncio.run(bootstrap.bootstrap_node(home, target, options.token, options.certificate_key))
        progress.done(f"registered this machine as node {options.node}")

    def unregister() -> None:
        if home.exists():
            asyncio.run(leave_store(home))

    return [
        Phase("directory", f"create {home.path}", create, undo=Undo.IMPOSSIBLE if has_data else delete),
        Phase("register", f"get the certificates and settings of node {options.node}", register, undo=unregister),
        _starting(home, options, progress),
    ]


def _phases_of_return(journal: Journal, options: JoinOptions, progress: Progress) -> list[Phase]:
    """Give a machine of the same cluster new certificates and addresses. It keeps its name, settings and volumes.

    A cluster that was restored from a backup or has rotated its CA counts as the same. Only then may a control plane
    join again. No phase has an undo, since the old certificates may be void.
    """
    home = journal.home
    spec = Spec.load(home)
    has_one = f"this machine has a cluster {options.name} already"
    refusal = f"{has_one}: choose another --name, or mk8s down --name {home.name} --purge"
    trusted = keyfiles.read_certificate(home.pki / "ca.crt")
    if not isinstance(spec.role, Joined) or trusted is None:
        raise ClusterError(refusal)
    [node] = spec.node_names
    kubelet_flags = spec.config.flags.get(f"kubelet-{node}", [])
    target = bootstrap.JoinTarget(*_resolve_server(options.server), node, kubelet_flags)
    former_marker = home.pki / "joining-again"  # stored by <= 0.4.0, in place of the fact
    lacks_keys = journal.facts.get(_LACKS_KEYS) or former_marker.exists()
    has_new_ca = lacks_keys or discovery.pin(trusted) not in map(str.lower, options.pins)
    requested_role = JoinedControlPlane if options.certificate_key else Worker
    has_work = requested_role is Worker or has_new_ca or journal.facts.get("begun")
    if not isinstance(spec.role, requested_role) or not has_work:
        raise ClusterError(f"{has_one}: mk8s up resumes it; to change its role, it must first leave: mk8s down --leave")

    @cache
    def authority() -> bytes:
        found = discovery.find(target.server, options.token, options.pins)
        if discovery.lineage(x509.load_pem_x509_certificate(found)) != discovery.lineage(trusted):
            raise ClusterError(refusal)
        return found

    def renew_worker() -> None:
        statefile.write(home.pki / "ca.crt", authority(), mode=0o644)
        if has_new_ca:
            progress.note(_AWAITS_NOT_READY)
        asyncio.run(bootstrap.renew_worker(home, spec, target, options.token))
        progress.done(f"renewed the certificates of node {node}, which keeps its name, settings and volumes")

    def renew_control_plane() -> None:
        statefile.write(home.pki / "ca.crt", authority(), mode=0o644)
        for data in filter(Path.exists, map(home.etcd, spec.store.members)):
            progress.done(f"its copy of the store is kept in {datadirs.put_aside(data, home.path / 'replaced')}")
        storepeers.save(home, storepeers.Record())
        asyncio.run(bootstrap.bootstrap_node(home, target, options.token, options.certificate_key))
        former_marker.unlink(missing_ok=True)
        del journal.facts[_LACKS_KEYS]
        progress.done(f"renewed the certificates of node {node}, which keeps its name, settings and volumes")

    def take_down() -> None:
        down.take_down(home, progress, purge=False, grace_period=down.GRACE_PERIOD)
        apibalancer.servers_file(home).unlink(missing_ok=True)  # those control planes may be another cluster's now

    claim = Phase(
        "directory", f"keep {home.path}", lambda: relocation.claim_joined(home, spec, progress), check=authority
    )
    stop = Phase("stop", f"stop node {node} and its pods", take_down)
    restart = _starting(home, options, progress)
    advise = Phase("advise", "say what is not verified", partial(progress.note, _UNVERIFIED), undo=Undo.NOT_JOURNALLED)
    if requested_role is Worker:
        renew = Phase("renew", "get new certificates", renew_worker)
        return [claim, renew, stop, restart, advise if has_new_ca else verify.workloads(journal, progress)]
    if not has_new_ca:
        return [restart]
    journal.facts[_LACKS_KEYS] = True
    return [claim, stop, Phase("renew", "get the new keys, and a new member", renew_control_plane), restart, advise]


def _starting(home: Home, options: JoinOptions, progress: Progress) -> Phase:
    prepare = rejoin.prepare_joined if options.certificate_key else rejoin.prepare_worker

    def run() -> None:
        spec = Spec.load(home)
        launch(home, spec, progress, prepare)
        await_launched(home, spec, progress, options.timeout, catches_up=bool(options.certificate_key))

    return Phase("start", "start the node, and wait until it is Ready and its processes are healthy", run)


def _resolve_server(argument: str) -> tuple[str, str]:
    """Resolve a server argument to the API server's URL and IPv4 address."""
    server = argument if "://" in argument else f"https://{argument}"
    try:
        parts = urlsplit(server)
        host = parts.hostname
        port = parts.port or 6443
        _family, _type, _protocol, _name, sockaddr = socket.getaddrinfo(host, port, socket.AF_INET, socket.SOCK_STREAM)[
            0
        ]
    except (ValueError, OSError) as error:
        raise ClusterError(f"{argument}: {error}") from None
    if parts.scheme != "https" or not host:
        raise ClusterError(f"{argument}: want https://ADDRESS:PORT")
    return f"https://{host}:{port}", str(sockaddr[0])


def start(home: Home, spec: Spec, progress: Progress, timeout: float, *, adopt_running: bool = False) -> None:
    """Start this host's missing processes and wait until its node is Ready.

    With ``adopt_running``, adopt running processes even if their flags differ (used by upgrades).
    """
    launch(home, spec, progress, rejoin.preparation_of(spec), adopt_running=adopt_running)
    await_launched(home, spec, progress, timeout, catches_up=spec.role.runs_control_plane, adopt_running=adopt_running)


def await_launched(
    home: Home, spec: Spec, progress: Progress, timeout: float, *, catches_up: bool, adopt_running: bool = False
) -> None:
    """Promote a learner or, if it ``catches_up``, adopt the store's settings. Wait until this host's node is Ready."""
    [node] = spec.node_names
    if promoter_url := spec.role.promoter_url:
        _promote_member(home, spec, promoter_url, progress)
    elif catches_up and not adopt_running:
        settingssync.catch_up(spec, home)
    asyncio.run(_await_ready(home, node, time.time() - 1, timeout))
    if not adopt_running:  # an upgrade may be the fix for unhealthy processes
        asyncio.run(_await_processes(home, spec, timeout))
    ports.release()
    progress.done(f"node {node} is Ready")


def launch(
    home: Home,
    spec: Spec,
    progress: Progress,
    prepare: rejoin.Preparation | None = None,
    *,
    adopt_running: bool = False,
) -> None:
    """Start this host's missing processes, and wait for nothing."""
    for action in Actions(home, spec, progress, prepare, adopt_running=adopt_running).listed():
        action.run()


def _promote_member(home: Home, spec: Spec, promoter_url: str, progress: Progress) -> None:
    voters = asyncio.run(store.promote(home, promoter_url, joined.peer_url(spec)))
    spec.joined.votes = True
    spec.save(home)
    progress.done(f"the store has {voters} members")
    if voters == 2:
        progress.note("with two members, the store stops if either fails: join a third control plane")


async def _await_ready(home: Home, node: str, began: float, timeout: float) -> None:
    """Wait until the Node is Ready and its Lease was renewed after ``began``, which proves that the new kubelet is
    running.
    """
    heartbeats = Heartbeats(began)
    async with Client(Config.load(str(home.own_kubeconfig)), user_agent="mk8s-join") as client:

        async def has_become_ready() -> bool:
            with contextlib.suppress(ApiError, TransportError):
                lease = await client.resource("coordination.k8s.io/v1", "leases").get(node, "kube-node-lease")
                return heartbeats.is_new(lease) and is_ready(await client.resource("v1", "nodes").get(node))
            return False

        if await wait.until_async(has_become_ready, timeout, 0.1):
            return
    raise ClusterError(f"node {node} is not Ready after {timeout:g} s; see {home.logs}")


async def _await_processes(home: Home, spec: Spec, timeout: float) -> None:
    """Wait until all of this host's processes are healthy. A Node is Ready without its proxy, but then has no DNS or
    Services.
    """
    plan = joined.plan(spec, home)
    try:
        async with asyncio.timeout(timeout):
            await all_healthy(home, plan.processes)
    except TimeoutError:
        raise ClusterError(await describe_unhealthy(home, plan, timeout)) from None


async def leave_store(home: Home) -> None:
    """Remove this host's member from the etcd cluster, if the host is a control plane."""
    spec = Spec.load(home)
    if machine.members(spec):
        [node] = spec.node_names
        # A learner cannot serve this request, so use the member that added it.
        client_port = spec.port(f"etcd-{node}/client")
        store_url = spec.role.promoter_url or f"https://127.0.0.1:{client_port}"
        try:
            await store.remove(home, store_url, node, joined.peer_url(spec))
        except (ApiError, TransportError) as error:
            raise ClusterError(f"cannot remove this machine's store member: {error_text(error)}") from None


async def check_reachable(home: Home) -> None:
    """Raise ClusterError unless this host can still patch its Node, which it needs in order to leave."""
    await _annotate_node(home, {})


async def request_node_deletion(home: Home) -> None:
    """Annotate this host's Node as leaving, so that a control plane's host agent deletes it."""
    await _annotate_node(home, {LEAVES: "true"})


async def _annotate_node(home: Home, annotations: dict[str, str]) -> None:
    [node] = Spec.load(home).node_names
    try:
        async with Client(Config.load(str(home.own_kubeconfig)), user_agent="mk8s-down", timeout=5.0) as client:
            await client.resource("v1", "nodes").patch(node, {"metadata": {"annotations": annotations}})
    except (ApiError, TransportError) as error:
        raise ClusterError(
            f"cannot tell the cluster that {node} leaves ({error_text(error)}): "
            f"run mk8s node remove {node} on a control plane"
        ) from None
