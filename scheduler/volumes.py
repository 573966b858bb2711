"""The scheduler's caches of claims, volumes and storage classes, and volume binding for a scheduled pod."""

import asyncio
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import override

from minik8s.api import volumes
from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.kubeclient import ApiError, Client, Informer, TransportError
from minik8s.scheduler.binding import NotBound
from minik8s.scheduler.framework.event import ClusterEvent
from minik8s.scheduler.framework.pod import PodInfo
from minik8s.scheduler.ondemand import LazyInformers
from minik8s.util.errors import error_text

#: Upstream's ``bindTimeoutSeconds``.
_BIND_SECONDS = 600.0
_CONFLICT_RETRIES = 3


class VolumesNotBound(NotBound):
    """A pod's volume could not be bound or provisioned."""


class Storage(LazyInformers):
    """Caches of the storage resources, started when the first pod with a PersistentVolumeClaim appears."""

    def __init__(self, client: Client) -> None:
        super().__init__()
        self.claims_api = client.resource("v1", "persistentvolumeclaims")
        self.volumes_api = client.resource("v1", "persistentvolumes")

        def storage_informer(event: ClusterEvent, plural: str) -> Informer:
            return self.informer(event, client.resource("storage.k8s.io/v1", plural))

        self.claims = self.informer(ClusterEvent.CLAIM, self.claims_api)
        self.volumes = self.informer(ClusterEvent.VOLUME, self.volumes_api)
        self.volumes.add_index("claim", volumes.claim_index)
        self.classes = storage_informer(ClusterEvent.STORAGE_CLASS, "storageclasses")
        self.csi_nodes = storage_informer(ClusterEvent.CSI_NODE, "csinodes")
        self.drivers = storage_informer(ClusterEvent.CSI_DRIVER, "csidrivers")
        self.capacities = storage_informer(ClusterEvent.CSI_CAPACITY, "csistoragecapacities")
        self.attachments = storage_informer(ClusterEvent.VOLUME_ATTACHMENT, "volumeattachments")
        self.attachments.add_index("node", lambda attachment: [attachment["spec"]["nodeName"]])
        self._waiting: dict[str, dict[asyncio.Event, None]] = {}
        #: Claims that are being bound, by key: the chosen node, and the volume ("" if it is to be provisioned).
        self.assumed: dict[str, tuple[str, str]] = {}

    @override
    def needed(self, pod: PodInfo) -> bool:
        return bool(volumes.claims_of(pod.pod))

    @override
    def seen(self, event: ClusterEvent, old: Object | None, new: Object | None) -> None:
        for changed in filter(None, (old, new)):
            for waiting in self._waiting.get(_claim_key(event, changed), ()):
                waiting.set()

    # --- binding

    async def until_bound(self, keys: list[str], done: Callable[[], bool]) -> None:
        """Wait until ``done`` returns True, checking it whenever one of the claims, or its volume, changes."""
        changed = asyncio.Event()
        for key in keys:
            self._waiting.setdefault(key, {})[changed] = None
        try:
            async with asyncio.timeout(_BIND_SECONDS):
                while not done():
                    changed.clear()
                    await changed.wait()
        except TimeoutError:
            raise VolumesNotBound("binding volumes: timed out waiting for the condition") from None
        finally:
            for key in keys:
                self._waiting[key].pop(changed, None)
                if not self._waiting[key]:
                    del self._waiting[key]


