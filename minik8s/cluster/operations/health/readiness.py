"""Waits until a started cluster is usable, and explains why if it does not get there."""

import asyncio
import contextlib
import os
import time
from collections.abc import Awaitable, Callable, Container
from typing import Any

from minik8s.api.hollow import LABEL
from minik8s.cluster import ClusterError
from minik8s.cluster.deadline import Deadline
from minik8s.cluster.host import remedies
from minik8s.cluster.host.networking import network
from minik8s.cluster.operations.health import crashes, hollow
from minik8s.cluster.operations.health.startwatch import StartWatch, race
from minik8s.cluster.operations.health.storewatch import StoreWatch
from minik8s.cluster.planning.parts import Plan, Process
from minik8s.cluster.planning.upstream import selection
from minik8s.cluster.processes import control
from minik8s.cluster.processes.health import HealthClient, peak_memory
from minik8s.cluster.processes.heartbeats import Heartbeats
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers import registryhosting, switching
from minik8s.cluster.providers.registry import provider_for, provider_of
from minik8s.cluster.state import disk, failure, pidfile
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import REGISTRY, Spec
from minik8s.cluster.state.variants import Bridged
from minik8s.kubeclient import ApiError, Client, Config, InformerFactory, TransportError
from minik8s.util import wait

#: A process that is restarted this often while ``up`` waits will not recover by itself.
MAX_RESTARTS = 3
#: Seconds for one health request while starting. A slow answer is still an answer, and a retry would only add load.
_REQUEST_TIMEOUT = 60.0
#: The share of one core that polling for the API server should take at most.
_POLL_CPU_SHARE = 0.04
_REFERENCE_PLUGINS = ("/opt/cni/bin", "/usr/lib/cni")


def await_usable(
    spec: Spec,
    home: Home,
    plan_: Plan,
    began: float,
    alive: set[str],
    timeout: float | None,
    progress: Progress,
    *,
    watch: StartWatch | None = None,
) -> None:
    """Wait until the API server, the nodes and all processes are ready.

    A node's Lease must have been renewed since the Unix time ``began``, unless its kubelet is in ``alive``, the
    processes that were already running. Raises ClusterError after ``timeout`` seconds or, if that is None, when
    progress stalls; earlier if ``watch`` finds that the start cannot succeed.
    """
    usable = _await_usable(spec, home, plan_, began, alive, Deadline(timeout), progress)
    asyncio.run(watch.during(usable) if watch else usable)


async def _await_usable(
    spec: Spec, home: Home, plan_: Plan, began: float, alive: set[str], deadline: Deadline, progress: Progress
) -> None:
    """Run the stages of the wait, together with the tasks that end it early with a diagnosis."""
    async with Client(Config.load(str(home.own_kubeconfig)), user_agent="mk8s-up", http2=True) as client:
        store = StoreWatch(spec, home, progress)
        try:
            await race(
                _await_stages(spec, home, plan_, began, alive, client, deadline, progress, store.damaged),
                store.fail_on_corrupt_object(deadline),
                _fail_on_crash_loop(home, plan_, store),
                _fail_on_deadline(spec, home, plan_, deadline),
            )
        except ClusterError as error:
            raise await store.explained(error) from None
        await provider_for(home, spec).await_addons(client, began, alive, deadline, progress)


async def _await_stages(
    spec: Spec,
    home: Home,
    plan_: Plan,
    began: float,
    alive: set[str],
    client: Client,
    deadline: Deadline,
    progress: Progress,
    excused: Container[str],
) -> None:
    has_upstream_api = any(selection.program_of(spec, name) for name in spec.api_names)
    async with progress.spinning("waiting for the API server"):
        if has_upstream_api:
            additions = await switching.additions(spec)  # this takes a second, and the server takes several
        await _api_ready(client)
    deadline.extend()
    progress.done(f"the API server answers at {client.config.server}")
    if has_upstream_api:
        await _until_answered(lambda: switching.create_additions(additions, client))
    await _until_answered(lambda: provider_for(home, spec).install_addons(client, progress))
    async with progress.spinning("waiting for the nodes"):
        nodes = await _nodes_ready(spec, client, began, alive, deadline)
    if isinstance(spec.network, Bridged):
        network.sync_routes(spec, nodes)
    _report_nodes(spec, nodes, progress)
    if spec.config.uses_hollow_nodes:
        await hollow.await_nodes(spec, home, plan_, client, deadline, progress)
    async with progress.spinning("waiting for the last processes"):
        await all_healthy(home, plan_.processes, deadline, excused)
    if REGISTRY in spec.ports:  # it has one, or once had
        await _until_answered(lambda: registryhosting.announce(client, spec.registry_address))


