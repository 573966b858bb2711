"""The cloud provider for a cluster whose nodes are containers on one Docker network, like cloud-provider-kind.

A load balancer is a container that publishes the Service's ports on the host's 127.0.0.1 and relays them to its node
ports. The provider must run in a container itself: load balancers get its image and its network. Their backends
are in a file, so that a change of nodes interrupts no connection.

In a pod, 127.0.0.1 is the pod itself. So a load balancer has a second address, which only the nodes' proxies serve.
"""

import asyncio
import io
import ipaddress
import itertools
import logging
import socket
import tarfile
from collections.abc import Callable, Iterable, Sequence
from typing import Any

import docker

from minik8s.api import standinports
from minik8s.apimachinery import meta
from minik8s.apimachinery.addresses import address as parse_address
from minik8s.apimachinery.addresspool import AddressPool, Unavailable
from minik8s.apimachinery.meta import Object
from minik8s.cloud.provider import CloudError, Instance, Unservable, require_loopback_client, require_node_ports

log = logging.getLogger(__name__)

_ENGINE = "unix:///var/run/docker.sock"
_HOST = "127.0.0.1"
#: Container labels: the cluster's Docker network, the relay's key, and the container's address.
_NETWORK = "minik8s.io/load-balancer-network"
_SERVICE = "minik8s.io/load-balancer-service"
_ADDRESS = "minik8s.io/load-balancer-address"
#: Overrides the labels that Compose has put on the image.
_NO_COMPOSE_SERVICE = {"com.docker.compose.project": "", "com.docker.compose.service": ""}
_BACKENDS_FILE = "backends"
_TIMEOUT_SECONDS = 60
#: A shorter timeout at exit: an engine that is shutting down does not respond until this process has ended.
_EXIT_PING_SECONDS = 10
#: A rootless engine, and by default Docker Desktop on a Mac, publish no lower port.
_FIRST_UNPRIVILEGED_PORT = 1024
_STAND_IN_ATTEMPTS = 4

#: The protocol and port on the host -> the port of the backends.
type Ports = dict[tuple[str, int], int]


