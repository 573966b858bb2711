"""The CRI services of one hollow node.

They use no files, threads or sockets, and a timer only for a container that will exit.
"""

import asyncio
import hashlib
from collections.abc import AsyncIterator, Callable
from dataclasses import replace
from functools import lru_cache
from ipaddress import ip_address, ip_network
from typing import NoReturn

from minik8s.api.hollowbehavior import Behavior
from minik8s.api.podresources import is_sidecar
from minik8s.apimachinery import v1
from minik8s.apimachinery.release import BUILD
from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.cri.events import EventHub
from minik8s.kubelet.criapi import (
    Container,
    ContainerConfig,
    ContainerEvent,
    ContainerState,
    ContainerStats,
    ContainerStatus,
    Image,
    LinuxResources,
    NamespaceMode,
    NotFound,
    PodSandbox,
    PodSandboxConfig,
    PodSandboxStatus,
    SandboxState,
)
from minik8s.util.world import current_world

NAME = "hollow"
NO_PROCESS = "the pod is on a hollow node, where containers run no process"
#: The run time of a Job's containers unless their pod sets one: a Job is expected to end.
_JOB_SECONDS = 1.0
_CRASHED = 1
_KILLED = 137
#: The host parts of a node's pod addresses. In a /24, the network, gateway and broadcast addresses are left out.
_HOSTS = range(2, 255)


class HollowImages:
    """An image service that has every image, and so never pulls."""

    async def list_images(self) -> list[Image]:
        """Return no images, which keeps them out of the Node's status."""
        return []

    async def image_status(self, image: str) -> Image:
        """Return an image of that name, with an ID derived from it."""
        return _image(image)

    async def pull_image(self, image: str, auth: dict[str, str] | None = None) -> str:
        """Return the image's ID at once."""
        return _image(image).id

    async def remove_image(self, image: str) -> None:
        """Do nothing: no image takes space."""


@lru_cache(maxsize=1024)
def _image(name: str) -> Image:
    # A numeric user, so that pods with runAsNonRoot start.
    return Image(f"sha256:{hashlib.sha256(name.encode()).hexdigest()}", [name], [], 0, user="65532")


