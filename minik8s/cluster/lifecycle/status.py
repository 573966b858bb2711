"""``mk8s status``: every process with its pid, port, health and memory, and the nodes as the API server sees them."""

import asyncio
from dataclasses import asdict, dataclass, field
from typing import Any
from urllib.parse import urlsplit

from minik8s.apimachinery import hollow
from minik8s.cluster import ClusterError, disk, faults
from minik8s.cluster.home import Home
from minik8s.cluster.lifecycle.readiness import is_ready
from minik8s.cluster.networking.gateway import full_plan
from minik8s.cluster.parts import NODE_COMPONENTS, STORE, Process
from minik8s.cluster.processes import control, loadedcode, pidfile
from minik8s.cluster.processes.health import HealthClient, memory
from minik8s.cluster.spec import Spec
from minik8s.componentbase.host import system

_TIMEOUT = 10.0


@dataclass
class Row:
    """One process in the output of ``mk8s status``.

    - ``health`` is ``ok``, or a description of the failure.
    - ``memory`` is the proportional set size (PSS), in bytes.
    - ``age`` is the time since it started, in seconds.
    - ``upstream`` is the upstream binary that it runs, if any.
    """

    name: str
    pid: int
    address: str
    health: str
    memory: int
    restarts: int
    age: float
    last_exit: str = ""
    upstream: str = ""


@dataclass
class NodeRow:
    name: str
    ready: bool
    address: str
    pod_cidr: str


@dataclass
class Status:
    cluster: str
    folder: str
    kubeconfig: str
    processes: list[Row] = field(default_factory=list)
    nodes: list[NodeRow] = field(default_factory=list)
    problems: list[str] = field(default_factory=list)
    without: str = ""
    #: Hollow nodes are counted here, and not listed in ``nodes``.
    hollow_nodes: int = 0
    hollow_nodes_ready: int = 0
    #: The components that ``mk8s pause`` has stopped, and the nodes that ``mk8s partition`` has cut off.
    paused: list[str] = field(default_factory=list)
    partitioned: list[str] = field(default_factory=list)

    @property
    def healthy(self) -> bool:
        return (
            not self.problems
            and all(row.health == "ok" for row in self.processes)
            and all(node.ready for node in self.nodes)
            and self.hollow_nodes_ready == self.hollow_nodes
        )

    def as_dict(self) -> dict[str, Any]:
        return {"healthy": self.healthy, **asdict(self)}


def status(name: str) -> Status:
    """Collect the status of a cluster's processes and nodes. Raises ClusterError if the cluster does not exist."""
    home = Home(name)
    if not home.exists():
        raise ClusterError(f"there is no cluster {name!r} in {home.path.parent}; make it with: mk8s up --name {name}")
    return status_of(home)


def status_of(home: Home) -> Status:
    """Like :func:`status`, for an existing cluster in any folder."""
    spec = Spec.load(home)
    if not spec.rootless or not control.supervisor_alive(home):
        return asyncio.run(collect(home))
    from minik8s.cluster.networking import rootless

    return rootless.inside_host_network(home, lambda: asyncio.run(collect(home)))


async def collect(home: Home) -> Status:
    spec = Spec.load(home)
    result = Status(home.name, str(home.path), str(home.kubeconfig), without=spec.limitations)
    if full_disk := disk.problem(home):
        result.problems.append(full_disk)
    records = {n: r for n in home.processes_recorded() if (r := pidfile.load(home.run / f"{n}.pid")) and r.alive}
    if not records:
        result.problems.append(f"not running; start it with: mk8s up --name {home.name}")
        return result
    supervised = _supervised(home, result)
    planned = full_plan(spec, home)
    processes = planned.processes + [process for process in planned.on_demand if process.name in records]
    health = HealthClient(home)
    silent = _faults(home, result)

    async def probe(process: Process) -> str:
        return silent.get(process.name) or await health.ask(process)

    answers = await asyncio.gather(*map(probe, processes))
    result.nodes = [] if spec.api_names[0] in result.paused else await _nodes(home, result)
    if spec.node_names and not result.nodes and not result.problems:
        result.problems.append("no node has registered")
    for process, answer in zip(processes, answers, strict=True):
        record = records.get(process.name)
        row = supervised.get(process.name, {})
        address = _address(process, spec)
        if record is None:
            waiting = row.get("waiting", 0.0)
            wrong = f"down, restarts in {waiting:.1f} s" if row else "down"
            result.processes.append(Row(process.name, 0, address, wrong, 0, row.get("restarts", 0), 0.0))
            continue
        result.processes.append(_row(process.name, record, address, answer))
    members = [process.name for process in processes if process.tier == STORE]
    if crashing := [member for member in members if supervised.get(member, {}).get("failures", 0) > 1]:
        result.problems += _damaged_members(home, [row for row in result.processes if row.name in crashing])
    if "upstream" in spec.settings:
        _add_upstream(result, spec)
    for name in ("supervisor", "guard"):
        if name in records:
            answer = "ok" if supervised or name == "guard" else "no answer"
            result.processes.append(_row(name, records[name], "", answer))
        elif name == "guard":
            result.problems.append("the guard is gone")
    return result


