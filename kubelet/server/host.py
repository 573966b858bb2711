"""What the server asks of its kubelet, and no more: whoever has these can serve them, a kubelet or a test."""

import asyncio
from pathlib import Path
from typing import Protocol

from minik8s.apimachinery.meta import Object
from minik8s.kubeclient import Client
from minik8s.kubelet.container.observed import ObservedPod
from minik8s.kubelet.cri.api import ContainerStats, ContainerStatus, ExecSession
from minik8s.kubelet.layout import Layout
from minik8s.kubelet.options import Options


class Runtime(Protocol):
    """Of the runtime's calls those that lead into containers, and their numbers (see ``cri/api.py``)."""

    async def exec_sync(self, container_id: str, command: list[str], timeout: float) -> tuple[bytes, bytes, int]: ...
    async def exec(self, container_id: str, command: list[str], *, stdin: bool, tty: bool) -> ExecSession: ...
    async def attach(self, container_id: str, *, stdin: bool, tty: bool) -> ExecSession: ...
    async def port_forward(
        self, pod_sandbox_id: str, port: int
    ) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]: ...
    async def list_container_stats(self) -> list[ContainerStats]: ...


class RuntimeCache(Protocol):
    """What the runtime has, as last looked at."""

    def pod(self, uid: str) -> ObservedPod: ...
    def container(self, container_id: str) -> ContainerStatus | None: ...
    def running(self) -> list[ContainerStatus]: ...


class Pods(Protocol):
    """This node's pods with the status that the kubelet would report."""

    def pods(self) -> list[Object]: ...
    def pod(self, namespace: str, name: str, uid: str = "") -> Object | None: ...


class Host(Protocol):
    """``workers`` is None until the runtime answers; ``cidr`` are the addresses of this node's pods, empty until it has some."""

    options: Options
    client: Client
    layout: Layout
    cidr: str

    @property
    def runtime(self) -> Runtime: ...
    @property
    def cache(self) -> RuntimeCache: ...
    @property
    def workers(self) -> Pods | None: ...
    @property
    def registered(self) -> bool: ...
    @property
    def pods_taken(self) -> bool: ...
    def uses_volume(self, path: Path) -> bool:
        """Whether a pod of this node has a claim whose volume is that directory."""
        ...
