"""The base class of all controllers, and the context that they share."""

import asyncio
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from typing import Any, ClassVar

from minik8s.apimachinery import v1
from minik8s.apimachinery.meta import ObjectT, ReadOnlyObject
from minik8s.controllers.options import Options
from minik8s.controllers.util.copying import CopyingFactory
from minik8s.controllers.util.podindex import PodIndex
from minik8s.controllers.util.servicepods import ServicePods
from minik8s.kubeclient import Client, Controller, EventRecorder, Informer, InformerFactory
from minik8s.kubeclient.discovery import ApiResource
from minik8s.util.world import current_world


@dataclass
class Context:
    """The dependencies that the controller manager passes to controllers.

    ``clock`` returns wall-clock seconds, like object timestamps.
    """

    client: Client
    informers: InformerFactory
    options: Options
    resources: list[ApiResource] = field(default_factory=list)
    clock: Callable[[], float] = field(default_factory=lambda: current_world().time)
    recorders: dict[str, EventRecorder] = field(default_factory=dict)
    _shared: dict[str, Any] = field(default_factory=dict)

    def with_client(self, client: Client) -> Context:
        """Return a copy of the context that writes with another client. Informers keep the manager's identity."""
        return replace(self, client=client)

    def recorder(self, component: str) -> EventRecorder:
        """Return the shared event recorder whose events name ``component``, as upstream's controller does."""
        if component not in self.recorders:
            self.recorders[component] = EventRecorder(self.client, component)
        return self.recorders[component]

    def pods(self) -> PodIndex:
        """Return the shared index of pods by controller. It is updated before any controller's handlers run."""
        if "pods" not in self._shared:
            self._shared["pods"] = PodIndex(self.informers.informer("v1", "pods"))
        index: PodIndex = self._shared["pods"]
        return index

    def service_pods(self) -> ServicePods:
        """Return the shared index of pods by Service, used by the Endpoints and EndpointSlice controllers."""
        if "service pods" not in self._shared:
            services: Informer[v1.Service] = self.informers.informer("v1", "services")
            pods: Informer[v1.Pod] = self.informers.informer("v1", "pods")
            self._shared["service pods"] = ServicePods(services, pods)
        index: ServicePods = self._shared["service pods"]
        return index


class BaseController:
    """Base class of controllers: event handlers add keys to ``queue``, and workers pass them to ``reconcile``.

    A subclass calls ``watch`` in its constructor for each resource that it reads. It starts as soon as those
    informers have synced. They return copies, which it may modify. With ``shares_cache`` they return the cached objects
    themselves, which is faster, but a modification would then corrupt the cache of all controllers.
    """

    name: ClassVar[str]
    workers: ClassVar[int] = 5
    shares_cache: ClassVar[bool] = False

    def __init__(self, context: Context) -> None:
        if not self.shares_cache:
            context = replace(context, informers=CopyingFactory(context.informers), _shared={})
        self.context = context
        self.client = context.client
        self.clock = context.clock
        self.controller = Controller(self.name, self.reconcile, workers=self.workers, subject=self._subject)
        self.queue = self.controller.queue
        self.informers: list[Informer[Any]] = []
        self._has_pod_index = False

    def _subject(self, key: str) -> ReadOnlyObject | None:
        """Return the object that a queue key names, perhaps after a prefix such as ``orphan/``.

        Of several kinds with that key, the one that was watched first is taken. The pods of an index come last.
        """
        informers = sorted(self.informers, key=lambda each: self._has_pod_index and each.resource.plural == "pods")
        candidates = (informer.get(each) for each in (key, key.partition("/")[2]) for informer in informers)
        return next(filter(None, candidates), None)

    def _steady_clock(self) -> float:
        """Return the time for measuring a wait: a test's clock advances it, but a step of the system clock does not."""
        return self.clock() - current_world().clock_steps()

    def watch(
        self, api_version: str, plural: str, *, namespace: str | None = None, field_selector: str = ""
    ) -> Informer[ObjectT]:
        informer: Informer[ObjectT] = self.context.informers.informer(
            api_version, plural, namespace=namespace, field_selector=field_selector
        )
        if informer not in self.informers:
            self.informers.append(informer)
        return informer

    def watch_service_pods(self, changed: Callable[[str], None]) -> ServicePods:
        """Watch Services and pods, and return their index.

        ``changed`` is called with the key of each Service whose endpoints may have changed.
        """
        self.watch("v1", "services")
        self.watch("v1", "pods")
        index = self.context.service_pods()
        index.on_change(changed)
        return index

    def watch_pods(self) -> PodIndex:
        """Watch pods, and return the index of pods by controller."""
        pods = self.context.pods()
        self._has_pod_index = True
        self.watch("v1", "pods")
        return pods

    async def reconcile(self, key: str) -> None:
        """Move the object named by ``key`` one step towards its desired state. Raise to be retried."""
        raise NotImplementedError

    async def run(self) -> None:
        """Wait for the informers to sync, then process the queue until cancelled."""
        await asyncio.gather(*(informer.wait_synced() for informer in self.informers))
        await self.controller.run()
