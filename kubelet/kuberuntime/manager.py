"""Applies the actions that :mod:`.actions` computes. Upstream: ``SyncPod`` in ``kuberuntime_manager.go``."""

import asyncio
import logging
from collections.abc import Awaitable, Callable
from dataclasses import replace
from functools import partial

from minik8s.api.endedby import EndedBy
from minik8s.apimachinery import v1
from minik8s.componentbase.tracing import tracehooks
from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet import migrations, unwanted
from minik8s.kubelet.container import dns, labels, spec
from minik8s.kubelet.container.failures import ContainerFailure, Failure
from minik8s.kubelet.container.observed import ObservedPod
from minik8s.kubelet.cri import podfiles
from minik8s.kubelet.criapi import ContainerStatus, PodSandboxConfig, PodSandboxStatus, RuntimeService, SandboxState
from minik8s.kubelet.events import RecordEvent, node_reference
from minik8s.kubelet.kuberuntime import containerconfig, limitations, podlimits
from minik8s.kubelet.kuberuntime.actions import PodActions, compute_pod_actions
from minik8s.kubelet.kuberuntime.containerconfig import NodeSettings
from minik8s.kubelet.kuberuntime.interruptible import Interrupted, Interruptible
from minik8s.kubelet.kuberuntime.runtimeclass import RuntimeClasses
from minik8s.kubelet.kuberuntime.sandboxbackoff import SandboxBackoff
from minik8s.kubelet.kuberuntime.starter import ContainerStarter
from minik8s.kubelet.kuberuntime.stopper import ContainerStopper, remove_logs
from minik8s.kubelet.metrics import operations
from minik8s.kubelet.pleg.cache import PLEG
from minik8s.kubelet.probes.results import ResultsManager
from minik8s.util.world import current_world

log = logging.getLogger(__name__)
#: A restart of the whole pod has no back-off. This pause limits its rate, and lets its status reach the API server.
_RESET_SECONDS = 1.0
_MAX_HOSTNAME = 64  # the kernel's limit


class SandboxFailure(Exception):
    """The pod's sandbox could not be created."""