def _address(process: Process, spec: Spec) -> str:
    """Return a process's address: for a store member the one that etcdctl needs, else that of its health endpoint."""
    if process.tier == STORE:
        return f"127.0.0.1:{spec.port(f'{process.name}/client')}"
    return urlsplit(process.readyz).netloc


def _damaged_members(home: Home, rows: list[Row]) -> list[str]:
    from minik8s.cluster.lifecycle import repair

    try:
        reasons = {row.name: repair.damage_of(home, row.name) for row in rows if row.health != "ok"}
    except (ClusterError, OSError) as error:
        return [f"cannot examine the store: {error}"]
    return [repair.describe_damage(home, member, reason) for member, reason in reasons.items() if reason]


def _add_upstream(result: Status, spec: Spec) -> None:
    from minik8s.cluster._upstream import selection

    programs = selection.programs(spec)
    for row in result.processes:
        row.upstream = programs.get(row.name, "")
    result.without = "\n".join(filter(None, [result.without, selection.limitations(spec)]))


def _faults(home: Home, result: Status) -> dict[str, str]:
    """Record paused components and partitioned nodes. Return the health of the processes that cannot answer a probe."""
    result.paused, result.partitioned = faults.paused(home), faults.partitioned(home)
    flag = "" if home.name == "default" else f" --name {home.name}"
    result.problems += [f"{name} is paused; to undo: mk8s resume {name}{flag}" for name in result.paused]
    result.problems += [f"{n} is partitioned; to undo: mk8s partition --heal {n}{flag}" for n in result.partitioned]
    cut_off = {f"{part}-{node}": "partitioned" for node in result.partitioned for part in NODE_COMPONENTS}
    return cut_off | dict.fromkeys(result.paused, "paused")


def _row(name: str, record: pidfile.Record, address: str, health: str) -> Row:
    age = system.age(record.pid)
    return Row(name, record.pid, address, health, memory(record.pid), record.restarts, age, record.last_exit)


def _supervised(home: Home, result: Status) -> dict[str, dict[str, Any]]:
    if not control.supervisor_alive(home):
        result.problems.append(
            f"the supervisor is gone: crashed processes are not restarted until you run: mk8s up --name {home.name}"
        )
        return {}
    try:
        answer = control.ask_once(home, {"do": "status"}, timeout=_TIMEOUT)
    except ClusterError as error:
        result.problems.append(str(error))
        return {}
    if loadedcode.is_outdated(answer) and any(row.get("failures") for row in answer["processes"]):
        result.problems.append(loadedcode.advice(home.name))
    return {row["name"]: row for row in answer["processes"]}


async def _nodes(home: Home, result: Status) -> list[NodeRow]:

    from minik8s.kubeclient import ApiError, Client, Config, TransportError

    try:
        async with Client(Config.load(str(home.own_kubeconfig)), user_agent="mk8s-status", timeout=_TIMEOUT) as client:
            listed = await asyncio.wait_for(client.resource("v1", "nodes").list(), _TIMEOUT)
    except (ApiError, TransportError, TimeoutError) as error:
        from minik8s.cluster.certs import validity  # slow to import

        result.problems.append(f"the API server does not answer: {str(error) or type(error).__name__}")
        if clock_problem := validity.of_cluster(home.pki, home.name):
            result.problems.append(clock_problem)
        return []
    rows = []
    for node in listed["items"]:
        if hollow.LABEL in (node["metadata"].get("labels") or {}):
            result.hollow_nodes += 1
            result.hollow_nodes_ready += is_ready(node)
            continue
        addresses = node.get("status", {}).get("addresses") or []
        address = next((a["address"] for a in addresses if a["type"] == "InternalIP"), "")
        pods = ",".join(node.get("spec", {}).get("podCIDRs") or [])
        rows.append(NodeRow(node["metadata"]["name"], is_ready(node), address, pods))
    return rows
