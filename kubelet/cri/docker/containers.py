"""Lists, creates, signals and removes one node's containers in the engine. Sandboxes are containers there too."""

import asyncio
import logging
import secrets
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.cri.docker import objects, podman
from minik8s.kubelet.cri.docker.engine import Engine
from minik8s.kubelet.cri.docker.pauseimages import PauseImages
from minik8s.kubelet.cri.docker.streams import request
from minik8s.kubelet.criapi import NotFound

logger = logging.getLogger(__name__)

_KILL_SECONDS = 10.0


class Containers:
    """The engine's containers that carry ``node_labels``."""

    def __init__(self, engine: Engine, node_labels: dict[str, str], pause_images: PauseImages) -> None:
        self._engine = engine
        self.node_labels = node_labels
        self.pause_images = pause_images
        self._lowest_oom_score: int | None = None

    async def of_type(self, kind: str, *more_labels: str) -> list[dict[str, Any]]:
        """List by type and by labels ``NAME=VALUE``. With the containerd image store, each entry takes some 10 ms."""
        labels = [f"{objects.TYPE}={kind}", *(f"{name}={value}" for name, value in self.node_labels.items())]
        return await self._engine.call("containers", all=True, filters={"label": [*labels, *more_labels]})

    async def create(self, name: str, config: dict[str, Any], seccomp_path: str = "") -> str:
        """Create a container and return its id. If the name is taken, retry once with a random suffix."""
        # An image's HEALTHCHECK and the engine's own init process are no part of a pod.
        config = config | {"Healthcheck": {"Test": ["NONE"]}, "HostConfig": config["HostConfig"] | {"Init": False}}
        for candidate in (name, f"{name}_{secrets.token_hex(4)}"):
            try:
                if self._engine.is_podman:
                    return await podman.create(self._engine, candidate, config, seccomp_path)
                return (await self._engine.call_if_wanted("create_container_from_config", config, candidate))["Id"]
            except RuntimeServiceError as error:
                # As cri-dockerd: an object that we lost sight of must not keep the pod from starting.
                if "is already in use" not in str(error) or candidate != name:
                    raise
        raise AssertionError("unreachable")

    async def remove(self, container_id: str) -> None:
        try:
            await self._engine.call("remove_container", container_id, v=True, force=True)
        except NotFound:
            pass
        except RuntimeServiceError as error:
            if "is already in progress" not in str(error):
                raise

    async def signal(self, container_id: str, name: str | int) -> bool:
        """Send a signal to a container; return whether it was running."""
        try:
            await self._engine.call("kill", container_id, name)
        except NotFound:
            return False
        except RuntimeServiceError as error:
            if "is not running" not in str(error) and "can only kill running containers" not in str(error):
                raise
            return False
        return True

    async def kill(self, container_id: str) -> None:
        if await self.signal(container_id, "SIGKILL") and not await self.wait_for_exit(container_id, _KILL_SECONDS):
            raise RuntimeServiceError(f"container {container_id[:12]} is still running after SIGKILL")

    async def wait_for_exit(self, container_id: str, seconds: float | None) -> bool:
        """Return whether a container exits, or is gone, within ``seconds``. None waits without a limit."""
        try:
            async with asyncio.timeout(seconds):
                stream = await request(self._engine.endpoint, "POST", f"/containers/{container_id}/wait")
                try:
                    async for _data in stream.body():
                        pass
                finally:
                    stream.close()
        except TimeoutError:
            return False
        except NotFound:
            return True
        return True

    async def allowed_oom_score(self, score: int) -> int:
        """Return ``score``, or 0 if the engine cannot set a negative oom_score_adj.

        That needs CAP_SYS_RESOURCE, which an engine in a container may lack; it is probed once.
        """
        if score >= 0:
            return score
        if self._lowest_oom_score is None:
            try:
                await self._try_oom_score(score)
                self._lowest_oom_score = -1000
            except RuntimeServiceError:
                # runc's message varies by version. If 0 works, the score was the cause.
                await self._try_oom_score(0)
                self._lowest_oom_score = 0
                logger.warning("the engine cannot set oom_score_adj %d (no CAP_SYS_RESOURCE): 0 is used instead", score)
        return max(score, self._lowest_oom_score)

    async def _try_oom_score(self, score: int) -> None:
        """Start and remove a trial container with this oom_score_adj. Raises RuntimeServiceError if it cannot start."""
        host_config = {"NetworkMode": "none", "OomScoreAdj": score}
        await self.run_once({**await self.pause_images.ensure(), "HostConfig": host_config})

    @asynccontextmanager
    async def trial(self, config: dict[str, Any]) -> AsyncIterator[str]:
        """Create a container that is in no pod, yield its id, and remove it."""
        config = config | {"Labels": {objects.TYPE: "trial", **self.node_labels}}
        container_id = await self.create(f"mk8s_trial_{secrets.token_hex(8)}", config)
        try:
            yield container_id
        finally:
            await self.remove(container_id)

    async def run_once(self, config: dict[str, Any], seconds: float = 0) -> None:
        """Start a container that is in no pod, give it ``seconds`` to exit, and remove it."""
        async with self.trial(config) as container_id:
            await self._engine.call("start", container_id)
            if seconds:
                await self.wait_for_exit(container_id, seconds)

    async def update(self, container_id: str, limits: dict[str, Any]) -> None:
        if self._engine.is_podman:
            await podman.update(self._engine, container_id, limits)
            return
        names = {
            "Memory": "mem_limit",
            "MemorySwap": "memswap_limit",
            "CpuShares": "cpu_shares",
            "CpuPeriod": "cpu_period",
            "CpuQuota": "cpu_quota",
            "CpusetCpus": "cpuset_cpus",
        }
        options = {names[name]: value for name, value in limits.items() if name in names}
        await self._engine.call("update_container", container_id, **options)
