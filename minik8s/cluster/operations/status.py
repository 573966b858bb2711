"""``mk8s status``: every process with its pid, port, health and memory, and the nodes as the API server sees them."""

import asyncio
from dataclasses import asdict, dataclass, field
from typing import Any
from urllib.parse import urlsplit

from minik8s.apimachinery import hollow
from minik8s.cluster import ClusterError
from minik8s.cluster.operations import faults
from minik8s.cluster.operations.readiness import is_ready
from minik8s.cluster.planning.fullplan import full_plan
from minik8s.cluster.planning.parts import NODE_COMPONENTS, STORE, Process
from minik8s.cluster.processes import control, loadedcode
from minik8s.cluster.processes.health import HealthClient, memory
from minik8s.cluster.state import disk, pidfile
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import LOAD_BALANCER, Spec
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
    from minik8s.cluster.host.networking import rootless

    return rootless.inside_host_network(home, lambda: asyncio.run(collect(home)))


async def collect(home: Home) -> Status:
    """Probe a cluster's processes and list its nodes. For a rootless cluster, call this in its network namespace."""
    spec = Spec.load(home)
    report = Status(home.name, str(home.path), str(home.kubeconfig), without=spec.limitations)
    if full_disk := disk.problem(home):
        report.problems.append(full_disk)
    records = _running_processes(home)
    if not records:
        report.problems.append(f"not running; start it with: mk8s up --name {home.name}")
        return report

    supervised = _supervised(home, report)
    planned = full_plan(spec, home)
    processes = planned.processes + [process for process in planned.on_demand if process.name in records]
    health = await _probe(home, processes, report)

    if LOAD_BALANCER not in report.paused and not set(spec.api_names) <= set(report.paused):
        report.nodes = await _nodes(home, report)
    if spec.node_names and not report.nodes and not report.problems:
        report.problems.append("no node has registered")

    for process in processes:
        name = process.name
        if name in records:
            report.processes.append(_row(name, records[name], _address(process, spec), health[name]))
        else:
            report.processes.append(_down_row(name, _address(process, spec), supervised.get(name, {})))
    members = [process.name for process in processes if process.tier == STORE]
    if crashing := [member for member in members if supervised.get(member, {}).get("failures", 0) > 1]:
        report.problems += _damaged_members(home, [row for row in report.processes if row.name in crashing])
    if "upstream" in spec.settings:
        _add_upstream(report, spec)
    _add_supervision(report, records, supervisor_answers=bool(supervised))
    return report


def _running_processes(home: Home) -> dict[str, pidfile.Record]:
    records = {name: pidfile.running(home, name) for name in home.processes_recorded()}
    return {name: record for name, record in records.items() if record}


async def _probe(home: Home, processes: list[Process], report: Status) -> dict[str, str]:
    """Return each process's health by name, and add the injected faults to the report."""
    client = HealthClient(home)
    silent = _faults(home, report)

    async def probe(process: Process) -> tuple[str, str]:
        return process.name, silent.get(process.name) or await client.ask(process)

    return dict(await asyncio.gather(*map(probe, processes)))


def _down_row(name: str, address: str, supervision: dict[str, Any]) -> Row:
    """Return the row of a process that is not running. ``supervision`` is the supervisor's entry for it, if any."""
    health = f"down, restarts in {supervision.get('waiting', 0.0):.1f} s" if supervision else "down"
    return Row(name, pid=0, address=address, health=health, memory=0, restarts=supervision.get("restarts", 0), age=0.0)


def _add_supervision(report: Status, records: dict[str, pidfile.Record], *, supervisor_answers: bool) -> None:
    if "supervisor" in records:
        health = "ok" if supervisor_answers else "no answer"
        report.processes.append(_row("supervisor", records["supervisor"], "", health))
    if "guard" in records:
        report.processes.append(_row("guard", records["guard"], "", "ok"))
    else:
        report.problems.append("the guard is gone")


