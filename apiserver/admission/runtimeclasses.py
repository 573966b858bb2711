"""The RuntimeClass plugin: copies the overhead and scheduling constraints of a pod's RuntimeClass into the pod."""

from minik8s.apimachinery.errors import quote
from minik8s.apimachinery.meta import Object
from minik8s.apiserver.admission.lister import Lister
from minik8s.apiserver.admission_chain import Attributes, Plugin
from minik8s.apiserver.endpoint import Endpoint

_MISMATCH = "pod rejected: Pod's Overhead doesn't match RuntimeClass's defined Overhead"


class RuntimeClasses(Plugin):
    resources = frozenset({"pods"})
    handles = frozenset({"CREATE"})

    def __init__(self, endpoint: Endpoint, classes: Lister) -> None:
        self._endpoint = endpoint
        self._classes = classes

    async def admit(self, attributes: Attributes) -> None:
        if attributes.resource_path != "pods" or attributes.obj is None:
            return
        runtime_class = await self._class(attributes)
        if runtime_class is None:
            return
        spec = attributes.obj["spec"]
        if overhead := (runtime_class.get("overhead") or {}).get("podFixed"):
            if spec.get("overhead") and spec["overhead"] != overhead:
                raise attributes.forbidden(_MISMATCH)
            spec["overhead"] = dict(overhead)
        if scheduling := runtime_class.get("scheduling"):
            _schedule(attributes, spec, scheduling)

    async def validate(self, attributes: Attributes) -> None:
        if attributes.resource_path != "pods" or attributes.obj is None:
            return
        given = attributes.obj["spec"].get("overhead")
        if not given and not attributes.obj["spec"].get("runtimeClassName"):
            return
        runtime_class = await self._class(attributes)
        defined = ((runtime_class or {}).get("overhead") or {}).get("podFixed")
        if defined:
            if given != defined:
                raise attributes.forbidden(_MISMATCH)
        elif given:
            raise attributes.forbidden(
                "pod rejected: Pod Overhead set without corresponding RuntimeClass defined Overhead"
            )

    async def _class(self, attributes: Attributes) -> Object | None:
        assert attributes.obj is not None, "the callers have checked"
        name = attributes.obj["spec"].get("runtimeClassName")
        if not name:
            return None
        found = self._classes.get(name)
        if found is not None:
            return found
        live = await self._endpoint.read_from_store(name)  # it may just have been created
        if live is None:
            raise attributes.forbidden(f"pod rejected: RuntimeClass {quote(name)} not found")
        return live[0]


def _schedule(attributes: Attributes, spec: Object, scheduling: Object) -> None:
    """Merge a RuntimeClass's node selector and tolerations into the pod spec."""
    wanted = scheduling.get("nodeSelector") or {}
    given = spec.get("nodeSelector") or {}
    for key, value in sorted(wanted.items()):
        if given.get(key, value) != value:
            raise attributes.forbidden(
                f"conflict: runtimeClass.scheduling.nodeSelector[{key}] = {value}; "
                f"pod.spec.nodeSelector[{key}] = {given[key]}"
            )
    if wanted:
        spec["nodeSelector"] = {**given, **wanted}
    tolerations = spec.get("tolerations") or []
    added = [t for t in scheduling.get("tolerations") or () if t not in tolerations]
    if added:
        spec["tolerations"] = [*tolerations, *added]
