"""The node's heartbeat: a Lease in kube-node-lease, renewed every ten seconds."""

import asyncio
import logging
from collections.abc import Callable

from minik8s.apimachinery import v1
from minik8s.apimachinery.meta import now_micro
from minik8s.kubeclient import ApiError, Client, ResourceClient, TransportError
from minik8s.util.backoff import Backoff
from minik8s.util.retrylog import RetryLog

log = logging.getLogger(__name__)

NAMESPACE = "kube-node-lease"
DURATION = 40
RENEW_SECONDS = 10.0
_RETRY = Backoff(0.2, cap=7.0)


class NodeLease:
    """Renews the node's Lease.

    ``node_uid()`` returns the current Node's UID, which owns the Lease and changes on re-registration. A ``duration``,
    in seconds, replaces the default; as upstream, the Lease is renewed four times in it.
    """

    def __init__(self, client: Client, node_name: str, node_uid: Callable[[], str], *, duration: int = 0) -> None:
        self._duration = duration or DURATION
        self._period = duration / 4 if duration else RENEW_SECONDS
        self._leases: ResourceClient[v1.Lease] = client.resource("coordination.k8s.io/v1", "leases")
        self._name = node_name
        self._node_uid = node_uid
        self._lease: v1.Lease | None = None
        self.renewed = 0.0  # loop time

    async def run(self, phase: float | None = None) -> None:
        """Renew the Lease until cancelled. Failures are retried quickly, since late heartbeats make the node NotReady.

        ``phase``, from 0 to 1, pins renewals to that point of each period, to spread those of many nodes.
        """
        delays = _RETRY.delays()
        retries = RetryLog(log, self._leases.client.config.server)
        while True:
            try:
                await self._renew(self._node_uid())
                self.renewed = asyncio.get_running_loop().time()
                delays = _RETRY.delays()
                await asyncio.sleep(self._pause(phase))
            except (ApiError, TransportError) as error:
                self._lease = None
                retries.failed("node lease not renewed", error)
                await asyncio.sleep(next(delays))

    def _pause(self, phase: float | None) -> float:
        """Return the seconds until the next renewal. One that would follow almost at once waits a whole period."""
        past_phase = 0.0 if phase is None else (self.renewed - phase * self._period) % self._period
        return self._period - past_phase if past_phase < 0.9 * self._period else self._period

    async def _renew(self, node_uid: str) -> None:
        """Create or update the Lease, and make the current Node its owner."""
        if self._lease is None:
            try:
                self._lease = await self._leases.get(self._name, NAMESPACE)
            except ApiError as error:
                if not error.not_found:
                    raise
                self._lease = await self._leases.create(self._new_lease(node_uid))
                return
        owners = self._lease["metadata"].get("ownerReferences") or []
        if [o["uid"] for o in owners] != [node_uid]:
            self._lease["metadata"]["ownerReferences"] = self._new_lease(node_uid)["metadata"]["ownerReferences"]
        spec = self._lease.setdefault("spec", {})
        spec.update({"holderIdentity": self._name, "leaseDurationSeconds": self._duration, "renewTime": now_micro()})
        self._lease = await self._leases.update(self._lease)

    def _new_lease(self, node_uid: str) -> v1.Lease:
        owner: v1.OwnerReference = {"apiVersion": "v1", "kind": "Node", "name": self._name, "uid": node_uid}
        return {
            "apiVersion": "coordination.k8s.io/v1",
            "kind": "Lease",
            "metadata": {"name": self._name, "namespace": NAMESPACE, "ownerReferences": [owner]},
            "spec": {"holderIdentity": self._name, "leaseDurationSeconds": self._duration, "renewTime": now_micro()},
        }