def _report_nodes(spec: Spec, nodes: list[dict[str, Any]], progress: Progress) -> None:
    count = len(spec.node_names)
    subject = "node is" if count == 1 else f"{count} nodes are"
    if spec.has_own_cni and not all(map(is_ready, nodes)):
        progress.done(f"{subject} registered")
        progress.note(f"a node is NotReady until a network plugin runs on it: install one for {spec.cluster_cidr}")
        if not any(os.path.exists(f"{directory}/portmap") for directory in _REFERENCE_PLUGINS):
            progress.note(f"most need the CNI reference plugins: {remedies.install('containernetworking-plugins')}")
    elif count:
        progress.done(f"{subject} Ready")


def _poll_interval(began: float, shortest: float) -> float:
    """Return a poll interval that grows with the elapsed time, because polls take CPU from a slow start-up."""
    return min(max(shortest, (time.monotonic() - began) / 50), 5.0)


async def _until_answered(step: Callable[[], Awaitable[None]]) -> None:
    """Repeat an idempotent step while its requests get no answer: a server that has just started may stall."""
    async for _ in wait.AsyncAttempts(None, 0.5):
        with contextlib.suppress(TransportError):
            await step()
            return


async def _api_ready(client: Client) -> None:
    began = time.monotonic()
    while True:
        cpu_before = time.thread_time()
        try:
            await client.request("GET", "/readyz", timeout=_REQUEST_TIMEOUT)
            return
        except ApiError, TransportError:
            # A relay in front of the server accepts each connection, so each failed poll begins a TLS handshake.
            affordable = min((time.thread_time() - cpu_before) / _POLL_CPU_SHARE, 0.2)
            await asyncio.sleep(_poll_interval(began, max(0.03, affordable)))


async def _nodes_ready(
    spec: Spec, client: Client, began: float, alive: set[str], deadline: Deadline
) -> list[dict[str, Any]]:
    """Wait until all nodes are Ready with a live kubelet and the default ServiceAccount exists. Return the Nodes.

    Nodes that wait for a network plugin of the user's need only be registered.
    """
    informers = InformerFactory(client)
    nodes = informers.informer("v1", "nodes", label_selector=f"!{LABEL}")  # hollow nodes have a stage of their own
    leases = informers.informer("coordination.k8s.io/v1", "leases", namespace="kube-node-lease")
    accounts = informers.informer("v1", "serviceaccounts", namespace="default")
    heartbeats = Heartbeats(began)
    changed = asyncio.Event()
    for informer in (nodes, leases, accounts):
        informer.on_any(lambda _: changed.set())

    def ready(name: str) -> bool:
        node = nodes.get(name)
        if node is None or (isinstance(spec.network, Bridged) and not node.get("spec", {}).get("podCIDR")):
            return False
        if not is_ready(node) and not spec.has_own_cni:
            return False
        # After a resume the stored Node is still Ready, so check that its Lease is fresh.
        lease = leases.get(f"kube-node-lease/{name}")
        return f"kubelet-{name}" in alive or (lease is not None and heartbeats.is_new(lease))

    running = asyncio.create_task(informers.run())
    try:
        while not (accounts.get("default/default") and all(ready(name) for name in spec.node_names)):
            await changed.wait()
            changed.clear()
            deadline.observe(*filter(ready, spec.node_names))
        return nodes.list()
    finally:
        running.cancel()
        await asyncio.gather(running, return_exceptions=True)


def is_ready(node: dict[str, Any]) -> bool:
    conditions = node.get("status", {}).get("conditions") or []
    return any(condition["type"] == "Ready" and condition["status"] == "True" for condition in conditions)


