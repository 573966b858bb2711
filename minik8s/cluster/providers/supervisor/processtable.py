"""The rows of ``mk8s status`` for the supervisor and its processes."""

import asyncio
from typing import Any
from urllib.parse import urlsplit

from minik8s.cluster import ClusterError
from minik8s.cluster.planning.parts import STORE, Process
from minik8s.cluster.processes import control, loadedcode
from minik8s.cluster.processes.health import HealthClient, memory
from minik8s.cluster.providers.interface import Row
from minik8s.cluster.state import pidfile
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.util.host import system

_TIMEOUT = 10.0


async def rows(
    home: Home, spec: Spec, processes: list[Process], silent: dict[str, str], problems: list[str]
) -> list[Row]:
    supervised = _supervised(home, problems)
    client = HealthClient(home)

    async def probe(process: Process) -> Row:
        name = process.name
        if record := pidfile.running(home, name):
            return row(name, record, _address(process, spec), silent.get(name) or await client.ask(process))
        return down_row(name, _address(process, spec), supervised.get(name, {}))

    table = await asyncio.gather(*map(probe, processes))
    listed = {"guard", *(process.name for process in processes)}
    for name, supervision in supervised.items():
        if name not in listed and supervision.get("failures"):  # an add-on between two attempts
            table.append(down_row(name, "", supervision))
    if supervisor := pidfile.running(home, "supervisor"):
        table.append(row("supervisor", supervisor, "", "ok" if supervised else "no answer"))
    if guard := pidfile.running(home, "guard"):
        table.append(row("guard", guard, "", "ok"))
    else:
        problems.append("the guard is gone")
    return table


def row(name: str, record: pidfile.Record, address: str, health: str) -> Row:
    age = system.age(record.pid)
    return Row(name, record.pid, address, health, memory(record.pid), record.restarts, age, record.last_exit)


def down_row(name: str, address: str, supervision: dict[str, Any]) -> Row:
    """Return the row of a process that is not running. ``supervision`` is the supervisor's entry for it, if any."""
    health = f"down, restarts in {supervision.get('waiting', 0.0):.1f} s" if supervision else "down"
    return Row(name, pid=0, address=address, health=health, memory=0, restarts=supervision.get("restarts", 0), age=0.0)


def _address(process: Process, spec: Spec) -> str:
    """Return a process's address: for a store member the one that etcdctl needs, else that of its health endpoint."""
    if process.tier == STORE:
        return f"127.0.0.1:{spec.port(f'{process.name}/client')}"
    return urlsplit(process.readyz).netloc


def _supervised(home: Home, problems: list[str]) -> dict[str, dict[str, Any]]:
    """Return the supervisor's entry for each process, by name; none, and a problem, without an answer."""
    if not control.supervisor_alive(home):
        problems.append(
            f"the supervisor is gone: crashed processes are not restarted until you run: mk8s up --name {home.name}"
        )
        return {}
    try:
        reply = control.ask_once(home, {"do": "status"}, timeout=_TIMEOUT)
    except ClusterError as error:
        problems.append(str(error))
        return {}
    if loadedcode.is_outdated(reply) and any(row.get("failures") for row in reply["processes"]):
        problems.append(loadedcode.advice(home.name))
    for name, reason in reply.get("start_failures", {}).items():
        problems.append(f"the add-on {name} is needed, but cannot be started: {reason}")
    return {row["name"]: row for row in reply["processes"]}