def _address(process: Process, spec: Spec) -> str:
    """Return a process's address: for a store member the one that etcdctl needs, else that of its health endpoint."""
    if process.tier == STORE:
        return f"127.0.0.1:{spec.port(f'{process.name}/client')}"
    return urlsplit(process.readyz).netloc


def _damaged_members(home: Home, rows: list[Row]) -> list[str]:
    from minik8s.cluster.operations import repair

    try:
        reasons = {row.name: repair.damage_of(home, row.name) for row in rows if row.health != "ok"}
    except (ClusterError, OSError) as error:
        return [f"cannot examine the store: {disk.explain(error, home)}"]
    return [repair.describe_damage(home, member, reason) for member, reason in reasons.items() if reason]


def _add_upstream(report: Status, spec: Spec) -> None:
    from minik8s.cluster.planning._upstream import selection

    programs = selection.programs(spec)
    for row in report.processes:
        row.upstream = programs.get(row.name, "")
    report.without = "\n".join(filter(None, [report.without, selection.limitations(spec)]))


def _faults(home: Home, report: Status) -> dict[str, str]:
    """Record paused components and partitioned nodes. Return the health of the processes that cannot answer a probe."""
    report.paused = faults.paused(home)
    report.partitioned = faults.partitioned(home)
    flag = "" if home.name == "default" else f" --name {home.name}"
    report.problems += [f"{name} is paused; to undo: mk8s resume {name}{flag}" for name in report.paused]
    cut_off: dict[str, str] = {}
    for node in report.partitioned:
        report.problems.append(f"{node} is partitioned; to undo: mk8s partition --heal {node}{flag}")
        cut_off |= {f"{component}-{node}": "partitioned" for component in NODE_COMPONENTS}
    return cut_off | dict.fromkeys(report.paused, "paused")


def _row(name: str, record: pidfile.Record, address: str, health: str) -> Row:
    age = system.age(record.pid)
    return Row(name, record.pid, address, health, memory(record.pid), record.restarts, age, record.last_exit)


def _supervised(home: Home, report: Status) -> dict[str, dict[str, Any]]:
    """Return the supervisor's entry for each process, by name; none, and a problem in the report, without an answer."""
    if not control.supervisor_alive(home):
        report.problems.append(
            f"the supervisor is gone: crashed processes are not restarted until you run: mk8s up --name {home.name}"
        )
        return {}
    try:
        reply = control.ask_once(home, {"do": "status"}, timeout=_TIMEOUT)
    except ClusterError as error:
        report.problems.append(str(error))
        return {}
    if loadedcode.is_outdated(reply) and any(row.get("failures") for row in reply["processes"]):
        report.problems.append(loadedcode.advice(home.name))
    return {row["name"]: row for row in reply["processes"]}


async def _nodes(home: Home, report: Status) -> list[NodeRow]:
    """List the real nodes, and count the hollow ones in the report. A failure becomes one of the report's problems."""
    from minik8s.kubeclient import ApiError, Client, Config, TransportError

    try:
        async with Client(Config.load(str(home.own_kubeconfig)), user_agent="mk8s-status", timeout=_TIMEOUT) as client:
            node_list = await asyncio.wait_for(client.resource("v1", "nodes").list(), _TIMEOUT)
    except (ApiError, TransportError, TimeoutError) as error:
        from minik8s.cluster.certs import validity  # slow to import

        report.problems.append(f"the API server does not answer: {str(error) or type(error).__name__}")
        if clock_problem := validity.of_cluster(home.pki, home.name):
            report.problems.append(clock_problem)
        return []
    rows = []
    for node in node_list["items"]:
        if hollow.LABEL in (node["metadata"].get("labels") or {}):
            report.hollow_nodes += 1
            report.hollow_nodes_ready += is_ready(node)
            continue
        addresses = node.get("status", {}).get("addresses") or []
        address = next((entry["address"] for entry in addresses if entry["type"] == "InternalIP"), "")
        pod_cidrs = ",".join(node.get("spec", {}).get("podCIDRs") or [])
        rows.append(NodeRow(node["metadata"]["name"], is_ready(node), address, pod_cidrs))
    return rows