class KubeRuntimeManager:
    """Syncs pods with the runtime. It creates sandboxes, and leaves containers to the starter and the stopper.

    ``prepare_sandbox`` gets the id of each new sandbox, before its first container starts.
    """

    def __init__(
        self,
        runtime: RuntimeService,
        cache: PLEG,
        node: NodeSettings,
        probes: ResultsManager,
        classes: RuntimeClasses,
        starter: ContainerStarter,
        stopper: ContainerStopper,
        record_event: RecordEvent,
        prepare_sandbox: Callable[[str], Awaitable[None]] | None = None,
    ) -> None:
        self._runtime = runtime
        self._cache = cache
        self._node = node
        self._probes = probes
        self._classes = classes
        self._starter = starter
        self._stopper = stopper
        self._record_event = record_event
        self._prepare_sandbox = prepare_sandbox
        self._sandbox_backoff = SandboxBackoff()

    async def sync_pod(
        self,
        pod: v1.Pod,
        failed: dict[str, Failure],
        interruptible: Interruptible,
        before_containers: Callable[[], Awaitable[None]] | None = None,
    ) -> float | None:
        """Compute and apply one round of the sandbox and container kills and starts that make the pod match its spec.

        Start failures are recorded in ``failed`` by container name. ``interruptible`` cancels slow steps if the pod
        must terminate. Return the seconds until a failed start should be retried, or None if none is pending.
        ``before_containers`` is awaited when a sandbox has its addresses, and is about to get its first container.
        """
        uid = pod["metadata"]["uid"]
        if detached := self._sandbox_without_address(pod):
            await self._cache.refresh(detached.id)  # the runtime may have learnt its address with the pod CIDR
        observed = self._cache.pod(uid)
        usable = observed
        if detached := self._sandbox_without_address(pod):
            usable = replace(observed, sandboxes=[replace(detached, state=SandboxState.NOTREADY)])
        actions = compute_pod_actions(pod, usable, self._probes)
        if actions.is_empty:
            return None
        if actions.reset:
            await interruptible(asyncio.sleep(_RESET_SECONDS))
            await self._reset(pod, actions.reset)
            failed.clear()
            return 0.0
        sandbox_delay = self._sandbox_delay(pod, observed) if actions.create_sandbox else 0.0
        if actions.kill_pod:
            if actions.create_sandbox and observed.sandboxes and not sandbox_delay:
                self._record_event(
                    pod, "Normal", "SandboxChanged", "Pod sandbox changed, it will be killed and re-created."
                )
            ended_by = EndedBy.NODE if actions.create_sandbox else EndedBy.KUBELET
            grace = spec.termination_grace(pod)
            await self._stopper.stop_all(pod, observed, grace, ended_by=ended_by, kills=actions.kill)
            await self._stopper.stop_sandboxes(observed)
            if actions.create_sandbox:
                names = {c["name"] for c in spec.init_containers(pod)}
                await self._stopper.remove_containers(
                    [c for c in observed.containers if labels.container_name(c) in names]
                )
                await self._drop_old_sandboxes(pod)
        else:
            await asyncio.gather(*(self._stopper.kill(pod, kill) for kill in actions.kill))
        if sandbox_delay:
            return sandbox_delay
        if not (actions.create_sandbox or actions.init or actions.containers or actions.ephemeral):
            return None
        starting = self._start(pod, actions, failed, interruptible, before_containers)
        creates_user_namespace = actions.create_sandbox and pod["spec"].get("hostUsers") is False
        return await (_count_user_namespaced(starting) if creates_user_namespace else starting)

    def _sandbox_without_address(self, pod: v1.Pod) -> PodSandboxStatus | None:
        """Return the pod's sandbox if it is ready but detached, as after a kubelet was killed while creating it."""
        are_plain_processes = not self._node.features.mounts_volumes
        if are_plain_processes or not self._node.knows_addresses() or spec.is_host_network(pod):
            return None
        sandbox = self._cache.pod(pod["metadata"]["uid"]).sandbox
        if sandbox is None or sandbox.state is not SandboxState.READY or sandbox.ips or migrations.is_exempt(sandbox):
            return None
        return sandbox

    async def _drop_old_sandboxes(self, pod: v1.Pod) -> None:
        try:
            await self._stopper.drop_old_sandboxes(pod["metadata"]["uid"])
        except RuntimeServiceError as error:  # that must not keep the pod from getting a new one
            log.warning("%s: cannot remove an old sandbox: %s", spec.full_name(pod), error)

    async def _reset(self, pod: v1.Pod, containers: list[ContainerStatus]) -> None:
        """Stop containers in a short time and without their hooks, as upstream does, and remove them in order."""
        observed = replace(self._cache.pod(pod["metadata"]["uid"]), containers=containers)
        await self._stopper.stop_briefly(pod, observed)
        await self._stopper.remove_containers(containers)

    async def _start(
        self,
        pod: v1.Pod,
        actions: PodActions,
        failed: dict[str, Failure],
        interruptible: Interruptible,
        before_containers: Callable[[], Awaitable[None]] | None,
    ) -> float | None:
        config = containerconfig.sandbox_config(pod, self._node, actions.attempt)
        config.dns_config, dns_warnings = dns.within_limits(config.dns_config)
        if actions.create_sandbox:
            for warning in dns_warnings:
                self._record_event(pod, "Warning", "DNSConfigForming", warning)
            self._warn_without_cluster_dns(pod)
            sandbox_id = await self._create_sandbox(pod, config, interruptible)
        else:
            sandbox = self._cache.pod(pod["metadata"]["uid"]).sandbox
            assert sandbox is not None, "actions without create_sandbox require an existing sandbox"
            sandbox_id = sandbox.id
        self._write_hosts(pod)
        is_first_start = all(c.pod_sandbox_id != sandbox_id for c in self._cache.pod(pod["metadata"]["uid"]).containers)
        if before_containers is not None and is_first_start:
            await interruptible(before_containers())
        retry_delays = []
        for container in (*actions.ephemeral, *actions.init, *actions.containers):
            if interruptible.interrupted:
                break
            name = container["name"]
            now = current_world().monotonic()
            last_failure = failed.get(name)
            if last_failure is not None and now < last_failure.until:
                retry_delays.append(last_failure.until - now)
                continue
            try:
                on_progress = partial(_show_pull_progress, pod, failed, name)
                killed = any(kill.name == name for kill in actions.kill)
                await self._starter.start(
                    pod, container, sandbox_id, config, interruptible, on_progress, just_killed=killed
                )
                failed.pop(name, None)
            except ContainerFailure as failure:
                failed[name] = Failure(failure.reason, failure.message, current_world().monotonic() + failure.retry_in)
                retry_delays.append(failure.retry_in)
                log.info("%s: container %s: %s: %s", spec.full_name(pod), name, failure.reason, failure)
        return min(retry_delays) if retry_delays else None

    def _warn_without_cluster_dns(self, pod: v1.Pod) -> None:
        node = self._node
        is_hollow = not node.layout.on_disk
        if node.dns.servers or is_hollow or not dns.is_cluster_first(pod):
            return
        message = (
            'kubelet does not have ClusterDNS IP configured and cannot create Pod using "ClusterFirst" policy. '
            'Falling back to "Default" policy.'
        )
        self._record_event(node_reference(node.name), "Warning", "MissingClusterDNS", message)
        self._record_event(pod, "Warning", "MissingClusterDNS", f'pod: "{spec.full_name(pod)}". {message}')

    async def _create_sandbox(self, pod: v1.Pod, config: PodSandboxConfig, interruptible: Interruptible) -> str:
        try:
            _check_hostname(pod, config.hostname)
            dns.check_resolv_conf(self._node.dns.resolv_conf)
            podlimits.require(pod, self._node)
            await self._classes.check(pod)  # raises unless the pod's RuntimeClass can run here
            with unwanted.dropped_by(interruptible.check), self._cache.creating_sandbox(config.metadata.uid):
                sandbox_id = await self._run_sandbox(config)
        except Interrupted:
            raise
        except RuntimeServiceError as error:
            self._record_event(pod, "Warning", "FailedCreatePodSandBox", f"Failed to create pod sandbox: {error}")
            raise SandboxFailure(str(error)) from None
        except Exception as error:  # the worker logs its traceback
            self._record_event(pod, "Warning", "FailedCreatePodSandBox", f"Failed to create pod sandbox: {error!r}")
            raise
        if self._prepare_sandbox is not None:
            await self._prepare_sandbox(sandbox_id)
        for reason, message in limitations.met_by(pod, self._node):
            self._record_event(pod, "Warning", reason, message)
        await self._cache.refresh(sandbox_id)
        return sandbox_id

    async def _run_sandbox(self, config: PodSandboxConfig) -> str:
        sandbox_id = ""
        try:
            with tracehooks.span("RunPodSandbox", "", self._runtime.run_pod_sandbox, "client"):
                sandbox_id = await self._runtime.run_pod_sandbox(config)
        finally:
            self._sandbox_backoff.record(config.metadata.uid, created=bool(sandbox_id))
        return sandbox_id

    def _sandbox_delay(self, pod: v1.Pod, observed: ObservedPod) -> float:
        """Return the seconds until the pod may get a new sandbox. Warn if its sandboxes keep dying."""
        if deaths := self._sandbox_backoff.deaths_to_report(observed.uid):
            message = f"Back-off re-creating pod sandbox: {deaths} in a row did not last; {_why_replaced(observed)}"
            self._record_event(pod, "Warning", "SandboxBackOff", message)
        return self._sandbox_backoff.remaining(observed.uid)

    def _write_hosts(self, pod: v1.Pod) -> None:
        if not self._node.layout.on_disk:
            return
        uid = pod["metadata"]["uid"]
        path = self._node.layout.etc_hosts(uid)
        path.parent.mkdir(mode=0o750, parents=True, exist_ok=True)
        if spec.is_host_network(pod):
            dns.write_hosts(path, _host_network_hosts_file(pod))
        else:
            text = dns.hosts_file(pod, self._cache.ips(uid), self._node.dns.domain)
            dns.write_hosts(path, text + self._node.extra_hosts)

    # --- termination

    async def stop_containers(self, pod: v1.Pod, grace: float) -> None:
        with tracehooks.span("Stop containers", "", self._stopper.stop_all, "client"):
            await self._stopper.stop_all(pod, self._cache.pod(pod["metadata"]["uid"]), grace)

    async def stop_sandboxes(self, pod: v1.Pod) -> None:
        await self._stopper.stop_sandboxes(self._cache.pod(pod["metadata"]["uid"]))

    async def remove(self, pod: v1.Pod) -> None:
        """Remove a deleted pod's containers, sandboxes, logs and back-off state."""
        meta = pod["metadata"]
        await self._stopper.remove(self._cache.pod(meta["uid"]))
        self._starter.forget(meta["uid"])
        self._sandbox_backoff.forget(meta["uid"])
        if self._node.layout.on_disk:
            await remove_logs(self._node.layout.pod_logs(meta["namespace"], meta["name"], meta["uid"]))


