"""Starts a container: back-off check, image pull, configuration, create, start and postStart hook."""

from collections.abc import Awaitable, Callable

import orjson

from minik8s.api.endedby import EndedBy
from minik8s.apimachinery import v1
from minik8s.componentbase.tracing import tracehooks
from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet import unwanted
from minik8s.kubelet.container import failures, labels, spec
from minik8s.kubelet.container.failures import ContainerFailure
from minik8s.kubelet.container.resources import limits
from minik8s.kubelet.criapi import (
    ContainerConfig,
    ContainerMetadata,
    ContainerState,
    ContainerStatus,
    PodSandboxConfig,
    RuntimeService,
)
from minik8s.kubelet.events import RecordEvent
from minik8s.kubelet.kuberuntime import loglinks
from minik8s.kubelet.kuberuntime.actions import ContainerToKill
from minik8s.kubelet.kuberuntime.backoff import KeyedBackoff
from minik8s.kubelet.kuberuntime.configbuilder import ConfigBuilder
from minik8s.kubelet.kuberuntime.hooks import HTTP_FALLBACK, HandlerRunner, HookFailed
from minik8s.kubelet.kuberuntime.imagemanager import ImageManager
from minik8s.kubelet.kuberuntime.interruptible import Interrupted, Interruptible
from minik8s.kubelet.kuberuntime.stopper import ContainerStopper
from minik8s.kubelet.layout import Layout
from minik8s.kubelet.pleg.cache import PLEG
from minik8s.kubelet.volumes import handover
from minik8s.kubelet.volumes.ownership import has_one_id
from minik8s.util.formats.duration import format_seconds
from minik8s.util.world import current_world


