"""Assembles one hollow node from the kubelet's managers. Upstream: ``pkg/kubemark/hollow_kubelet.go``.

It leaves out what watches a machine (eviction, image collection, plugins, static pods) and every periodic check:
the hollow runtime loses no event, so there is no relist and no resync.
"""

import asyncio
import logging
from functools import partial
from typing import override

from minik8s.api import hollow
from minik8s.apimachinery import v1
from minik8s.apimachinery.meta import ReadOnlyObject, condition_is_true
from minik8s.componentbase.process import first_failure
from minik8s.kubeclient import ApiError, EventRecorder, TransportError
from minik8s.kubelet import admission
from minik8s.kubelet.container.dns import ClusterDns
from minik8s.kubelet.cri.hollow import runtime
from minik8s.kubelet.hollow import adoption, fakes, identity
from minik8s.kubelet.hollow.shared import NodePods, Shared
from minik8s.kubelet.kuberuntime.configbuilder import ConfigBuilder
from minik8s.kubelet.kuberuntime.containerconfig import NodeSettings
from minik8s.kubelet.kuberuntime.imagemanager import ImageManager
from minik8s.kubelet.kuberuntime.manager import KubeRuntimeManager
from minik8s.kubelet.kuberuntime.runtimeclass import RuntimeClasses
from minik8s.kubelet.kuberuntime.starter import ContainerStarter
from minik8s.kubelet.kuberuntime.stopper import ContainerStopper
from minik8s.kubelet.node import status
from minik8s.kubelet.node.lease import NodeLease
from minik8s.kubelet.node.registration import NodeRegistration
from minik8s.kubelet.node.state import NodeState
from minik8s.kubelet.pleg.cache import PLEG
from minik8s.kubelet.pods.dispatcher import PodDispatcher
from minik8s.kubelet.pods.podworkers import PodWorkers
from minik8s.kubelet.pods.prerequisites import Prerequisites
from minik8s.kubelet.pods.reporter import StatusReporter
from minik8s.kubelet.pods.worker import PodWorker
from minik8s.kubelet.probes.results import ResultsManager
from minik8s.kubelet.resize.resizer import Resizer
from minik8s.util import retry
from minik8s.util.backoff import Backoff
from minik8s.util.retrylog import RetryLog

log = logging.getLogger(__name__)

_RETRY = Backoff(0.1, cap=5.0)
#: The pause after adopting a node's pods, per pod, in which other nodes' leases are renewed.
_ADOPTION_PAUSE = 0.001
#: Multiples of the golden ratio spread any run of node numbers evenly over the lease period.
_GOLDEN_RATIO = 0.6180339887
#: Leases are renewed in this many batches a period. A batch shares its wake-ups and the store's fsync.
_LEASE_BATCHES = 50


class _AnyHandler(RuntimeClasses):
    """A hollow node runs nothing, so it can pretend to have every runtime."""

    @override
    def _supports(self, handler: str) -> bool:
        return True


