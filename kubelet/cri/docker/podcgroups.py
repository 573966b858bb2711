"""The cgroup that enforces a pod's limits on the sum of its containers, since a Docker engine has none for pods.

It needs root, and either writable cgroups or systemd's bus, according to the engine's cgroup driver. Otherwise each
container has the pod's limits for itself, and the kubelet refuses a pod that could then exceed them.
"""

import asyncio
import contextlib
import logging
from typing import TYPE_CHECKING

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.containerized import on_host
from minik8s.kubelet.cri.docker.engine import Engine
from minik8s.kubelet.cri.native.cgroups import POD_LIMITS, Cgroups, detect
from minik8s.kubelet.cri.native.places import cgroup_key
from minik8s.kubelet.criapi import PodSandboxConfig
from minik8s.util.linux.privileges import has_root

if TYPE_CHECKING:
    from minik8s.kubelet.cri.docker.slices import Slices

logger = logging.getLogger(__name__)


def _open_slices(root_dir: str) -> Slices:
    """Return the node's slices. Raises OSError if systemd does not answer."""
    from minik8s.kubelet.cri.docker.slices import Slices  # noqa: PLC0415

    slices = Slices(root_dir)
    slices.loaded()
    return slices


def remove_all(root_dir: str, driver: str) -> None:
    """Remove the pod cgroups of a node that has no containers left. Raises OSError."""
    key = cgroup_key(root_dir)
    with on_host():
        Cgroups(detect(), key).remove()
    if driver == "systemd":
        try:
            slices = _open_slices(root_dir)
        except OSError:  # nor could the kubelet create any
            return
        slices.remove()


class PodCgroups:
    """The pod cgroups of one node. Pods without pod-level or process limits stay where the engine puts them."""

    def __init__(self, root_dir: str) -> None:
        self._root_dir = root_dir
        with on_host():
            hierarchies = detect()
        self._cgroups = Cgroups(hierarchies, cgroup_key(root_dir))
        self._slices: Slices | None = None
        self._is_usable = False

    async def start(self, engine: Engine) -> None:
        if engine.is_podman:  # it would put its monitors into the pod's cgroup too
            return
        driver = (await engine.info()).get("CgroupDriver")
        if driver == "cgroupfs":
            self._is_usable = self._cgroups.available
        elif driver == "systemd" and has_root():
            try:
                self._slices = await asyncio.to_thread(_open_slices, self._root_dir)
                self._is_usable = True
            except OSError as error:
                logger.warning("pods get no cgroup of their own: cannot reach systemd: %s", error)

    def unenforced_limits(self) -> tuple[str, ...]:
        """Return the limits that do not hold for the sum of a pod's containers."""
        if not self._is_usable:
            return POD_LIMITS
        return () if self._slices is not None else self._cgroups.unenforced_pod_limits()

    def _has_cgroup(self, config: PodSandboxConfig) -> bool:
        return self._is_usable and bool(config.cpu_quota or config.memory_limit_in_bytes or config.pids_limit)

    async def create(self, config: PodSandboxConfig) -> None:
        """Create the pod's cgroup with its limits, if the pod gets one. Raises :class:`RuntimeServiceError`."""
        if not self._has_cgroup(config):
            return
        if self._slices is None:
            with on_host():
                self._cgroups.create_for_pod(f"pod{config.metadata.uid}", config)
            return
        try:
            await asyncio.to_thread(self._slices.create, config)
        except OSError as error:
            raise RuntimeServiceError(f"cannot create the pod's slice: {error}") from error

    def host_config(self, config: PodSandboxConfig) -> dict[str, str]:
        """Return the ``HostConfig`` fields that put a container into its pod's cgroup."""
        if not self._has_cgroup(config):
            return {}
        if self._slices is not None:
            return {"CgroupParent": self._slices.name(config.metadata.uid)}
        return {"CgroupParent": f"/{self._cgroups.root}/pod{config.metadata.uid}"}

    async def remove(self, uid: str) -> None:
        """Remove a pod's cgroup, if it has one. Call when its last sandbox is gone."""
        with contextlib.suppress(OSError):  # a process may take a moment to end; purge finds what is left
            if self._slices is not None:
                await asyncio.to_thread(self._slices.remove, uid)
            else:
                with on_host():
                    self._cgroups.remove(f"pod{uid}")
