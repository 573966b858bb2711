"""The cloud provider for a cluster whose nodes are containers on one Docker network, like cloud-provider-kind.

A load balancer is a container that publishes the Service's ports on the host's 127.0.0.1 and relays them to its node
ports. The provider must run in a container itself: load balancers get its image and its network.
"""

import asyncio
import ipaddress
import logging
import socket
from collections.abc import Callable, Sequence
from typing import Any, TypeVar

import docker

from minik8s.apimachinery.addresses import address as parse_address
from minik8s.apimachinery.addresspool import AddressPool, Unavailable
from minik8s.apimachinery.meta import Object
from minik8s.cloud.provider import CloudError, Instance
from minik8s.kubeclient.informer import key_of

log = logging.getLogger(__name__)

_ENGINE = "unix:///var/run/docker.sock"
_HOST = "127.0.0.1"
#: Container labels: the cluster's Docker network, the Service as ``namespace/name``, and the container's address.
_NETWORK = "minik8s.io/load-balancer-network"
_SERVICE = "minik8s.io/load-balancer-service"
_ADDRESS = "minik8s.io/load-balancer-address"
_TIMEOUT_SECONDS = 60
#: A shorter timeout at exit: an engine that is shutting down does not respond until this process has ended.
_EXIT_PING_SECONDS = 10

_Result = TypeVar("_Result")


class DockerCloud:
    """Runs a container for each LoadBalancer Service.

    ``own_container`` describes this process's container. ``pool`` is the part of its network from which load
    balancers get addresses, because the engine might hand out the fixed address of a component that is down.
    """

    name = "docker"

    def __init__(self, api: Any, own_container: dict[str, Any], pool: str, node_network: str) -> None:
        self._api = api
        self._image = own_container["Image"]
        self._network = next(iter(own_container["NetworkSettings"]["Networks"]))
        self._pool = AddressPool(ipaddress.ip_network(pool))
        self._node_network = ipaddress.ip_network(node_network)
        for entry in self._containers():
            self._pool.claim(entry["Labels"][_SERVICE], "", parse_address(entry["Labels"][_ADDRESS], 4))

    @classmethod
    async def connect(cls, pool: str, node_network: str) -> "DockerCloud":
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
        key = key_of(service)
        try:
            ports = _node_ports(service)
            address = str(self._pool.claim(key, "", None))
        except (CloudError, Unavailable) as error:
            await self.delete_balancer(key)
            raise CloudError(str(error)) from None
        targets = sorted(ip for node in nodes if (ip := self._address_of(node)))
        await _in_thread(lambda: self._ensure_container(key, self._container_config(key, address, ports, targets)))
        return [{"ip": _HOST, "ipMode": "Proxy"}]

    async def delete_balancer(self, key: str) -> None:
        await _in_thread(lambda: self._remove(self._containers(key)))
        self._pool.release(key)

    def instance(self, node: str) -> Instance | None:
        return Instance(f"docker:///{node}")

    def _address_of(self, node: Object) -> str:
        """Return the Node's InternalIP if it lies in the node network; a Node could report any address."""
        reported = (node.get("status") or {}).get("addresses") or ()
        internal_ips = (
            parse_address(entry.get("address"), 4) for entry in reported if entry.get("type") == "InternalIP"
        )
        return next((str(ip) for ip in internal_ips if ip is not None and ip in self._node_network), "")

    def _container_config(
        self, key: str, address: str, ports: dict[tuple[str, int], int], nodes: list[str]
    ) -> dict[str, Any]:
        """Build the container's configuration. Without nodes it holds the ports and relays nothing."""
        mappings = [
            f"{protocol}:0.0.0.0:{port}:" + "|".join(f"{node}:{node_port}" for node in nodes)
            for (protocol, port), node_port in ports.items()
            if nodes
        ]
        bindings = {f"{port}/{protocol}": [{"HostIp": _HOST, "HostPort": str(port)}] for protocol, port in ports}
        return {
            "Image": self._image,
            "Cmd": ["python", "-m", "minik8s.proxy.published", f"--publish={','.join(mappings)}"],
            "Labels": {_NETWORK: self._network, _SERVICE: key, _ADDRESS: address},
            "ExposedPorts": {port: {} for port in bindings},
            "HostConfig": {
                "NetworkMode": self._network,
                "PortBindings": bindings,
                "RestartPolicy": {"Name": "unless-stopped"},
                "CapDrop": ["ALL"],
                "CapAdd": ["NET_BIND_SERVICE"],
            },
            "NetworkingConfig": {"EndpointsConfig": {self._network: {"IPAMConfig": {"IPv4Address": address}}}},
        }

    def _ensure_container(self, key: str, config: dict[str, Any]) -> None:
        """Keep the Service's container if it runs with this configuration, and replace it otherwise."""
        existing = self._containers(key)
        if any(entry["State"] == "running" and self._has_config(entry["Id"], config) for entry in existing):
            return
        self._remove(existing)
        name = f"{self._network}_lb_{key.replace('/', '_')}"
        container_id = self._api.create_container_from_config(config, name)["Id"]
        try:
            self._api.start(container_id)
        except docker.errors.APIError as error:
            self._api.remove_container(container_id, force=True)
            ports = ", ".join(config["ExposedPorts"])
            raise CloudError(
                f"cannot publish {ports} on {_HOST}; if a port is in use, free it or change the Service's: "
                f"{error.explanation}"
            ) from error

    def _has_config(self, container_id: str, config: dict[str, Any]) -> bool:
        details = self._api.inspect_container(container_id)
        actual = (details["Image"], details["Config"]["Cmd"], details["HostConfig"]["PortBindings"])
        return actual == (config["Image"], config["Cmd"], config["HostConfig"]["PortBindings"])

    def _containers(self, key: str = "") -> list[dict[str, Any]]:
        """List the containers of one Service, or of all."""
        labels = [f"{_NETWORK}={self._network}", f"{_SERVICE}={key}" if key else _SERVICE]
        return list(self._api.containers(all=True, filters={"label": labels}))

    def _remove(self, containers: list[dict[str, Any]]) -> None:
        for entry in containers:
            self._api.remove_container(entry["Id"], force=True)


