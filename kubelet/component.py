"""Builds the kubelet's managers in dependency order and runs them. Upstream: ``pkg/kubelet/kubelet.go``.

Start-up waits for events, never for a fixed time. The server listens and the runtime adopts its containers first;
then the node registers. Pods are synced once the informers and the first relist are complete, and the pod network is
configured when the Node gets a podCIDR. Static pods need only the runtime, so they run while the API server is down.
"""

import asyncio
import logging
from dataclasses import replace
from functools import partial
from pathlib import Path

from minik8s.apimachinery import v1
from minik8s.componentbase import liveness
from minik8s.componentbase.process import first_failure
from minik8s.images.errors import RuntimeServiceError
from minik8s.kubeclient import Client, EventRecorder, Informer, ResourceClient, failureevents
from minik8s.kubeclient.informer import without_managed_fields
from minik8s.kubelet import admission, containerized, managers, watchdog
from minik8s.kubelet.cm.devices import DevicePlugins
from minik8s.kubelet.cm.dra.manager import DRAManager
from minik8s.kubelet.container.spec import field_path
from minik8s.kubelet.criapi import ImageService, ReportsFeatures, RuntimeService
from minik8s.kubelet.events import node_reference
from minik8s.kubelet.eviction import oom
from minik8s.kubelet.freezer.server import FreezeServer
from minik8s.kubelet.kuberuntime.configbuilder import ConfigBuilder
from minik8s.kubelet.kuberuntime.hooks import HandlerRunner
from minik8s.kubelet.kuberuntime.imagemanager import ImageManager
from minik8s.kubelet.kuberuntime.manager import KubeRuntimeManager
from minik8s.kubelet.kuberuntime.runtimeclass import RuntimeClasses
from minik8s.kubelet.kuberuntime.starter import ContainerStarter
from minik8s.kubelet.kuberuntime.stopper import ContainerStopper
from minik8s.kubelet.layout import Layout
from minik8s.kubelet.manifests.mirrors import MirrorPodController
from minik8s.kubelet.manifests.staticpods import StaticPods
from minik8s.kubelet.network import cnifiles
from minik8s.kubelet.network.balancers import LoopbackBalancers, SandboxNetworks
from minik8s.kubelet.network.localregistry import LocalRegistry
from minik8s.kubelet.network.syncer import RouteSyncer
from minik8s.kubelet.node import machine, status
from minik8s.kubelet.node.lease import NodeLease
from minik8s.kubelet.node.podcidr import PodCidrFollower
from minik8s.kubelet.node.registration import NodeRegistration
from minik8s.kubelet.node.state import NodeState
from minik8s.kubelet.options import Options
from minik8s.kubelet.pleg.cache import PLEG
from minik8s.kubelet.plugins.manager import PluginManager
from minik8s.kubelet.pods.dispatcher import PodDispatcher
from minik8s.kubelet.pods.freshnode import FreshNodePods
from minik8s.kubelet.pods.housekeeping import Housekeeping
from minik8s.kubelet.pods.podworkers import PodWorkers
from minik8s.kubelet.pods.prerequisites import Prerequisites
from minik8s.kubelet.pods.reporter import StatusReporter
from minik8s.kubelet.pods.worker import PodWorker
from minik8s.kubelet.probes.manager import ProbeManager
from minik8s.kubelet.probes.results import ResultsManager
from minik8s.kubelet.references import ReferenceManager
from minik8s.kubelet.resize.resizer import Resizer
from minik8s.kubelet.server import criserver
from minik8s.kubelet.server.server import KubeletServer
from minik8s.kubelet.shutdown.server import ShutdownServer
from minik8s.kubelet.status.manager import StatusManager
from minik8s.kubelet.volumes import handover
from minik8s.kubelet.volumes.certificates import CertificateProjections
from minik8s.kubelet.volumes.csi.plugin import CSIPlugin
from minik8s.kubelet.volumes.manager import VolumeManager
from minik8s.kubelet.volumes.ownership import has_one_id
from minik8s.kubelet.volumes.ownfiles import node_files
from minik8s.kubelet.volumes.pvc import ClaimVolumes
from minik8s.kubelet.volumes.tokens import TokenManager
from minik8s.util.backoff import Backoff
from minik8s.util.linux import netns
from minik8s.util.linux.privileges import has_root

log = logging.getLogger(__name__)

_RUNTIME_RETRY = Backoff(0.2, cap=5.0)
_PLEG_STALE_SECONDS = 180


