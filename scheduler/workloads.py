"""Derives a pod's default spreading selector from the Services that select it and from its controller."""

from minik8s.apimachinery.selectors import Selector, from_label_selector, from_set
from minik8s.kubeclient import Informer, labelindex
from minik8s.scheduler.framework.pod import PodInfo


class WorkloadSelectors:
    """Finds the selector of a pod's workload. ``owners`` maps the (API group, kind) of each served controller kind to
    its informer.
    """

    def __init__(self, services: Informer, owners: dict[tuple[str, str], Informer]) -> None:
        self._services = services
        self._owners = owners
        labelindex.index_selectors(services, lambda service: (service.get("spec") or {}).get("selector") or {})

    def selector(self, pod: PodInfo) -> Selector | None:
        """Return the combined selector of the pod's Services and controller, or None if it has neither."""
        labels: dict[str, str] = {}
        for service in labelindex.may_select(self._services, pod.pod):
            wanted = (service.get("spec") or {}).get("selector")
            if wanted and wanted.items() <= pod.labels.items():
                labels |= wanted
        owner = self._owner_selector(pod)
        if isinstance(owner, dict):
            labels |= owner
            owner = None
        requirements = from_set(labels).requirements + (owner.requirements if owner is not None else ())
        return Selector(requirements) if requirements else None

    def _owner_selector(self, pod: PodInfo) -> Selector | dict[str, str] | None:
        for reference in pod.pod["metadata"].get("ownerReferences") or ():
            if not reference.get("controller"):
                continue
            group = reference["apiVersion"].rpartition("/")[0]
            informer = self._owners.get((group, reference["kind"]))
            owner = informer.get(f"{pod.namespace}/{reference['name']}") if informer is not None else None
            selector = owner["spec"].get("selector") if owner is not None else None
            if not selector:
                return None
            # A ReplicationController's selector is a plain map of labels.
            return selector if reference["kind"] == "ReplicationController" else from_label_selector(selector)
        return None