def _node_ports(service: Object) -> dict[tuple[str, int], int]:
    """Map each ``(protocol, port)`` of a Service to its node port. Raises :class:`CloudError` if we cannot serve it."""
    spec = service["spec"]
    if spec.get("loadBalancerIP", _HOST) not in ("", _HOST):
        raise CloudError(f"load balancers are published on {_HOST} only: remove spec.loadBalancerIP")
    ranges = [ipaddress.ip_network(text.strip(), strict=False) for text in spec.get("loadBalancerSourceRanges") or ()]
    if ranges and not any(ipaddress.ip_address(_HOST) in network for network in ranges):
        raise CloudError(f"all clients come from {_HOST}, which is not in spec.loadBalancerSourceRanges")
    node_ports = {}
    for port in spec.get("ports") or ():
        protocol = (port.get("protocol") or "TCP").lower()
        if protocol not in ("tcp", "udp"):
            raise CloudError(f"port {port['port']} is {protocol.upper()}: only TCP and UDP can be published")
        if not port.get("nodePort"):
            raise CloudError(f"port {port['port']} has no nodePort: set spec.allocateLoadBalancerNodePorts to true")
        node_ports[protocol, port["port"]] = port["nodePort"]
    return node_ports


async def _in_thread(call: Callable[[], _Result]) -> _Result:
    """Run blocking calls to the engine. If cancelled, wait for them, so that no container appears after ``close``."""
    running = asyncio.ensure_future(asyncio.to_thread(call))
    try:
        return await asyncio.shield(running)
    except asyncio.CancelledError:
        await asyncio.gather(running, return_exceptions=True)
        raise
    except (docker.errors.DockerException, OSError) as error:
        raise CloudError(f"the Docker engine: {error}") from error