class Kubelet:
    """The node agent.

    ``runtime`` must not be started yet; ``root`` says whether this kubelet may mount file systems. With
    ``secrets_in_memory``, secret volumes stay off the disk.

    Each manager receives only objects that were built before it. ``NodeState`` and ``PodWorkers`` come first because
    most managers report through them. The parts that depend on the runtime's version and features are built once it
    has started.
    """

    def __init__(
        self,
        options: Options,
        client: Client,
        runtime: RuntimeService,
        images: ImageService,
        *,
        root: bool,
        secrets_in_memory: bool = False,
    ) -> None:
        self.client = client
        self.runtime = runtime
        self.images = images
        self._root = root
        self._secrets_in_memory = secrets_in_memory
        self.pods_taken = False
        self._sources_ready = False
        self._node_at_start: v1.Node | None = None

        self.layout = Layout(options.root_dir)
        self.layout.make()
        disk = machine.observe(self.layout.root).capacity
        options = options.for_disk(disk["nodefs.available"], disk["nodefs.inodesFree"])
        self.options = options
        inspected = machine.inspect(self.layout.root, options.capacity, len(options.reserved_cpus))
        hard = {each.signal: each.amount for each in options.thresholds if each.grace is None}
        self.machine = replace(machine.reserve(inspected, options.reserved), eviction_hard=hard)
        self.events = EventRecorder(client, "kubelet", options.node_name)
        self.node_state = NodeState()
        self.status_manager = StatusManager(client)
        self.workers = PodWorkers(self.status_manager, self.events.event)

        self._build_pod_sources()
        self._build_observers()
        self._build_volumes_and_devices(root)
        self._pod_cidr = PodCidrFollower(runtime, options.pod_cidr, self.node_state.request_update)
        self.cpus = managers.cpu_manager(options, runtime, self.cache, self.layout, self._active_uids)
        reporting = self.status_manager, self.node_state, self._record_node_event
        self.evictions = managers.eviction_manager(
            options, runtime, images, self.cache, self.layout, self.static.has, *reporting
        )
        self.shutdown = managers.shutdown_manager(options, self.cache, *reporting)
        self.settings = managers.node_settings(
            options, self.layout, self.machine, self.cpus, self.devices, self._pod_cidr
        )
        self._build_node_reporting()

    # --- construction -------------------------------------------------------------------------------------------

    def _build_pod_sources(self) -> None:
        client = self.client
        statuses = self.status_manager
        by_node = f"spec.nodeName={self.options.node_name}"
        self.pods: Informer[v1.Pod] = Informer(
            client.resource("v1", "pods"), field_selector=by_node, transform=without_managed_fields
        )
        self.pods.on(add=statuses.seen, update=lambda _, pod: statuses.seen(pod))
        self.services: Informer[v1.Service] = Informer(
            client.resource("v1", "services"), transform=without_managed_fields
        )
        self.static = StaticPods(self.options, self.workers.uids, lambda uid: self.layout.pod(uid).exists())
        self._mirrors = MirrorPodController(client, self.pods, self.static, statuses, self.node_state.get_node)

    def _build_observers(self) -> None:
        """Build the managers that wake a pod's worker when its containers, probe results or references change."""
        self.cache = PLEG(self.runtime, self.layout, self.options.node_ips, self.workers.wake)
        self.results = ResultsManager(self.workers.wake)
        self.prober = ProbeManager(self.runtime, self.results, self._record_container_event)
        self.references = ReferenceManager(self.client, self.workers.retry)

    def _build_volumes_and_devices(self, root: bool) -> None:
        """Build the CSI, DRA and device managers, the plugin registry that feeds them, and the volume manager."""
        client = self.client
        layout = self.layout
        state = self.node_state
        has_cni_files = cnifiles.shares_machine(layout.root) or containerized.is_enabled()
        cni_files = layout.cni_files if has_cni_files else None
        runs_plugins = self.options.disable_default_cni or bool(self.options.cni_conf_dir)
        host = node_files(self.options.host_paths, self.options.node_mounts, layout, cni_files, runs_plugins)
        tokens = TokenManager(client)
        self.csi = CSIPlugin(
            client,
            layout,
            host,
            tokens,
            node=state.get_node,
            use_changed=state.request_update,
            on_registered=self.workers.wake_all,
            record_event=self.events.event,
        )
        self.devices = DRAManager(client, layout, host, node=state.get_node, on_registered=self.workers.wake_all)
        self._device_plugins = DevicePlugins(layout, host, state, self.workers, self._has_ended)
        self._plugins = PluginManager(
            layout.plugin_sockets,
            {
                "CSIPlugin": self.csi.drivers,
                "DRAPlugin": self.devices.drivers,
                "DevicePlugin": self._device_plugins.manager,
            },
        )
        roots = Path(self.options.root_dir).parent if self.options.shares_volumes else None
        endpoint = self.options.runtime_endpoint
        claims = ClaimVolumes(
            client, layout, self.csi, host, self.events.event, node=state.get_node, node_roots=roots, runtime=endpoint
        )
        allocatable = status.allocatable(self.machine, self.options.max_pods)
        self.volumes = VolumeManager(
            layout, self.references, tokens, claims, allocatable, root=root, new_certificates=self._new_certificates
        )

    def _new_certificates(self) -> CertificateProjections:
        return CertificateProjections(self.client, self.node_state.get_node, self.workers.retry, self.events.event)

    def _build_node_reporting(self) -> None:
        """Build what maintains the Node and its Lease, and the informer that follows the other nodes."""
        options = self.options
        registration = NodeRegistration(
            self.client,
            options,
            self.machine,
            self.runtime,
            self.images,
            self._record_node_event,
            self._readiness_errors,
            self.evictions.conditions,
            state=self.node_state,
            on_network_ready=self.workers.wake_all,
            volumes_in_use=self.csi.in_use,
            devices=self._device_plugins.amounts,
        )
        self.registration = registration
        self.lease = NodeLease(self.client, options.node_name, lambda: registration.uid)
        nodes: ResourceClient[v1.Node] = self.client.resource("v1", "nodes")
        by_name = f"metadata.name={options.node_name}"
        self.nodes: Informer[v1.Node] = Informer(nodes, field_selector=by_name, transform=without_managed_fields)
        self.nodes.on(self._node_changed, lambda _, node: self._node_changed(node), self._node_deleted)
        self._api_pods = FreshNodePods(self.pods, self.nodes, options.node_name, self.workers.uids)
        self._routes = self._new_route_syncer()
        self._policy_wait = managers.policy_wait(options, self.events.event)
        self._balancers = self._new_loopback_balancers()
        self._registry = self._new_local_registry()

    def _new_loopback_balancers(self) -> LoopbackBalancers | None:
        is_rootless = not (has_root() or containerized.is_enabled())
        if not is_rootless or not isinstance(self.runtime, SandboxNetworks) or not netns.can_configure():
            return None
        return LoopbackBalancers(self.runtime, self.services)

    def _new_local_registry(self) -> LocalRegistry | None:
        name = self.options.local_registry
        server = self.options.local_registry_server
        if not (name and server and isinstance(self.runtime, SandboxNetworks)):
            return None
        return LocalRegistry(self.runtime, self.pods, name, server, self.options.node_ips[0])

    async def _prepare_sandbox(self, sandbox: str) -> None:
        if self._balancers is not None:
            await self._balancers.add(sandbox)
        if self._registry is not None:
            await self._registry.add(sandbox)

    def _new_route_syncer(self) -> RouteSyncer | None:
        if self.options.disable_default_cni or not netns.can_configure():
            return None
        return RouteSyncer(
            self.client,
            self.nodes,
            self._record_node_event,
            node_name=self.options.node_name,
            cluster_cidr=self.options.cluster_cidr,
            kubeconfig=self.options.network_credential,
        )

    def _new_pod_sync(self, runtime_name: str) -> tuple[PodDispatcher, Housekeeping, ShutdownServer]:
        """Build the parts that start, stop and clean up pods. Call after the runtime has reported its features."""
        runtime = self.runtime
        cache = self.cache
        layout = self.layout
        workers = self.workers
        record_event = self.events.event
        settings = replace(self.settings, features=oom.added_to(self.node_state.features))
        configs = ConfigBuilder(settings, cache, self.references, self.volumes, self.services.list, record_event)
        hooks = HandlerRunner(runtime, cache)
        stopper = ContainerStopper(runtime, cache, hooks, layout, record_event)
        images = ImageManager(self.images, managers.pull_records(self.options, layout))
        starter = ContainerStarter(
            runtime, cache, layout, images, configs, hooks, stopper, record_event, self._device_plugins.attach
        )
        classes = RuntimeClasses(self.client)
        runner = KubeRuntimeManager(
            runtime, cache, settings, self.results, classes, starter, stopper, record_event, self._prepare_sandbox
        )
        prerequisites = Prerequisites(
            self.references, self.volumes, self.devices, self.node_state.get_network_error, record_event
        )
        resizer = Resizer(runtime, cache, layout, settings, workers.pods, workers.wake, record_event)
        reporter = StatusReporter(
            self.status_manager,
            self.results,
            runtime_name,
            settings.ips,
            resizer,
            self.devices.holds,
            recursive_read_only_supported=settings.features.recursive_read_only_mounts,
            device_health=self._device_health,
        )
        make_worker = partial(
            PodWorker,
            cache=cache,
            prerequisites=prerequisites,
            wait_for_policies=self._policy_wait.wait,
            runner=runner,
            prober=self.prober,
            reporter=reporter,
            resizer=resizer,
        )
        return (
            PodDispatcher(
                workers, self.status_manager, make_worker, self._admit, record_event, self.static.gone, self._readmit
            ),
            Housekeeping(cache, stopper, self.volumes, self.devices, layout, workers.uids),
            ShutdownServer(runtime, cache, stopper, workers, self.status_manager, layout.ready_containers),
        )

    # --- running ------------------------------------------------------------------------------------------------

    async def run(self) -> None:
        """Run until cancelled. Containers keep running afterwards."""
        failures = failureevents.install(self.client, "kubelet", self.options.node_name)
        server = KubeletServer(self)
        await server.start()
        try:
            await first_failure(self._run_managers(), server.wait(), failures.run(), watchdog.run())
        finally:
            with liveness.stopping():
                self.workers.stop()
                self.prober.close()
                await self.references.close()
                await self.volumes.close()
                await self.devices.close()
                await server.stop()
                await self.runtime.close()

    async def _start_runtime(self) -> None:
        """Start the runtime, retrying until it responds: an engine may be starting at the same time."""
        for delay in _RUNTIME_RETRY.delays():
            try:
                await self.runtime.start()
                log.info("container runtime %s %s", *await self.runtime.version())
                if isinstance(self.runtime, ReportsFeatures):
                    self.node_state.features = await self.runtime.features()
                return
            except RuntimeServiceError as error:
                log.warning("container runtime: %s; retrying in %.1f s", error, delay)
                await asyncio.sleep(delay)

    async def _run_managers(self) -> None:
        """Start the runtime and static pods, which need no API server, then run all managers."""
        await self._start_runtime()
        if not self.node_state.features.mounts_volumes:
            self.volumes.withhold_secrets()
        elif self._secrets_in_memory:
            may_mount = self._root or netns.can_configure()  # a rootless cluster may, in its user namespace
            self.volumes.keep_secrets_in_memory(self.options.runtime_endpoint, may_mount=may_mount)
        if self.layout.on_disk and self.layout.volume_owners.exists() and not has_one_id():
            await asyncio.to_thread(handover.hand_over, self.layout)
        await self.cache.first_relist()
        runtime_name, _ = await self.runtime.version()
        dispatcher, housekeeping, shutdown_server = self._new_pod_sync(runtime_name)
        dispatcher.follow(self.static)
        await self.registration.update_runtime_status()
        loops = [self.cache.run(), self.evictions.run(self.workers), shutdown_server.run(self.layout.shutdown_socket)]
        loops.append(FreezeServer(self.runtime, self.cache, self.workers, self.prober, self.layout.root).run())
        loops.append(self._device_plugins.run(self.runtime, self.devices, self.cpus))
        if runtime_name == "native":  # any other has a socket of its own
            loops.append(criserver.serve(self.layout.cri_socket, self.runtime, self.images))
        if containerized.is_enabled():
            loops.append(shutdown_server.stop_pods_on_sigterm())
        if oom.is_needed(self.node_state.features):
            killer = oom.OomKiller(self.runtime, self.cache, self.layout, self.workers.pods)
            loops.append(killer.run())
        if self.cpus is not None:
            loops.append(self.cpus.run())
        if self.shutdown is not None:
            loops.append(self.shutdown.run(self.workers))
        await first_failure(*loops, *self.static.loops(), self._run_with_api_server(dispatcher, housekeeping))

    async def _run_with_api_server(self, dispatcher: PodDispatcher, housekeeping: Housekeeping) -> None:
        # Informers and registration back off on errors, so start them only once the API server is ready.
        await self.client.wait_ready()
        background = [
            self.pods.run(),
            self.services.run(),
            self.nodes.run(),
            self.events.run(),
            self._policy_wait.run(),
        ]
        if self._routes is not None:
            background.append(self._routes.run())
        if self._balancers is not None:
            background.append(self._balancers.run())
        if self._registry is not None:
            background.append(self._registry.run())
        await first_failure(*background, self._register_and_run(dispatcher, housekeeping))

    async def _register_and_run(self, dispatcher: PodDispatcher, housekeeping: Housekeeping) -> None:
        self._node_at_start = await self.registration.register(self._pod_cidr.resume)
        self._record_node_event("Normal", "Starting", "Starting kubelet.")
        await first_failure(
            self.registration.run(),
            self.lease.run(),
            self.status_manager.run(),
            self._mirrors.run(),
            self._run_plugins(),
            self._sync_api_pods(dispatcher, housekeeping),
        )

    async def _run_plugins(self) -> None:
        await self.csi.create_empty_csinode()
        await first_failure(self._plugins.run(), self.devices.run())

    async def _sync_api_pods(self, dispatcher: PodDispatcher, housekeeping: Housekeeping) -> None:
        await asyncio.gather(self.pods.wait_synced(), self.services.wait_synced(), self.nodes.wait_synced())
        dispatcher.follow(self._api_pods)
        self.pods_taken = True
        await self.static.wait_synced()
        self._sources_ready = True
        await first_failure(housekeeping.run(), self._api_pods.run())

    def _active_uids(self) -> set[str] | None:
        """Return the UIDs of the pods that hold resources, or None until every pod source has synced."""
        return self.workers.holding() if self._sources_ready else None

    def _device_health(self, pod: v1.Pod, container: v1.Container) -> list[v1.ResourceStatus]:
        return [*self._device_plugins.health(pod, container), *self.devices.health(pod, container)]

    def _has_ended(self, uid: str) -> bool:
        """Return whether a pod is known to run no container, now or later."""
        worker = self.workers.get(uid)
        may_start = worker.holds_resources if worker else not self._sources_ready
        return not may_start and not self.cache.pod(uid).running

    # --- admission ----------------------------------------------------------------------------------------------

    def _admit(self, pod: v1.Pod, others: list[v1.Pod]) -> admission.Rejection | None:
        node = self._api_pods.node() or self.node_state.node  # the node informer may lag behind
        rejection = self.shutdown.admit() if self.shutdown is not None else None
        rejection = rejection or self.evictions.admit(pod) or self._device_plugins.admit(pod, others)
        rejection = rejection or self._check_node_fit(pod, node, others)
        return rejection or (self.cpus.admit(pod) if self.cpus is not None else None)

    def _readmit(self, pod: v1.Pod, others: list[v1.Pod]) -> admission.Rejection | None:
        """Check a pod that an earlier kubelet has started. The informer's Node may still be that kubelet's."""
        return self._check_node_fit(pod, self._node_at_start, others)

    def _check_node_fit(self, pod: v1.Pod, node: v1.Node | None, others: list[v1.Pod]) -> admission.Rejection | None:
        """Check the sysctls and predicates. A critical pod that lacks resources preempts others instead."""
        rejection = self.options.sysctls.refuse(pod)
        if rejection or not node:
            return rejection
        node = self._device_plugins.for_admission(node)
        rejection = admission.check_predicates(pod, node, others)
        if rejection and rejection[0].startswith("OutOf"):
            return None if self.evictions.preempt_for(pod, node, others, self.workers) else rejection
        return rejection

    # --- the node -----------------------------------------------------------------------------------------------

    def _node_changed(self, node: v1.Node) -> None:
        self.registration.seen(node)
        self.csi.node_changed()
        self._pod_cidr.follow(node)

    def _node_deleted(self, node: v1.Node) -> None:
        """Forget part of the status, so that the next period reports it, finds no Node, and registers again."""
        forgotten: v1.NodeStatus = {**node.get("status", {}), "addresses": []}
        self._node_changed({**node, "status": forgotten})

    def _readiness_errors(self) -> list[str]:
        """Return the reasons why the node is not ready, other than those that the runtime reports."""
        errors = self.shutdown.problems() if self.shutdown is not None else []
        if not self.cache.relisted:
            return errors
        age = asyncio.get_running_loop().time() - self.cache.relisted
        if age > _PLEG_STALE_SECONDS:
            errors.append(f"PLEG is not healthy: pleg was last seen active {age:.0f}s ago; threshold is 3m0s")
        return errors

    @property
    def cidr(self) -> str:
        return self._pod_cidr.value

    @property
    def registered(self) -> bool:
        return bool(self.node_state.node)

    @property
    def registration_failure(self) -> str:
        return self.registration.failure

    def uses_volume(self, path: Path) -> bool:
        return self.volumes.claims.uses(path)

    def _record_node_event(self, type_: str, reason: str, message: str) -> None:
        self.events.event(node_reference(self.options.node_name), type_, reason, message)

    def _record_container_event(
        self, pod: v1.Pod, container: v1.Container, type_: str, reason: str, message: str
    ) -> None:
        self.events.event(pod, type_, reason, message, field_path=field_path(pod, container))
