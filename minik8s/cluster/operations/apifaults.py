"""The client of ``/debug/faults``, through which tests and ``mk8s with`` make a cluster's API servers inject faults."""

import asyncio
from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple, override

from minik8s.cluster import ClusterError
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.kubeclient import Client, Config
from minik8s.util.formats.printable import printable

#: How many of the latest faults a report lists.
_SHOWN = 60


class InjectedFault(NamedTuple):
    """One fault in the log: when, for which client and request or event, and ``what`` the client saw."""

    seconds: float
    fault: str
    client: str
    verb: str
    kind: str
    namespace: str
    name: str
    what: str

    @override
    def __str__(self) -> str:
        target = "/".join(filter(None, (self.namespace, self.name)))
        text = f"{self.seconds:7.2f} s  {self.fault:8} {self.client}: {self.verb} {self.kind} {target}: {self.what}"
        return printable(text)  # the client chooses its User-Agent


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


def summarize(faults: Sequence[InjectedFault], total: int, seed: int) -> str:
    """Return how many faults of each kind struck each client. ``faults`` are the last of ``total``."""
    if not total:
        return f"no fault was injected with seed {seed}"
    lines = [f"{total} {'fault was' if total == 1 else 'faults were'} injected with seed {seed}"]
    if total > len(faults):
        lines[0] += f"; of the last {len(faults)}"
    for client in sorted({fault.client for fault in faults}):
        counts = Counter(fault.fault for fault in faults if fault.client == client)
        lines.append(f"  {printable(client)}: {', '.join(f'{count} {kind}' for kind, count in counts.most_common())}")
    return "\n".join(lines)


def describe(faults: Sequence[InjectedFault], seed: int | None, command: str) -> str:
    """Return the report for a failure: the seed, the latest faults, and the command that repeats the run."""
    lines = [f"{len(faults)} faults were injected" + ("" if seed is None else f" with seed {seed}")]
    if len(faults) > _SHOWN:
        lines[0] += f"; the last {_SHOWN}"
    return "\n".join([*lines, *map(str, faults[-_SHOWN:]), f"To repeat: {command}"])
