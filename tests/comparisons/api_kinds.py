"""The kinds that API scripts use: a sample of each, the edits that may be made to it, and a CRD with its changes.

An edit maps paths to values, as in ``tests/apiserver/upstream/kinds.yaml``.
"""

from functools import cache
from typing import Any, NamedTuple

from minik8s.apimachinery.meta import Object
from tests.apiserver.upstream import golden
from tests.apiserver.upstream.questions import changed, kinds, short

Edit = dict[str, Any]
CUSTOM = "lamps"
#: Their objects would act on other scripts or make the server connect somewhere, or the server edits them later.
_SHARED = (
    "customresourcedefinitions", "apiservices", "mutatingwebhookconfigurations", "validatingwebhookconfigurations",
    "validatingadmissionpolicies", "validatingadmissionpolicybindings", "flowschemas", "prioritylevelconfigurations",
)  # fmt: skip
#: The first is not in the recording, and the second has other columns.
_LISTED = ("volumeattributesclasses", "csistoragecapacities")
#: Edits that would take something from other scripts, or set a default for them.
_SHARED_WORDS = ("odePort", "globalDefault", "is-default", "metadata/name", "involvedObject", "aggregationRule")

#: What only Go escapes in JSON (the first five), what JSON does, what only Go's %q does, and two that stay as they are.
ESCAPED = '<&>\u2028\u2029"\\\t\x01\u00a0é😀'

METADATA_EDITS: list[Edit] = [
    *({"metadata/labels/tier": tier} for tier in ("web", "web", "db", None)),
    *({"metadata/labels/tier": tier} for tier in ("not valid", ESCAPED)),
    *({"metadata/annotations/note": note} for note in ("1", "", ESCAPED, None)),
    *({"metadata/finalizers": names} for names in (["a.io/x"], ["a.io/y", "a.io/x"], ["orphan"], [], None)),
    {"metadata/ownerReferences": [{"apiVersion": "v1", "kind": "Node", "name": "n", "uid": "1", "controller": True}]},
    {"metadata/ownerReferences": [{"apiVersion": "v1", "kind": "Node", "name": "m", "uid": "2"}]},
    {"metadata/ownerReferences": [{"apiVersion": "v1", "kind": "Node", "name": "e", "uid": ESCAPED}]},
    {"metadata/generation": 7},
    {"metadata/managedFields": [{}]},
    {"metadata/managedFields": None},
    {"unknown": 1},
    {"<&>é": 1},  # a listed difference: upstream does not quote every unknown field's name
]
_OWNER = {"apiVersion": "v1", "kind": "Node", "name": "o", "uid": "3"}
#: Patches with the operations and directives that no edit produces, by verb.
LITERAL_PATCHES: dict[str, list[Any]] = {
    "json": [
        [{"op": "replace", "path": "/metadata/labels/tier", "value": "db"}],
        [{"op": "test", "path": "/metadata/labels/tier", "value": "web"}, {"op": "remove", "path": "/metadata/labels/tier"}],
        [{"op": "copy", "from": "/metadata/labels", "path": "/metadata/annotations"}],
        [{"op": "move", "from": "/metadata/labels/tier", "path": "/metadata/labels/moved"}],
        [{"op": "add", "path": "/metadata/finalizers/-", "value": "a.io/z"}],
        [{"op": "remove", "path": "/metadata/finalizers/0"}],
        [],
    ],
    "strategic": [
        {"metadata": {"annotations": {"$patch": "replace", "other": "1"}}},
        {"metadata": {"$deleteFromPrimitiveList/finalizers": ["a.io/x"]}},
        {"metadata": {"$setElementOrder/finalizers": ["a.io/x", "a.io/y"], "finalizers": ["a.io/y"]}},
        {"metadata": {"ownerReferences": [{"$patch": "delete", "uid": "1"}]}},
        {"metadata": {"ownerReferences": [{"$patch": "replace"}, _OWNER]}},
        {"metadata": {"$setElementOrder/ownerReferences": [{"uid": "2"}, {"uid": "3"}], "ownerReferences": [_OWNER]}},
    ],
}  # fmt: skip
#: The API version that a step with ``version: v2`` uses for a built-in kind.
OTHER_VERSIONS = {"events": "events.k8s.io/v1", "horizontalpodautoscalers": "autoscaling/v2"}
_TIME = "2020-01-01T00:00:00Z"
_READY = {"type": "Ready", "status": "True", "reason": "R", "message": "m", "lastTransitionTime": _TIME}
_CONDITIONS: list[Edit] = [
    {"status/conditions": [_READY]},
    {"status/conditions": [_READY | {"type": "Other", "status": "False"}]},
]
_REPLICAS: list[Edit] = [{"status/replicas": 2}, {"status/observedGeneration": 1}, *_CONDITIONS]
_ADDRESS: Edit = {"status/loadBalancer": {"ingress": [{"hostname": "a.example"}]}}


