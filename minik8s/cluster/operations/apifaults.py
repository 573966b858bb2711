"""The client of ``/debug/faults``, through which tests and ``mk8s with`` make a cluster's API servers inject faults."""

import asyncio
from collections.abc import Mapping, Sequence
from typing import Any

from minik8s.api.faultlog import InjectedFault
from minik8s.cluster import ClusterError
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.kubeclient import Client, Config


class FaultClient:
    """Sends each call to all API servers of a cluster, which must have been started for fault injection."""

    def __init__(self, home: Home) -> None:
        spec = Spec.load(home)
        if not spec.config.fault_injection:
            raise ClusterError(
                "this cluster was not started for fault injection: "
                "mark the test with @pytest.mark.cluster(faults=True), "
                "run pytest with --mk8s-faults, or create it as Cluster(faults=True)"
            )
        config = Config.from_kubeconfig(str(home.own_kubeconfig))
        self._configs = [
            config._replace(server=f"https://127.0.0.1:{spec.api_port_of(name)}") for name in spec.api_names
        ]

    async def configure(
        self,
        seed: str | None,
        spare: Sequence[str] = (),
        targets: str = "programs",
        rates: Mapping[str, float | None] | None = None,
    ) -> None:
        """Remove all rules and the log, and inject random faults from ``seed``; None injects none.

        ``rates`` limits them to these kinds, each with its chance, or with None for the default chance.
        """
        await self.call("PUT", body={"seed": seed, "spare": list(spare), "targets": targets, "rates": rates})

    async def log(self) -> list[InjectedFault]:
        """Return the faults injected since ``configure``, oldest first. A server keeps its last 2,000."""
        faults = []
        for status in await self.call("GET"):
            for entry in status["log"]:
                faults.append(InjectedFault._make(entry[key] for key in InjectedFault._fields))
        return sorted(faults)

    async def call(self, method: str, paths: str | Sequence[str] = "", body: object = None) -> list[Any]:
        """Send a request to a subpath of ``/debug/faults`` on each API server, and return the responses. ``paths`` is
        one path for all servers, or one for each.
        """

        async def send(config: Config, path: str) -> Any:
            async with Client(config, user_agent="mk8s-testing") as client:
                return await client.json(method, f"/debug/faults{path}", body=body)

        paths_by_server = [paths] * len(self._configs) if isinstance(paths, str) else paths
        return await asyncio.gather(*map(send, self._configs, paths_by_server, strict=False))
