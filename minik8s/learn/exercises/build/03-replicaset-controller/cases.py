"""Runs the controller in a simulated cluster, with the real store, API server, scheduler and hollow kubelets."""

import asyncio
import contextlib
from collections.abc import Callable, Coroutine, Iterator
from typing import Any, cast
from unittest.mock import patch

from minik8s.api.pod import is_active
from minik8s.apimachinery import meta, v1
from minik8s.apimachinery.meta import Object
from minik8s.controllers.replicaset import ReplicaSetController
from minik8s.kubeclient import ApiError, TransportError
from minik8s.learn.story import Failure, Story, case
from minik8s.simulation.components import Topology
from minik8s.simulation.errors import Violation
from minik8s.simulation.history import Change
from minik8s.simulation.simulation import Simulation
from minik8s.simulation.traffic import Request

CONTROLLERS = "--controllers=replicaset-controller,serviceaccount-controller,node-lifecycle-controller"
POD_SPEC = {"terminationGracePeriodSeconds": 1, "containers": [{"name": "web", "image": "web"}]}
#: More writes of pods than this, by the controller in one case, are a runaway.
MAX_WRITES = 150


def _is_active(recorded: Object) -> bool:
    return is_active(cast(v1.Pod, recorded))  # the history holds every kind


class Cluster:
    """A simulated cluster with the ReplicaSet ``web``. Its pods' fates go into the story."""

    def __init__(self, story: Story, simulation: Simulation) -> None:
        self.story = story
        self.simulation = simulation
        self.sets = simulation.client.resource("apps/v1", "replicasets")
        self.pods = simulation.client.resource("v1", "pods")
        self.created = 0
        self.deleted = 0
        self._writes = 0
        simulation.history.listeners.append(self._changed)
        simulation.traffic.on_request.append(self._requested)

    def _changed(self, change: Change) -> None:
        if change.kind != "Pod":
            return
        if change.old is None and meta.controller_of(change.obj):
            self.created += 1
            self.story.say(f"    the controller creates {meta.name(change.obj)}")
        elif change.old is not None and _is_active(change.old) and not (change.new and _is_active(change.new)):
            self.deleted += 1
            self.story.say(f"    {meta.name(change.obj)} is deleted")

    def _requested(self, request: Request) -> None:
        self._writes += request.socket.host.name == "controllers" and "/default/pods" in request.target
        if self._writes > MAX_WRITES:
            self.simulation.loop.fail(Failure("The controller does not stop sending requests about pods."))

    def active(self) -> list[Object]:
        return [pod for pod in self.simulation.history.list("Pod") if _is_active(pod) and meta.controller_of(pod)]

    def status(self) -> Object:
        return self.simulation.history.objects["ReplicaSet"]["default/web"]["status"]

    async def create(self, replicas: int, **pod_spec: str) -> None:
        self.story.say(f"the user creates the ReplicaSet web, with replicas: {replicas}")
        template = {"metadata": {"labels": {"app": "web"}}, "spec": POD_SPEC | pod_spec}
        spec = {"replicas": replicas, "selector": {"matchLabels": {"app": "web"}}, "template": template}
        metadata = {"name": "web", "finalizers": ["example.com/hold"]}
        await self.sets.create({"metadata": metadata, "spec": spec}, "default")

    async def create_stray_pod(self) -> None:
        self.story.say("the user creates the pod stray, with the label app=web")
        await self.pods.create({"metadata": {"name": "stray", "labels": {"app": "web"}}, "spec": POD_SPEC}, "default")
        await asyncio.sleep(3)

    async def scale(self, replicas: int) -> None:
        self.story.say(f"the user scales web to {replicas}")
        await self.sets.patch("web", {"spec": {"replicas": replicas}}, "default")

    async def delete_pod(self) -> None:
        self.story.say("the user deletes a pod")
        await self.pods.delete(meta.name(self.active()[0]), "default")

    async def expect(self, pods: int, *, created: int, seconds: int = 5) -> None:
        """Wait, and then require this many pods, after this many creations in all."""
        await asyncio.sleep(seconds)
        self.story.say(f"{seconds} seconds pass")
        found = len(self.active())
        self.story.require(found == pods, f"The number of web's pods is {found}, and should be {pods}.")
        self.story.require(self.created == created, f"It created {self.created} pods where {created} were needed.")
        reported = self.status().get("replicas")
        self.story.require(reported == pods, f"web's status reports {reported} replicas, but it has {pods}.")

    @contextlib.contextmanager
    def stale_cache(self) -> Iterator[Callable[[], None]]:
        """Hold back the controller's pod events until the block ends, or until the yielded function is called."""
        watches = self.simulation.traffic.watches(self.simulation.components["controllers"].address)
        held = [watch.socket for watch in watches if watch.target.startswith("/api/v1/pods?")]
        assert held, "the controllers watch pods"
        self.story.say("the controller's watch of pods falls behind, so its cache is stale")
        for socket in held:
            socket.pause_reading()

        def release() -> None:
            if held:
                self.story.say("the watch catches up")
            while held:
                held.pop().resume_reading()

        yield release
        release()


