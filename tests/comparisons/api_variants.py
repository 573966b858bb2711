"""More kinds for API scripts: variants of the custom kind, and built-in kinds with samples and edits of their own."""

import re
from functools import cache

from minik8s.apimachinery.meta import Object
from tests.apiserver.upstream.questions import kinds
from tests.comparisons.api_kinds import CONDITION_EDITS, CUSTOM, ESCAPED, Edit, Kind, script_kinds
from tests.comparisons.comparison import Difference, Script, Step

CLUSTER_CUSTOM = f"cluster-{CUSTOM}"
#: Its versions are converted by a webhook that calls :func:`convert`.
CONVERTED_CUSTOM = f"converted-{CUSTOM}"
CRDS = "customresourcedefinitions"
APISERVICES = "apiservices"
FLOWSCHEMAS = "flowschemas"
#: The API server writes their status itself. See :mod:`.api_reconciled`.
RECONCILED = (CRDS, APISERVICES, FLOWSCHEMAS)

_DEVICES = "resource.k8s.io/v1"
_REQUEST = {"name": "a", "exactly": {"deviceClassName": "c"}}
_TEMPLATE = {"apiVersion": _DEVICES, "kind": "ResourceClaimTemplate", "spec": {"spec": {"devices": {"requests": [_REQUEST]}}}}  # fmt: skip
#: All valid. A listed difference: upstream 1.34 also validates a spec that it refuses as changed.
_TEMPLATE_EDITS: list[Edit] = [
    {"spec/metadata": {"labels": {"a": "b"}}},
    {"spec/spec/devices/requests/0/exactly": {"deviceClassName": "c", "count": 2}},
    {"spec/spec/devices/requests/0/exactly": {"deviceClassName": "c", "allocationMode": "All"}},
]
_POOL = {"name": "p", "generation": 1, "resourceSliceCount": 1}
_SLICE = {"apiVersion": _DEVICES, "kind": "ResourceSlice", "spec": {"driver": "a.io", "pool": _POOL, "nodeName": "n"}}
_RESPELLED_DEVICES = [{"name": "b", "attributes": {"size": {"int": 1}}, "capacity": {"memory": {"value": "1024Mi"}}}]
_SLICE_EDITS: list[Edit] = [
    {"spec/devices": [{"name": "a"}]},
    {"spec/devices": _RESPELLED_DEVICES},
    {"spec/pool/generation": 2},
    {"spec/pool/name": "q"},
]
#: None of these makes a webhook match a request: the sample's rule names a group that does not exist.
_WEBHOOK_EDITS: list[Edit] = [
    {"webhooks/0/timeoutSeconds": 5},
    {"webhooks/0/timeoutSeconds": 31},
    {"webhooks/0/matchPolicy": "Exact"},
    {"webhooks/0/objectSelector": {"matchLabels": {"a": "b"}}},
    {"webhooks/0/matchConditions": [{"name": "never", "expression": "false"}]},
    {"webhooks": None},
]
_BINDING_EDITS: list[Edit] = [
    {"spec/validationActions": ["Warn", "Audit"]},
    {"spec/matchResources": {}},
    {"spec/policyName": "other"},
]
#: No binding names a script's policy.
_POLICY_EDITS: list[Edit] = [
    {"spec/failurePolicy": "Ignore"},
    {"spec/validations/0/message": "m"},
    {"spec/validations/0/reason": "X"},
    {"spec/variables": [{"name": "a", "expression": "1"}]},
    {"spec/matchConditions": [{"name": "never", "expression": "false"}]},
    {"spec/auditAnnotations": [{"key": "a", "valueExpression": "'b'"}]},
]
#: No FlowSchema names a script's level, and the players are exempt from all levels.
_LEVEL_EDITS: list[Edit] = [
    {"spec/limited/nominalConcurrencyShares": 0},
    {"spec/limited/lendablePercent": 50},
    {"spec/limited/lendablePercent": 101},
    {"spec/limited/borrowingLimitPercent": 10},
    {"spec/limited/limitResponse": {"type": "Reject"}},
    {"spec/limited/limitResponse/queuing": {"queues": 16, "handSize": 2}},
    {"spec/type": "Exempt"},
]
#: Only IPv6, from which no Service of these single-stack servers gets an address.
_CIDR = {"apiVersion": "networking.k8s.io/v1", "kind": "ServiceCIDR", "spec": {"cidrs": ["fd00:1::/112"]}}
_CIDR_EDITS: list[Edit] = [
    {"spec/cidrs": cidrs}
    for cidrs in (["fd00:2::/112"], ["fd00:1::/112", "fd00:2::/112"], ["fd00:1::1/112"], ["FD00:1::/112"], ["x"], None)
]
_SCHEMA = "spec/versions/0/schema/openAPIV3Schema"
_OPEN = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
_FIRST = {"name": "v1", "served": True, "storage": False, "schema": _OPEN}
_SECOND = _FIRST | {"name": "v2", "storage": True}
_CRD_EDITS: list[Edit] = [
    {"spec/scope": "Cluster"},
    {"spec/names/categories": ["lights"]},
    {"spec/names/shortNames": ["A"]},
    {"spec/versions": [_FIRST, _SECOND]},
    {"spec/versions": [_SECOND]},
    {"spec/versions/0/served": False},
    {"spec/versions/0/deprecated": True},
    {"spec/versions/0/deprecationWarning": "old"},
    {"spec/versions/0/subresources": {"status": {}}},
    {"spec/versions/0/additionalPrinterColumns": [{"name": "A", "type": "string", "jsonPath": ".a"}]},
    {f"{_SCHEMA}/description": ESCAPED},
    {f"{_SCHEMA}/properties": {"a": {"type": "string", "default": ESCAPED, "enum": [ESCAPED]}}},
    {f"{_SCHEMA}/properties": {"a": {"type": "number", "maximum": 1.5, "minimum": 0, "default": 0}}},
    {f"{_SCHEMA}/properties": {"a": {"type": "object", "additionalProperties": {"type": "string"}}}},
    {f"{_SCHEMA}/x-kubernetes-validations": [{"rule": "1 < 2 && true"}]},
    {"spec/conversion": {"strategy": "None"}},
    {"spec/preserveUnknownFields": False},
]
#: The Service does not exist, so neither server has anything to dial.
_APISERVICE_EDITS: list[Edit] = [
    {"spec/groupPriorityMinimum": 200},
    {"spec/groupPriorityMinimum": 0},
    {"spec/versionPriority": 1000},
    {"spec/versionPriority": 1001},
    {"spec/version": "v2"},
    {"spec/service/port": 444},
    {"spec/service": None, "spec/insecureSkipTLSVerify": None},
    {"spec/caBundle": "YQ=="},
    {"spec/caBundle": "YQ==", "spec/insecureSkipTLSVerify": False},
]
#: None of these makes a FlowSchema match a player's request.
_FLOWSCHEMA_EDITS: list[Edit] = [
    {"spec/matchingPrecedence": 500},
    {"spec/matchingPrecedence": 1},
    {"spec/priorityLevelConfiguration/name": "absent"},
    {"spec/distinguisherMethod": {"type": "ByUser"}},
    {"spec/rules/0/subjects": [{"kind": "Group", "group": {"name": ESCAPED}}]},
    {"spec/rules/0/subjects": [{"kind": "ServiceAccount", "serviceAccount": {"name": "*", "namespace": "absent"}}]},
    {"spec/rules/0/resourceRules": [{"verbs": ["*"], "apiGroups": [""], "resources": ["pods"], "clusterScope": True}]},
    {"spec/rules": None},
]


