"""Watches the ConfigMaps and Secrets that this node's pods refer to. Upstream: ``pkg/kubelet/util/manager``.

Each is watched by name, which is all that the node authorizer allows. A change wakes the pods that refer to the
object.
"""

import asyncio
import logging
from collections.abc import Callable, Iterator

from minik8s.apimachinery import names, v1
from minik8s.apimachinery.meta import Object, ReadOnlyObject
from minik8s.kubeclient import Client, Informer
from minik8s.kubelet.container import spec

type Reference = tuple[str, str, str]  # kind, namespace, name

log = logging.getLogger(__name__)

_PLURALS = {"ConfigMap": "configmaps", "Secret": "secrets"}


def references_of(pod: v1.Pod) -> set[Reference]:
    """Return the ConfigMaps and Secrets that a pod uses for image pulls, environment variables and volumes.

    A name that no object can have is left out: its watch could be refused, and the pod would wait for it.
    """
    namespace = pod["metadata"]["namespace"]
    return {(kind, namespace, name) for kind, name in _kinds_and_names(pod) if not names.dns1123_subdomain(name)}


def _kinds_and_names(pod: v1.Pod) -> Iterator[tuple[str, str]]:
    """Yield the kind and name of each ConfigMap and Secret in a pod's spec, with repeats."""
    for secret in pod["spec"].get("imagePullSecrets") or []:
        yield "Secret", secret.get("name", "")
    for container in spec.every_container(pod):
        for source in container.get("envFrom") or []:
            yield from _source_references(source, "configMapRef", "secretRef")
        for entry in container.get("env") or []:
            yield from _source_references(entry.get("valueFrom") or {}, "configMapKeyRef", "secretKeyRef")
    for volume in pod["spec"].get("volumes") or []:
        if "configMap" in volume:
            yield "ConfigMap", volume["configMap"].get("name", "")
        elif "secret" in volume:
            yield "Secret", volume["secret"].get("secretName", "")
        elif "projected" in volume:
            for projection in volume["projected"].get("sources") or []:
                yield from _source_references(projection, "configMap", "secret")


def _source_references(source: ReadOnlyObject, config_map: str, secret: str) -> Iterator[tuple[str, str]]:
    """Yield the kind and name that ``source`` holds under the keys ``config_map`` and ``secret``."""
    if source.get(config_map):
        yield "ConfigMap", source[config_map].get("name", "")
    if source.get(secret):
        yield "Secret", source[secret].get("name", "")


class _Watched:
    """A running informer for one object, and the UIDs of the pods that use it."""

    def __init__(self, informer: Informer) -> None:
        self.informer = informer
        self.task = asyncio.create_task(informer.run(), name=f"watch {informer.resource.plural}")
        self.users: set[str] = set()


class ReferenceManager:
    """Caches referenced ConfigMaps and Secrets. When one changes, calls ``on_change(uid)`` for each pod using it."""

    def __init__(self, client: Client, on_change: Callable[[str], None]) -> None:
        self._client = client
        self._on_change = on_change
        self._watched: dict[Reference, _Watched] = {}
        self._references_by_uid: dict[str, set[Reference]] = {}

    def register(self, pod: v1.Pod) -> None:
        """Watch the objects that a pod refers to. Call again after each change of the pod."""
        uid = pod["metadata"]["uid"]
        references = references_of(pod)
        before = self._references_by_uid.get(uid, set())
        self._references_by_uid[uid] = references
        for reference in sorted(references - before):
            self._watch(reference).users.add(uid)
        for reference in before - references:
            self._release(reference, uid)

    def unregister(self, uid: str) -> None:
        for reference in self._references_by_uid.pop(uid, ()):
            self._release(reference, uid)

    def _watch(self, reference: Reference) -> _Watched:
        if reference not in self._watched:
            kind, namespace, name = reference
            resource = self._client.resource("v1", _PLURALS[kind])
            informer = Informer(resource, namespace=namespace, field_selector=f"metadata.name={name}")
            informer.on_any(lambda _obj: self._notify_users(reference))
            self._watched[reference] = _Watched(informer)
        return self._watched[reference]

    def _release(self, reference: Reference, uid: str) -> None:
        watched = self._watched[reference]
        watched.users.discard(uid)
        if not watched.users:
            watched.task.cancel()
            del self._watched[reference]

    def _notify_users(self, reference: Reference) -> None:
        watched = self._watched.get(reference)
        if watched is not None and watched.informer.has_synced:
            for uid in sorted(watched.users):
                self._on_change(uid)

    async def wait_synced(self, pod: v1.Pod) -> None:
        """Wait until the watches of all objects that the pod refers to have synced."""
        for reference in sorted(self._references_by_uid.get(pod["metadata"]["uid"], ())):
            watched = self._watched.get(reference)
            if watched is not None:
                await watched.informer.wait_synced()

    def get(self, kind: str, namespace: str, name: str) -> Object | None:
        """Return a cached object, or None if it does not exist or no registered pod refers to it."""
        watched = self._watched.get((kind, namespace, name))
        return watched.informer.get(f"{namespace}/{name}") if watched else None

    async def close(self) -> None:
        tasks = [w.task for w in self._watched.values()]
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        self._watched.clear()