def _check_hostname(pod: v1.Pod, hostname: str) -> None:
    """Raise RuntimeServiceError if ``setHostnameAsFQDN`` makes the pod's hostname too long."""
    if len(hostname) > _MAX_HOSTNAME and not spec.is_host_network(pod):
        raise RuntimeServiceError(
            f"failed to construct FQDN from pod hostname and cluster domain, FQDN {hostname} is too long "
            f"({_MAX_HOSTNAME} characters is the max, {len(hostname)} characters requested)"
        )


def _why_replaced(observed: ObservedPod) -> str:
    """Say why a pod needs a new sandbox. The CRI gives no reason for the end of one."""
    if observed.sandbox is None:
        return "the last one has vanished from the container runtime"
    if observed.ready_sandboxes == [observed.sandbox]:
        return "the last one has no address"
    if observed.ready_sandboxes:
        return "the container runtime has a ready one that is not the latest"
    return f"the container runtime reports that the last one, {observed.sandbox.id[:13]}, has stopped"


async def _count_user_namespaced(starting: Awaitable[float | None]) -> float | None:
    """Await the start of a pod with a user namespace, and count it and its failure. Return its retry delay."""
    metrics = operations()
    metrics.user_namespaced_starts += 1
    try:
        retry_delay = await starting
    except SandboxFailure:
        metrics.user_namespaced_errors += 1
        raise
    if retry_delay is not None:
        metrics.user_namespaced_errors += 1
    return retry_delay


def _host_network_hosts_file(pod: v1.Pod) -> str:
    node_hosts = podfiles.of_host("/etc/hosts").encode(errors="replace").decode()
    return dns.host_network_hosts_file(pod, node_hosts)


def _show_pull_progress(pod: v1.Pod, failed: dict[str, Failure], name: str, message: str) -> None:
    """Show an image pull's progress as the waiting message of the container ``name``; an empty one clears it.

    The message goes into ``failed``, from which the status is built.
    """
    if message:
        failed[name] = Failure("PodInitializing" if spec.init_containers(pod) else "ContainerCreating", message, 0.0)
    elif name in failed and failed[name].reason in ("PodInitializing", "ContainerCreating"):
        del failed[name]
