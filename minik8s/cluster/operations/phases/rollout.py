"""Waits for the new generation of components that no supervisor runs. Upstream: kubeadm's ``upgradeComponent``."""

import asyncio
import contextlib
from collections.abc import Callable
from functools import partial
from pathlib import Path

from minik8s.cluster import ClusterError
from minik8s.cluster.deadline import Deadline
from minik8s.cluster.operations.health.readiness import MAX_RESTARTS, crash_loop
from minik8s.cluster.operations.phases import verify
from minik8s.cluster.operations.workflow.runner import Phase, Undo
from minik8s.cluster.providers.interface import Diagnosis, Lifecycle, Row, Startup
from minik8s.kubeclient import ApiError, TransportError
from minik8s.util import wait

_POLL_SECONDS = 0.5


def containers(cluster: Diagnosis, startup: Startup, names: set[str]) -> Phase:
    """Return the phase that waits for components whose containers were replaced."""
    run = partial(_await_healthy, cluster, startup, names, lambda row: True)
    return Phase("containers", "wait until the new containers are healthy", run, undo=Undo.KEEP)


def pods(diagnosis: Diagnosis, lifecycle: Lifecycle, startup: Startup, changes: dict[str, set[str]]) -> Phase:
    """Return the phase that waits for the kubeadm layout's new pods: the old ones answer for a while.

    ``changes`` has the flags that each component gains or loses.
    """

    def follows_manifest(row: Row) -> bool:
        with contextlib.suppress(OSError):  # it has just exited
            arguments = set(Path(f"/proc/{row.pid}/cmdline").read_text().split("\0"))
            differing = arguments ^ set(diagnosis.advice.editable_flags(row.name))
            changed = {flag.partition("=")[0] for flag in changes.get(row.name, ())}  # a file has another path there
            return changed.isdisjoint(flag.partition("=")[0] for flag in differing)
        return False

    def run() -> None:
        in_pods = changes.keys() - {process.name for process in startup.plan.processes}
        proxies = {name for name in in_pods if name.startswith("proxy-")}
        static = (in_pods - proxies) | {"apiserver-0"}
        old_pids = {row.pid for row in _await_healthy(diagnosis, startup, static, follows_manifest)}
        if proxies:
            asyncio.run(_replace_proxies(lifecycle, startup))
            _await_healthy(diagnosis, startup, proxies, lambda row: row.pid not in old_pids)

    return Phase("pods", "wait until the components' pods run with the new flags", run, undo=Undo.KEEP)


def _await_healthy(cluster: Diagnosis, startup: Startup, names: set[str], is_new: Callable[[Row], bool]) -> list[Row]:
    deadline = Deadline(startup.options.timeout)
    supervised = {process.name for process in startup.plan.processes}
    restarts: dict[str, int] = {}
    for _ in wait.attempts(None, _POLL_SECONDS):
        rows = asyncio.run(cluster.components.health({}, []))
        waiting = [row.name for row in rows if row.name in names and not (row.health == "ok" and is_new(row))]
        if not waiting:
            return rows
        for row in rows:  # no pod changes without its kubelet
            if row.name in supervised and row.restarts >= restarts.setdefault(row.name, row.restarts) + MAX_RESTARTS:
                raise crash_loop(startup.home, row.name, row.last_exit)
        deadline.observe(len(waiting))
        if deadline.expired:
            break
        startup.check_progress()
    raise ClusterError(f"no new {', '.join(waiting)} is healthy after {deadline}: see mk8s logs {waiting[0]}")


async def _replace_proxies(lifecycle: Lifecycle, startup: Startup) -> None:
    """A proxy reads its ConfigMap only when it starts."""
    try:
        async with verify.admin_client(startup.home) as client:
            await lifecycle.install_addons(client, startup.progress)
            resource = client.resource("v1", "pods")
            for pod in (await resource.list("kube-system", label_selector="k8s-app=kube-proxy"))["items"]:
                await resource.delete(pod["metadata"]["name"], "kube-system")
    except (ApiError, TransportError) as error:
        raise ClusterError(f"cannot replace the pods of kube-proxy: {error}") from None
