"""The Priority plugin: sets a pod's ``priority`` from its PriorityClass, else from the default class, else to zero."""

from typing import cast, override

from minik8s.apimachinery import v1
from minik8s.apiserver.admission.chain import Attributes, Plugin
from minik8s.apiserver.context import Context

#: Classes that every cluster has, whether or not their objects exist yet.
SYSTEM = {"system-cluster-critical": 2_000_000_000, "system-node-critical": 2_000_001_000}


class Priority(Plugin):
    resources = frozenset({"pods", "priorityclasses"})

    def __init__(self, context: Context) -> None:
        self._context = context

    @override
    async def admit(self, attributes: Attributes[v1.Pod]) -> None:
        if attributes.resource_path != "pods" or attributes.obj is None:
            return
        spec = attributes.obj["spec"]
        if attributes.operation == "UPDATE":
            old_spec: v1.PodSpec = attributes.old["spec"] if attributes.old else {"containers": []}
            if "priority" in old_spec:
                spec.setdefault("priority", old_spec["priority"])
            if "preemptionPolicy" in old_spec:
                spec.setdefault("preemptionPolicy", old_spec["preemptionPolicy"])
            return

        name, value, policy = self._resolve(attributes, spec.get("priorityClassName") or "")
        text = (
            "the {} ({}) must not be provided in pod spec; priority admission controller computed {} from the given "
            "PriorityClass name"
        )
        if spec.get("priority", value) != value:
            raise attributes.forbidden(text.format("integer value of priority", spec["priority"], value))
        if spec.get("preemptionPolicy", policy) != policy:
            pod_policy = spec["preemptionPolicy"]
            raise attributes.forbidden(text.format("string value of PreemptionPolicy", pod_policy, policy))
        if name:
            spec["priorityClassName"] = name
        spec["priority"] = value
        spec["preemptionPolicy"] = policy

    @override
    async def validate(self, attributes: Attributes[v1.PriorityClass]) -> None:
        """Reject a second PriorityClass with ``globalDefault``."""
        if attributes.resource_path != "priorityclasses" or not (attributes.obj or {}).get("globalDefault"):
            return
        default = self._default_class()
        if default is None:
            return
        name = default["metadata"]["name"]
        if attributes.operation == "CREATE" or name != attributes.name:
            why = f"PriorityClass {name} is already marked as default. Only one default can exist"
            raise attributes.forbidden(why)

    def _default_class(self) -> v1.PriorityClass | None:
        classes = self._context.endpoint("scheduling.k8s.io", "priorityclasses")
        candidates = [entry for entry in classes.cache.entries() if b"globalDefault" in entry.body]
        decoded = [cast(v1.PriorityClass, classes.decode_entry(entry)) for entry in candidates]
        defaults = [c for c in decoded if c.get("globalDefault")]
        return min(defaults, key=lambda c: c.get("value", 0), default=None)

    def _resolve(self, attributes: Attributes[v1.Pod], name: str) -> tuple[str, int, str]:
        """Return the class name, priority and preemption policy for a pod that names this class, or none."""
        classes = self._context.endpoint("scheduling.k8s.io", "priorityclasses")
        if not name:
            default = self._default_class()
            if default is None:
                return "", 0, "PreemptLowerPriority"
            return (
                default["metadata"]["name"],
                default.get("value", 0),
                default.get("preemptionPolicy", "PreemptLowerPriority"),
            )
        entry = classes.cache.get(name)
        if entry is not None:
            priority_class = cast(v1.PriorityClass, classes.decode_entry(entry))
            return name, priority_class.get("value", 0), priority_class.get("preemptionPolicy", "PreemptLowerPriority")
        if name in SYSTEM:
            return name, SYSTEM[name], "PreemptLowerPriority"
        raise attributes.forbidden(f"no PriorityClass with name {name} was found")
