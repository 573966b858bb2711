"""A hub, its add-on and its members in virtual time: the real components, each cluster on a network of its own."""

import asyncio
import base64
import contextlib
import gc
import logging
from contextvars import Context
from random import Random

from minik8s.addons.federation import component, options
from minik8s.apimachinery import meta
from minik8s.cli.federation import install
from minik8s.etcd_raft.client import EtcdClient
from minik8s.kubeclient import ApiError, Client, Config
from minik8s.kubeclient.federation import API_VERSION, FINALIZER, NAMESPACE, cluster_id
from minik8s.simulation import components
from minik8s.simulation.components import API_PORT, Site, Topology
from minik8s.simulation.history import History
from minik8s.simulation.network import Network
from minik8s.simulation.process import Loop, Process
from minik8s.simulation.simulation import DEFAULT_START, _without_automatic_collection
from tests.addons.federation.objects import named

_ADDON, _USER, _OBSERVER = "10.9.0.1", "10.9.0.2", "10.9.0.3"
_PLURALS = {"PropagationPolicy": "propagationpolicies", "OverridePolicy": "overridepolicies"}


class _Outsider(Process):
    """A process that reaches each cluster's API server by the cluster's name. The simulated network has no TLS."""

    def __init__(self, federation, address, seed):
        super().__init__(address, address, federation.loop, None, seed)
        self._clusters = federation.clusters

    async def connect(self, protocol, host, port, **_):
        cluster = self._clusters[host]
        return await cluster.network.connect(self, protocol, (cluster.server.address, port))


class Cluster:
    """One cluster with one node. ``history`` has its objects as of now, and calls its listeners with every write."""

    def __init__(self, name, folder, loop, seed):
        folder.mkdir()
        topology = Topology(nodes=1)
        self.name = name
        self.network = Network(loop, Random(f"{seed}/{name}"))
        self.components = components.build(Site(topology, folder, loop, self.network, f"{seed}/{name}"))
        self.server = self.components[1]
        self.history = History(EtcdClient(topology.store_urls))
        self.observer = Process("observer", _OBSERVER, loop, self.network, f"{seed}/{name}")
        self.client = Client(Config(f"http://{name}:{API_PORT}", token="admin"))
        self.heal = None

    async def start(self):
        for one in self.components[:2]:
            one.start()
        self.observer.spawn(self.history.run())
        await self.client.wait_ready()
        for one in self.components:
            one.start()
        await until(lambda: self.find("ServiceAccount", "default") and self.history.list("Node"), f"{self.name} runs")

    def api(self, api_version, kind):
        return self.client.resource(api_version, _PLURALS.get(kind, f"{kind.lower()}s"))

    async def put(self, *objects, namespace="default"):
        for obj in objects:
            placed = {**obj, "metadata": {**obj["metadata"], "namespace": namespace}}
            await install.apply(self.client, self.api(obj["apiVersion"], obj["kind"]).plural, placed)

    async def delete(self, obj, namespace="default", **how):
        await self.api(obj["apiVersion"], obj["kind"]).delete(meta.name(obj), namespace, **how)

    async def cordon(self, unschedulable=True):
        [node] = self.history.list("Node")
        await self.api("v1", "Node").patch(meta.name(node), {"spec": {"unschedulable": unschedulable}})

    def find(self, kind, name, namespace="default"):
        return self.history.objects[kind].get(f"{namespace}/{name}" if namespace else name)

    def pods(self, app):
        return [pod for pod in self.history.list("Pod") if meta.labels(pod).get("app") == app]

    def ready(self, app):
        return sum(meta.condition_is_true(pod, "Ready") and not meta.is_deleting(pod) for pod in self.pods(app))

    def claims(self):
        return sorted(map(meta.name, self.history.list("PersistentVolumeClaim")))

    def disconnect(self):
        """Cut the cluster off from the add-on. Its pods go on running."""
        self.heal = self.heal or self.network.partition([_ADDON], [self.server.address])

    def reconnect(self):
        if self.heal:
            self.heal()
        self.heal = None


