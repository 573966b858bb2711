"""The add-on's view of the hub: its ID, its kinds, and caches of the policies, bindings, Clusters and templates."""

import asyncio
import logging
from collections.abc import Callable, Coroutine
from typing import Any

from minik8s.addons.federation.kinds import Kind, Ref
from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.kubeclient import ApiError, Client, EventRecorder, Informer, TransportError, WorkQueue, discovery
from minik8s.kubeclient.discovery import ApiResource
from minik8s.kubeclient.federation import API_VERSION, NAMESPACE, cluster_id
from minik8s.kubeclient.informer import without_managed_fields
from minik8s.util.retrylog import RetryLog
from minik8s.util.world import current_world

log = logging.getLogger(__name__)

#: Seconds for which discovery is not repeated to look for an unknown kind.
_DISCOVERY_INTERVAL = 2.0
#: The longest back-off after a failure, in seconds. It bounds how late a removed obstacle is noticed.
MAX_RETRY_DELAY = 10.0


class Tasks:
    """Background tasks that end together."""

    def __init__(self) -> None:
        self._running: set[asyncio.Task[None]] = set()

    def start(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        """Run ``work`` until it returns, its task is cancelled, or :meth:`stop` is called."""
        task = asyncio.create_task(work)
        self._running.add(task)
        task.add_done_callback(self._done)
        return task

    def _done(self, task: asyncio.Task[None]) -> None:
        self._running.discard(task)
        if not task.cancelled() and task.exception():
            log.error("background task failed", exc_info=task.exception())

    async def stop(self) -> None:
        """Cancel all tasks and wait for them."""
        for task in self._running:
            task.cancel()
        await asyncio.gather(*self._running, return_exceptions=True)


def dependencies_of(binding: Object) -> list[Ref]:
    """Return the dependencies that a ResourceBinding lists."""
    return [
        Ref(Kind.from_object(entry), meta.namespace(binding), entry["name"])
        for entry in binding["spec"].get("dependencies", ())
    ]


def targets_of(binding: Object | None) -> dict[str, int | None]:
    """Return the members that a ResourceBinding names, each with its replicas."""
    return {target["name"]: target.get("replicas") for target in binding["spec"].get("clusters", ())} if binding else {}


class Hub:
    """Caches the hub. Entering it waits until the federation kinds are listed; templates are watched on first use.

    ``queue`` holds the templates to reconcile, as ``str(Ref)``.
    """

    def __init__(self, client: Client) -> None:
        self.client = client
        self.id = ""
        self.events = EventRecorder(client, "federation")
        self.queue: WorkQueue[str] = WorkQueue("binding", max_delay=MAX_RETRY_DELAY)
        self._tasks = Tasks()

        def cache(api_version: str, plural: str) -> Informer:
            return Informer(client.resource(api_version, plural), transform=without_managed_fields)

        self.clusters = cache(API_VERSION, "clusters")
        self.policies = cache(API_VERSION, "propagationpolicies")
        self.overrides = cache(API_VERSION, "overridepolicies")
        self.bindings = cache(API_VERSION, "resourcebindings")
        self.credentials = Informer(client.resource("v1", "secrets"), namespace=NAMESPACE)
        self.namespaces = cache("v1", "namespaces")
        self.quotas = cache("v1", "resourcequotas")
        self.limit_ranges = cache("v1", "limitranges")
        for informer in (self.policies, self.overrides, self.bindings, self.quotas, self.limit_ranges):
            informer.add_index("namespace", lambda obj: [meta.namespace(obj)])
        self.bindings.add_index("dependency", lambda binding: map(str, dependencies_of(binding)))
        self._templates: dict[Kind, Informer] = {}
        self._resources: dict[Kind, ApiResource] = {}
        self._discovered_at = -_DISCOVERY_INTERVAL
        self._discovering = asyncio.Lock()
        #: Called with every template that is added, changed or deleted.
        self.on_template: list[Callable[[Object], None]] = []

    async def __aenter__(self) -> Hub:
        retries = RetryLog(log, self.client.config.server)
        while not self.id:
            try:
                self.id = await cluster_id(self.client)
                await self.clusters.resource.list(limit=1)
            except (ApiError, TransportError) as error:
                self.id = ""
                retries.failed(
                    "waiting for the hub, where 'mk8s federation join' installs the API", error, logging.WARNING
                )
                await asyncio.sleep(2)
        informers = [self.clusters, self.policies, self.overrides, self.bindings, self.credentials]
        informers += [self.namespaces, self.quotas, self.limit_ranges]
        try:
            for informer in informers:
                self.start(informer)
            for informer in informers:
                await informer.wait_synced()
        except BaseException:
            await self._tasks.stop()
            raise
        return self

    async def __aexit__(self, *_: object) -> None:
        await self._tasks.stop()

    def start(self, informer: Informer) -> None:
        """Run an informer for as long as the hub is entered."""
        self._tasks.start(informer.run())

    async def resource(self, kind: Kind) -> ApiResource | None:
        """Return the hub's preferred version of a kind, or None if it is not served."""
        if kind not in self._resources:
            async with self._discovering:
                is_due = current_world().monotonic() >= self._discovered_at + _DISCOVERY_INTERVAL
                if kind not in self._resources and is_due:
                    for resource in await discovery.preferred(self.client):
                        self._resources.setdefault(Kind(resource.group, resource.kind), resource)
                    self._discovered_at = current_world().monotonic()
        return self._resources.get(kind)

    async def templates(self, kind: Kind) -> Informer | None:
        """Return the synced cache of a kind's objects, or None if the hub does not serve the kind.

        Raises TimeoutError if it cannot be listed yet.
        """
        resource = await self.resource(kind)
        if resource is None:
            return None
        if kind not in self._templates:
            api = self.client.resource(resource.api_version, resource.plural)
            informer = Informer(api, transform=without_managed_fields)
            self._templates[kind] = informer
            informer.on_any(self._template_changed)
            self.start(informer)
        async with asyncio.timeout(5):
            await self._templates[kind].wait_synced()
        return self._templates[kind]

    def _template_changed(self, template: Object) -> None:
        for handler in self.on_template:
            handler(template)

    def cached_template(self, ref: Ref) -> Object | None:
        """Return a template if its kind is being watched and it exists."""
        return self._templates[ref.kind].get(ref.key) if ref.kind in self._templates else None

    def binding(self, ref: Ref) -> Object | None:
        """Return the ResourceBinding of a template, if it has one."""
        return self.bindings.get(f"{ref.namespace}/{ref.binding_name}")

    def enqueue(self, ref: Ref) -> None:
        """Queue a template for reconciliation."""
        self.queue.add(str(ref))

    def enqueue_namespace(self, namespace: str) -> None:
        """Queue all watched objects of a namespace, since a policy may now select any of them."""
        for informer in self._templates.values():
            for template in informer.list(namespace):
                self.enqueue(Ref.from_object(template))

    def enqueue_bindings(self, namespace: str = "") -> None:
        """Queue all templates that have a binding, or those of one namespace."""
        for binding in self.bindings.by_index("namespace", namespace) if namespace else self.bindings.list():
            self.enqueue(Ref.bound_by(binding))