class DockerCloud:
    """Runs a container for each LoadBalancer Service.

    ``own_container`` describes this process's container. ``pool`` is the part of its network from which load
    balancers get addresses, because the engine might hand out the fixed address of a component that is down.
    """

    name = "docker"

    def __init__(self, api: Any, own_container: dict[str, Any], pool: str, node_network: str) -> None:
        self._api = api
        # By name: a rebuild gives even an unchanged image a new ID, and the containerd image store drops the old one.
        self._image = own_container["Config"]["Image"]
        self._network = next(iter(own_container["NetworkSettings"]["Networks"]))
        self._pool = AddressPool(ipaddress.ip_network(pool))
        self._node_network = ipaddress.ip_network(node_network)
        #: The keys of the relays that may have a container. A load balancer's is its Service's ``namespace/name``.
        self.relays: set[str] = set()
        self.stand_ins: dict[str, dict[int, int]] = {}
        for entry in self._containers():
            self.relays.add(entry["Labels"][_SERVICE])
            self._claim(entry["Labels"][_SERVICE], entry["Labels"][_ADDRESS])

    @classmethod
    async def connect(cls, pool: str, node_network: str) -> DockerCloud:
        def connect() -> DockerCloud:
            api = docker.APIClient(_ENGINE, version="auto", timeout=_TIMEOUT_SECONDS)
            return cls(api, api.inspect_container(socket.gethostname()), pool, node_network)

        return await _in_thread(connect)

    async def close(self) -> None:
        """Remove all load balancers, which would keep Compose from removing the network."""

        def remove_all() -> None:
            self._api.timeout = _EXIT_PING_SECONDS
            self._api.ping()
            self._api.timeout = _TIMEOUT_SECONDS
            self._remove(self._containers())

        try:
            await _in_thread(remove_all)
        except CloudError as error:
            log.warning("the load balancers' containers are not removed: %s", error)
        self._api.close()

    async def ensure_balancer(self, service: Object, nodes: Sequence[Object]) -> list[Object]:
        """Publish the Service's ports or, if the engine cannot, stand-ins for those below 1024."""
        key = meta.key(service)
        ports = _node_ports(service)
        refusals = []
        for stand_ins in _stand_in_choices(service, {port for _, port in ports}):
            published = {(protocol, stand_ins.get(port, port)): target for (protocol, port), target in ports.items()}
            try:
                await self.ensure_relay(key, published, internal_ips(nodes))
            except Unservable as error:
                refusals.append(error)
                continue
            self.stand_ins[key] = stand_ins
            reported = ((service.get("status") or {}).get("loadBalancer") or {}).get("ingress") or [{}]
            inner = self._claim(f"{key}/vip", reported[-1].get("ip"))
            return [{"ip": _HOST, "ipMode": "Proxy"}, {"ip": inner, "ipMode": "VIP"}]
        raise refusals[0]

    def _claim(self, holder: str, current: str | None = None) -> str:
        try:
            return str(self._pool.claim(holder, "", parse_address(current, 4)))
        except Unavailable as error:
            raise CloudError(str(error)) from None

    async def ensure_relay(self, key: str, ports: Ports, backends: Iterable[str]) -> None:
        """Publish ports on the host, and relay them to the first backend that answers. Raises :class:`CloudError`."""
        address = self._claim(key)
        self.relays.add(key)
        config = self._container_config(key, address, ports)
        await _in_thread(lambda: self._ensure_container(key, config, _backends_archive(self.reachable(backends))))

    async def delete_balancer(self, key: str) -> None:
        self.stand_ins.pop(key, None)
        self._pool.release(f"{key}/vip")
        if key in self.relays:
            await _in_thread(lambda: self._remove(self._containers(key)))
            self.relays.discard(key)
            self._pool.release(key)

    def instance(self, node: str) -> Instance | None:
        return Instance(f"docker:///{node}")

    def reachable(self, addresses: Iterable[str]) -> list[str]:
        """Return the addresses that lie in the node network, sorted; an object's status could report any address."""
        ips = (parse_address(address, 4) for address in addresses)
        return sorted(str(ip) for ip in ips if ip is not None and ip in self._node_network)

    def _container_config(self, key: str, address: str, ports: Ports) -> dict[str, Any]:
        mappings = [f"{protocol}:0.0.0.0:{port}:0.0.0.0:{target}" for (protocol, port), target in ports.items()]
        flags = [f"--backends-file=/{_BACKENDS_FILE}", f"--publish={','.join(mappings)}"]
        bindings = {f"{port}/{protocol}": [{"HostIp": _HOST, "HostPort": str(port)}] for protocol, port in ports}
        return {
            "Image": self._image,
            "Cmd": ["python", "-m", "minik8s.proxy.published", *flags],
            "Labels": {_NETWORK: self._network, _SERVICE: key, _ADDRESS: address, **_NO_COMPOSE_SERVICE},
            "ExposedPorts": {port: {} for port in bindings},
            "HostConfig": {
                "NetworkMode": self._network,
                "PortBindings": bindings,
                "RestartPolicy": {"Name": "unless-stopped"},
                "CapDrop": ["ALL"],
                "CapAdd": ["NET_BIND_SERVICE"],
                "Tmpfs": {"/var/lib/mk8s": ""},  # or the image's VOLUME would leave an anonymous volume
            },
            "NetworkingConfig": {"EndpointsConfig": {self._network: {"IPAMConfig": {"IPv4Address": address}}}},
        }

    def _ensure_container(self, key: str, config: dict[str, Any], files: bytes) -> None:
        """Keep the relay's container if it runs with this configuration, and replace it otherwise."""
        existing = self._containers(key)
        for entry in existing:
            if entry["State"] == "running" and self._has_config(entry["Id"], config):
                self._api.put_archive(entry["Id"], "/", files)
                return
        self._remove(existing)
        name = f"{self._network}_lb_{key.replace('/', '_')}"
        container_id = self._api.create_container_from_config(config, name)["Id"]
        self._api.put_archive(container_id, "/", files)
        try:
            self._api.start(container_id)
        except docker.errors.APIError as error:
            self._api.remove_container(container_id, force=True)
            ports = ", ".join(config["ExposedPorts"])
            raise Unservable(
                f"cannot publish {ports} on {_HOST}; if a port is in use, free it or choose another: "
                f"{error.explanation}"
            ) from error

    def _has_config(self, container_id: str, config: dict[str, Any]) -> bool:
        details = self._api.inspect_container(container_id)
        actual = (details["Config"]["Image"], details["Config"]["Cmd"], details["HostConfig"]["PortBindings"])
        return actual == (config["Image"], config["Cmd"], config["HostConfig"]["PortBindings"])

    def _containers(self, key: str = "") -> list[dict[str, Any]]:
        """List the containers of one relay, or of all."""
        labels = [f"{_NETWORK}={self._network}", f"{_SERVICE}={key}" if key else _SERVICE]
        return list(self._api.containers(all=True, filters={"label": labels}))

    def _remove(self, containers: list[dict[str, Any]]) -> None:
        for entry in containers:
            self._api.remove_container(entry["Id"], v=True, force=True)  # stored by <= 0.6.0: a volume, not Tmpfs