def plural_of(variant: str) -> str:
    return CUSTOM if variant in (CLUSTER_CUSTOM, CONVERTED_CUSTOM) else variant


@cache
def variants() -> dict[str, Kind]:
    """Return what the ``kind`` of a step may name."""
    found = dict(script_kinds())
    found[CLUSTER_CUSTOM] = found[CUSTOM]._replace(namespaced=False)
    found[CONVERTED_CUSTOM] = found[CUSTOM]
    found["resourceclaimtemplates"] = Kind(_TEMPLATE, True, (), _TEMPLATE_EDITS, [])
    found["resourceslices"] = Kind(_SLICE, False, (), _SLICE_EDITS, [])
    for plural, edits in (
        ("mutatingwebhookconfigurations", _WEBHOOK_EDITS),
        ("validatingwebhookconfigurations", _WEBHOOK_EDITS),
        ("validatingadmissionpolicybindings", _BINDING_EDITS),
        (CRDS, _CRD_EDITS),
        (APISERVICES, _APISERVICE_EDITS),
        (FLOWSCHEMAS, _FLOWSCHEMA_EDITS),
    ):
        found[plural] = Kind(kinds()[plural].sample, False, (), edits, [])
    for plural, sample, edits in (
        ("validatingadmissionpolicies", kinds()["validatingadmissionpolicies"].sample, _POLICY_EDITS),
        ("prioritylevelconfigurations", kinds()["prioritylevelconfigurations"].sample, _LEVEL_EDITS),
        ("servicecidrs", _CIDR, _CIDR_EDITS),
    ):
        found[plural] = Kind(sample, False, ("status",), edits, CONDITION_EDITS)
    return found


