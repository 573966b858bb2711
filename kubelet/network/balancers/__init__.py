"""Lets the pods of a rootless cluster reach its load balancers, whose addresses are on the machine's loopback.

In a pod, such an address is the pod's own, and its packets never reach the node's proxy. So the pod's network namespace
translates it to the Service's cluster IP (:mod:`.rules`). Pods have no rules, and pay for no connection
tracking, while the cluster has no such Service.
"""

import asyncio
import contextlib
import logging
from collections.abc import Iterable, Iterator
from typing import NamedTuple, Protocol, runtime_checkable

from minik8s.api import sourceranges
from minik8s.apimachinery import v1
from minik8s.apimachinery.addresses import address
from minik8s.images.errors import RuntimeServiceError
from minik8s.kubeclient import Informer
from minik8s.kubelet.criapi import PodSandbox, PodSandboxStatus, SandboxState
from minik8s.kubelet.network.balancers import rules
from minik8s.net.hostaddress import is_loopback_balancer
from minik8s.util import wait

log = logging.getLogger(__name__)

_RETRY_SECONDS = 10.0


class Balancer(NamedTuple):
    """Where a load balancer's address leads, and from which addresses; from all if there are no ranges."""

    cluster_ip: str
    source_ranges: tuple[sourceranges.Network, ...] = ()


#: By the load balancer's address.
type Balancers = dict[str, Balancer]


@runtime_checkable
class SandboxNetworks(Protocol):
    """A runtime whose sandboxes' network namespaces the kubelet can enter."""

    async def list_pod_sandbox(self) -> list[PodSandbox]: ...

    async def pod_sandbox_status(self, pod_sandbox_id: str) -> PodSandboxStatus: ...

    def sandbox_network(self, pod_sandbox_id: str) -> contextlib.AbstractAsyncContextManager[str]:
        """Provide a path of a running sandbox's network namespace. Raises RuntimeServiceError."""
        ...


def loopback_balancers(services: Iterable[v1.Service]) -> Balancers:
    """Return the load balancers in the loopback pools. No Service's status can claim an address such as 127.0.0.1."""
    balancers = {}
    for service in filter(_is_balancer, services):
        cluster_ip = address(service["spec"].get("clusterIP"), 4)
        for ingress in ((service.get("status") or {}).get("loadBalancer") or {}).get("ingress") or ():
            ip = address(ingress.get("ip"), 4)
            if cluster_ip and ip and is_loopback_balancer(str(ip)):
                balancers[str(ip)] = Balancer(str(cluster_ip), sourceranges.of_family(service, 4))
    return balancers


def _is_balancer(service: v1.Service) -> bool:
    return service["spec"].get("type") == "LoadBalancer"


class LoopbackBalancers:
    """Keeps the load balancers' rules in the node's sandboxes. The caller runs ``services``."""

    def __init__(self, runtime: SandboxNetworks, services: Informer[v1.Service]) -> None:
        self._runtime = runtime
        self._services = services
        self._balancers: Balancers = {}
        #: Whether a sandbox may have other rules than those of ``_balancers``.
        self._is_stale = True
        self._changed = asyncio.Event()

    async def add(self, sandbox: str) -> None:
        """Write the rules of a new sandbox, before its first container starts. A failure does not fail the pod."""
        if self._balancers:
            await self._write(sandbox, is_new=True)
            if self._is_stale:
                self._changed.set()

    async def run(self) -> None:
        """Follow the Services until cancelled. The first sync also corrects what an earlier kubelet has written."""
        await self._services.wait_synced()
        self._services.on_any(self._service_changed)
        while True:
            self._changed.clear()
            await self.sync()
            await wait.for_event(self._changed, _RETRY_SECONDS if self._is_stale else None)

    def _service_changed(self, service: v1.Service) -> None:
        if self._balancers or _is_balancer(service):
            self._changed.set()

    async def sync(self) -> None:
        """Rewrite the rules of all sandboxes, if the load balancers have changed or a write has failed."""
        balancers = loopback_balancers(self._services.list())
        if balancers == self._balancers and not self._is_stale:
            return
        self._balancers = balancers
        self._is_stale = False
        with self._retried("the node"):
            if balancers:
                rules.write_in_node(balancers)
        with self._retried("the pods"):
            for sandbox in await self._runtime.list_pod_sandbox():
                if sandbox.state is SandboxState.READY:
                    await self._write(sandbox.id, is_new=False)
                    await asyncio.sleep(0)

    async def _write(self, sandbox: str, *, is_new: bool) -> None:
        """Give a sandbox the current rules, if it has a network of its own."""
        with self._retried(f"sandbox {sandbox[:12]}"):
            if ips := (await self._runtime.pod_sandbox_status(sandbox)).ips:
                targets = {
                    ip: cluster_ip if any(sourceranges.admit(ranges, own) for own in ips) else ""
                    for ip, (cluster_ip, ranges) in self._balancers.items()
                }
                async with self._runtime.sandbox_network(sandbox) as namespace:
                    rules.write_in_pod(namespace, targets, is_new=is_new)

    @contextlib.contextmanager
    def _retried(self, subject: str) -> Iterator[None]:
        """Log a failure of the block, and leave it to the next sync."""
        try:
            yield
        except (OSError, RuntimeServiceError) as error:  # also if a sandbox is just stopping
            log.warning("cannot write the load balancers' rules for %s: %s", subject, error)
            self._is_stale = True
