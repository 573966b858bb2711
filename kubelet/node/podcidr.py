"""Gives the Node's pod CIDR to the runtime. Upstream: ``updatePodCIDR`` in ``kubelet_network.go``."""

import asyncio
import logging
from collections.abc import Callable

from minik8s.apimachinery import v1
from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.criapi import RuntimeService
from minik8s.util.backoff import Backoff

log = logging.getLogger(__name__)

_RETRY = Backoff(0.2, cap=30.0)
#: After this, a restarted kubelet reports that the pod network is not ready.
_WAIT_SECONDS = 5.0


class PodCidrFollower:
    """Follows the Node's pod CIDR, unless ``--pod-cidr`` is ``fixed``. ``on_applied()`` runs after each change."""

    def __init__(self, runtime: RuntimeService, fixed: str, on_applied: Callable[[], None]) -> None:
        self.value = fixed
        self._is_fixed = bool(fixed)
        self._runtime = runtime
        self._on_applied = on_applied
        self._task: asyncio.Task[None] | None = None

    @property
    def is_pending(self) -> bool:
        """Whether the runtime has yet to take the CIDR. Until then it may not know the addresses of its sandboxes."""
        return self._task is not None and not self._task.done()

    def follow(self, node: v1.Node) -> None:
        cidr = ",".join(node["spec"].get("podCIDRs") or [node["spec"].get("podCIDR") or ""])
        if cidr and cidr != self.value and not self._is_fixed:
            self.value = cidr
            self._task = asyncio.create_task(self._apply(cidr), name="podCIDR")

    async def resume(self, node: v1.Node) -> None:
        """Give the runtime the podCIDR of an existing Node first, or a restart would report the node NotReady."""
        self.follow(node)
        if self._task is not None:
            await asyncio.wait([self._task], timeout=_WAIT_SECONDS)

    async def _apply(self, cidr: str) -> None:
        for delay in _RETRY.delays():
            try:
                await self._runtime.update_runtime_config(cidr)
                break
            except RuntimeServiceError as error:
                log.error("podCIDR %s cannot be used: %s; retrying in %.1f s", cidr, error, delay)
                await asyncio.sleep(delay)
        self._on_applied()
