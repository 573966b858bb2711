"""Holds back a pod that a NetworkPolicy selects, on a node whose proxy has not started yet.

After a boot the kernel has no rules, and nobody listens at :mod:`minik8s._policies.gate`, just as if there were no
policy. So until the proxy appears, the kubelet reads the policies itself, with the pod network's credential.
"""

import asyncio
import logging
from collections.abc import Callable, Sequence

from minik8s._policies import gate
from minik8s.apimachinery import meta, v1
from minik8s.apimachinery.release import BUILD
from minik8s.apimachinery.selectors import from_label_selector
from minik8s.componentbase.world import current_world
from minik8s.kubeclient import ApiError, Client, Config, TransportError

log = logging.getLogger(__name__)

#: For so long after the kubelet's start, a proxy is expected. A node may have none, or one of another make.
_PROXY_START_SECONDS = 120.0
_POLL_SECONDS = 0.05
_LIST_SECONDS = 5.0


class PolicyWait:
    """The wait of the pods of ``node``. ``kubeconfig`` may list policies, and is empty if no proxy is expected."""

    def __init__(self, node: str, kubeconfig: str) -> None:
        self._node = node
        self._kubeconfig = kubeconfig
        self._deadline = current_world().monotonic() + _PROXY_START_SECONDS

    async def wait(self, pod: v1.Pod, ips: Sequence[str], publish: Callable[[], bool]) -> None:
        """Return once ``pod`` may start. The other arguments are those of :func:`minik8s._policies.gate.wait`."""
        key = f"{meta.namespace(pod)}/{meta.name(pod)}"
        if self._expects_proxy() and await self._may_be_selected(pod):
            log.info("%s: waiting for this node's proxy, which enforces NetworkPolicies", key)
            while self._expects_proxy():
                await asyncio.sleep(_POLL_SECONDS)
            if not gate.has_proxy(self._node):
                log.warning("%s: starting, although this node has no proxy that enforces NetworkPolicies", key)
        await gate.wait(self._node, key, ips, publish)

    def _expects_proxy(self) -> bool:
        is_starting = current_world().monotonic() < self._deadline
        return bool(self._kubeconfig) and is_starting and not gate.has_proxy(self._node)

    async def _may_be_selected(self, pod: v1.Pod) -> bool:
        try:
            async with asyncio.timeout(_LIST_SECONDS):
                policies = await self._list_policies(meta.namespace(pod))
        except (ApiError, TransportError, TimeoutError) as error:
            log.warning("cannot list the NetworkPolicies of %s: %r", meta.namespace(pod), error)
            return True
        labels = pod["metadata"].get("labels") or {}
        return any(from_label_selector(each["spec"].get("podSelector") or {}).matches(labels) for each in policies)

    async def _list_policies(self, namespace: str) -> list[meta.Object]:
        async with Client(Config.load(self._kubeconfig), user_agent=f"minik8s-policies/{BUILD}") as client:
            listed = await client.resource("networking.k8s.io/v1", "networkpolicies").list(namespace)
        return list(listed["items"])
