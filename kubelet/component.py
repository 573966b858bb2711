"""The kubelet put together: what runs beside what, and in which order it starts.

Everything at start is an event, nothing a pause: the server listens and the runtime takes its containers over while the
node registers; pods are taken up when the first list of pods and of the runtime's containers are there; the pod network is set
up when the Node object shows a podCIDR. Static pods ask for the runtime alone: they run while the API server is away.
"""

import asyncio
import logging
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.release import BUILD
from minik8s.componentbase import networkspace
from minik8s.componentbase.process import first_failure
from minik8s.componentbase.world import MACHINE, World, enter
from minik8s.kubeclient import Client, Config, EventRecorder, Informer
from minik8s.kubeclient.informer import without_managed_fields
from minik8s.kubelet.cri import connect, is_docker
from minik8s.kubelet.cri.api import ImageService, LogLimits, ReportsFeatures, RuntimeService, RuntimeServiceError
from minik8s.kubelet.csi.entrance import Csi
from minik8s.kubelet.dra.entrance import ClaimedDevices
from minik8s.kubelet.eviction.evictions import Evictions
from minik8s.kubelet.images import nearby
from minik8s.kubelet.images.garbage import ImageGarbage
from minik8s.kubelet.layout import PUBLIC_ROOT, Layout
from minik8s.kubelet.manifests.mirrors import Mirrors
from minik8s.kubelet.manifests.staticpods import StaticPods
from minik8s.kubelet.network.joining import Plugins
from minik8s.kubelet.node import machine, status
from minik8s.kubelet.node.lease import NodeLease
from minik8s.kubelet.node.registration import NodeRegistration
from minik8s.kubelet.options import Options
from minik8s.kubelet.plugins.sockets import PluginSockets
from minik8s.kubelet.pods import admission
from minik8s.kubelet.pods.composer import Composer
from minik8s.kubelet.pods.containerconfig import NodeSettings
from minik8s.kubelet.pods.dns import ClusterDns
from minik8s.kubelet.pods.hooks import Hooks
from minik8s.kubelet.pods.housekeeping import Housekeeping
from minik8s.kubelet.pods.imagepull import ImagePuller
from minik8s.kubelet.pods.prerequisites import Prerequisites
from minik8s.kubelet.pods.reporter import Reporter
from minik8s.kubelet.pods.runner import PodRunner
from minik8s.kubelet.pods.runtimecache import RuntimeCache
from minik8s.kubelet.pods.runtimeclass import RuntimeClasses
from minik8s.kubelet.pods.spec import field_path
from minik8s.kubelet.pods.starter import ContainerStarter
from minik8s.kubelet.pods.statuswriter import StatusWriter
from minik8s.kubelet.pods.stopper import ContainerStopper
from minik8s.kubelet.pods.worker import PodWorker
from minik8s.kubelet.pods.workers import PodWorkers
from minik8s.kubelet.probes.prober import Prober
from minik8s.kubelet.probes.results import Results
from minik8s.kubelet.references import References
from minik8s.kubelet.resize.resizer import Resizer
from minik8s.kubelet.server.server import KubeletServer
from minik8s.kubelet.shutdown.phases import periods
from minik8s.kubelet.volumes.claims import ClaimVolumes
from minik8s.kubelet.volumes.hostpath import HostPaths, NodeMount
from minik8s.kubelet.volumes.podvolumes import PodVolumes
from minik8s.kubelet.volumes.tokens import Tokens

if TYPE_CHECKING:
    from minik8s.kubelet.cpus.manager import CpuManager
    from minik8s.kubelet.shutdown.shutdown import Shutdown

log = logging.getLogger(__name__)