UNTYPED_CONDITION: Edit = {"status/conditions": [_READY | {"type": ""}]}
#: For the kinds whose status has only conditions. The last three are invalid for some of them.
CONDITION_EDITS: list[Edit] = [
    *_CONDITIONS,
    {"status/conditions": None},
    UNTYPED_CONDITION,
    {"status/conditions": [_READY, _READY]},
    {"status/conditions": [{"type": "Ready", "status": "Maybe"}]},
]


def _job_conditions(*types: str) -> Edit:
    return {"status/conditions": [_READY | {"type": type_} for type_ in types]}


_STATUS_EDITS: dict[str, list[Edit]] = {
    "pods": [*({"status/phase": phase} for phase in ("Running", "Succeeded", "Failed")), *_CONDITIONS],
    "deployments": _REPLICAS,
    "replicasets": _REPLICAS,
    "statefulsets": _REPLICAS,
    "replicationcontrollers": _REPLICAS,
    "daemonsets": [{"status/numberReady": 1}, *_CONDITIONS],
    "jobs": [
        *({f"status/{counter}": 1} for counter in ("active", "ready", "succeeded", "failed", "terminating")),
        *({f"status/{field}": _TIME} for field in ("startTime", "completionTime")),
        *(_job_conditions(*types) for types in (["Suspended"], ["FailureTarget"], ["Failed"], ["Complete"])),
        _job_conditions("FailureTarget", "Failed") | {"status/startTime": _TIME},
        _job_conditions("SuccessCriteriaMet", "Complete") | {"status/startTime": _TIME, "status/completionTime": _TIME},
        {"status/completedIndexes": "0"},
    ],
    "cronjobs": [{"status/lastScheduleTime": _TIME}],
    "services": [_ADDRESS, *_CONDITIONS],
    "ingresses": [_ADDRESS],
    "nodes": [{"status/capacity": {"cpu": "2000m"}}, *_CONDITIONS],
    "namespaces": [{"status/phase": "Terminating"}, *_CONDITIONS],
    "persistentvolumes": [{"status/phase": "Available"}, {"status/message": "m"}],
    "persistentvolumeclaims": [{"status/phase": "Bound"}, *_CONDITIONS],
    "resourcequotas": [{"status/used": {"pods": "1"}}],
    "poddisruptionbudgets": [{"status/expectedPods": 1}, *_CONDITIONS],
    "horizontalpodautoscalers": [{"status/desiredReplicas": 2}, {"status/currentReplicas": 1}],
    "volumeattachments": [{"status/attached": True}],
    "certificatesigningrequests": _CONDITIONS,
    CUSTOM: [{"status/replicas": 2}, {"status/free": {"a": 1}}, {"status": None}],
}
SUBRESOURCE_EDITS: dict[str, list[Edit]] = {
    "finalize": [{"spec/finalizers": []}, {"spec/finalizers": ["a.io/x"]}],
    "approval": [{"status/conditions": [_READY | {"type": verdict}]} for verdict in ("Approved", "Denied")],
    "ephemeralcontainers": [{"spec/ephemeralContainers": [{"name": name, "image": "i"}]} for name in "de"],
    "resize": [{"spec/containers/0/resources": {"requests": {"cpu": cpu}}} for cpu in ("1", "2")],
}
#: The bodies of the subresources that are only created.
POSTED: dict[str, Object] = {
    "binding": {"apiVersion": "v1", "kind": "Binding", "target": {"kind": "Node", "name": "n"}},
    "eviction": {"apiVersion": "policy/v1", "kind": "Eviction"},
    "token": {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest", "spec": {"audiences": ["a"]}},
}
#: Selectors on a kind's own fields. Each selects the sample, and some edit takes an object out of it.
FIELD_SELECTORS: dict[str, list[str]] = {
    "pods": ["status.phase!=Running", "spec.nodeName="],
    "namespaces": ["status.phase=Active"],
    "nodes": ["spec.unschedulable=false"],
    "services": ["spec.type=ClusterIP"],
    "replicationcontrollers": ["status.replicas=0"],
    "jobs": ["status.successful=0"],
    CUSTOM: ["spec.fixed!=b", "spec.replicas=1"],
}

_STRING = {"type": "string"}
_OPEN = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
_SPEC = {
    "replicas": {"type": "integer", "minimum": 0},
    "size": {"type": "integer", "maximum": 10, "default": 2},
    "word": _STRING,
    "maybe": _STRING | {"nullable": True},
    "fixed": _STRING | {"x-kubernetes-validations": [{"rule": "self == oldSelf", "message": "is immutable"}]},
    "list": {"type": "array", "items": _STRING},
    "set": {"type": "array", "items": _STRING, "x-kubernetes-list-type": "set"},
    "keyed": {
        "type": "array",
        "x-kubernetes-list-type": "map",
        "x-kubernetes-list-map-keys": ["k"],
        "items": {"type": "object", "required": ["k"], "properties": {"k": _STRING, "v": _STRING | {"default": "d"}}},
    },
    "map": {"type": "object", "additionalProperties": _STRING},
    "free": _OPEN,
}
_CUSTOM_VALUES: dict[str, list[Any]] = {
    "replicas": [1, 4],
    "size": [1, 9, 11],
    "word": ["a", "long", ESCAPED],
    "maybe": ["a"],
    "fixed": ["a", "b"],
    "list": [["a"], ["b", "a"]],
    "set": [["a"], ["c", "b"], [ESCAPED], [ESCAPED, ESCAPED]],
    "keyed": [[{"k": "a"}], [{"k": "b", "v": "1"}, {"k": "a", "v": "2"}], [{"k": ESCAPED}]],
    "map": [{"a": "1"}, {"b": "2"}, {ESCAPED: ESCAPED}, {}],
    "free": [{"a": {"b": 1}}, {"a": {"c": [1]}}],
    "extra": ["a"],
}
_PROPERTY = "schema/openAPIV3Schema/properties/spec/properties"
_SCALE = {"specReplicasPath": ".spec.replicas", "statusReplicasPath": ".status.replicas"}
#: Edits to one version of the CRD.
DEFINITION_EDITS: list[Edit] = [
    {f"{_PROPERTY}/extra": _STRING},
    {f"{_PROPERTY}/extra": _STRING | {"default": "new"}},
    {f"{_PROPERTY}/size/default": 5},
    {f"{_PROPERTY}/size/maximum": 8},
    {f"{_PROPERTY}/word": None},
    {f"{_PROPERTY}/word": _STRING | {"maxLength": 2}},
    {f"{_PROPERTY}/list/x-kubernetes-list-type": "set"},
    {f"{_PROPERTY}/map/x-kubernetes-map-type": "atomic"},
    {f"{_PROPERTY}/free": {"type": "object"}},
    {f"{_PROPERTY}/maybe/nullable": None},
    {f"{_PROPERTY}/keyed/items/properties/v/enum": ["d", "1"]},
    {f"{_PROPERTY}/set/x-kubernetes-validations": [{"rule": "size(self) < 2"}]},
    {"subresources/status": None},
    {"subresources/scale": None},
    {"deprecated": True},
    {"storage": True},
]


class Kind(NamedTuple):
    sample: Object
    namespaced: bool
    subresources: tuple[str, ...]
    edits: list[Edit]
    status_edits: list[Edit]


def definition(group: str) -> Object:
    """Return the CRD of the custom kind, with the versions v1 (stored) and v2."""
    schema = {"type": "object", "properties": {"spec": {"type": "object", "properties": _SPEC}, "status": _OPEN}}
    version = {"served": True, "schema": {"openAPIV3Schema": schema}, "subresources": {"status": {}, "scale": _SCALE}}
    version["selectableFields"] = [{"jsonPath": ".spec.fixed"}, {"jsonPath": ".spec.replicas"}]
    versions = [version | {"name": name, "storage": name == "v1"} for name in ("v1", "v2")]
    spec = {"group": group, "scope": "Namespaced", "names": {"plural": CUSTOM, "kind": "Lamp"}, "versions": versions}
    crd = {"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "spec": spec}
    return changed(crd, {"metadata/name": f"{CUSTOM}.{group}"})


def _is_usable(plural: str, edit: Edit) -> bool:
    """Return whether upstream accepted the edit in a new object, and it has no listed difference."""
    text = short(edit)
    recorded = golden.read(golden.ANSWERS)
    answer = recorded.get((plural, f"create {text}")) or recorded.get(("every", f"create {text}"), "")
    listed = any((plural, f"{verb} {text}") in golden.read(golden.NOW) for verb in ("create", "update"))
    return answer.startswith("201") and not listed and not any(word in text for word in _SHARED_WORDS)


@cache
def script_kinds() -> dict[str, Kind]:
    found = {}
    for plural, kind in kinds().items():
        if plural not in _SHARED + _LISTED:
            subresources = tuple(
                s for s in kind.resource.subresources if s in (*SUBRESOURCE_EDITS, *POSTED, "status", "scale")
            )
            edits = [edit for edit in kind.odd if _is_usable(plural, edit)]
            statuses = _STATUS_EDITS.get(plural, [])
            found[plural] = Kind(kind.sample, kind.resource.namespaced, subresources, edits, statuses)
    edits = [{f"spec/{field}": value} for field, values in _CUSTOM_VALUES.items() for value in (*values, None)]
    sample = {"apiVersion": "v1", "kind": "Lamp", "spec": {"replicas": 1}}
    found[CUSTOM] = Kind(sample, True, ("status", "scale"), edits, _STATUS_EDITS[CUSTOM])
    return found