def internal_ips(nodes: Iterable[Object]) -> list[str]:
    reported = (entry for node in nodes for entry in (node.get("status") or {}).get("addresses") or ())
    return [entry.get("address") for entry in reported if entry.get("type") == "InternalIP"]


def _backends_archive(addresses: list[str]) -> bytes:
    """Return a tar archive with the file for a relay's ``--backends-file``."""
    content = f"{' '.join(addresses)}\n".encode()
    member = tarfile.TarInfo(_BACKENDS_FILE)
    member.size = len(content)
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as archive:
        archive.addfile(member, io.BytesIO(content))
    return buffer.getvalue()


def _node_ports(service: Object) -> Ports:
    """Map each ``(protocol, port)`` of a Service to its node port. Raises :class:`Unservable` if we cannot serve it."""
    spec = service["spec"]
    if spec.get("loadBalancerIP", _HOST) not in ("", _HOST):
        raise Unservable(f"load balancers are published on {_HOST} only: remove spec.loadBalancerIP")
    require_loopback_client(service)
    require_node_ports(service)
    return {
        ((port.get("protocol") or "TCP").lower(), port["port"]): port["nodePort"] for port in spec.get("ports") or ()
    }


def _stand_in_choices(service: Object, ports: set[int]) -> list[dict[int, int]]:
    """List the stand-ins to try: those that the Service has, none, and a few others. Only the engine sees the ports."""
    low = sorted(port for port in ports if port < _FIRST_UNPRIVILEGED_PORT)
    kept = {port: stand_in for port, stand_in in standinports.of(service).items() if port in low}
    others = itertools.islice(zip(*map(standinports.candidates, low), strict=False), _STAND_IN_ATTEMPTS)
    choices = [*([kept] if kept else []), {}, *(dict(zip(low, each, strict=True)) for each in others)]
    return [each for each in choices if len({each.get(port, port) for port in ports}) == len(ports)]


async def _in_thread[Result](call: Callable[[], Result]) -> Result:
    """Run blocking calls to the engine. If cancelled, wait for them, so that no container appears after ``close``."""
    running = asyncio.ensure_future(asyncio.to_thread(call))
    try:
        return await asyncio.shield(running)
    except asyncio.CancelledError:
        await asyncio.gather(running, return_exceptions=True)
        raise
    except (docker.errors.DockerException, OSError) as error:
        raise CloudError(f"the Docker engine: {error}") from error
