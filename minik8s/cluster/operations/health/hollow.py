"""The last stage of ``mk8s up`` in a cluster with hollow nodes: wait for them, and delete those no longer wanted."""

from minik8s.api import hollow
from minik8s.cluster.deadline import Deadline
from minik8s.cluster.planning.hollow import LEASE_SECONDS, is_tainted, lease_seconds
from minik8s.cluster.planning.parts import Plan
from minik8s.cluster.processes.health import HealthClient
from minik8s.cluster.progress import Progress
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.kubeclient import ApiError, Client
from minik8s.util import wait

_POLL_SECONDS = 0.2
_REQUEST_TIMEOUT = 60.0


async def await_nodes(
    spec: Spec, home: Home, plan: Plan, client: Client, deadline: Deadline, progress: Progress
) -> None:
    """Wait until every hollow node has registered and runs its pods, then delete the Nodes beyond the wanted number."""
    total = spec.hollow_nodes
    health = HealthClient(home)
    processes = [process for process in plan.processes if process.name in spec.hollow_processes]
    async with progress.spinning("waiting for the hollow nodes"):
        async for _ in wait.AsyncAttempts(None, _POLL_SECONDS):
            answers = {process.name: await health.ask(process, _REQUEST_TIMEOUT) for process in processes}
            started = sum(_started(answer, len(spec.hollow_processes[name])) for name, answer in answers.items())
            if started == total:
                break
            deadline.observe(("hollow", started))
            if started:
                progress.update(f"{started} of {total} hollow nodes are Ready")
        removed = await _delete_surplus(client, total, deadline)
    if removed:
        progress.done(f"removed {removed} hollow node{'s' if removed > 1 else ''}")
    if total:
        _report_ready(spec, progress)


def _report_ready(spec: Spec, progress: Progress) -> None:
    total = spec.hollow_nodes
    progress.done("the hollow node is Ready" if total == 1 else f"{total} hollow nodes are Ready")
    seconds = lease_seconds(spec)
    if seconds > LEASE_SECONDS:
        progress.note(
            f"they renew their Leases every {seconds / 4:g} s, and any node is NotReady after {seconds} s of silence"
        )
    if is_tainted(spec):
        progress.note(f"pods run there only if they tolerate the taint {hollow.LABEL} (or: --hollow-taint=false)")


def _started(answer: str, nodes: int) -> int:
    """Return how many of a process's ``nodes`` have started. Its readiness check answers ``ok`` or ``N of M ...``."""
    if answer == "ok":
        return nodes
    count, _, _ = answer.partition(" of ")
    return int(count) if count.isdecimal() else 0


def _is_surplus(name: str, total: int) -> bool:
    number = name.removeprefix("hollow-")
    return number.isdecimal() and int(number) > total


async def _delete_surplus(client: Client, total: int, deadline: Deadline) -> int:
    """Delete the hollow Nodes numbered above ``total``, and return how many. Their pods are garbage collected."""
    nodes = client.resource("v1", "nodes", metadata_only=True)
    node_list = await nodes.list(label_selector=hollow.LABEL)
    names = [node["metadata"]["name"] for node in node_list["items"]]
    surplus = [name for name in names if _is_surplus(name, total)]
    for name in surplus:
        try:
            await nodes.delete(name)
        except ApiError as error:
            if not error.not_found:
                raise
        deadline.observe(("deleted", name))
    return len(surplus)