def simulated(play: Callable[[Story, Cluster], Coroutine[Any, Any, None]]) -> Callable[[Story], None]:
    """Give a case a cluster of its own, which stops at the first exception that is not an API call's."""

    def run(story: Story) -> None:
        reconcile = ReplicaSetController.reconcile

        async def watched(controller: ReplicaSetController, key: str) -> None:
            try:
                await reconcile(controller, key)
            except (Exception, SystemExit) as error:
                is_ours = type(error).__module__.startswith("minik8s.") or isinstance(error, TimeoutError)
                if is_ours:
                    raise
                world.loop.fail(error)

        topology = Topology(nodes=1, controller_flags=(CONTROLLERS,))
        with patch.object(ReplicaSetController, "reconcile", watched), Simulation(story.seed, topology) as world:
            try:
                world.run(play(story, Cluster(story, world)))
            except Violation as violation:
                story.fail(f"A guarantee broke: {violation.guarantee}.\n{violation.detail}")

    return run


@case("The number of pods follows spec.replicas, and the status reports it.")
@simulated
async def scaling(story: Story, cluster: Cluster) -> None:
    await cluster.create(3)
    await cluster.expect(3, created=3)
    await cluster.delete_pod()
    await cluster.expect(3, created=4)
    await cluster.scale(1)
    await cluster.expect(1, created=4)
    await cluster.create_stray_pod()
    await cluster.expect(1, created=4)
    await cluster.scale(0)
    await cluster.expect(0, created=4)
    await cluster.scale(2)
    await cluster.expect(2, created=6)
    story.say("the user deletes web, which a finalizer keeps for a while")
    await cluster.sets.delete("web", "default")
    await asyncio.sleep(1)
    await cluster.delete_pod()
    await cluster.expect(1, created=6)


@case("A stale cache causes no extra pods.")
@simulated
async def stale_cache(story: Story, cluster: Cluster) -> None:
    await cluster.create_stray_pod()
    with cluster.stale_cache() as release:
        await cluster.create(3)
        adoptions = 0

        def on_request(request: Request) -> None:
            nonlocal adoptions
            adoptions += request.method == "PATCH" and request.target.endswith("/pods/stray")
            if adoptions == 2:
                adoptions += 1
                story.say("a second sync sees stray as unowned, and awaits its adoption")
                release()

        cluster.simulation.traffic.on_request.append(on_request)
        await asyncio.sleep(3)
    await cluster.expect(3, created=2)
    with cluster.stale_cache():
        await cluster.scale(5)
        await asyncio.sleep(3)
    await cluster.expect(5, created=4)


@case("A failure shows in the status, and is retried.")
@simulated
async def failure(story: Story, cluster: Cluster) -> None:
    def failures() -> list[str]:
        return [c["reason"] for c in cluster.status().get("conditions", ()) if c["type"] == "ReplicaFailure"]

    await cluster.create(2, serviceAccountName="web")
    story.say("the API server refuses its pods, because their service account does not exist")
    await asyncio.sleep(5)
    story.require(failures() == ["FailedCreate"], f"web's status does not say why it has no pods: {cluster.status()}")
    story.say("the user creates the service account; this is no event for web or its pods")
    await cluster.simulation.client.resource("v1", "serviceaccounts").create({"metadata": {"name": "web"}}, "default")
    await cluster.expect(2, created=2, seconds=30)
    story.require(not failures(), "web has its pods, but its status still reports the failure.")


@case("The pods come right after crashes, delays and lost responses.", seeds=1)
@simulated
async def simulation(story: Story, cluster: Cluster) -> None:
    await cluster.create(2)
    faults = cluster.simulation.faults
    faults.note = story.say
    async with faults.injected(("crash", "delay", "reset")):
        for replicas in (6, 1, 5, 2, 4):
            with contextlib.suppress(ApiError, TransportError):
                await cluster.scale(replicas)
            await asyncio.sleep(5)
    story.say("all faults end")
    await cluster.simulation.settle()
