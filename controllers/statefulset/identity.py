"""The stable identity of a StatefulSet's pods: names, labels, hostnames and PersistentVolumeClaims."""

import re

from minik8s.apimachinery import meta, v1
from minik8s.apimachinery.meta import Object, ReadOnlyObject
from minik8s.controllers.util.history import POD_LABEL

NAME_LABEL = "statefulset.kubernetes.io/pod-name"
INDEX_LABEL = "apps.kubernetes.io/pod-index"
_ORDINAL = re.compile(r"(.*)-(\d+)", re.ASCII | re.DOTALL)


def start_of(owner: v1.StatefulSet) -> int:
    return (owner["spec"].get("ordinals") or {}).get("start") or 0


def ordinals(owner: v1.StatefulSet) -> range:
    """Return the range of pod ordinals that the StatefulSet's ``replicas`` and ``ordinals.start`` call for."""
    replicas = owner["spec"].get("replicas")
    return range(start_of(owner), start_of(owner) + (1 if replicas is None else replicas))


def ordinal_of(owner: v1.StatefulSet, pod: v1.Pod) -> int | None:
    """Return the ordinal in the pod's name, or None if the name does not belong to the set."""
    match = _ORDINAL.fullmatch(meta.name(pod))
    return int(match[2]) if match and match[1] == meta.name(owner) else None


def pod_name(owner: v1.StatefulSet, ordinal: int) -> str:
    return f"{meta.name(owner)}-{ordinal}"


def claim_name(owner: v1.StatefulSet, claim: ReadOnlyObject, ordinal: int) -> str:
    return f"{claim['metadata']['name']}-{meta.name(owner)}-{ordinal}"


def make_pod(owner: v1.StatefulSet, template: v1.PodTemplateSpec, revision: str, ordinal: int) -> v1.Pod:
    """Build the pod for an ordinal from the ``template`` of ``revision``. Claim templates replace volumes of the same
    name.
    """
    template_metadata = template.get("metadata") or {}
    name = pod_name(owner, ordinal)
    labels = {
        **(template_metadata.get("labels") or {}),
        NAME_LABEL: name,
        INDEX_LABEL: str(ordinal),
        POD_LABEL: revision,
    }
    metadata: v1.ObjectMeta = {
        "name": name,
        "generateName": f"{meta.name(owner)}-",
        "namespace": meta.namespace(owner),
        "labels": labels,
        "ownerReferences": [meta.controller_reference(owner)],
    }
    metadata.update(meta.omit_empty(meta.pick(template_metadata, "annotations", "finalizers")))
    spec: v1.PodSpec = {**template["spec"], "hostname": name}
    spec.pop("subdomain", None)
    if owner["spec"].get("serviceName"):
        spec["subdomain"] = owner["spec"]["serviceName"]
    claims = {
        c["metadata"]["name"]: claim_name(owner, c, ordinal) for c in owner["spec"].get("volumeClaimTemplates") or ()
    }
    if claims:
        other_volumes = [v for v in spec.get("volumes") or () if v["name"] not in claims]
        claim_volumes: list[v1.Volume] = [
            {"name": volume_name, "persistentVolumeClaim": {"claimName": claim}}
            for volume_name, claim in claims.items()
        ]
        spec["volumes"] = claim_volumes + other_volumes
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}


def has_claim_volumes(owner: v1.StatefulSet, pod: v1.Pod, ordinal: int) -> bool:
    """Return whether the pod has a volume for each claim template. An adopted pod may lack some."""
    volumes = pod["spec"].get("volumes") or ()
    claims = {volume["name"]: (volume.get("persistentVolumeClaim") or {}).get("claimName") for volume in volumes}
    templates = owner["spec"].get("volumeClaimTemplates") or ()
    return all(claims.get(meta.name(each)) == claim_name(owner, each, ordinal) for each in templates)


def make_claims(owner: v1.StatefulSet, ordinal: int) -> list[Object]:
    """Build the PersistentVolumeClaims for the pod with this ordinal. Of two templates with one name, the last counts.

    A claim has its template's metadata. If the ``whenDeleted`` retention policy is Delete, it also gets the StatefulSet
    as its controller, unless the template names another.
    """
    templates = {meta.name(each): each for each in owner["spec"].get("volumeClaimTemplates") or ()}
    policy = owner["spec"].get("persistentVolumeClaimRetentionPolicy") or {}
    claims = []
    for template in templates.values():
        metadata: Object = {
            **template["metadata"],
            "name": claim_name(owner, template, ordinal),
            "namespace": meta.namespace(owner),
            "labels": {**meta.labels(template), **(owner["spec"]["selector"].get("matchLabels") or {})},
        }
        if policy.get("whenDeleted") == "Delete" and meta.controller_of(template) is None:
            metadata["ownerReferences"] = [*meta.owner_references(template), meta.controller_reference(owner)]
        claims.append(
            {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata, "spec": template["spec"]}
        )
    return claims