class HollowKubelet:
    """One hollow node, from its start until it fails or is deleted. ``synced`` says whether it runs its pods yet."""

    def __init__(self, shared: Shared, number: int) -> None:
        self._shared = shared
        self._number = number
        options = identity.kubelet_options(shared.options, number)
        self._options = options
        self.name = options.node_name
        self.synced = False
        self._machine = identity.machine(shared.options, number)
        known = shared.nodes.get(self.name)
        self._state = NodeState(node=known) if known else NodeState()
        self._events = EventRecorder(shared.client, "kubelet", self.name)
        self._images = runtime.HollowImages()
        self.workers = PodWorkers(shared.statuses, self._record_event)
        self.runtime = runtime.HollowRuntime(shared.behavior, self._pod)
        self.cache = PLEG(self.runtime, shared.layout, options.node_ips, self.workers.wake)
        prober = fakes.FakeProber if shared.options.probe_delays else fakes.InstantProber
        self._prober = prober(self.runtime, ResultsManager(self.workers.wake), lambda *event: None)
        self._lease = NodeLease(
            shared.client,
            self.name,
            lambda: self._registration.uid,
            duration=shared.options.node_lease_duration_seconds,
        )
        self._registration = NodeRegistration(
            shared.client,
            options,
            self._machine,
            self.runtime,
            self._images,
            self._record_node_event,
            problems=list,
            pressures=tuple,
            state=self._state,
            on_network_ready=self.workers.wake_all,
        )

    def _new_dispatcher(self) -> PodDispatcher:
        """Assemble the parts that sync pods, as a real kubelet does, but with fake volumes, devices and hooks."""
        shared = self._shared
        cache = self.cache
        workers = self.workers
        record = self._record_event
        layout = shared.layout
        results = self._prober.results
        ips = self._options.node_ips
        allocatable = status.allocatable(self._machine, self._options.max_pods)
        settings = NodeSettings(self.name, ips, layout, ClusterDns(resolv_conf=""), self._machine.memory, allocatable)
        volumes = fakes.FakeVolumes(shared.references)
        hooks = fakes.FakeHooks(self.runtime, cache)
        configs = ConfigBuilder(settings, cache, shared.references, volumes, list, record)
        stopper = ContainerStopper(self.runtime, cache, hooks, layout, record)
        images = ImageManager(self._images)
        classes = _AnyHandler(shared.client)
        starter = ContainerStarter(self.runtime, cache, layout, images, configs, hooks, stopper, record)
        resizer = Resizer(self.runtime, cache, layout, settings, workers.pods, workers.wake, record)
        network_error = self._state.get_network_error
        make_worker = partial(
            PodWorker,
            cache=cache,
            prerequisites=Prerequisites(shared.references, volumes, fakes.FakeDevices(), network_error, record),
            runner=KubeRuntimeManager(self.runtime, cache, settings, results, classes, starter, stopper, record),
            prober=self._prober,
            reporter=StatusReporter(shared.statuses, results, runtime.NAME, ips, resizer, lambda uid: False),
            resizer=resizer,
            resync=False,
        )
        return PodDispatcher(workers, shared.statuses, make_worker, self._admit, record, lambda pod: None)

    async def run(self) -> None:
        """Run until cancelled. The pods' statuses stay as they are, for a later run to adopt."""
        shared = self._shared
        await self.runtime.update_runtime_config(self._options.pod_cidr)
        # An existing Node's heartbeat must not wait for its turn to register.
        node_exists = bool(self._state.node)
        lease_batch = int(self._number * _GOLDEN_RATIO % 1 * _LEASE_BATCHES)
        if not node_exists:
            await self._register()
        try:
            await first_failure(
                self._lease.run(phase=lease_batch / _LEASE_BATCHES),
                self._events.run(),
                self.cache.follow_events(),
                self._sync(register=node_exists),
            )
        finally:
            shared.subscribers.pop(self.name, None)
            self.workers.stop()
            self._prober.close()
            for uid in self.workers.uids:
                shared.statuses.forget(uid)
                shared.references.unregister(uid)
            await self.runtime.close()

    async def _register(self) -> None:
        async with self._shared.registering:
            await self._registration.register()
            retries = RetryLog(log, self._shared.client.config.server)
            report = partial(retries.failed, f"{self.name}: taint not updated")
            await retry.on_error(lambda: self._sync_taint(self._state.node), (ApiError, TransportError), report, _RETRY)

    async def _sync_taint(self, node: v1.Node) -> None:
        """Add or remove the hollow taint on a Node that was registered with the other ``--taint``."""
        taints = node["spec"].get("taints") or []
        others = [taint for taint in taints if taint["key"] != hollow.LABEL]
        is_tainted = len(others) < len(taints)
        if is_tainted != self._shared.options.taint:
            version = {"resourceVersion": node["metadata"]["resourceVersion"]}
            patch = {"metadata": version, "spec": {"taints": [*others, *self._options.taints]}}
            await self._shared.nodes.resource.patch(self.name, patch)

    async def _sync(self, *, register: bool) -> None:
        """Take over the node's pods, then keep the Node's status current."""
        shared = self._shared
        if register:
            await self._register()
        await shared.pods.wait_synced()
        pods = NodePods(shared.pods, self.name)
        async with shared.adopting:
            await self._follow(pods)
            if self.workers.uids:
                await asyncio.sleep(_ADOPTION_PAUSE * len(self.workers.uids))
        await self._registration.run()

    async def _follow(self, pods: NodePods) -> None:
        """Start a worker for each pod, and subscribe to changes. The runtime never suspends, so none is missed."""
        for pod in pods.list():
            self._shared.statuses.seen(pod)
            adoption.adopt(self.runtime, pod)
        await self.cache.relist()
        self._new_dispatcher().follow(pods)
        self.runtime.resume()
        self._shared.subscribers[self.name] = pods
        self.synced = True

    def node_changed(self, node: v1.Node) -> None:
        """Store the informer's copy of the Node. If the node controller has marked it as not ready, correct that."""
        self._registration.seen(node)
        if not condition_is_true(node, "Ready"):
            self._registration.request_update()

    def _pod(self, uid: str) -> v1.Pod | None:
        worker = self.workers.get(uid)
        return None if worker is None else worker.pod

    def _admit(self, pod: v1.Pod, others: list[v1.Pod]) -> admission.Rejection | None:
        return admission.check_predicates(pod, self._shared.nodes.get(self.name) or self._state.node, others)

    def _record_event(
        self,
        obj: ReadOnlyObject,
        type_: str,
        reason: str,
        message: str,
        *,
        field_path: str = "",
        annotations: dict[str, str] | None = None,
    ) -> None:
        if self._shared.event_limiter.allows(type_):
            self._events.event(obj, type_, reason, message, field_path=field_path, annotations=annotations)

    def _record_node_event(self, type_: str, reason: str, message: str) -> None:
        reference = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": self.name, "uid": self.name}}
        self._record_event(reference, type_, reason, message)
