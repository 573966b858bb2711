"""An incrementally updated index of the pods that each Service selects, so that no sync scans a namespace."""

from collections.abc import Callable, Iterable
from typing import Any

from minik8s.api.pod import is_ready, is_terminal
from minik8s.apimachinery import meta, v1
from minik8s.apimachinery.selectors import from_set
from minik8s.kubeclient import Informer, labelindex


def _selector(service: v1.Service) -> dict[str, str]:
    """Return the Service's selector; empty if its endpoints are not managed by the controllers."""
    spec = service["spec"]
    return {} if spec.get("type") == "ExternalName" else spec.get("selector") or {}


def _endpoint_facts(pod: v1.Pod) -> tuple[Any, ...]:
    """Return the pod fields that appear in an endpoint, so that other pod changes can be ignored."""
    spec = pod["spec"]
    status = pod.get("status") or {}
    return (
        status.get("podIPs"),
        status.get("podIP"),
        spec.get("nodeName"),
        spec.get("hostname"),
        spec.get("subdomain"),
        is_ready(pod),
        is_terminal(pod),
        meta.is_deleting(pod),
        meta.uid(pod),
    )


class ServicePods:
    """Tracks which pods each Service selects and notifies :meth:`on_change` listeners. Build it before the informers
    run.
    """

    def __init__(self, services: Informer[v1.Service], pods: Informer[v1.Pod]) -> None:
        self._services = services
        self._pods = pods
        self._listeners: list[Callable[[str], None]] = []
        self._members: dict[str, set[str]] = {}
        self._services_of: dict[str, set[str]] = {}
        labelindex.index_selectors(services, _selector)
        labelindex.index_labels(pods)
        services.on(self._service_added, self._service_updated, self._service_deleted)
        pods.on(self._pod_added, self._pod_updated, self._pod_deleted)

    def on_change(self, listener: Callable[[str], None]) -> None:
        """Register a listener that is called with a Service's key when its endpoints may have changed."""
        self._listeners.append(listener)

    def _changed(self, key: str) -> None:
        for listener in self._listeners:
            listener(key)

    def pods_of(self, key: str) -> list[v1.Pod]:
        """Return all pods that the Service with this ``namespace/name`` key selects, including unready and terminated
        ones.
        """
        members = (self._pods.get(name) for name in self._members.get(key, ()))
        return [pod for pod in members if pod is not None]

    def services_of(self, pod_key: str) -> Iterable[str]:
        """Return the keys of the Services that select a pod."""
        return self._services_of.get(pod_key, ())

    def count(self, key: str) -> int:
        """Return the number of pods that a Service selects."""
        return len(self._members.get(key, ()))

    # --- services

    def _service_added(self, service: v1.Service) -> None:
        key = meta.key(service)
        selector = _selector(service)
        selected = labelindex.selected(self._pods, meta.namespace(service), from_set(selector)) if selector else ()
        members = set(map(meta.key, selected))
        for pod_key in self._members.get(key, set()) - members:
            self._services_of[pod_key].discard(key)
        for pod_key in members:
            self._services_of.setdefault(pod_key, set()).add(key)
        self._members[key] = members
        self._changed(key)

    def _service_updated(self, old: v1.Service, new: v1.Service) -> None:
        if _selector(old) == _selector(new):
            self._changed(meta.key(new))
        else:
            self._service_added(new)

    def _service_deleted(self, service: v1.Service) -> None:
        key = meta.key(service)
        for pod_key in self._members.pop(key, ()):
            self._services_of[pod_key].discard(key)
        self._changed(key)

    # --- pods

    def _matching(self, pod: v1.Pod) -> set[str]:
        """Return the keys of the Services whose selector matches the pod."""
        labels = meta.labels(pod).items()
        service_keys = set()
        for service in labelindex.may_select(self._services, pod):
            selector = _selector(service).items()
            if selector and selector <= labels:
                service_keys.add(meta.key(service))
        return service_keys

    def _set_services(self, pod_key: str, new_services: set[str]) -> Iterable[str]:
        """Record which Services select the pod, and return the keys of all that select it now or did before."""
        old_services = self._services_of.get(pod_key, set())
        for key in old_services - new_services:
            self._members[key].discard(pod_key)
        for key in new_services - old_services:
            self._members.setdefault(key, set()).add(pod_key)
        if new_services:
            self._services_of[pod_key] = new_services
        else:
            self._services_of.pop(pod_key, None)
        return sorted(old_services | new_services)

    def _pod_added(self, pod: v1.Pod) -> None:
        for key in self._set_services(meta.key(pod), self._matching(pod)):
            self._changed(key)

    def _pod_updated(self, old: v1.Pod, new: v1.Pod) -> None:
        if meta.labels(old) != meta.labels(new):
            self._pod_added(new)
        elif _endpoint_facts(old) != _endpoint_facts(new):
            for key in sorted(self._services_of.get(meta.key(new), ())):
                self._changed(key)

    def _pod_deleted(self, pod: v1.Pod) -> None:
        for key in self._set_services(meta.key(pod), set()):
            self._changed(key)