def has_taken_the_devices(step: Step, difference: Difference) -> bool:
    """Return whether two responses differ only in who owns a ResourceSlice's devices, after an update that omits them."""
    if step["kind"] != "resourceslices" or step["verb"] != "update":
        return False
    devices = step.get("edit", {}).get("spec/devices")
    if step.get("base") == "current" or devices is not None:
        return False
    writer = step.get("query", {}).get("fieldManager", "player")
    owned = re.compile(rf"(?m)^\w+/metadata/managedFields/{writer},Update,[^/]*/fieldsV1/f:spec/f:devices=")
    ignored = re.compile(r"(?m)^\w+/metadata/(resourceVersion|managedFields/.*/(fieldsType|time|f:devices))=.*\n")
    is_taken = owned.search(difference.real) and not owned.search(difference.ours)
    return bool(is_taken) and ignored.sub("", difference.real) == ignored.sub("", difference.ours)


def has_owned_discarded_metadata(step: Step, difference: Difference) -> bool:
    """Return whether the responses to an apply to the status of a custom resource or a ServiceCIDR differ only in that
    upstream's ``before-first-apply`` owns metadata, or the ServiceCIDR's spec, which such a write discards.
    """
    discarded = {CUSTOM: "metadata", "servicecidrs": "(metadata|spec)"}.get(plural_of(step["kind"]))
    if not discarded or (step["verb"], step.get("subresource")) != ("apply", "status"):
        return False
    entry = "managedFields/before-first-apply,Update,[^/]*,status"
    owned = re.compile(rf"(?m)^apply/metadata/{entry}/fieldsV1/f:{discarded}/.*\n")
    ignored = re.compile(rf"(?m)^apply/metadata/(resourceVersion|{entry}/(fieldsType|time))=.*\n")
    real, count = owned.subn("", difference.real)
    return count > 0 and ignored.sub("", real) == ignored.sub("", difference.ours)


def may_store_again(script: Script) -> bool:
    """Return whether upstream may store the last step's object in another form, although no field of it changes.

    It does so for a PersistentVolumeClaim, and for a custom resource whose empty annotations or finalizers it has stored
    for an apply.
    """
    *earlier, last = script
    if plural_of(last["kind"]) != CUSTOM:
        return last["kind"] == "persistentvolumeclaims"
    applied = (step.get("edit", {}) for step in earlier if step["verb"] == "apply" and step["name"] == last["name"])
    return any(
        edit.get("metadata/annotations/note", "") is None or edit.get("metadata/finalizers") == [] for edit in applied
    )


def convert(request: Object) -> Object:
    """Answer a ConversionReview's request. The two versions spell ``spec.word`` in opposite cases."""
    for obj in request["objects"]:
        if obj["apiVersion"] != request["desiredAPIVersion"] and obj.get("spec", {}).get("word"):
            obj["spec"]["word"] = obj["spec"]["word"].swapcase()
        obj["apiVersion"] = request["desiredAPIVersion"]
    return {"convertedObjects": request["objects"], "result": {"status": "Success"}}
