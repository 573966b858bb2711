"""The prober of hollow nodes with ``--probe-delays=false``."""

from minik8s.apimachinery import v1
from minik8s.kubelet.criapi import ContainerStatus
from minik8s.kubelet.hollow.fakes import FakeProber
from minik8s.kubelet.probes.manager import ProbeKey


class InstantProber(FakeProber):
    """Lets each probe succeed as soon as its container runs."""

    def _start_worker(self, key: ProbeKey, pod: v1.Pod, container: v1.Container, status: ContainerStatus) -> None:
        _, _, kind = key
        eager = container.copy()
        eager[kind.field] = {**container[kind.field], "initialDelaySeconds": 0, "successThreshold": 1}
        super()._start_worker(key, pod, eager, status)