async def all_healthy(
    home: Home, processes: list[Process], deadline: Deadline | None = None, excused: Container[str] = ()
) -> None:
    """Poll each process's health endpoint until it has succeeded once, or its name is in ``excused``.

    Each process that becomes healthy counts as progress for ``deadline``, which the caller enforces.
    """
    health = HealthClient(home)
    waiting = processes
    began = time.monotonic()
    async for _ in wait.AsyncAttempts(None, lambda _: _poll_interval(began, 0.05)):
        answers = await asyncio.gather(*(health.ask(process, _REQUEST_TIMEOUT) for process in waiting))
        waiting = [
            process
            for process, answer in zip(waiting, answers, strict=True)
            if answer != "ok" and process.name not in excused
        ]
        if deadline:
            deadline.observe(len(waiting))
        if not waiting:
            return


async def _fail_on_crash_loop(home: Home, plan_: Plan, store: StoreWatch) -> None:
    """Raise ClusterError when a process keeps exiting, or nothing supervises the cluster any more.

    Reads pid files instead of asking the supervisor, which may be too busy to answer.
    """
    before: dict[str, int] = {}
    began = time.monotonic()
    while True:
        for name in home.processes_recorded():
            record = pidfile.load(home.run / f"{name}.pid")
            if record is None:
                continue
            restarts = record.restarts - before.setdefault(name, record.restarts)
            if restarts > 1 and await store.is_dispensable(name):
                continue
            if restarts >= MAX_RESTARTS:
                raise crash_loop(home, name, record.last_exit)
        if not control.guard_alive(home) and not control.supervisor_alive(home):
            raise ClusterError(f"the supervisor has ended; its log ends with:\n{failure.log_tail(home, 'supervisor')}")
        await asyncio.sleep(_poll_interval(began, 0.5))
        unrecorded = [process.name for process in plan_.processes if not (home.run / f"{process.name}.pid").exists()]
        if unrecorded and disk.hint(home):
            raise ClusterError(f"{unrecorded[0]} cannot write its pid file")


def crash_loop(home: Home, name: str, last_exit: str) -> ClusterError:
    """Return the error for one of the supervisor's processes that keeps exiting."""
    tail = failure.log_tail(home, name)
    advice = crashes.advice(provider_of(home), name, tail.splitlines()[-1])
    return ClusterError(
        f"{name} keeps crashing (it {last_exit}); its log, {home.log(name)}, ends with:\n{tail}\n{advice}"
    )


async def _fail_on_deadline(spec: Spec, home: Home, plan_: Plan, deadline: Deadline) -> None:
    """Raise ClusterError, naming the unhealthy processes, when the deadline expires.

    Meanwhile, count it as progress whenever a process's peak memory grows by a megabyte. Start-up is mostly
    importing and filling caches, so memory grows in a process that is starting, but not in one that idles, retries
    or spins.
    """
    began = time.monotonic()
    while not deadline.expired:
        await asyncio.sleep(min(0.5, deadline.timeout) if deadline.timeout else _poll_interval(began, 0.5))
        for name in home.processes_recorded():
            if record := pidfile.load(home.run / f"{name}.pid"):
                deadline.observe((name, peak_memory(record.pid) >> 20))
    lines = (await describe_unhealthy(home, plan_, deadline), network.firewall_error(spec))
    raise ClusterError("\n".join(filter(None, lines)))


async def describe_unhealthy(home: Home, plan_: Plan, timeout: float | Deadline) -> str:
    """Describe the processes that are unhealthy after a timeout."""
    health = HealthClient(home)
    answers = await asyncio.gather(*(health.ask(process) for process in plan_.processes))
    unhealthy = [
        f"{process.name}: {answer}" for process, answer in zip(plan_.processes, answers, strict=True) if answer != "ok"
    ]
    details = (
        "; ".join(unhealthy)
        if unhealthy
        else "every process is healthy, but a node or the default ServiceAccount is missing"
    )
    after = timeout if isinstance(timeout, Deadline) else f"{timeout:g} s"
    return f"the cluster is not usable after {after} ({details}); see the logs in {home.logs}"
