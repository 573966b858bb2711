"""Implements the CRI runtime service on a Docker engine. All persistent state is in the containers' labels."""

import asyncio
import logging
import os
import secrets
import time
from collections.abc import AsyncIterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import orjson

from minik8s.componentbase.host import statefile
from minik8s.componentbase.linux.privileges import has_root
from minik8s.kubelet import _containerized
from minik8s.kubelet.cri import api
from minik8s.kubelet.cri.api import ContainerState, NamespaceMode, NotFound, RuntimeServiceError, SandboxState
from minik8s.kubelet.cri.docker import _hostnetwork, _oomkills, _podman, events, objects, sessions
from minik8s.kubelet.cri.docker._pauseimages import PauseImages
from minik8s.kubelet.cri.docker._podcgroups import PodCgroups
from minik8s.kubelet.cri.docker._reattach import reattach
from minik8s.kubelet.cri.docker.engine import Engine
from minik8s.kubelet.cri.docker.images import DockerImages
from minik8s.kubelet.cri.docker.logs import LogPump
from minik8s.kubelet.cri.docker.sessions import DockerSession
from minik8s.kubelet.cri.docker.streams import request
from minik8s.kubelet.cri.events import EventHub
from minik8s.kubelet.cri.execsync import finish
from minik8s.kubelet.cri.pins import Pins
from minik8s.kubelet.cri.podfiles import hosts, of_host, resolv_conf
from minik8s.kubelet.cri.portforward import connect
from minik8s.kubelet.images import _replaced, hostimage
from minik8s.kubelet.network.factory import network
from minik8s.kubelet.network.interface import Network, Plugins
from minik8s.kubelet.network.pods import PodNetwork

logger = logging.getLogger(__name__)

_LOG_SECONDS = 2.0  # how long an exit is held back for the rest of its log
_KILL_SECONDS = 10.0
_POD_CIDR = "pod-cidr.json"
_POD_FILES = ("resolv.conf", "hosts")
_EVENTS = {
    "create": "CONTAINER_CREATED_EVENT",
    "start": "CONTAINER_STARTED_EVENT",
    "die": "CONTAINER_STOPPED_EVENT",
    "destroy": "CONTAINER_DELETED_EVENT",
    # Podman's names for the last two
    "died": "CONTAINER_STOPPED_EVENT",
    "remove": "CONTAINER_DELETED_EVENT",
}


