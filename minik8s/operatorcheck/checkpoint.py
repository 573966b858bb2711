"""The state of a cluster after one step of a run, and what happened to its objects during that step."""

from collections import Counter
from dataclasses import dataclass, field
from functools import cached_property
from typing import NamedTuple, override

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.resources import RESOURCES
from minik8s.operatorcheck.fields import flatten, masked, tokens

#: The API server appends this many random characters to a ``generateName``, which it first cuts to fit.
_SUFFIX = 5
_MAX_PREFIX = 58
#: The groups of the built-in kinds whose controllers create objects.
_BUILT_IN_OWNERS = ("v1", "apps/v1", "batch/v1")
_BUILT_IN_GROUPS = frozenset(resource.api_version.rpartition("/")[0] for resource in RESOURCES)
_SYSTEM_KINDS = ("Endpoints", "Node", "CSINode", "APIService", "FlowSchema", "PriorityLevelConfiguration")
_SYSTEM_NAMESPACES = ("kube-system", "kube-public", "kube-node-lease")


class Ref(NamedTuple):
    """Names an object. ``namespace`` is empty for a cluster-scoped one."""

    group: str
    kind: str
    namespace: str
    name: str

    @classmethod
    def from_object(cls, obj: Object) -> Ref:
        return cls(obj["apiVersion"].rpartition("/")[0], obj["kind"], meta.namespace(obj), meta.name(obj))

    @override
    def __str__(self) -> str:
        return f"{self.kind} {self.namespace}/{self.name}" if self.namespace else f"{self.kind} {self.name}"


def is_custom(group: str) -> bool:
    return group not in _BUILT_IN_GROUPS


def name_pattern(name: str, generate_name: str) -> str:
    """Return ``prefix*`` for a generated name, or one that is still to be generated; else the name without UIDs."""
    is_generated = generate_name and (not name or name[:-_SUFFIX] == generate_name[:_MAX_PREFIX])
    return f"{masked(generate_name)}*" if is_generated else masked(name)


class Version:
    """One stored version of an object. Checkpoints share versions, so each is flattened at most once."""

    def __init__(self, obj: Object) -> None:
        self.obj = obj
        self.uid: str = obj["metadata"].get("uid", "")

    @cached_property
    def fields(self) -> dict[str, str]:
        return flatten(self.obj)

    @cached_property
    def tokens(self) -> dict[str, str]:
        return tokens(self.obj)

    @cached_property
    def pattern(self) -> str:
        return name_pattern(meta.name(self.obj), self.obj["metadata"].get("generateName", ""))

    @property
    def is_derived(self) -> bool:
        """Whether a built-in controller maintains the object for another one, as a ReplicaSet's Pod, or for the
        cluster itself.
        """
        if self.obj["kind"] in _SYSTEM_KINDS or meta.namespace(self.obj) in _SYSTEM_NAMESPACES:
            return True
        owner = meta.controller_of(self.obj)
        return owner is not None and owner.get("apiVersion") in _BUILT_IN_OWNERS


@dataclass
class Checkpoint:
    """The cluster after a step.

    - ``objects`` holds all objects now, and ``before`` those at the start of the step.
    - ``changed`` holds the last version of each object that has changed since the start of the run, deleted or not.
    - ``deleted`` counts the deletions during the step.
    - ``written`` names the objects that the operator has written since the start of the run.
    """

    objects: dict[Ref, Version]
    before: dict[Ref, Version] = field(default_factory=dict)
    changed: dict[Ref, Version] = field(default_factory=dict)
    deleted: Counter[Ref] = field(default_factory=Counter)
    written: frozenset[Ref] = frozenset()
