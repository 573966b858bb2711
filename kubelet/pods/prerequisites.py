"""Sets up what a pod needs before its containers start: network, referenced ConfigMaps and Secrets, volumes and
devices.
"""

from collections.abc import Callable, Sequence
from typing import Protocol, runtime_checkable

from minik8s.apimachinery import v1
from minik8s.componentbase.tracing import tracehooks
from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.container import spec
from minik8s.kubelet.events import RecordEvent
from minik8s.kubelet.kuberuntime.interruptible import Interruptible
from minik8s.kubelet.references import ReferenceManager
from minik8s.kubelet.volumes.manager import VolumeFailure, wait_for_references


class _Volumes(Protocol):
    """The part of ``VolumeManager`` that sets up and tears down a pod's volumes."""

    async def set_up(self, pod: v1.Pod) -> Sequence[VolumeFailure] | None: ...
    def renewal_in(self, uid: str) -> float | None: ...
    async def tear_down(self, uid: str) -> None: ...
    async def remove_pod_directory(self, uid: str) -> None: ...


@runtime_checkable
class _GivesGroups(Protocol):
    """A volume manager whose volumes can give groups to a pod. A hollow node's cannot."""

    def supplemental_groups(self, uid: str) -> set[int]: ...


class _Devices(Protocol):
    """The part of ``DRAManager`` that prepares and releases a pod's devices."""

    async def prepare(self, pod: v1.Pod) -> None: ...
    async def release(self, uid: str) -> None: ...


class Prerequisites:
    """Sets up and releases a pod's dependencies. ``network_problem()`` says why the network is not ready, or is ""."""

    def __init__(
        self,
        references: ReferenceManager,
        volumes: _Volumes,
        devices: _Devices,
        network_problem: Callable[[], str],
        record_event: RecordEvent,
    ) -> None:
        self._references = references
        self._volumes = volumes
        self._group_source = volumes if isinstance(volumes, _GivesGroups) else None
        self._devices = devices
        self._network_problem = network_problem
        self._record_event = record_event

    def watch(self, pod: v1.Pod) -> None:
        """Start watching the ConfigMaps and Secrets that the pod refers to."""
        self._references.register(pod)

    async def ensure(self, pod: v1.Pod, interruptible: Interruptible) -> bool:
        """Set up the pod's volumes and devices; return False if the network is not ready.

        Raises VolumeFailure or DeviceFailure. A volume that cannot be refreshed causes only an event. Cheap when
        nothing has changed.
        """
        problem = self._network_problem()
        if problem and not spec.is_host_network(pod):
            self._record_event(pod, "Warning", "NetworkNotReady", f"network is not ready: {problem}")
            return False
        try:
            await interruptible(wait_for_references(self._references, pod))
            with tracehooks.span("Mount volumes", "", self._volumes.set_up):
                failed_refreshes = await interruptible(self._volumes.set_up(pod))
        except VolumeFailure as error:
            self._record_failed_mounts(pod, [error, *error.others])
            raise
        self._record_failed_mounts(pod, failed_refreshes or ())
        try:
            await interruptible(self._devices.prepare(pod))
        except RuntimeServiceError as error:
            self._record_event(
                pod, "Warning", "FailedPrepareDynamicResources", f"Failed to prepare dynamic resources: {error}"
            )
            raise
        return True

    def with_volume_groups(self, pod: v1.Pod) -> v1.Pod:
        """Return the pod with the groups of its volumes among its ``supplementalGroups``. Call after :meth:`ensure`."""
        groups = self._group_source.supplemental_groups(pod["metadata"]["uid"]) if self._group_source else set()
        if not groups:
            return pod
        context = pod["spec"].get("securityContext") or {}
        own = context.get("supplementalGroups") or []
        context = {**context, "supplementalGroups": [*own, *sorted(groups.difference(own))]}
        return {**pod, "spec": {**pod["spec"], "securityContext": context}}

    def _record_failed_mounts(self, pod: v1.Pod, failures: Sequence[VolumeFailure]) -> None:
        for failure in failures:
            self._record_event(pod, "Warning", "FailedMount", str(failure))

    def renewal_in(self, uid: str) -> float | None:
        """Return the seconds until the pod's volumes need a refresh, such as a token renewal."""
        return self._volumes.renewal_in(uid)

    async def release(self, uid: str) -> None:
        """Release a terminated pod's devices, volumes and watches."""
        await self._devices.release(uid)
        await self._volumes.tear_down(uid)
        self._references.unregister(uid)

    async def remove_directory(self, uid: str) -> None:
        await self._volumes.remove_pod_directory(uid)
