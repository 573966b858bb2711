"""Fixtures that run a kubelet in the test's event loop, with an in-memory runtime and a real API server."""

import asyncio
import contextlib
import itertools
from collections.abc import AsyncIterator, Callable, Iterator
from pathlib import Path
from typing import Any
from unittest.mock import patch

import pytest

from minik8s.apimachinery.meta import Object
from minik8s.kubeclient import ApiError, Client, Config
from minik8s.kubelet.component import Kubelet
from minik8s.kubelet.node.machine import observe
from minik8s.kubelet.options import read
from minik8s.kubelet.thresholds import Observations
from tests.apiserver.harness import ApiServer, Pki, Store
from tests.kubelet.fake_runtime import FakeImages, FakeRuntime
from tests.ports import free_port
from tests.waiting import eventually_async

SECONDS = 30.0
_numbers = itertools.count(1)


@pytest.fixture(scope="package")
def api_server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ApiServer]:
    """Start an API server and store, without ServiceAccount admission because no controller creates accounts here.

    Without PodResizeValidator, the kubelet gets to see resizes that its node cannot hold.
    """
    folder = tmp_path_factory.mktemp("kubelet-api")
    store = Store(folder / "store", "etcd_raft")
    flags = ("--disable-admission-plugins=ServiceAccount,PodResizeValidator", "--authorization-mode=Node,RBAC")
    server = ApiServer(folder, store, Pki(folder / "pki"), *flags)
    try:
        store.start()
        server.start()
        yield server
    finally:
        server.stop()
        store.stop()


def _observe_empty_disk(root_dir: Path) -> Observations:
    """Measure the machine, but report its disk as empty: on a nearly full one, the kubelet would reject every pod."""
    found = observe(root_dir)
    disk = {signal: size for signal, size in found.capacity.items() if signal.startswith(("nodefs.", "imagefs."))}
    return Observations(found.available | disk, found.capacity)