class ContainerStarter:
    """Starts containers and records an event for each step.

    ``attach_devices(pod, container, sandbox_id, config)`` adds the devices of device plugins to ``config``.
    """

    def __init__(
        self,
        runtime: RuntimeService,
        cache: PLEG,
        layout: Layout,
        image_manager: ImageManager,
        config_builder: ConfigBuilder,
        hooks: HandlerRunner,
        stopper: ContainerStopper,
        record_event: RecordEvent,
        attach_devices: Callable[[v1.Pod, v1.Container, str, ContainerConfig], Awaitable[None]] | None = None,
    ) -> None:
        self._runtime = runtime
        self._cache = cache
        self._layout = layout
        self._image_manager = image_manager
        self._config_builder = config_builder
        self._hooks = hooks
        self._stopper = stopper
        self._record_event = record_event
        self._attach_devices = attach_devices
        self._backoff = KeyedBackoff()

    async def start(
        self,
        pod: v1.Pod,
        container: v1.Container,
        sandbox_id: str,
        sandbox_config: PodSandboxConfig,
        interruptible: Interruptible,
        on_progress: Callable[[str], None] | None = None,
        *,
        just_killed: bool = False,
    ) -> None:
        """Start or restart a container, and return once its postStart hook has finished. Raises ContainerFailure.

        If it was ``just_killed`` in order to be restarted, the back-off counts from the end of the run before, as
        upstream. Otherwise one that exits with 0 on SIGTERM would, while it waits, pass for one that has completed.
        """
        uid = pod["metadata"]["uid"]
        name = container["name"]
        field_path = spec.field_path(pod, container)

        def record_event(type_: str, reason: str, message: str) -> None:
            self._record_event(pod, type_, reason, message, field_path=field_path)

        def record_annotated(type_: str, reason: str, message: str, annotations: dict[str, str]) -> None:
            self._record_event(pod, type_, reason, message, field_path=field_path, annotations=annotations)

        previous = self._cache.pod(uid).container(name)
        earlier = next(iter(self._cache.pod(uid).containers_named(name)[1:]), None)
        self._check_backoff(pod, container, earlier if just_killed else previous, record_event)
        secrets = self._config_builder.pull_secrets(pod)  # the imagePullSecrets
        ensure = self._image_manager.ensure
        try:
            with tracehooks.span("Ensure image", container["image"], ensure):
                image = await interruptible(
                    ensure(pod, container, secrets, record_event, on_progress, record_annotated)
                )
            for volume in spec.image_volumes(pod, container):
                await interruptible(ensure(pod, volume, secrets, record_event, on_progress, record_annotated))
        except ContainerFailure as failure:
            record_event("Warning", "Failed", f"Error: {failure.reason}")
            raise
        attempt = _next_restart_count(pod, container, previous)
        if previous is None:
            # The runtime may have lost earlier runs, as in a reboot; their logs tell how many there were.
            attempt = max([attempt, *(run + 1 for run in self._layout.logs_of_runs(pod, name))])
        if previous is not None and previous.state is ContainerState.CREATED:
            await self._stopper.remove_containers([previous])  # an earlier kubelet died between create and start
        try:
            plugins = ContainerConfig(ContainerMetadata(name, attempt), container["image"])
            if self._attach_devices and limits(container):
                await interruptible(self._attach_devices(pod, container, sandbox_id, plugins))
            config = self._config_builder.container(pod, container, image, attempt, plugins)
        except ContainerFailure as failure:
            record_event("Warning", "Failed", f"Error: {failure}")
            raise
        if self._layout.on_disk:  # false on a hollow node, which has no files
            message_file = self._layout.termination_message(uid, name, attempt)
            message_file.parent.mkdir(mode=0o750, parents=True, exist_ok=True)
            message_file.touch(mode=0o666)
            message_file.chmod(0o666)
        try:
            with (
                unwanted.dropped_by(interruptible.check),
                tracehooks.span("CreateContainer", name, self._runtime.create_container, "client"),
            ):
                container_id = await self._runtime.create_container(sandbox_id, config, sandbox_config)
        except RuntimeServiceError as error:
            record_event("Warning", "Failed", f"Error: {error}")
            raise ContainerFailure(failures.CREATE, str(error)) from None
        if interruptible.interrupted:  # a busy runtime can take minutes to create a container
            await self._discard(container_id)
            raise Interrupted
        await self._stopper.drop_old_runs(uid, name)  # also here, since the start or its hook may fail every time
        record_event("Normal", "Created", "Container created")
        try:
            with (
                unwanted.dropped_by(interruptible.check),
                tracehooks.span("StartContainer", name, self._runtime.start_container, "client"),
            ):
                await self._runtime.start_container(container_id)
        except Interrupted:
            await self._discard(container_id)
            raise
        except RuntimeServiceError as error:
            await self._cache.refresh(sandbox_id, container_id)
            record_event("Warning", "Failed", f"Error: {error}")
            raise ContainerFailure(failures.RUN, str(error)) from None
        await self._cache.refresh(sandbox_id, container_id)
        if self._layout.on_disk and (started := self._cache.container(container_id)):
            loglinks.add(self._layout, started)  # the link in /var/log/containers, for log collectors
            if started.user and has_one_id():
                handover.record(self._layout, pod, name, config.mounts, started.user)
        record_event("Normal", "Started", "Container started")
        await self._run_post_start_hook(pod, container, container_id, record_event)
        await self._stopper.drop_old_runs(uid, name)
        if attempt > 1:
            self._stopper.drop_old_logs(pod, name)

    async def _discard(self, container_id: str) -> None:
        """Remove a container that was created, and will never start."""
        await self._runtime.remove_container(container_id)
        self._cache.forget_container(container_id)

    def _check_backoff(
        self,
        pod: v1.Pod,
        container: v1.Container,
        previous: ContainerStatus | None,
        record_event: Callable[[str, str, str], None],
    ) -> None:
        """Raise ContainerFailure while the container is in CrashLoopBackOff; otherwise lengthen its next back-off."""
        if previous is None or previous.state is not ContainerState.EXITED:
            return
        # A new image or a resize may cure the crashes, so each starts the back-off anew.
        resources = orjson.dumps(container.get("resources") or {}, option=orjson.OPT_SORT_KEYS).decode()
        key = f"{pod['metadata']['uid']}_{container['name']}_{labels.container_hash(container)}_{resources}"
        now = current_world().time()
        if self._layout.on_disk:  # a real runtime keeps the machine's time when a test advances the cluster's
            now -= current_world().clock_offset[0]
        finished_at = previous.finished_at / 1e9
        remaining = self._backoff.remaining(key, finished_at, now)
        if not remaining:
            self._backoff.next(key, finished_at, now)
            return
        name = spec.full_name(pod)
        record_event("Warning", "BackOff", f"Back-off restarting failed container {container['name']} in pod {name}")
        delay = self._backoff.get(key)
        message = f"back-off {format_seconds(int(delay))} restarting failed container={container['name']} pod={name}"
        raise ContainerFailure(failures.CRASH_LOOP, message, remaining)

    def forget(self, uid: str) -> None:
        """Forget the back-off of a pod that is gone."""
        self._backoff.forget(uid)
        self._image_manager.forget(uid)

    async def _run_post_start_hook(
        self,
        pod: v1.Pod,
        container: v1.Container,
        container_id: str,
        record_event: Callable[[str, str, str], None],
    ) -> None:
        """Run the hook to its end. As upstream, a pod that must terminate meanwhile waits for that."""
        handler = (container.get("lifecycle") or {}).get("postStart")
        if not handler:
            return
        try:
            if warning := await self._hooks.run(handler, pod["metadata"]["uid"], container, container_id):
                self._record_event(pod, "Warning", HTTP_FALLBACK, warning)
        except HookFailed as error:
            record_event("Warning", "FailedPostStartHook", f"PostStartHook failed: {error}")
            status = self._cache.container(container_id)
            if status is not None:
                kill = ContainerToKill(status, container["name"], "FailedPostStartHook")
                await self._stopper.kill(pod, kill, ended_by=EndedBy.POST_START_HOOK)
            raise ContainerFailure(failures.POST_START, f"PostStartHook failed: {error}") from None


def _next_restart_count(pod: v1.Pod, container: v1.Container, previous: ContainerStatus | None) -> int:
    """Return the restart count for the container instance that is about to be created.

    ``previous`` is the runtime's latest instance of this container. If there is none, the count comes from the pod's
    status.
    """
    if previous is not None:
        count = labels.restart_count(previous)
        return count if previous.state is ContainerState.CREATED else count + 1
    reported = pod.get("status") or {}
    for entry in (*(reported.get("containerStatuses") or []), *(reported.get("initContainerStatuses") or [])):
        if entry["name"] == container["name"]:
            # The runtime may have lost a run: if the status has a container ID, that run has ended.
            return int(entry.get("restartCount", 0)) + bool(entry.get("containerID"))
    return 0
