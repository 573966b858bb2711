"""The cgroup that holds the containers of a pod with pod-level limits, since a Docker engine has none for pods.

It needs root, writable cgroups and the engine's ``cgroupfs`` driver: with ``systemd``, a parent must be a slice.
Otherwise each container has the pod's limits for itself.
"""

import contextlib

from minik8s.kubelet._containerized import on_host
from minik8s.kubelet.cri.api import PodSandboxConfig
from minik8s.kubelet.cri.docker.engine import Engine
from minik8s.kubelet.cri.native.cgroups import Cgroups, detect
from minik8s.kubelet.cri.native.places import cgroup_key


def node_cgroups(root_dir: str) -> Cgroups:
    return Cgroups(detect(), cgroup_key(root_dir))


class PodCgroups:
    """The pod cgroups of one node. Pods without pod-level limits stay where the engine puts them."""

    def __init__(self, root_dir: str) -> None:
        with on_host():
            self._cgroups = node_cgroups(root_dir)
        self._is_usable = False

    async def start(self, engine: Engine) -> None:
        if self._cgroups.available and not engine.is_podman:
            self._is_usable = (await engine.call("info")).get("CgroupDriver") == "cgroupfs"

    def _has_cgroup(self, config: PodSandboxConfig) -> bool:
        return self._is_usable and bool(config.cpu_quota or config.memory_limit_in_bytes)

    def create(self, config: PodSandboxConfig) -> None:
        """Create the pod's cgroup with its limits, if the pod gets one."""
        if self._has_cgroup(config):
            with on_host():
                self._cgroups.create_for_pod(f"pod{config.metadata.uid}", config)

    def host_config(self, config: PodSandboxConfig) -> dict[str, str]:
        """Return the ``HostConfig`` fields that put a container into its pod's cgroup."""
        if not self._has_cgroup(config):
            return {}
        return {"CgroupParent": f"/{self._cgroups.root}/pod{config.metadata.uid}"}

    def remove(self, uid: str) -> None:
        """Remove a pod's cgroup, if it has one. Call when its last sandbox is gone."""
        with contextlib.suppress(OSError), on_host():  # a process may take a moment to end; purge finds what is left
            self._cgroups.remove(f"pod{uid}")