@dataclass
class Reservation:
    """The volume bindings that a pod needs on its chosen ``node``.

    ``links`` are (claim, existing volume) pairs to bind. ``provisions`` are claims for which a volume must be
    provisioned. ``labels`` are the node's.
    """

    storage: Storage
    node: str
    links: list[tuple[Object, Object]] = field(default_factory=list)
    provisions: list[Object] = field(default_factory=list)
    labels: Mapping[str, str] = field(default_factory=dict)

    def assume(self) -> None:
        """Assume the bindings in the cache, so that no other claim gets these volumes and pods sharing a claim go to
        the same node.
        """
        for claim, volume in self.links:
            self.storage.assumed[meta.key(claim)] = self.node, meta.name(volume)
        for claim in self.provisions:
            self.storage.assumed[meta.key(claim)] = self.node, ""

    async def bind(self) -> None:
        """Write the bindings and wait until every claim is bound. Raises VolumesNotBound."""
        claims = [claim for claim, _ in self.links] + self.provisions
        keys = [meta.key(claim) for claim in claims]
        try:
            written = await self._write()
            await self.storage.until_bound(keys, lambda: self._all_bound(keys, written))
        except (ApiError, TransportError) as error:
            raise VolumesNotBound(f"binding volumes: {error_text(error)}") from None
        finally:
            for key in keys:
                self.storage.assumed.pop(key, None)

    async def _write(self) -> dict[str, int]:
        """Bind the volumes and annotate the claims to provision. Return the written resourceVersions by key."""
        written = {}
        for claim, volume in self.links:
            bound_volume = volumes.bound(volume, claim)
            if bound_volume is not volume:
                written[meta.name(volume)] = _revision(await self.storage.volumes_api.update(bound_volume))
        for claim in self.provisions:
            if meta.annotations(claim).get(volumes.SELECTED_NODE) != self.node:
                written[meta.key(claim)] = _revision(await self._select_node(claim))
        return written

    async def _select_node(self, claim: Object, retries: int = _CONFLICT_RETRIES) -> Object:
        """Annotate a claim with the node. Retry after a conflict that leaves the decision valid.

        Such conflicts are common: a new pod changes its claim's ``Unused`` condition while it is being scheduled.
        """
        api = self.storage.claims_api
        annotations = {**meta.annotations(claim), volumes.SELECTED_NODE: self.node}
        try:
            return await api.update({**claim, "metadata": {**claim["metadata"], "annotations": annotations}})
        except ApiError as error:
            if not (error.conflict and retries):
                raise
            current = await api.get(meta.name(claim), meta.namespace(claim))
            if _scheduling_inputs(current) != _scheduling_inputs(claim):
                raise
        return await self._select_node(current, retries - 1)

    def _all_bound(self, keys: list[str], written: dict[str, int]) -> bool:
        for claim, volume in self.links:
            self._check_link(claim, meta.name(volume), written.get(meta.name(volume), 0))
        return all(self._is_bound(key, written.get(key, 0)) for key in keys)

    def _check_link(self, claim: Object, name: str, revision: int) -> None:
        """Raise VolumesNotBound if the chosen volume was deleted, or no longer refers to the claim."""
        volume = self.storage.volumes.get(name)
        if volume is None:
            raise VolumesNotBound(f'binding volumes: persistentvolume "{name}" not found')
        if _revision(volume) >= revision and not volumes.is_bound_to(volume, claim):
            raise VolumesNotBound(f'binding volumes: ClaimRef got reset for pv "{name}"')

    def _is_bound(self, key: str, revision: int) -> bool:
        claim = self.storage.claims.get(key)
        if claim is None:
            raise VolumesNotBound(f'binding volumes: persistentvolumeclaim "{key}" not found')
        if _revision(claim) < revision:
            return False  # the cache does not show our write yet
        is_provisioned = any(meta.key(claim) == key for claim in self.provisions)
        if is_provisioned and meta.annotations(claim).get(volumes.SELECTED_NODE) != self.node:
            raise VolumesNotBound(f'binding volumes: provisioning failed for PVC "{meta.name(claim)}"')
        volume = self.storage.volumes.get(claim["spec"].get("volumeName") or "")
        if volume is None:
            return False
        if not volumes.reachable_from(volume, self.labels):  # the provisioner has ignored the selected node
            problem = f'pv "{meta.name(volume)}" node affinity doesn\'t match node "{self.node}"'
            raise VolumesNotBound(f"binding volumes: {problem}: no matching NodeSelectorTerms")
        return volumes.is_bound(claim)


def _claim_key(event: ClusterEvent, changed: Object) -> str:
    """Return the key of the claim that has changed, or whose volume has; else an empty string."""
    if event is ClusterEvent.VOLUME and (reference := changed["spec"].get("claimRef")):
        return f"{reference.get('namespace')}/{reference.get('name')}"
    return meta.key(changed) if event is ClusterEvent.CLAIM else ""


def _scheduling_inputs(claim: Object) -> tuple[object, ...]:
    return meta.uid(claim), meta.is_deleting(claim), meta.annotations(claim), claim["spec"]


def _revision(obj: Object) -> int:
    return int(obj["metadata"]["resourceVersion"])