class Node:
    """One kubelet with its runtime and an admin client. A test may ``start`` and ``kill`` it repeatedly."""

    def __init__(self, server: ApiServer, client: Client, folder: Path, number: int) -> None:
        self.name, self.namespace = f"node{number}", f"ns{number}"
        self.api, self.pods = client, client.resource("v1", "pods")
        self.images = FakeImages("busybox:1")
        self.runtime = FakeRuntime()
        self.port = free_port()
        self._server, self._folder = server, folder
        self._clients: list[Client] = []
        self.kubelet: Kubelet | None = None
        self._task: asyncio.Task[None] | None = None

    async def start(self, *flags: str, wait: bool = True, away: bool = False) -> Kubelet:
        """Start the kubelet. With ``away``, point it at an address where no API server listens."""
        pki = self._server.pki
        path = self._folder / "kubeconfig"
        self._server.write_kubeconfig(path, self.name, f"system:node:{self.name}", ["system:nodes"])
        if away:
            path.write_text(path.read_text().replace(self._server.url, f"https://127.0.0.1:{free_port()}"))
        cert, key = pki.issue(f"{self.name}-server", f"system:node:{self.name}", server=True)
        options = read(
            [
                f"--kubeconfig={path}", f"--hostname-override={self.name}", "--node-ip=127.0.0.1",
                "--address=127.0.0.1", f"--port={self.port}", f"--root-dir={self._folder / 'root'}",
                f"--tls-cert-file={cert}", f"--tls-private-key-file={key}", f"--client-ca-file={pki.ca}", *flags,
            ]
        )  # fmt: skip
        client = Client(Config.load(options.kubeconfig))
        self._clients.append(client)
        # The test does not own this machine's network, so routes and packet filters must stay untouched.
        with (
            patch("minik8s.kubelet.component.netns.can_configure", return_value=False),
            patch("minik8s.kubelet.node.machine.observe", _observe_empty_disk),
        ):
            self.kubelet = Kubelet(options, client, self.runtime, self.images, root=False)
        self._task = asyncio.create_task(self.kubelet.run())
        kubelet = self.kubelet
        if wait:
            await self.until("pods synced", lambda: kubelet.pods_taken)
        return kubelet

    async def kill(self) -> None:
        """Stop the kubelet as kill -9 would: containers keep running and the API server is not notified."""
        if self._task is not None:
            self._task.cancel()
            await asyncio.gather(self._task, return_exceptions=True)
        for client in self._clients:
            await client.close()
        self._clients.clear()

    async def until(self, what: str, condition: Callable[[], Any]) -> Any:
        """Wait for a condition's first true value, failing early if the kubelet crashes."""

        def check() -> Any:
            if self._task is not None and self._task.done():
                self._task.result()
            return condition()

        return await eventually_async(check, what, SECONDS)

    # --- pods ---------------------------------------------------------------------------------------------------

    async def create(self, name: str, *containers: Object, **spec: Any) -> Object:
        body = {
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {"name": name, "namespace": self.namespace, "labels": {"app": name}},
            "spec": {
                "nodeName": self.name,
                "terminationGracePeriodSeconds": 1,
                "containers": [{"name": "c", "image": "busybox:1", **c} for c in containers or ({},)],
                **spec,
            },
        }
        return await self.pods.create(body)

    async def get(self, name: str) -> Object | None:
        try:
            return await self.pods.get(name, self.namespace)
        except ApiError as error:
            if error.not_found:
                return None
            raise

    async def pod(self, name: str, what: str, condition: Callable[[Object], Any]) -> Object:
        """Wait until the API server's copy of a pod meets a condition, and return it."""

        async def look() -> Object | None:
            found = await self.get(name)
            return found if found is not None and condition(found) else None

        async def shown() -> Any:
            return (await self.get(name) or {}).get("status")

        try:
            return await self.until(what, look)
        except AssertionError as error:
            raise AssertionError(f"pod {name}: {error}; its status: {await shown()}") from None

    async def running(self, name: str) -> Object:
        return await self.pod(name, "ready", lambda p: condition(p, "Ready") == "True")

    async def gone(self, name: str) -> None:
        async def look() -> bool:
            return await self.get(name) is None

        await self.until(f"pod {name} gone", look)

    async def delete(self, name: str, grace: int | None = None) -> None:
        await self.pods.delete(name, self.namespace, grace_period_seconds=grace)

    async def events(self, reason: str) -> list[Object]:
        listed = await self.api.resource("v1", "events").list(self.namespace)
        return [e for e in listed["items"] if e["reason"] == reason]

    async def own_events(self, reason: str) -> list[Object]:
        """Return the events about the Node itself."""
        listed = await self.api.resource("v1", "events").list("default")
        return [e for e in listed["items"] if (e["reason"], e["involvedObject"]["name"]) == (reason, self.name)]


def condition(obj: Object, type_: str) -> str:
    conditions = (obj.get("status") or {}).get("conditions") or []
    return next((c["status"] for c in conditions if c["type"] == type_), "")


def state(pod: Object, container: str = "c") -> Object:
    """Return a container's state, such as ``{"running": ...}``; empty if none is reported yet."""
    entries = [
        *(pod["status"].get("containerStatuses") or []),
        *(pod["status"].get("initContainerStatuses") or []),
    ]
    return next((e["state"] for e in entries if e["name"] == container), {})


@pytest.fixture
async def node(api_server: ApiServer, tmp_path: Path) -> AsyncIterator[Node]:
    """Yield a node that is not started yet, with a namespace of its own."""
    async with Client(Config.load(str(api_server.kubeconfig))) as client:
        made = Node(api_server, client, tmp_path, next(_numbers))
        await client.resource("v1", "namespaces").create(
            {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": made.namespace}}
        )
        try:
            yield made
        finally:
            await made.kill()
            with contextlib.suppress(ApiError):
                await client.resource("v1", "nodes").delete(made.name)
