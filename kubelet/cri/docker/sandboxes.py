"""Pod sandboxes: pause containers, their place in the pod network, and their ``hosts`` and ``resolv.conf``."""

import logging
import os
from pathlib import Path
from typing import Any

import orjson

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet import criapi
from minik8s.kubelet.cri.docker import hostnetwork, objects
from minik8s.kubelet.cri.docker.containers import Containers
from minik8s.kubelet.cri.docker.engine import Engine
from minik8s.kubelet.cri.events import EventHub
from minik8s.kubelet.cri.podfiles import hosts, of_host, resolv_conf
from minik8s.kubelet.criapi import NamespaceMode, SandboxState
from minik8s.kubelet.network.interface import Network
from minik8s.kubelet.network.namespaces import entered
from minik8s.kubelet.network.pods import PodNetwork, link_name
from minik8s.util.host import statefile
from minik8s.util.linux.rtnetlink import Rtnetlink

logger = logging.getLogger(__name__)

_POD_CIDR = "pod-cidr.json"
_POD_FILES = ("resolv.conf", "hosts")


class Sandboxes:
    """One node's sandboxes. While ``network`` is None, they are on the engine's own bridge."""

    def __init__(self, engine: Engine, containers: Containers, hub: EventHub, state_dir: Path) -> None:
        self._engine = engine
        self._containers = containers
        self._events = hub
        self._state_dir = state_dir
        self.network: Network | None = None
        self._applied_pod_cidr: str | None = None
        self._inherited: set[str] = set()  # an earlier kubelet's sandboxes, until their network has been checked

    async def resume(self, pod_cidr: str, *, has_cni: bool) -> None:
        """Take over an earlier kubelet's sandboxes."""
        self._inherited = await self._running_sandboxes()
        # The previous podCIDR stands in until the Node is read, since the running sandboxes have addresses from it.
        pod_cidr = pod_cidr or statefile.load(self._state_dir / _POD_CIDR, orjson.loads) or ""
        if pod_cidr or has_cni:  # CNI plugins may not need a podCIDR
            await self.apply_pod_cidr(pod_cidr)

    async def apply_pod_cidr(self, pod_cidr: str) -> None:
        if self.network is None or pod_cidr == self._applied_pod_cidr:
            return
        await self.network.set_up(pod_cidr)
        running = await self._running_sandboxes()
        await self.network.reconcile(running)
        for sandbox_id in self._inherited & running:
            await self._adopt_sandbox(sandbox_id)
        self._inherited.clear()
        statefile.save(self._state_dir / _POD_CIDR, orjson.dumps(pod_cidr), durable=False)
        self._applied_pod_cidr = pod_cidr

    async def _running_sandboxes(self) -> set[str]:
        return {entry["Id"] for entry in await self._containers.of_type("podsandbox") if entry["State"] == "running"}

    async def _adopt_sandbox(self, sandbox_id: str) -> None:
        """Restore the network of an earlier kubelet's sandbox, or kill the sandbox so that its pod gets a new one.

        An engine that does not answer says nothing about the sandbox: its error is raised, and the caller tries again.
        """
        try:
            details = await self._engine.inspect(sandbox_id)
        except criapi.NotFound:
            return
        try:
            if not (self._sandbox_dir(sandbox_id) / "resolv.conf").exists():
                raise RuntimeServiceError("it was never set up completely")
            if details["HostConfig"]["NetworkMode"] == "host":
                if not hostnetwork.has_joined(details["State"]["Pid"]):
                    raise RuntimeServiceError("it is not in the node's current network namespace")
            elif isinstance(self.network, PodNetwork):
                await _reattach(self.network, sandbox_id, f"/proc/{details['State']['Pid']}/ns/net")
        except RuntimeServiceError as error:
            logger.warning("stopping sandbox %s: %s", sandbox_id[:12], error)
            await self._containers.kill(sandbox_id)
        self._events.publish(sandbox_id, sandbox_id, "CONTAINER_STARTED_EVENT")  # its status has addresses now

    async def create(self, config: criapi.PodSandboxConfig, cgroup: dict[str, Any]) -> str:
        """Create a pause container, with ``cgroup`` added to its host configuration, and return its id."""
        if not config.host_users:
            raise RuntimeServiceError(criapi.NO_USER_NAMESPACES)
        if self.network is not None and config.network is not NamespaceMode.NODE and not self.network.ready[0]:
            raise RuntimeServiceError(f"the pod network is not ready: {self.network.ready[1]}")
        joins_node = self.network is not None and config.network is NamespaceMode.NODE
        if config.log_directory:
            os.makedirs(config.log_directory, mode=0o755, exist_ok=True)
        host_config = objects.sandbox_host_config(config, own_network=self.network is not None)
        host_config |= cgroup
        if joins_node:
            host_config |= hostnetwork.host_config()
        body: dict[str, Any] = {
            **await self._containers.pause_images.ensure(joins_network=joins_node),
            "Labels": objects.sandbox_labels(config) | self._containers.node_labels,
            "HostConfig": host_config,
            "Hostname": config.hostname,
        }
        if "PortBindings" in host_config:
            body["ExposedPorts"] = {port: {} for port in host_config["PortBindings"]}
        return await self._containers.create(objects.sandbox_name(config), body)

    async def start(self, sandbox_id: str, config: criapi.PodSandboxConfig) -> None:
        """Start the pause container, connect it, and write the files that its containers mount."""
        await self._engine.call_if_wanted("start", sandbox_id)
        ip = ""
        if config.network is not NamespaceMode.NODE:
            details = await self._engine.inspect(sandbox_id)
            if self.network is None:
                ip = objects.address(details)
            else:
                ip = ",".join(await self.network.join(sandbox_id, f"/proc/{details['State']['Pid']}/ns/net", config))
        elif self.network is not None:
            await hostnetwork.wait_joined(self._engine, sandbox_id)
        self._write_pod_files(sandbox_id, config, ip)

    async def status(self, sandbox_id: str) -> criapi.PodSandboxStatus:
        details = await self._engine.inspect(sandbox_id)
        labels, annotations = objects.given(details["Config"]["Labels"])
        metadata = criapi.PodSandboxMetadata(**orjson.loads(details["Config"]["Labels"][objects.METADATA]))
        ready = details["State"]["Status"] == "running"
        ips = [objects.address(details)]
        if self.network is not None:
            ips = self.network.addresses_of(sandbox_id)
        return criapi.PodSandboxStatus(
            id=sandbox_id,
            metadata=metadata,
            state=SandboxState.READY if ready else SandboxState.NOTREADY,
            created_at=objects.nanoseconds(details["Created"]),
            labels=labels,
            annotations=annotations,
            ips=[ip for ip in ips if ip],
        )

    def files(self, sandbox_id: str) -> dict[str, str]:
        """Return where each of the pod's files is kept, by its path in a container."""
        return {f"/etc/{name}": str(self._sandbox_dir(sandbox_id) / name) for name in _POD_FILES}

    def _sandbox_dir(self, sandbox_id: str) -> Path:
        return self._state_dir / "sandboxes" / sandbox_id

    def _write_pod_files(self, sandbox_id: str, config: criapi.PodSandboxConfig, ip: str) -> None:
        directory = self._sandbox_dir(sandbox_id)
        directory.mkdir(parents=True, exist_ok=True)
        entries = of_host("/etc/hosts") if config.network is NamespaceMode.NODE else hosts(config.hostname, ip)
        directory.joinpath("hosts").write_text(entries, errors="surrogateescape")
        directory.joinpath("resolv.conf").write_text(resolv_conf(config.dns_config))

    def remove_files(self, sandbox_id: str) -> None:
        directory = self._sandbox_dir(sandbox_id)
        for name in _POD_FILES:
            (directory / name).unlink(missing_ok=True)
        if directory.exists():
            directory.rmdir()


async def _reattach(network: PodNetwork, sandbox: str, namespace: str) -> None:
    """Give a sandbox a new link with its old address, unless it has a link in this network namespace.

    A kubelet in a container gets a new namespace at each start, while the engine keeps its pods running.
    Raises :class:`RuntimeServiceError` if that fails, or if the sandbox has no address.
    """
    if not network.addresses_of(sandbox):
        raise RuntimeServiceError("it has no address")
    try:
        with Rtnetlink() as node:
            if node.link(link_name(sandbox)) is not None:
                return
        with entered(namespace):
            inside = Rtnetlink()
        with inside:
            inside.delete_link("eth0")  # it lasts for as long as anything holds the node's previous namespace
    except OSError as error:
        raise RuntimeServiceError(f"cannot remove its old link: {error.strerror}") from error
    address = await network.attach(sandbox, namespace, [])  # the network has restored its hostPorts already
    logger.info("reattached sandbox %s at %s", sandbox[:12], address)
