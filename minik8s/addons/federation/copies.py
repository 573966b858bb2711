"""Turns a template into the copy for a member, and merges that with what the member has. Pure.

Upstream: ``prune`` and ``retain`` in Karmada's ``pkg/resourceinterpreter/default/native``.
"""

import copy

from minik8s.addons.federation.kinds import CLAIM, JOB, SERVICE, SERVICE_ACCOUNT, Kind
from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.kubeclient.federation import ADOPTED, GROUP, HUB_LABEL, MANAGED_BY_LABEL, TEMPLATE_UID

#: On a copy: the keys that came from the hub. All others are the member's, and are kept.
_MANAGED_KEYS = {"labels": f"{GROUP}/managed-labels", "annotations": f"{GROUP}/managed-annotations"}
#: Prefixes of the labels and annotations that describe the object in one cluster only.
_LOCAL_KEYS = (
    f"{GROUP}/",
    MANAGED_BY_LABEL,
    "kubectl.kubernetes.io/last-applied-configuration",
    "deployment.kubernetes.io/",
    "deprecated.daemonset.template.generation",
    "pv.kubernetes.io/",
    "volume.kubernetes.io/",
    "volume.beta.kubernetes.io/storage-provisioner",
)
_JOB_LABELS = ("controller-uid", "job-name", "batch.kubernetes.io/controller-uid", "batch.kubernetes.io/job-name")
#: Fields of the spec that each cluster fills in for itself.
_ALLOCATED = {
    SERVICE: ("clusterIP", "clusterIPs", "ipFamilies", "healthCheckNodePort"),
    CLAIM: ("volumeName",),
    # The hub's Job keeps the time to live. A copy that expired by itself would be created, and run, again.
    JOB: ("managedBy", "ttlSecondsAfterFinished"),
}


def prune(template: Object, replicas: int | None) -> Object:
    """Return a deep copy of a template without what is specific to the hub, and with ``replicas`` unless None."""
    kind = Kind.from_object(template)
    manifest = copy.deepcopy({key: value for key, value in template.items() if key not in ("metadata", "status")})
    manifest["metadata"] = {"name": meta.name(template), "namespace": meta.namespace(template)}
    for field in _MANAGED_KEYS:
        values = template["metadata"].get(field) or {}
        manifest["metadata"][field] = {key: value for key, value in values.items() if not key.startswith(_LOCAL_KEYS)}
    for field in _ALLOCATED.get(kind, ()):
        marks_headless = field == "clusterIP" and manifest["spec"].get(field) == "None"
        if not marks_headless:
            manifest["spec"].pop(field, None)
    if replicas is not None:
        manifest["spec"]["replicas"] = replicas
    if kind == SERVICE:
        for port in manifest["spec"].get("ports") or ():
            port.pop("nodePort", None)
    elif kind == SERVICE_ACCOUNT:
        manifest.pop("secrets", None)
    elif kind == JOB and not manifest["spec"].get("manualSelector"):
        manifest["spec"].pop("selector", None)
        for key in _JOB_LABELS:
            meta.labels(manifest).pop(key, None)
            meta.labels(manifest["spec"]["template"]).pop(key, None)
    return manifest


def stamp(manifest: Object, template: Object, hub_id: str) -> None:
    """Mark ``manifest``, in place, as this hub's copy of ``template``."""
    metadata = manifest["metadata"]
    key_lists = {
        annotation: ",".join(sorted(metadata.setdefault(field, {}))) for field, annotation in _MANAGED_KEYS.items()
    }
    metadata["labels"][HUB_LABEL] = hub_id
    metadata["annotations"] |= {**key_lists, TEMPLATE_UID: meta.uid(template)}


def is_copy(obj: Object, hub_id: str) -> bool:
    """Return whether a member's object is a copy that this hub may delete.

    The label is not enough: controllers pass an object's labels, and some its annotations, on to its children.
    An adopted copy has no template yet, which must not be mistaken for a deleted one.
    """
    marked = meta.labels(obj).get(HUB_LABEL) == hub_id and meta.annotations(obj).get(TEMPLATE_UID, ADOPTED) != ADOPTED
    return marked and meta.controller_of(obj) is None


def scaled(live: Object, replicas: int) -> Object:
    """Return a manifest that changes nothing of the copy ``live`` but its replicas."""
    metadata = {field: live["metadata"].get(field, {}) for field in ("name", "namespace", *_MANAGED_KEYS)}
    spec = {**live["spec"], "replicas": replicas}
    return {"apiVersion": live["apiVersion"], "kind": live["kind"], "metadata": metadata, "spec": spec}


def merge(manifest: Object, live: Object) -> Object:
    """Return the object with which to replace the member's ``live`` one: the manifest, plus what the member added.

    A Service's addresses and node ports need no care here, because the API server keeps them on update.
    """
    kind = Kind.from_object(manifest)
    merged = copy.deepcopy(manifest)
    merged["metadata"] = {**live["metadata"], **merged["metadata"]}
    merged["metadata"].pop("managedFields", None)
    for field, annotation in _MANAGED_KEYS.items():
        hub_keys = meta.annotations(live).get(annotation, "").split(",")
        member_values = {
            key: value for key, value in (live["metadata"].get(field) or {}).items() if key not in hub_keys
        }
        merged["metadata"][field] = member_values | manifest["metadata"][field]
    _retain(merged, live, "status")
    if kind == SERVICE_ACCOUNT:
        _retain(merged, live, "secrets", "imagePullSecrets")
    elif kind == CLAIM:
        _retain(merged["spec"], live["spec"], "volumeName", "storageClassName")
    elif kind == JOB and not manifest["spec"].get("manualSelector"):
        _retain(merged["spec"], live["spec"], "selector")
        generated = {key: value for key, value in meta.labels(live["spec"]["template"]).items() if key in _JOB_LABELS}
        merged["spec"]["template"].setdefault("metadata", {}).setdefault("labels", {}).update(generated)
    return merged


def _retain(wanted: Object, live: Object, *fields: str) -> None:
    """Copy these fields from ``live`` into ``wanted``, unless it sets them itself."""
    wanted.update({field: live[field] for field in fields if field in live and field not in wanted})


def content(obj: Object) -> Object:
    """Return the part of a copy in which a change is drift: all but its status and the server's bookkeeping."""
    fields = ("uid", "generation", "labels", "annotations", "deletionTimestamp")
    metadata = {field: obj["metadata"].get(field) for field in fields}
    return {**obj, "metadata": metadata, "status": None}