class HollowRuntime:
    """A ``RuntimeService`` whose containers follow ``defaults`` and their pod's annotations.

    ``pod(uid)`` returns the pod of a sandbox. A real container's program knows whether it is meant to end; this
    runtime reads that from the pod. Statuses are replaced and never changed, so the kubelet's cache can share them.
    """

    def __init__(self, defaults: Behavior, pod: Callable[[str], v1.Pod | None]) -> None:
        self._defaults = defaults
        self._pod = pod
        self._sandboxes: dict[str, PodSandboxStatus] = {}
        self._containers: dict[str, ContainerStatus] = {}
        self._exits: dict[str, asyncio.TimerHandle] = {}
        self._cpu: dict[str, tuple[int, int]] = {}  # container ID -> time of the last reading, CPU time until then
        self._networks: list[str] = []
        self._next_host = 0
        self._events = EventHub()
        #: The CPU time of all containers up to the last :meth:`list_container_stats`, in nanoseconds.
        self.cpu_time = 0

    async def start(self) -> None:
        """Do nothing: there is nothing to connect to. :meth:`adopt` restores an earlier process's containers."""

    async def close(self) -> None:
        """Cancel the containers' timers and end the event streams."""
        for timer in self._exits.values():
            timer.cancel()
        self._events.close()

    async def version(self) -> tuple[str, str]:
        """Return the runtime's name and version."""
        return NAME, BUILD.removeprefix("v")

    async def status(self) -> dict[str, tuple[bool, str]]:
        """Report the runtime as ready, and the network once it has a pod CIDR."""
        return {"RuntimeReady": (True, ""), "NetworkReady": (bool(self._networks), "no pod CIDR")}

    async def update_runtime_config(self, pod_cidr: str) -> None:
        """Set the networks, comma-separated, from which sandboxes get their addresses."""
        self._networks = pod_cidr.split(",")

    def adopt(self, sandbox: PodSandboxStatus, containers: list[ContainerStatus]) -> None:
        """Take over a sandbox and its containers from an earlier process."""
        self._sandboxes[sandbox.id] = sandbox
        for container in containers:
            self._containers[container.id] = container

    def resume(self) -> None:
        """Schedule the exits of the adopted containers. Call once ``pod(uid)`` knows their pods."""
        for container in self._containers.values():
            if container.state is ContainerState.RUNNING:
                self._schedule_exit(container)

    def events(self) -> AsyncIterator[ContainerEvent]:
        """Yield an event for each container that exits."""
        return self._events.subscribe()

    # --- sandboxes

    async def run_pod_sandbox(self, config: PodSandboxConfig) -> str:
        """Record a sandbox with the next free addresses. Fails if the pod has an invalid behavior annotation."""
        try:
            self._defaults.overridden(config.annotations)
        except ValueError as error:
            raise RuntimeServiceError(str(error)) from None
        ips = [] if config.network is NamespaceMode.NODE else self._free_addresses()
        sandbox_id = new_id()
        self._sandboxes[sandbox_id] = PodSandboxStatus(
            sandbox_id, config.metadata, SandboxState.READY, _now(), config.labels, config.annotations, ips
        )
        return sandbox_id

    def _free_addresses(self) -> list[str]:
        """Return one address of each network. They are used in rotation, as host-local IPAM does."""
        used = {ip for sandbox in self._sandboxes.values() for ip in sandbox.ips}
        for _ in _HOSTS:
            host = _HOSTS[self._next_host]
            self._next_host = (self._next_host + 1) % len(_HOSTS)
            ips = [str(ip_address(_first_address(network) + host)) for network in self._networks]
            if used.isdisjoint(ips):
                return ips
        raise RuntimeServiceError(f"no IP addresses available in {', '.join(self._networks)}")

    async def stop_pod_sandbox(self, pod_sandbox_id: str) -> None:
        """Kill the sandbox's containers and free its addresses."""
        if sandbox := self._sandboxes.get(pod_sandbox_id):
            for container_id in self._containers_of(pod_sandbox_id):
                self._exit(container_id, _KILLED)
            self._sandboxes[sandbox.id] = replace(sandbox, state=SandboxState.NOTREADY, ips=[])

    async def remove_pod_sandbox(self, pod_sandbox_id: str) -> None:
        """Forget a sandbox and its containers."""
        for container_id in self._containers_of(pod_sandbox_id):
            await self.remove_container(container_id)
        self._sandboxes.pop(pod_sandbox_id, None)

    async def pod_sandbox_status(self, pod_sandbox_id: str) -> PodSandboxStatus:
        """Return a sandbox's status. Raises NotFound."""
        if pod_sandbox_id not in self._sandboxes:
            raise NotFound(f"no sandbox {pod_sandbox_id}")
        return self._sandboxes[pod_sandbox_id]

    async def list_pod_sandbox(self) -> list[PodSandbox]:
        """Return all sandboxes."""
        return list(self._sandboxes.values())

    def _containers_of(self, sandbox_id: str) -> list[str]:
        return [id for id, container in self._containers.items() if container.pod_sandbox_id == sandbox_id]

    # --- containers

    async def create_container(
        self, pod_sandbox_id: str, config: ContainerConfig, sandbox_config: PodSandboxConfig
    ) -> str:
        """Record a container in a sandbox."""
        await self.pod_sandbox_status(pod_sandbox_id)
        container_id = new_id()
        image = config.image
        self._containers[container_id] = ContainerStatus(
            container_id, pod_sandbox_id, config.metadata, image, _image(image).id, ContainerState.CREATED, _now(),
            config.labels, config.annotations,
        )  # fmt: skip
        return container_id

    async def start_container(self, container_id: str) -> None:
        """Mark a container as running, after its start time."""
        if seconds := self._behavior(await self.container_status(container_id)).start_time:
            await asyncio.sleep(seconds)
        created = await self.container_status(container_id)
        running = replace(created, state=ContainerState.RUNNING, started_at=_now())
        self._containers[container_id] = running
        self._schedule_exit(running)

    async def stop_container(self, container_id: str, timeout: float) -> None:
        """End a container after its stop time, or kill it after ``timeout`` seconds if that is sooner."""
        container = self._containers.get(container_id)
        if container is None or container.state is not ContainerState.RUNNING:
            return
        if seconds := self._behavior(container).stop_time:
            await asyncio.sleep(min(seconds, timeout))
        self._exit(container_id, _KILLED if seconds > timeout else 0)

    async def remove_container(self, container_id: str) -> None:
        """Forget a container."""
        self._exit(container_id, _KILLED)
        self._containers.pop(container_id, None)

    async def list_containers(self) -> list[Container]:
        """Return all containers."""
        return list(self._containers.values())

    async def container_status(self, container_id: str) -> ContainerStatus:
        """Return a container's status. Raises NotFound."""
        if container_id not in self._containers:
            raise NotFound(f"no container {container_id}")
        return self._containers[container_id]

    async def update_container_resources(self, container_id: str, resources: LinuxResources) -> None:
        """Accept any resize of an existing container."""
        await self.container_status(container_id)

    async def list_container_stats(self) -> list[ContainerStats]:
        """Return the usage that each running container pretends to have."""
        return [self._stats(c) for c in self._containers.values() if c.state is ContainerState.RUNNING]

    async def exec_sync(self, container_id: str, command: list[str], timeout: float) -> NoReturn:
        """Raise RuntimeServiceError: there is no process."""
        raise RuntimeServiceError(NO_PROCESS)

    async def exec(self, container_id: str, command: list[str], *, stdin: bool, tty: bool) -> NoReturn:
        """Raise RuntimeServiceError: there is no process."""
        raise RuntimeServiceError(NO_PROCESS)

    async def attach(self, container_id: str, *, stdin: bool, tty: bool) -> NoReturn:
        """Raise RuntimeServiceError: there is no process."""
        raise RuntimeServiceError(NO_PROCESS)

    async def port_forward(self, pod_sandbox_id: str, port: int) -> NoReturn:
        """Raise RuntimeServiceError: there is no process."""
        raise RuntimeServiceError(NO_PROCESS)

    # --- behavior

    def _pod_of(self, container: Container) -> v1.Pod:
        sandbox = self._sandboxes[container.pod_sandbox_id]
        return self._pod(sandbox.metadata.uid) or {"metadata": {}, "spec": {"containers": []}}

    def _behavior(self, container: Container) -> Behavior:
        """Return a container's behavior by its pod's current annotations. The defaults apply while one is invalid."""
        try:
            return self._defaults.overridden(self._pod_of(container)["metadata"].get("annotations") or {})
        except ValueError:
            return self._defaults

    def _schedule_exit(self, container: ContainerStatus) -> None:
        """Set a timer for the container's planned exit or its next random crash, whichever comes first."""
        behavior = self._behavior(container)
        exits = []
        planned = _planned_exit(self._pod_of(container), container.metadata.name, behavior)
        if planned is not None:
            run_time, exit_code = planned
            elapsed = (_now() - container.started_at) / 1e9
            exits.append((run_time - elapsed, exit_code))
        if behavior.crash_rate:
            exits.append((current_world().random.expovariate(behavior.crash_rate) * 3600, _CRASHED))
        if exits:
            delay, code = min(exits)
            loop = asyncio.get_running_loop()
            self._exits[container.id] = loop.call_later(max(delay, 0.0), self._exit, container.id, code)

    def _exit(self, container_id: str, code: int) -> None:
        if timer := self._exits.pop(container_id, None):
            timer.cancel()
        self._cpu.pop(container_id, None)
        container = self._containers.get(container_id)
        if container is not None and container.state is ContainerState.RUNNING:
            self._containers[container_id] = replace(
                container, state=ContainerState.EXITED, finished_at=_now(), exit_code=code
            )
            self._events.publish(container.pod_sandbox_id, container_id, "CONTAINER_STOPPED_EVENT")

    def _stats(self, container: ContainerStatus) -> ContainerStats:
        behavior = self._behavior(container)
        now = _now()
        name = container.metadata.name
        spec = self._pod_of(container)["spec"]
        named = (c for c in (*spec.get("containers", ()), *spec.get("initContainers", ())) if c["name"] == name)
        requests = next((c.get("resources", {}).get("requests") or {} for c in named), {})
        since, spent = self._cpu.get(container.id, (container.started_at, 0))
        increment = int(max(0, now - since) * behavior.cpu_usage.for_request(requests.get("cpu", "0")))
        self._cpu[container.id] = now, spent + increment
        self.cpu_time += increment
        memory = int(behavior.memory_usage.for_request(requests.get("memory", "0")))
        return ContainerStats(container.id, name, now, spent + increment, memory, memory, memory)


def _planned_exit(pod: v1.Pod, name: str, behavior: Behavior) -> tuple[float, int] | None:
    """Return the seconds after which a container ends by itself and its exit code, or None if it runs on."""
    for container in pod["spec"].get("initContainers") or ():
        if container["name"] == name:
            return None if is_sidecar(container) else (0.0, 0)
    if behavior.run_time is not None:
        return behavior.run_time, behavior.exit_code
    belongs_to_job = any(owner["kind"] == "Job" for owner in pod["metadata"].get("ownerReferences") or ())
    return (_JOB_SECONDS, behavior.exit_code) if belongs_to_job or behavior.exit_code else None


@lru_cache(maxsize=1 << 14)
def _first_address(network: str) -> int:
    return int(ip_network(network).network_address)


def new_id() -> str:
    """Return a random ID for a sandbox or container."""
    return f"{current_world().random.getrandbits(256):064x}"


def _now() -> int:
    return int(current_world().time() * 1e9)