class DockerRuntime:
    """The :class:`kubelet.cri.api.RuntimeService` backed by a Docker engine."""

    def __init__(
        self,
        engine: Engine,
        images: DockerImages,
        *,
        node_name: str,
        root_dir: str,
        pod_cidr: str,
        pause_image: str,
        log_limits: api.LogLimits | None = None,
        cni: Plugins | None = None,
        hide: tuple[str, ...] = (),
    ) -> None:
        self._engine = engine
        self._images = images
        self._node_labels = {objects.NODE: node_name, objects.ROOT_DIR: os.path.realpath(root_dir)}
        self._state_dir = Path(os.path.realpath(root_dir)) / "docker"
        self._pod_cidr = pod_cidr
        self._cni = cni
        self._pause_images = PauseImages(engine, images, pause_image)
        self._hide = hide
        self._log_limits = log_limits or api.LogLimits()
        self._network: Network | None = None
        self._applied_pod_cidr: str | None = None
        self._inherited: set[str] = set()  # an earlier kubelet's sandboxes, until their network has been checked
        self._events = EventHub()
        self._pins = Pins(engine.endpoint)
        self._pod_cgroups = PodCgroups(root_dir)
        self._pumps: dict[str, LogPump] = {}
        self._starting: dict[str, asyncio.Event] = {}
        self._watcher: asyncio.Task[None] | None = None
        self._delayed_exit_events: set[asyncio.Task[None]] = set()
        self._lowest_oom_score: int | None = None
        self._oom_kills = _oomkills.OomKills()
        self._start_errors: dict[str, str] = {}  # by container; Podman does not record them

    # The runtime itself

    async def start(self) -> None:
        """Connect to the engine, resume copying logs, watch events, and take over an earlier kubelet's sandboxes."""
        await self._engine.start()
        self._state_dir.mkdir(parents=True, exist_ok=True, mode=0o700)
        if has_root() or _containerized.is_enabled():  # a rootless engine's containers share its user namespace
            self._network = network(self._state_dir / "network", self._cni)
            await self._pod_cgroups.start(self._engine)
        else:
            logger.warning("not root: pods are on the engine's own bridge network")
        for entry in await self._list("container"):
            if entry["State"] != "created":
                await self._start_log_pump(entry["Id"])
        since = int(time.time()) if self._engine.is_podman else 0  # Podman takes a moment to subscribe us
        actions = [*_EVENTS] if self._engine.is_podman else [*_EVENTS, *_oomkills.CAUSES]
        watching = events.watch(self._engine.endpoint, self._node_labels, actions, self._on_event, since=since)
        self._watcher = asyncio.create_task(watching, name="docker events")
        self._inherited = await self._running_sandboxes()
        # The previous podCIDR stands in until the Node is read, since the running sandboxes have addresses from it.
        pod_cidr = self._pod_cidr or self._previous_pod_cidr()
        if pod_cidr or self._cni:  # CNI plugins may not need a podCIDR
            await self.update_runtime_config(pod_cidr)

    def _previous_pod_cidr(self) -> str:
        return statefile.load(self._state_dir / _POD_CIDR, orjson.loads) or ""

    async def close(self) -> None:
        if self._watcher is not None:
            self._watcher.cancel()
            await asyncio.wait({self._watcher})
        for task in self._delayed_exit_events:
            task.cancel()
        for pump in self._pumps.values():
            await pump.close()
        self._pumps.clear()
        await self._pins.close()
        if self._network is not None:
            self._network.close()
        self._events.close()
        self._engine.close()

    async def version(self) -> tuple[str, str]:
        return "podman" if self._engine.is_podman else "docker", self._engine.version

    async def features(self) -> api.RuntimeFeatures:
        return api.RuntimeFeatures(recursive_read_only_mounts=self._engine.recursive_read_only)

    async def status(self) -> dict[str, tuple[bool, str]]:
        try:
            await self._engine.call("ping")
            runtime = (True, "")
        except RuntimeServiceError as error:
            runtime = (False, str(error))
        network = self._network.ready if self._network is not None else (True, "")
        return {"RuntimeReady": runtime, "NetworkReady": network}

    async def update_runtime_config(self, pod_cidr: str) -> None:
        if self._network is None or pod_cidr == self._applied_pod_cidr:
            return
        await self._network.set_up(pod_cidr)
        running = await self._running_sandboxes()
        await self._network.reconcile(running)
        for sandbox_id in self._inherited & running:
            await self._adopt_sandbox(sandbox_id)
        self._inherited.clear()
        statefile.save(self._state_dir / _POD_CIDR, orjson.dumps(pod_cidr), durable=False)
        self._applied_pod_cidr = pod_cidr

    async def _running_sandboxes(self) -> set[str]:
        return {entry["Id"] for entry in await self._list("podsandbox") if entry["State"] == "running"}

    async def _adopt_sandbox(self, sandbox_id: str) -> None:
        """Restore the network of an earlier kubelet's sandbox, or kill the sandbox so that its pod gets a new one."""
        try:
            details = await self._engine.call("inspect_container", sandbox_id)
            if not (self._sandbox_dir(sandbox_id) / "resolv.conf").exists():
                raise RuntimeServiceError("it was never set up completely")
            if details["HostConfig"]["NetworkMode"] == "host":
                if not _hostnetwork.has_joined(details["State"]["Pid"]):
                    raise RuntimeServiceError("it is not in the node's current network namespace")
            elif isinstance(self._network, PodNetwork):
                await reattach(self._network, sandbox_id, f"/proc/{details['State']['Pid']}/ns/net")
        except RuntimeServiceError as error:
            logger.warning("stopping sandbox %s: %s", sandbox_id[:12], error)
            await self._kill(sandbox_id)
        self._events.publish(sandbox_id, sandbox_id, _EVENTS["start"])  # its status has addresses now

    def events(self) -> AsyncIterator[api.ContainerEvent]:
        return self._events.subscribe()

    def _on_event(self, action: str, container_id: str, labels: dict[str, str]) -> None:
        """Publish an engine event as a CRI event. An exit is held back until the container's log is complete."""
        if labels.get(objects.TYPE) == "trial":  # neither a sandbox nor a pod's container
            return
        is_of_other_node = any(labels.get(name, value) != value for name, value in self._node_labels.items())
        if is_of_other_node:  # Podman sends an event if any one label matches
            return
        if action in _oomkills.CAUSES:
            self._oom_kills.record(action, container_id)
            return
        sandbox = labels.get(objects.SANDBOX_ID, container_id)
        kind = _EVENTS[action]
        if kind == _EVENTS["destroy"]:
            self._oom_kills.forget(container_id)
        has_log = container_id in self._pumps or container_id in self._starting
        if kind != _EVENTS["die"] or not has_log:
            self._events.publish(sandbox, container_id, kind)
            return

        async def publish_after_log() -> None:
            if container_id in self._starting:  # it exited before the start call returned
                await self._starting[container_id].wait()
            await self._await_log(container_id)
            self._events.publish(sandbox, container_id, kind)

        task = asyncio.create_task(publish_after_log())
        self._delayed_exit_events.add(task)
        task.add_done_callback(self._delayed_exit_events.discard)

    async def _await_log(self, container_id: str) -> None:
        """Wait a moment for the rest of an exited container's log."""
        if pump := self._pumps.get(container_id):
            if self._engine.is_podman:
                pump.stop_following()
            await pump.finished(_LOG_SECONDS)

    async def _list(self, kind: str) -> list[dict[str, Any]]:
        labels = [f"{objects.TYPE}={kind}", *(f"{name}={value}" for name, value in self._node_labels.items())]
        return await self._engine.call("containers", all=True, filters={"label": labels})

    async def _create(self, name: str, config: dict[str, Any], seccomp_path: str = "") -> str:
        """Create a container and return its id. If the name is taken, retry once with a random suffix."""
        for candidate in (name, f"{name}_{secrets.token_hex(4)}"):
            try:
                if self._engine.is_podman:
                    return await _podman.create(self._engine, candidate, config, seccomp_path)
                return (await self._engine.call("create_container_from_config", config, candidate))["Id"]
            except RuntimeServiceError as error:
                # As cri-dockerd: an object that we lost sight of must not keep the pod from starting.
                if "is already in use" not in str(error) or candidate != name:
                    raise
        raise AssertionError("unreachable")

    # Sandboxes

    async def run_pod_sandbox(self, config: api.PodSandboxConfig) -> str:
        """Start a pause container and attach it to the pod network. It is removed again if any step fails."""
        if not config.host_users:
            raise RuntimeServiceError(api.NO_USER_NAMESPACES)
        own_network = self._network is not None and config.network is not NamespaceMode.NODE
        if own_network and self._network is not None and not self._network.ready[0]:
            raise RuntimeServiceError(f"the pod network is not ready: {self._network.ready[1]}")
        joins_node = self._network is not None and config.network is NamespaceMode.NODE
        if config.log_directory:
            os.makedirs(config.log_directory, mode=0o755, exist_ok=True)
        host_config = objects.sandbox_host_config(config, own_network=self._network is not None)
        host_config |= self._pod_cgroups.host_config(config)
        if joins_node:
            host_config |= _hostnetwork.host_config()
        body: dict[str, Any] = {
            **await self._pause_images.ensure(joins_network=joins_node),
            "Labels": objects.sandbox_labels(config) | self._node_labels,
            "HostConfig": host_config,
            "Hostname": config.hostname,
        }
        if "PortBindings" in host_config:
            body["ExposedPorts"] = {port: {} for port in host_config["PortBindings"]}
        sandbox_id = await self._create(objects.sandbox_name(config), body)
        try:
            await self._pod_cgroups.create(config)
            await self._engine.call("start", sandbox_id)
            ip = ""
            if own_network and self._network is not None:
                pid = (await self._engine.call("inspect_container", sandbox_id))["State"]["Pid"]
                ip = ",".join(await self._network.join(sandbox_id, f"/proc/{pid}/ns/net", config))
            elif joins_node:
                await _hostnetwork.wait_joined(self._engine, sandbox_id)
            elif config.network is not NamespaceMode.NODE:
                ip = objects.address(await self._engine.call("inspect_container", sandbox_id))
            self._write_pod_files(sandbox_id, config, ip)
        except BaseException:
            await self.remove_pod_sandbox(sandbox_id)
            raise
        return sandbox_id

    def _sandbox_dir(self, sandbox_id: str) -> Path:
        return self._state_dir / "sandboxes" / sandbox_id

    def _write_pod_files(self, sandbox_id: str, config: api.PodSandboxConfig, ip: str) -> None:
        directory = self._sandbox_dir(sandbox_id)
        directory.mkdir(parents=True, exist_ok=True)
        entries = of_host("/etc/hosts") if config.network is NamespaceMode.NODE else hosts(config.hostname, ip)
        directory.joinpath("hosts").write_text(entries, errors="surrogateescape")
        directory.joinpath("resolv.conf").write_text(resolv_conf(config.dns_config))

    async def stop_pod_sandbox(self, pod_sandbox_id: str) -> None:
        inside = [c for c in await self.list_containers() if c.pod_sandbox_id == pod_sandbox_id]
        await asyncio.gather(*(self._kill(c.id) for c in inside if c.state is ContainerState.RUNNING))
        if self._network is not None:
            await self._network.detach(pod_sandbox_id)
        await self._kill(pod_sandbox_id)

    async def remove_pod_sandbox(self, pod_sandbox_id: str) -> None:
        await self.stop_pod_sandbox(pod_sandbox_id)
        # Newest first: Podman keeps the target of an ephemeral container until that one is gone.
        for container in sorted(await self.list_containers(), key=lambda c: -c.created_at):
            if container.pod_sandbox_id == pod_sandbox_id:
                await self.remove_container(container.id)
        uids = {sandbox.id: sandbox.metadata.uid for sandbox in await self.list_pod_sandbox()}
        await self._remove(pod_sandbox_id)
        uid = uids.pop(pod_sandbox_id, "")
        if uid and uid not in uids.values():
            await self._pod_cgroups.remove(uid)
        directory = self._sandbox_dir(pod_sandbox_id)
        for name in _POD_FILES:
            (directory / name).unlink(missing_ok=True)
        if directory.exists():
            directory.rmdir()

    async def _remove(self, container_id: str) -> None:
        try:
            await self._engine.call("remove_container", container_id, v=True, force=True)
        except NotFound:
            pass
        except RuntimeServiceError as error:
            if "is already in progress" not in str(error):
                raise

    async def pod_sandbox_status(self, pod_sandbox_id: str) -> api.PodSandboxStatus:
        details = await self._engine.call("inspect_container", pod_sandbox_id)
        labels, annotations = objects.given(details["Config"]["Labels"])
        metadata = api.PodSandboxMetadata(**orjson.loads(details["Config"]["Labels"][objects.METADATA]))
        ready = details["State"]["Status"] == "running"
        ips = [objects.address(details)]
        if self._network is not None:
            ips = self._network.addresses_of(pod_sandbox_id)
        return api.PodSandboxStatus(
            id=pod_sandbox_id,
            metadata=metadata,
            state=SandboxState.READY if ready else SandboxState.NOTREADY,
            created_at=objects.nanoseconds(details["Created"]),
            labels=labels,
            annotations=annotations,
            ips=[ip for ip in ips if ip],
        )

    async def list_pod_sandbox(self) -> list[api.PodSandbox]:
        return [objects.sandbox(entry) for entry in await self._list("podsandbox")]

    # Containers

    async def create_container(
        self, pod_sandbox_id: str, config: api.ContainerConfig, sandbox_config: api.PodSandboxConfig
    ) -> str:
        """Create a container with its CDI devices, pinned subPaths and any host programs that its image needs."""
        if config.cdi_devices:  # most nodes have none
            from minik8s.kubelet.cri import cdi

            config = cdi.inject(config)

        own_paths = await self._images.own_program_paths(config.image)
        programs = []
        if own_paths is not None:
            recursive = self._engine.recursive_read_only
            programs = hostimage.program_mounts(config.mounts, [*own_paths, *self._hide], recursive=recursive)
        if config.image in hostimage.NAMES and not config.command and not config.args:
            config = replace(config, args=["/bin/sh"])  # a stand-in image has another default

        async def create(mounts: list[api.Mount]) -> str:
            mounts = [*programs, *mounts]
            return await self._create_container(pod_sandbox_id, replace(config, mounts=mounts), sandbox_config)

        may_pin = self._network is not None and bool(config.mounts)
        sandbox_pid = await self.container_pid(pod_sandbox_id) if may_pin else 0
        return await self._pins.around(create, config.mounts, sandbox_pid=sandbox_pid)

    async def _create_container(
        self, pod_sandbox_id: str, config: api.ContainerConfig, sandbox_config: api.PodSandboxConfig
    ) -> str:
        """Translate a CRI container configuration to Docker's, and create the container."""
        log = os.path.join(sandbox_config.log_directory, config.log_path) if config.log_path else ""
        files = {f"/etc/{name}": str(self._sandbox_dir(pod_sandbox_id) / name) for name in _POD_FILES}
        oom_score_adj = await self._allowed_oom_score(config.resources.oom_score_adj)
        body: dict[str, Any] = {
            "Image": self._images.engine_name(config.image),
            "Labels": objects.container_labels(config, pod_sandbox_id, log) | self._node_labels,
            "Env": [f"{name}={value}" for name, value in config.envs],
            "WorkingDir": config.working_dir,
            "User": objects.user(config.security),
            "Tty": config.tty,
            "OpenStdin": config.stdin,
            "StdinOnce": config.stdin_once,
            "HostConfig": objects.container_host_config(
                config,
                sandbox_config,
                pod_sandbox_id,
                files,
                oom_score_adj,
                recursive_by_default=self._engine.recursive_read_only,
            ),
        }
        body["HostConfig"] |= self._pod_cgroups.host_config(sandbox_config)
        if config.command:
            body["Entrypoint"] = config.command
        if config.args:
            body["Cmd"] = config.args
        if config.stop_signal:
            body["StopSignal"] = config.stop_signal
        kind, _, path = config.security.seccomp_profile.partition("/")
        name = objects.container_name(config, sandbox_config)
        return await self._create(name, body, path if kind == "localhost" else "")

    async def _allowed_oom_score(self, score: int) -> int:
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
        config: dict[str, Any] = {
            **await self._pause_images.ensure(),
            "Labels": {objects.TYPE: "trial", **self._node_labels},
            "HostConfig": {"NetworkMode": "none", "OomScoreAdj": score},
        }
        container_id = await self._create(f"mk8s_trial_{secrets.token_hex(8)}", config)
        try:
            await self._engine.call("start", container_id)
        finally:
            await self._remove(container_id)

    async def start_container(self, container_id: str) -> None:
        details = await self._engine.call("inspect_container", container_id)
        log = details["Config"]["Labels"].get(objects.LOG_PATH, "")
        if log:
            os.makedirs(os.path.dirname(log), mode=0o755, exist_ok=True)
        self._starting[container_id] = asyncio.Event()
        try:
            await self._start(container_id)
            await self._start_log_pump(container_id, details)
        finally:
            self._starting.pop(container_id).set()
            await self._pins.release(container_id)

    async def _start(self, container_id: str) -> None:
        try:
            await self._engine.call("start", container_id)
        except RuntimeServiceError as error:
            if self._engine.is_podman:
                self._start_errors[container_id] = str(error)
            raise

    async def _start_log_pump(self, container_id: str, details: dict[str, Any] | None = None) -> None:
        if container_id in self._pumps:
            return
        config = (details or await self._engine.call("inspect_container", container_id))["Config"]
        log = config["Labels"].get(objects.LOG_PATH, "")
        if log:
            self._pumps[container_id] = LogPump(
                self._engine.endpoint, container_id, log, self._log_limits, tty=config["Tty"]
            )

    async def stop_container(self, container_id: str, timeout: float) -> None:
        if timeout > 0:
            try:
                details = await self._engine.call("inspect_container", container_id)
            except NotFound:
                return
            name = details["Config"].get("StopSignal") or "SIGTERM"
            if await self._signal(container_id, name) and await self._wait_for_exit(container_id, timeout):
                return
        await self._kill(container_id)

    async def _signal(self, container_id: str, name: str | int) -> bool:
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

    async def _kill(self, container_id: str) -> None:
        if await self._signal(container_id, "SIGKILL") and not await self._wait_for_exit(container_id, _KILL_SECONDS):
            raise RuntimeServiceError(f"container {container_id[:12]} is still running after SIGKILL")

    async def _wait_for_exit(self, container_id: str, seconds: float) -> bool:
        """Return whether a container exits, or is gone, within ``seconds``."""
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

    async def remove_container(self, container_id: str) -> None:
        await self._remove(container_id)
        await self._pins.release(container_id)
        self._start_errors.pop(container_id, None)
        pump = self._pumps.pop(container_id, None)
        if pump is not None:
            await pump.close()
        await _replaced.free(self._engine)

    async def list_containers(self) -> list[api.Container]:
        return [objects.container(entry) for entry in await self._list("container")]

    async def container_status(self, container_id: str) -> api.ContainerStatus:
        details = await self._engine.call("inspect_container", container_id)
        if container_id in self._start_errors and details["State"]["Status"] == "created":
            details["State"] |= {"ExitCode": 128, "Error": self._start_errors[container_id]}
        status = objects.container_status(details)
        if status.state is ContainerState.EXITED:
            await self._await_log(container_id)  # the termination message may come from the log
            if not self._engine.is_podman:
                await self._oom_kills.set_reason(status)
        return status

    async def update_container_resources(self, container_id: str, resources: api.LinuxResources) -> None:
        limits = objects.resources(resources)
        if self._engine.is_podman:
            await _podman.update(self._engine, container_id, limits)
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

    # Inside containers

    async def exec_sync(self, container_id: str, command: list[str], timeout: float) -> tuple[bytes, bytes, int]:
        session = await self.exec(container_id, command, stdin=False, tty=False)
        return await finish(session, command, timeout)

    async def exec(self, container_id: str, command: list[str], *, stdin: bool, tty: bool) -> DockerSession:
        return await sessions.execute(self._engine, container_id, command, stdin=stdin, tty=tty)

    async def attach(self, container_id: str, *, stdin: bool, tty: bool) -> DockerSession:
        async def wait() -> int:
            await self._wait_for_exit(container_id, 1e9)
            return (await self.container_status(container_id)).exit_code

        return await sessions.attach(self._engine, container_id, wait, stdin=stdin)

    async def port_forward(self, pod_sandbox_id: str, port: int) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        details = await self._engine.call("inspect_container", pod_sandbox_id)
        if details["State"]["Status"] != "running":
            raise RuntimeServiceError(f"sandbox {pod_sandbox_id[:12]} is not running")
        if self._network is None:
            return await connect(port, address=objects.address(details) or "127.0.0.1")
        return await connect(port, namespace=f"/proc/{details['State']['Pid']}/ns/net")

    async def container_pid(self, container_id: str) -> int:
        """Return the pid of a container's main process; 0 if it is not running."""
        return int((await self._engine.call("inspect_container", container_id))["State"]["Pid"])

    async def writable_layer_usage(self, container_id: str, *, inodes: bool = False) -> int:
        """Return the bytes in a container's writable layer. Engines do not count inodes, so those are 0."""
        return 0 if inodes else await self._engine.writable_layer_size(container_id)

    async def list_container_stats(self) -> list[api.ContainerStats]:
        running = [c for c in await self.list_containers() if c.state is ContainerState.RUNNING]
        samples = await asyncio.gather(*(self._stats(c) for c in running))
        return [stats for stats in samples if stats is not None]

    async def _stats(self, container: api.Container) -> api.ContainerStats | None:
        """Read a container's usage from the engine. Return None if it has exited."""
        try:
            data = await self._engine.call("stats", container.id, stream=False, one_shot=True)
        except NotFound:
            return None
        memory = data.get("memory_stats", {})
        if "usage" not in memory:  # it ended meanwhile
            return None
        details = memory.get("stats", {})
        inactive = details.get("total_inactive_file", details.get("inactive_file", 0))
        return api.ContainerStats(
            container.id,
            container.metadata.name,
            objects.nanoseconds(data["read"]),
            data["cpu_stats"]["cpu_usage"]["total_usage"],
            max(0, memory["usage"] - inactive),
            memory["usage"],
            details.get("total_rss", details.get("anon", 0)),
            data.get("pids_stats", {}).get("current", 0),
        )
