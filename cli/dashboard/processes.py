"""Lists a local cluster's processes for the dashboard's control-plane view, as ``mk8s status`` does.

The API server does not know of the supervisor, so these come from the cluster's directory. They are shown only to a
user whom RBAC allows to see the store's members, and they are still shown while the API server is down.
"""

import asyncio
from typing import Any

from minik8s.cli.localcluster.lookup import home_of
from minik8s.cli.util.errors import CliError
from minik8s.cli.util.session import Session
from minik8s.cluster import ClusterError
from minik8s.cluster.operations import faults
from minik8s.cluster.planning.fullplan import full_plan
from minik8s.cluster.planning.parts import Process
from minik8s.cluster.processes import control
from minik8s.cluster.processes.health import HealthClient, memory
from minik8s.cluster.providers.registry import provider_of_remains
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import Rootless
from minik8s.kubeclient.rest import ApiError
from minik8s.kubeclient.transport.wire import TransportError

_REVIEWS = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews"
_RIGHT = {"verb": "get", "path": "/debug/etcd/members"}
_TIMEOUT = 1.5


class LocalProcesses:
    """Reads the processes of the session's cluster, if this user runs it on this machine."""

    def __init__(self, session: Session) -> None:
        self._session = session
        self._allowed: bool | None = None

    async def describe(self) -> list[dict[str, Any]] | None:
        """Return a row for each supervised process, or None if the cluster has no supervisor here, as in Compose."""
        await self._authorize()
        home = home_of(self._session.config)
        if home is None or not provider_of_remains(home).data.is_beside_data:
            return None
        try:
            spec = Spec.load(home)
            answer = await asyncio.to_thread(control.ask_once, home, {"do": "status"}, timeout=4 * _TIMEOUT)
        except ClusterError as error:
            raise CliError(str(error)) from None
        plan = full_plan(spec, home)
        planned = {process.name: process for process in plan.processes + plan.on_demand}
        # The ports of a rootless cluster are in a network namespace that this process is not in.
        health = None if isinstance(spec.network, Rootless) else HealthClient(home)
        rows = [row for row in answer["processes"] if row["name"] in planned]
        paused = faults.paused(home)
        return await asyncio.gather(*(_describe(row, planned[row["name"]], health, paused) for row in rows))

    async def _authorize(self) -> None:
        """Raise 403 unless the user has the right. While the API server is down, its last verdict holds."""
        body = {"spec": {"nonResourceAttributes": _RIGHT}}
        try:
            review = await self._session.client.json("POST", _REVIEWS, body=body, timeout=_TIMEOUT)
            self._allowed = review["status"]["allowed"]
        except TransportError:
            if self._allowed is None:
                raise
        if not self._allowed:
            raise ApiError(403, {"message": f'you cannot get path "{_RIGHT["path"]}"'})


async def _describe(
    row: dict[str, Any], process: Process, health: HealthClient | None, paused: list[str]
) -> dict[str, Any]:
    state = "Running"
    detail = ""
    if not row["pid"]:
        state = "Down"
    elif row["name"] in paused:
        state = "Paused"
    elif health and (answer := await health.ask(process, _TIMEOUT)) != "ok":
        state = "Not ready"
        detail = answer
    unchanged = {key: row[key] for key in ("name", "pid", "restarts", "age")}
    return {**unchanged, "state": state, "detail": detail, "lastExit": row["last_exit"], "memory": memory(row["pid"])}