class Kubelet:
    """``runtime`` is not started yet. ``root``: whether this kubelet may mount."""

    def __init__(
        self, options: Options, client: Client, runtime: RuntimeService, images: ImageService, *, root: bool
    ) -> None:
        self.options, self.client = options, client
        self.runtime, self.images = runtime, images
        self.layout = Layout(options.root_dir)
        self.layout.make()
        self.machine = machine.inspect(self.layout.root, options.capacity, len(options.reserved_cpus))
        self.settings = NodeSettings(
            name=options.node_name,
            ips=options.node_ips,
            layout=self.layout,
            dns=ClusterDns(tuple(options.cluster_dns), options.cluster_domain, options.resolv_conf),
            memory_capacity=self.machine.memory,
            allocatable=status.allocatable(self.machine, options.max_pods),
            pids_limit=max(options.pod_max_pids, 0),
            seccomp_default=options.seccomp_default,
        )
        self.events = EventRecorder(client, "kubelet", options.node_name)
        self.registration = NodeRegistration(
            client,
            options,
            self.machine,
            self.runtime,
            self.images,
            self._tell_of_node,
            self._problems,
            lambda: self.evictions.conditions(),
        )
        self.registration.on_network_ready = self._wake_all
        self.lease = NodeLease(client, options.node_name, lambda: self.registration.uid)
        self._routes = _Routes(options.node_name, options.cluster_cidr) if networkspace.is_ours() else None
        self._make_informers()
        self._make_pods(root)
        self.shutdown = self._prepare_shutdown()
        self.cidr = options.pod_cidr
        self._cidr_task: asyncio.Task[None] | None = None

    def _make_informers(self) -> None:
        by_node = f"spec.nodeName={self.options.node_name}"
        self.pods = Informer(
            self.client.resource("v1", "pods"), field_selector=by_node, transform=without_managed_fields
        )
        self.services = Informer(self.client.resource("v1", "services"), transform=without_managed_fields)
        self.nodes = Informer(self.client.resource("v1", "nodes"), transform=without_managed_fields)
        self.nodes.on_any(self._node_changed)

    def _make_pods(self, root: bool) -> None:
        self.results = Results(self._wake)
        self.cache = RuntimeCache(self.runtime, self.layout, self.settings.ips, self._wake)
        self.references = References(self.client, self._retry)
        self.prober = Prober(self.runtime, self.results, self._tell_of_container)
        self.writer = StatusWriter(self.client)
        self.pods.on(add=self.writer.seen, update=lambda _, pod: self.writer.seen(pod))
        self.static = StaticPods(self.options)
        garbage = ImageGarbage(
            self.runtime,
            self.images,
            lambda: self.evictions.room(self.layout.root),
            self.options.image_gc_high_threshold,
            self.options.image_gc_low_threshold,
            self.options.minimum_image_ttl_duration,
        )
        self.evictions = Evictions(
            self.options,
            self.runtime,
            self.cache,
            self.layout,
            self.writer,
            # The images of a Docker engine are those of whoever works on this machine.
            None if is_docker(self.options.runtime_endpoint) else garbage,
            self.static.has,
            self.registration.nudge,
        )
        self._mirrors = Mirrors(self.client, self.pods, self.static, self.writer, lambda: self.registration.node)
        # Drivers and agents in pods know the kubelet's folder by upstream's name.
        host = HostPaths([*self.options.node_mounts, NodeMount(PUBLIC_ROOT, str(self.layout.root))])
        tokens, registration = Tokens(self.client), self.registration
        self.csi = Csi(
            self.client,
            self.layout,
            host,
            tokens,
            node=lambda: registration.node,
            use_changed=registration.nudge,
            driver_came=self._wake_all,
            tell=self.events.event,
        )
        registration.volumes_in_use = self.csi.in_use
        self.devices = ClaimedDevices(
            self.client, self.layout, host, node=lambda: registration.node, driver_came=self._wake_all
        )
        self.settings.cdi_devices = self.devices.cdi_devices
        self._plugins = PluginSockets(
            self.layout.plugin_sockets, {"CSIPlugin": self.csi.drivers, "DRAPlugin": self.devices.drivers}
        )
        claims = ClaimVolumes(self.client, self.layout, self.csi, host)
        self.volumes = PodVolumes(self.layout, self.references, tokens, claims, self.settings.allocatable, root=root)
        tell = self.events.event
        composer = Composer(self.settings, self.cache, self.references, self.volumes, self.services.list, tell)
        hooks = Hooks(self.runtime, self.cache)
        self._stopper = ContainerStopper(self.runtime, self.cache, hooks, self.layout, tell)
        starter = ContainerStarter(
            self.runtime, self.cache, self.layout, ImagePuller(self.images), composer, hooks, self._stopper, tell
        )
        classes = RuntimeClasses(self.client)
        self._runner = PodRunner(
            self.runtime, self.cache, self.settings, self.results, classes, starter, self._stopper, tell
        )
        self._prerequisites = Prerequisites(
            self.references, self.volumes, self.devices, lambda: self.registration.network_problem, tell
        )
        self.workers: PodWorkers | None = None
        self._can_run = asyncio.Event()
        self.pods_taken = self._all_known = False
        self.cpus = self._make_cpus() if self.options.cpu_manager_policy == "static" else None

    def _make_cpus(self) -> "CpuManager":
        from minik8s.kubelet.cpus.manager import CpuManager

        def holding() -> set[str] | None:
            return self.workers.holding() if self.workers is not None and self._all_known else None

        made = CpuManager(self.runtime, self.cache, self.layout.root, self.options.reserved_cpus, holding)
        self.settings.cpus = made.of
        return made

    # --- running ------------------------------------------------------------------------------------------------

    async def run(self) -> None:
        """Until cancelled; containers go on afterwards."""
        server = KubeletServer(self)
        await server.start()
        try:
            await first_failure(self._run_pods(), self._serve(), server.wait())
        finally:
            if self.workers is not None:
                self.workers.stop()
            self.prober.close()
            await self.references.close()
            await self.devices.close()
            await server.stop()
            await self.runtime.close()

    async def _start_runtime(self) -> None:
        """An engine that is not up yet is waited for: it may be starting beside us."""
        wait = 0.2
        while True:
            try:
                await self.runtime.start()
                log.info("container runtime %s %s", *await self.runtime.version())
                if isinstance(self.runtime, ReportsFeatures):
                    self.settings.features = self.registration.features = await self.runtime.features()
                return
            except RuntimeServiceError as error:
                log.warning("container runtime: %s; again in %.1f s", error, wait)
                await asyncio.sleep(wait)
                wait = min(wait * 2, 5.0)

    async def _run_pods(self) -> None:
        """Of what needs no API server: the runtime, and static pods."""
        await self._start_runtime()
        await self.cache.relist()
        self.workers = await self._make_workers()
        self.workers.follow(self.static)
        await self.registration.ask_runtime()
        self._can_run.set()
        more = [] if self.cpus is None else [self.cpus.run()]
        more += [] if self.shutdown is None else [self.shutdown.run(self.workers)]
        await first_failure(self.cache.run(), self.evictions.run(self.workers), *more, *self.static.loops())

    async def _serve(self) -> None:
        # Informers and registration back off when they are refused: they begin when there is somebody to ask.
        await asyncio.gather(self._can_run.wait(), self.client.wait_ready())
        background = [self.pods.run(), self.services.run(), self.nodes.run(), self.events.run()]
        await first_failure(*background, self._be_a_node())

    async def _be_a_node(self) -> None:
        await self.registration.register()
        self._tell_of_node("Normal", "Starting", "Starting kubelet.")
        await first_failure(
            self.registration.run(),
            self.lease.run(),
            self.writer.run(),
            self._mirrors.run(),
            self._follow_plugins(),
            self._take_pods(),
        )

    async def _follow_plugins(self) -> None:
        await self.csi.tell_that_there_is_none()
        await first_failure(self._plugins.run(), self.devices.run())

    async def _take_pods(self) -> None:
        await asyncio.gather(self.pods.wait_synced(), self.services.wait_synced(), self.nodes.wait_synced())
        assert self.workers is not None, "they were there before the informers ran"
        self.workers.follow(self.pods)
        self.pods_taken = True
        await self.static.wait_synced()
        self._all_known = True
        housekeeping = Housekeeping(
            self.cache, self._stopper, self.volumes, self.devices, self.layout, self.workers.uids
        )
        await housekeeping.run()

    async def _make_workers(self) -> PodWorkers:
        name, _ = await self.runtime.version()
        resizer = Resizer(self.runtime, self.cache, self.layout, self.settings, self._known_pods, self._wake)
        reporter = Reporter(
            self.writer,
            self.results,
            name,
            self.settings.ips,
            resizer,
            self.devices.holds,
            recursive_read_only_supported=self.settings.features.recursive_read_only_mounts,
        )
        make_worker = partial(
            PodWorker,
            cache=self.cache,
            prerequisites=self._prerequisites,
            runner=self._runner,
            prober=self.prober,
            reporter=reporter,
            resizer=resizer,
        )
        return PodWorkers(self.writer, make_worker, self._refuse, self.events.event, self.static.gone)

    def _prepare_shutdown(self) -> "Shutdown | None":
        options = self.options
        given = options.shutdown_grace_period_by_pod_priority or periods(
            options.shutdown_grace_period, options.shutdown_grace_period_critical_pods
        )
        if not given:
            return None
        from minik8s.kubelet.shutdown.shutdown import Shutdown

        return Shutdown(given, self.cache, self.writer, self.registration.nudge, self._tell_of_node)

    def _known_pods(self) -> list[Object]:
        return self.workers.pods() if self.workers is not None else []

    # --- the node -----------------------------------------------------------------------------------------------

    def _refuse(self, pod: Object, others: list[Object]) -> admission.Refusal | None:
        return self._lacks(pod, others) or (self.cpus.admit(pod) if self.cpus is not None else None)

    def _lacks(self, pod: Object, others: list[Object]) -> admission.Refusal | None:
        node = self.nodes.get(self.options.node_name) or self.registration.node  # a pod may be heard of first
        refusal = self.shutdown.refuse() if self.shutdown is not None else None
        refusal = refusal or self.evictions.refuse(pod) or self.options.sysctls.refuse(pod)
        if refusal or not node:
            return refusal
        refusal = admission.refuse(pod, node, others)
        if refusal and refusal[0].startswith("OutOf") and self.workers is not None:
            return None if self.evictions.make_room(pod, node, others, self.workers) else refusal
        return refusal

    def _node_changed(self, node: Object) -> None:
        if node["metadata"]["name"] == self.options.node_name:
            self.registration.seen(node)
            self.csi.node_changed()
            cidr = ",".join(node["spec"].get("podCIDRs") or [node["spec"].get("podCIDR") or ""])
            if cidr and cidr != self.cidr and not self.options.pod_cidr:
                self.cidr = cidr
                self._cidr_task = asyncio.create_task(self._use_cidr(cidr), name="podCIDR")
        if self._routes is not None:
            self._routes.nodes_changed(self.nodes)

    async def _use_cidr(self, cidr: str) -> None:
        wait = 0.2
        while True:
            try:
                await self.runtime.update_runtime_config(cidr)
                break
            except RuntimeServiceError as error:
                log.error("podCIDR %s cannot be used: %s; again in %.1f s", cidr, error, wait)
                await asyncio.sleep(wait)
                wait = min(wait * 2, 30.0)
        self.registration.nudge()

    def _problems(self) -> list[str]:
        """What keeps the node from being ready, besides what the runtime says of itself."""
        found = self.shutdown.problems() if self.shutdown is not None else []
        if not self.cache.relisted:
            return found
        silent = asyncio.get_running_loop().time() - self.cache.relisted
        if silent > 180:
            found.append(f"PLEG is not healthy: pleg was last seen active {silent:.0f}s ago; threshold is 3m0s")
        return found

    @property
    def registered(self) -> bool:
        return bool(self.registration.node)

    def uses_volume(self, path: Path) -> bool:
        return self.volumes.claims.uses(path)

    # --- words and wakes ----------------------------------------------------------------------------------------

    def _wake(self, uid: str) -> None:
        if self.workers is not None:
            self.workers.wake(uid)

    def _retry(self, uid: str) -> None:
        if self.workers is not None:
            self.workers.retry(uid)

    def _wake_all(self) -> None:
        if self.workers is not None:
            self.workers.wake_all()

    def _tell_of_node(self, type_: str, reason: str, message: str) -> None:
        # Upstream's events about nodes carry the node's name as uid; kubectl describe node looks for that.
        name = self.options.node_name
        reference = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": name, "uid": name}}
        self.events.event(reference, type_, reason, message)

    def _tell_of_container(self, pod: Object, container: Object, type_: str, reason: str, message: str) -> None:
        self.events.event(pod, type_, reason, message, field_path=field_path(pod, container))