class Federation:
    """The clusters, none of which is joined yet. Everything that waits must be called inside :meth:`run`."""

    def __init__(self, folder, seed, members):
        self.loop = Loop(self._failed)
        self.loop.epoch = DEFAULT_START.timestamp()
        self.loop.on_interval = lambda: gc.collect(0)
        self.clusters = {name: Cluster(name, folder / name, self.loop, seed) for name in ("hub", *members)}
        self.hub, *self.members = self.clusters.values()
        self._random = Random(seed)
        self._user = _Outsider(self, _USER, str(seed))
        self._addon = None
        self._closing = False

    def _failed(self, process, message, error):
        if not self._closing and (process is None or process.alive):
            self.loop.fail(error or RuntimeError(message))

    def run(self, work):
        with _without_automatic_collection():  # so that a seed repeats
            return self.loop.run(work, self._user.context())

    async def start(self):
        await asyncio.gather(*(cluster.start() for cluster in self.clusters.values()))
        await install.install(self.hub.client, float("inf"))
        self.start_addon()
        await asyncio.sleep(10)  # until the garbage collector watches the new kinds

    def start_addon(self):
        async def main():
            flags = options.read(["--cluster-status-update-frequency=5s"])  # probes are most of the CPU time
            await component._run_controllers(Client(self.hub.client.config), flags)

        self.stop_addon()
        self._addon = _Outsider(self, _ADDON, str(self._random.random()))
        self._addon.spawn(main())

    def stop_addon(self):
        if self._addon:
            self._addon.crash()

    def cluster_object(self, member):
        return self.hub.find("Cluster.federation.minik8s.io", member.name, "")

    def is_ready(self, member):
        return meta.condition_is_true(self.cluster_object(member) or {}, "Ready")

    def binding(self, obj, namespace="default"):
        name = f"{meta.name(obj)}-{obj['kind'].lower()}"
        return self.hub.find("ResourceBinding.federation.minik8s.io", name, namespace)

    def condition(self, obj, type_, namespace="default"):
        return meta.get_condition(self.binding(obj, namespace) or {}, type_) or {"reason": "", "message": ""}

    def spread(self, app):
        """Return the ready pods in the hub and in each member."""
        return [cluster.ready(app) for cluster in self.clusters.values()]

    async def register(self, member):
        secret = named("v1", "Secret", member.name, data={"token": base64.b64encode(b"admin").decode()})
        await self.hub.put(secret, namespace=NAMESPACE)
        endpoint = f"https://{member.name}:{API_PORT}"
        spec = {"id": await cluster_id(member.client), "apiEndpoint": endpoint, "secretRef": {"name": member.name}}
        cluster = install.named(API_VERSION, "Cluster", member.name, spec=spec)
        cluster["metadata"]["finalizers"] = [FINALIZER]
        await install.apply(self.hub.client, "clusters", cluster)

    async def join(self, *members):
        for member in members:
            await self.register(member)
        await until(lambda: all(map(self.is_ready, members)), "the members are Ready")

    async def unjoin(self, member):
        """Delete a Cluster, as kubectl would: without the checks of ``mk8s federation unjoin``."""
        with contextlib.suppress(ApiError):
            await self.hub.api(API_VERSION, "Cluster").delete(member.name)

    async def lose(self, member):
        member.disconnect()
        await until(lambda: not self.is_ready(member), f"{member.name} is lost")

    async def regain(self, member):
        member.reconnect()
        await until(lambda: self.is_ready(member), f"{member.name} is back")

    async def rebalance(self, obj):
        patch = {"spec": {"rescheduleTriggeredAt": meta.now_rfc3339()}}
        await self.hub.api(API_VERSION, "ResourceBinding").patch(meta.name(self.binding(obj)), patch, "default")

    async def await_spread(self, app, *wanted):
        def reached():
            return self.spread(app) == [len(one.pods(app)) for one in self.clusters.values()] == list(wanted)

        await until(reached, lambda: f"{app} has {wanted} pods, not {self.spread(app)}")

    def close(self):
        async def stop():
            self.stop_addon()
            self._user.crash()
            for cluster in self.clusters.values():
                cluster.observer.crash()
                for one in cluster.components:
                    one.stop()
            await asyncio.sleep(60)

        self._closing = True
        self.loop.clear_failure()
        logging.disable()  # every open watch would log its cancellation
        try:
            self.loop.run(stop(), Context())
        finally:
            logging.disable(logging.NOTSET)
        self.loop.close()


async def until(holds, what, seconds=120):
    """Wait for a condition, for at most some virtual seconds. ``what`` may be a function."""
    for _ in range(seconds * 10):
        if found := holds():
            return found
        await asyncio.sleep(0.1)
    raise AssertionError(f"not within {seconds} virtual seconds: {what() if callable(what) else what}")
