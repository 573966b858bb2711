"""Replacements for the kubelet's managers that need a machine: volumes, devices, probes and lifecycle hooks."""

from typing import override

from minik8s.apimachinery import v1
from minik8s.apimachinery.meta import ReadOnlyObject
from minik8s.kubelet.criapi import ContainerStatus, Device, Mount
from minik8s.kubelet.kuberuntime.hooks import HandlerRunner
from minik8s.kubelet.probes.handlers import ProbeResult
from minik8s.kubelet.probes.manager import ProbeKey, ProbeManager, ProbeWorker
from minik8s.kubelet.references import ReferenceManager
from minik8s.kubelet.volumes import payload
from minik8s.kubelet.volumes.manager import VolumeFailure
from minik8s.kubelet.volumes.volumestate import held_by_sandbox
from minik8s.kubelet.volumes.volumeusage import volumes_in_use


class FakeVolumes:
    """Mounts nothing, but like a real node keeps a pod waiting for the ConfigMaps and Secrets of its volumes."""

    def __init__(self, references: ReferenceManager) -> None:
        self._references = references
        self._set_up: dict[str, set[str]] = {}  # volume names by pod UID

    async def set_up(self, pod: v1.Pod) -> None:
        """Raise VolumeFailure if a volume in use is not set up yet, and lacks its ConfigMap, Secret or key."""
        uid = pod["metadata"]["uid"]
        if uid not in self._set_up:
            self._set_up[uid] = held_by_sandbox(pod)
        done = self._set_up[uid]
        for volume in volumes_in_use(pod):
            if volume["name"] in done:
                continue
            try:
                for source in (volume.get("projected") or {}).get("sources") or (volume,):
                    self._check(pod["metadata"]["namespace"], source)
            except payload.VolumeError as error:
                raise VolumeFailure(volume["name"], str(error)) from None
            done.add(volume["name"])

    def _check(self, namespace: str, source: ReadOnlyObject) -> None:
        if reference := source.get("configMap"):
            name = reference.get("name", "")
            payload.config_map(
                self._references.get("ConfigMap", namespace, name), reference, name, payload.DEFAULT_MODE
            )
        elif reference := source.get("secret"):
            name = reference.get("secretName") or reference.get("name", "")
            payload.secret(self._references.get("Secret", namespace, name), reference, name, payload.DEFAULT_MODE)

    def mounts(
        self, pod: v1.Pod, container: v1.Container, environment: dict[str, str], *, recursive_supported: bool = False
    ) -> list[Mount]:
        """Return no mounts."""
        return []

    def devices(self, pod: v1.Pod, container: v1.Container) -> list[Device]:
        """Return no block devices."""
        return []

    def variable(self, pod: v1.Pod, reference: ReadOnlyObject) -> str:
        """Return an empty value for a ``fileKeyRef``, whose file no container has written."""
        return ""

    def renewal_in(self, uid: str) -> None:
        """Return None: no token is requested, so none expires."""

    async def tear_down(self, uid: str) -> None:
        """Forget which of the pod's volumes are set up."""
        self._set_up.pop(uid, None)

    async def remove_pod_directory(self, uid: str) -> None:
        """Do nothing: a pod has no directory."""


class FakeDevices:
    """Treats every resource claim as prepared."""

    async def prepare(self, pod: v1.Pod) -> None:
        """Do nothing: there is no driver to call."""

    async def release(self, uid: str) -> None:
        """Do nothing: nothing was prepared."""


class FakeProber(ProbeManager):
    """Schedules probes as a real node does, but each succeeds without a connection and stops once it has passed."""

    @override
    async def run_probe(self, probe: ProbeWorker, *, quiet: bool) -> ProbeResult:
        """Return a success."""
        probe.resting = probe.in_a_row + 1 >= probe.success_threshold
        return ProbeResult(True)


class FakeHooks(HandlerRunner):
    """Runs ``sleep`` hooks, and lets ``exec`` and ``httpGet`` hooks succeed at once."""

    @override
    async def run(self, handler: v1.LifecycleHandler, uid: str, container: v1.Container, container_id: str) -> None:
        """Run one hook of a container in pod ``uid``."""
        if "exec" not in handler and "httpGet" not in handler:
            await super().run(handler, uid, container, container_id)


class InstantProber(FakeProber):
    """Lets each probe succeed as soon as its container runs, for ``--probe-delays=false``."""

    @override
    def _start_worker(self, key: ProbeKey, pod: v1.Pod, container: v1.Container, status: ContainerStatus) -> None:
        _, _, kind = key
        eager = container.copy()
        eager[kind.field] = {**container[kind.field], "initialDelaySeconds": 0, "successThreshold": 1}
        super()._start_worker(key, pod, eager, status)