class _Routes:
    """To the pods of other nodes: brought up to date once for all changes that come while it works."""

    def __init__(self, node_name: str, cluster_cidr: str) -> None:
        self._node_name, self._cluster_cidr = node_name, cluster_cidr
        self._task: asyncio.Task[None] | None = None
        self._again = False

    def nodes_changed(self, nodes: Informer) -> None:
        self._again = True
        if self._task is None or self._task.done():
            self._task = asyncio.create_task(self._sync(nodes), name="routes")

    async def _sync(self, nodes: Informer) -> None:
        from minik8s.kubelet.network import routes

        while self._again:
            self._again = False
            try:
                await routes.sync(nodes.list(), node_name=self._node_name, cluster_cidr=self._cluster_cidr)
            except OSError as error:
                log.error("routes to other nodes: %s", error)


async def run(options: Options, world: World = MACHINE) -> int:
    from minik8s.componentbase.privileges import has_root

    enter(world)
    config = Config.load(options.kubeconfig)
    runtime, images = connect(
        options.runtime_endpoint,
        node_name=options.node_name,
        root_dir=options.root_dir,
        pod_cidr=options.pod_cidr,
        image_dir=options.image_dir,
        pod_infra_container_image=options.pod_infra_container_image,
        log_limits=LogLimits(options.log_max_size, options.log_max_files),
        cni=Plugins(options.cni_conf_dir, options.cni_bin_dir) if options.cni_conf_dir else None,
    )
    if options.runtime_endpoint.startswith("native"):
        images = nearby.around(images, options.machine_registries)
    async with Client(config, user_agent=f"kubelet/{BUILD}") as client:
        await Kubelet(options, client, runtime, images, root=has_root()).run()
    return 0
